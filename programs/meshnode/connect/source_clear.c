/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes all keys of a collection within a source's transaction. */
#include <stdlib.h>
#include <string.h>

#include "connect/source_write.h"
#include "ml/rules.h"

enum {
    CLEAR_BYTES_MAX = MESHSYNC_TXN_BYTES_MAX / 4,
    CLEAR_VALUES_MAX = MESHSYNC_TXN_OPS_MAX / 2,
    CLEAR_OTHERS_MAX = 1024 /* The store deletes each field of a map by itself. */
};

/* Copies the next keys, each after its length, because a write would disturb the scan. */
static meshsync_status clear_list(const struct source_target *target, meshsync_txn *txn,
                                  uint8_t *keys, size_t *used, meshsync_error *error)
{
    meshsync_snapshot *view = NULL;
    meshsync_scan *scan = NULL;
    size_t left = target->type == MESHSYNC_REGISTER ? CLEAR_VALUES_MAX : CLEAR_OTHERS_MAX;
    meshsync_status status = meshsync_txn_snapshot(txn, &view, error);
    status = status == MESHSYNC_OK ? meshsync_snapshot_use_rules(view, MESHSYNC_RULES_IGNORE, error)
                                   : status;
    status =
        status == MESHSYNC_OK ? meshsync_scan_open(view, target->name, NULL, &scan, error) : status;
    while (status == MESHSYNC_OK) {
        meshsync_entry entry;
        size_t count = 0;
        meshsync_snapshot_release(view);
        status = meshsync_scan_take(scan, &entry, 1, &count, error);
        if (status != MESHSYNC_OK || left-- == 0 ||
            *used + sizeof entry.key.len + entry.key.len > CLEAR_BYTES_MAX) {
            break;
        }
        memcpy(keys + *used, &entry.key.len, sizeof entry.key.len);
        *used += sizeof entry.key.len;
        if (entry.key.len > 0) {
            memcpy(keys + *used, entry.key.data, entry.key.len);
        }
        *used += entry.key.len;
    }
    meshsync_scan_close(scan);
    return status;
}

/* The store checks each commit, so it would refuse only after a large part of the deletes. */
static bool clear_check_guard(struct source_writer *writer, const char *name)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error;
    return row_check(&writer->error, meshsync_collection_find(writer->space, name, &info, &error),
                     &error) &&
           row_check(&writer->error,
                     meshsync_collection_get_policy(writer->space, name, &policy, &error),
                     &error) &&
           (policy.guard_keys == 0 || info.entries <= policy.guard_keys ||
            source_guard_error(
                writer, "the source would delete all keys of \"%s\", which has a delete guard",
                name));
}

bool source_clear(struct source_writer *writer, meshsync_txn *txn, bool *done)
{
    const char *name = writer->target->name;
    meshsync_error error;
    size_t used = 0;
    uint8_t *keys = malloc(CLEAR_BYTES_MAX);
    if (keys == NULL) {
        return source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    /* A check of the whole range would lose to a busy writer forever. */
    meshsync_status status = meshsync_txn_pause_reads(txn, &error);
    if (status == MESHSYNC_OK) {
        status = clear_list(writer->target, txn, keys, &used, &error);
        meshsync_txn_resume_reads(txn);
    }
    *done = status == MESHSYNC_E_END;
    bool good =
        *done || (row_check(&writer->error, status, &error) && clear_check_guard(writer, name));
    for (size_t at = 0; good && at < used;) {
        meshsync_bytes key = {keys + at + sizeof key.len, 0};
        memcpy(&key.len, keys + at, sizeof key.len);
        at += sizeof key.len + key.len;
        good = row_check(&writer->error,
                         meshsync_txn_delete(txn, name, &(meshsync_path){&key, 1}, NULL, &error),
                         &error);
    }
    free(keys);
    return good;
}
