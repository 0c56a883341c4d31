/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the base of a shared table in chunks. See docs/internals/shares.md. */
#include "share/base.h"

#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "daemon/daemon.h"

#define BASE_COLLECTION "bases"

/* A value may have 4 MiB. Smaller chunks would need more commits. */
enum { BASE_CHUNK_BYTES = 2 << 20 };
/* The record's key is the space's id. A chunk's key adds its generation and its offset. */
enum { BASE_STEM_BYTES = MESHSYNC_SPACE_ID_BYTES + 8, BASE_KEY_BYTES = BASE_STEM_BYTES + 8 };

static meshsync_bytes base_key(const struct sharing *sharing, uint64_t generation, uint64_t offset,
                               uint8_t key[BASE_KEY_BYTES])
{
    memcpy(key, meshsync_space_id(sharing->ctx->space), MESHSYNC_SPACE_ID_BYTES);
    msy_put_be64(key + MESHSYNC_SPACE_ID_BYTES, generation);
    msy_put_be64(key + BASE_STEM_BYTES, offset);
    return (meshsync_bytes){key, BASE_KEY_BYTES};
}

meshsync_status base_read(struct sharing *sharing, struct base_record *record,
                          uint8_t **fingerprints)
{
    const meshsync_bytes id = {meshsync_space_id(sharing->ctx->space), MESHSYNC_SPACE_ID_BYTES};
    uint8_t key[BASE_KEY_BYTES];
    memset(record, 0, sizeof *record);
    meshsync_status status =
        local_record_read(sharing, BASE_COLLECTION, id, record, sizeof *record);
    *fingerprints = calloc(1, record->bytes + 1);
    if (*fingerprints == NULL) {
        return daemon_fail(&sharing->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    for (uint64_t at = 0; status == MESHSYNC_OK && at < record->bytes; at += BASE_CHUNK_BYTES) {
        status = local_record_read(sharing, BASE_COLLECTION,
                                   base_key(sharing, record->generation, at, key),
                                   *fingerprints + at, record->bytes - at);
    }
    return status;
}

static meshsync_status base_delete(meshsync_space *local, const meshsync_scan_options *range,
                                   meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(local, &snapshot, error);
    status = status == MESHSYNC_OK ? meshsync_txn_begin(local, &txn, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, BASE_COLLECTION, range, &scan, error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, error)) == MESHSYNC_OK) {
        uint8_t bytes[BASE_KEY_BYTES];
        meshsync_bytes key = {bytes, sizeof bytes};
        status = meshsync_entry_part(entry.key, 0, bytes, &key.len);
        if (status == MESHSYNC_OK) {
            status =
                meshsync_txn_delete(txn, BASE_COLLECTION, &(meshsync_path){&key, 1}, NULL, error);
        }
    }
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_E_END) {
        return meshsync_txn_commit(txn, NULL, NULL, error);
    }
    meshsync_txn_abort(txn);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status base_write(struct sharing *sharing, struct base_record *record,
                           meshsync_bytes fingerprints)
{
    uint8_t first[BASE_KEY_BYTES];
    uint8_t key[BASE_KEY_BYTES];
    meshsync_space *local = NULL;
    meshsync_status status =
        meshsync_local_ensure(sharing->ctx->node, MSY_SHARE_COPY_SPACE, &local, &sharing->error);
    record->generation += 1;
    record->bytes = fingerprints.len;
    for (size_t at = 0; status == MESHSYNC_OK && at < fingerprints.len; at += BASE_CHUNK_BYTES) {
        const size_t left = fingerprints.len - at;
        const meshsync_bytes chunk = {fingerprints.data + at,
                                      left < BASE_CHUNK_BYTES ? left : BASE_CHUNK_BYTES};
        status = local_record_write(sharing, BASE_COLLECTION,
                                    base_key(sharing, record->generation, at, key), chunk);
    }
    const meshsync_scan_options older = {.size = sizeof older,
                                         .from = base_key(sharing, 0, 0, first),
                                         .until = base_key(sharing, record->generation, 0, key)};
    if (status == MESHSYNC_OK) {
        status = local_record_write(sharing, BASE_COLLECTION,
                                    (meshsync_bytes){key, MESHSYNC_SPACE_ID_BYTES},
                                    (meshsync_bytes){(const uint8_t *)record, sizeof *record});
    }
    return status == MESHSYNC_OK ? base_delete(local, &older, &sharing->error) : status;
}

meshsync_status base_discard(meshsync_node *node, const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                             meshsync_error *error)
{
    const meshsync_scan_options all = {.size = sizeof all,
                                       .prefix = {space, MESHSYNC_SPACE_ID_BYTES}};
    meshsync_space *local = NULL;
    for (uint32_t i = 0; meshsync_local_at(node, i, &local) == MESHSYNC_OK; i++) {
        if (strcmp(meshsync_space_name(local), MSY_SHARE_COPY_SPACE) == 0) {
            return base_delete(local, &all, error);
        }
    }
    return MESHSYNC_OK;
}
