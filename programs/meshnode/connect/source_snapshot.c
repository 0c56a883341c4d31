/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a source's snapshot with the store, and deletes the keys that the snapshot lacks. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "connect/source_write.h"
#include "ml/rules.h"

/* Deletes per commit. With the longest keys, they fill half of a transaction. */
enum { SWEEP_KEYS_MAX = 8192 };

struct source_snapshot {
    struct source_writer *writer;
    json_t *listed; /* Maps each collection to whether it had keys, and so needs any work here. */
    /* The keys seen. The hash is keyed at random, so nobody can choose a key that survives. */
    struct hash_set seen;
    uint8_t secret[crypto_shorthash_KEYBYTES];
    meshsync_snapshot *stored;
    meshsync_txn *trial; /* Shows how a value would be stored. It is never committed. */
    bool guards_checked;
    void *sweeping; /* An iterator of `listed`. */
    uint8_t from[MESHSYNC_PATH_BYTES_MAX];
    size_t from_len;
};

static bool snapshot_list(struct source_snapshot *snapshot, const json_t *json)
{
    struct source_writer *writer = snapshot->writer;
    const char *name = json_is_text(json) ? json_string_value(json) : NULL;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_error error;
    if (!source_check_name(writer, name, json_string_length(json)) ||
        (!source_is_paused(writer, name) && !claims_admit(&writer->claims, name, CLAIMS_REPLACE))) {
        return false;
    }
    const meshsync_status status = meshsync_collection_find(writer->space, name, &info, &error);
    return (status == MESHSYNC_E_NOT_FOUND || row_check(&writer->error, status, &error)) &&
           (json_put(snapshot->listed, name, json_boolean(info.entries > 0)) ||
            source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory"));
}

struct source_snapshot *source_snapshot_new(struct source_writer *writer,
                                            const struct source_line *line)
{
    struct source_snapshot *snapshot = calloc(1, sizeof *snapshot);
    if (snapshot == NULL) {
        (void)source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory");
        return NULL;
    }
    snapshot->writer = writer;
    snapshot->listed = json_object();
    crypto_shorthash_keygen(snapshot->secret);
    json_t *names = source_member_json(line, MEMBER_MAIN);
    bool good = names != NULL || source_check_name(writer, NULL, 0);
    for (size_t i = 0; i < json_array_size(names) && good; i++) {
        good = snapshot_list(snapshot, json_array_get(names, i));
    }
    json_decref(names);
    if (!good) {
        source_snapshot_free(snapshot);
        return NULL;
    }
    source_snapshot_rewind(snapshot);
    return snapshot;
}

void source_snapshot_pause(struct source_snapshot *snapshot)
{
    meshsync_snapshot_close(snapshot->stored);
    meshsync_txn_abort(snapshot->trial);
    snapshot->stored = NULL;
    snapshot->trial = NULL;
}

void source_snapshot_free(struct source_snapshot *snapshot)
{
    if (snapshot != NULL) {
        source_snapshot_pause(snapshot);
        json_decref(snapshot->listed);
        free(snapshot->seen.slots);
        free(snapshot);
    }
}

bool source_snapshot_lists(const struct source_snapshot *snapshot, const char *collection)
{
    return json_object_get(snapshot->listed, collection) != NULL;
}

/* ---- The keys seen ---- */

static uint64_t seen_hash(const struct source_snapshot *snapshot, const char *collection,
                          meshsync_bytes key)
{
    uint8_t text[MESHSYNC_NAME_BYTES_MAX + 1 + MESHSYNC_PATH_BYTES_MAX];
    const size_t len = strlen(collection) + 1;
    uint64_t hash = 0;
    memcpy(text, collection, len);
    memcpy(text + len, key.data, key.len);
    (void)crypto_shorthash((uint8_t *)&hash, text, len + key.len, snapshot->secret);
    return hash != 0 ? hash : 1;
}

static bool snapshot_open(struct source_snapshot *snapshot)
{
    meshsync_error error;
    struct source_writer *writer = snapshot->writer;
    return snapshot->stored != NULL ||
           (row_check(&writer->error,
                      meshsync_snapshot_open(writer->space, &snapshot->stored, &error), &error) &&
            row_check(&writer->error,
                      meshsync_snapshot_use_rules(snapshot->stored, MESHSYNC_RULES_IGNORE, &error),
                      &error) &&
            row_check(&writer->error, meshsync_snapshot_hold(snapshot->stored, &error), &error));
}

static bool values_equal(const meshsync_value *a, const meshsync_value *b)
{
    uint64_t bits[2];
    memcpy(&bits[0], &a->real, sizeof bits[0]);
    memcpy(&bits[1], &b->real, sizeof bits[1]);
    return a->type == b->type && a->integer == b->integer && bits[0] == bits[1] &&
           a->bytes.len == b->bytes.len &&
           (a->bytes.len == 0 || memcmp(a->bytes.data, b->bytes.data, a->bytes.len) == 0);
}

/* Returns true if the key has a single value that never expires. */
static bool snapshot_get(const struct source_writer *writer, meshsync_snapshot *view,
                         meshsync_entry *entry)
{
    const meshsync_path path = {&writer->key.bytes, 1};
    uint64_t due_ms = 0;
    meshsync_snapshot_release(view);
    return meshsync_get(view, writer->target->name, &path, entry, NULL) == MESHSYNC_OK &&
           entry->kind == 0 && entry->siblings_count == 1 &&
           meshsync_entry_due(view, &due_ms, NULL) == MESHSYNC_OK && due_ms == 0;
}

/* Any failure counts as a difference. The real write then reports it. */
static bool snapshot_unchanged(struct source_snapshot *snapshot, const struct source_line *line)
{
    struct source_writer *writer = snapshot->writer;
    meshsync_snapshot *view = NULL;
    meshsync_entry stored;
    meshsync_entry given;
    return snapshot_open(snapshot) && snapshot_get(writer, snapshot->stored, &stored) &&
           (snapshot->trial != NULL ||
            meshsync_txn_begin(writer->space, &snapshot->trial, NULL) == MESHSYNC_OK) &&
           source_write(writer, snapshot->trial, line) &&
           meshsync_txn_snapshot(snapshot->trial, &view, NULL) == MESHSYNC_OK &&
           snapshot_get(writer, view, &given) && values_equal(&stored.value, &given.value);
}

bool source_snapshot_see(struct source_snapshot *snapshot, const struct source_line *line,
                         bool *unchanged)
{
    struct source_writer *writer = snapshot->writer;
    const char *name = writer->target->name;
    bool before = false;
    *unchanged = false;
    if (!json_is_true(json_object_get(snapshot->listed, name)) ||
        writer->key.bytes.len > MESHSYNC_PATH_BYTES_MAX) {
        return true;
    }
    if (!hash_set_add(&snapshot->seen, seen_hash(snapshot, name, writer->key.bytes), &before)) {
        return source_error(writer, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    /* An earlier put of the key may not be in the store yet. */
    *unchanged = !before && snapshot_unchanged(snapshot, line);
    return true;
}

/* ---- The sweep ---- */

struct sweep {
    meshsync_txn *txn; /* NULL to count only. */
    uint64_t keys, unseen;
    bool stopped; /* snapshot->from is the next key to delete. */
};

static bool sweep_collection(struct source_snapshot *snapshot, const char *name,
                             struct sweep *sweep)
{
    const meshsync_scan_options options = {.size = sizeof options,
                                           .from = {snapshot->from, snapshot->from_len}};
    meshsync_scan *scan = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_entry entry;
    size_t count = 0;
    meshsync_status status = meshsync_scan_open(snapshot->stored, name, &options, &scan, &error);
    snapshot->from_len = 0;
    while (status == MESHSYNC_OK && !sweep->stopped) {
        meshsync_snapshot_release(snapshot->stored);
        status = meshsync_scan_take(scan, &entry, 1, &count, &error);
        if (status != MESHSYNC_OK) {
            break;
        }
        sweep->keys++;
        if (hash_set_has(&snapshot->seen, seen_hash(snapshot, name, entry.key))) {
            continue;
        }
        sweep->stopped = ++sweep->unseen > SWEEP_KEYS_MAX && sweep->txn != NULL;
        if (sweep->stopped) {
            memcpy(snapshot->from, entry.key.data, entry.key.len);
            snapshot->from_len = entry.key.len;
        } else if (sweep->txn != NULL) {
            status = meshsync_txn_delete(sweep->txn, name, &(meshsync_path){&entry.key, 1}, NULL,
                                         &error);
        }
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ||
           row_check(&snapshot->writer->error, status, &error);
}

/* The store checks each commit, so it would refuse a sweep only after a large part of it. */
static bool sweep_check_guard(struct source_snapshot *snapshot, const char *name)
{
    struct source_writer *writer = snapshot->writer;
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_error error;
    struct sweep sweep = {.txn = NULL};
    const meshsync_status status =
        meshsync_collection_get_policy(writer->space, name, &policy, &error);
    if (status != MESHSYNC_OK || policy.guard_keys == 0) {
        return status == MESHSYNC_E_NOT_FOUND || row_check(&writer->error, status, &error);
    }
    const uint64_t percent = policy.guard_percent != 0 ? policy.guard_percent : 50;
    return sweep_collection(snapshot, name, &sweep) &&
           (sweep.unseen <= policy.guard_keys || sweep.unseen * 100 <= sweep.keys * percent ||
            source_guard_error(writer,
                               "the snapshot would delete %" PRIu64 " of %" PRIu64
                               " keys of \"%s\", which has a delete guard",
                               sweep.unseen, sweep.keys, name));
}

static bool sweep_needs(const struct source_snapshot *snapshot, void *at)
{
    return json_is_true(json_object_iter_value(at)) &&
           !source_is_paused(snapshot->writer, json_object_iter_key(at));
}

bool source_snapshot_sweep(struct source_snapshot *snapshot, meshsync_txn *txn, bool *done)
{
    struct sweep sweep = {.txn = txn};
    bool good = snapshot_open(snapshot);
    for (void *at = json_object_iter(snapshot->listed);
         at != NULL && good && !snapshot->guards_checked;
         at = json_object_iter_next(snapshot->listed, at)) {
        good = !sweep_needs(snapshot, at) ||
               (claims_admit(&snapshot->writer->claims, json_object_iter_key(at), CLAIMS_REPLACE) &&
                sweep_check_guard(snapshot, json_object_iter_key(at)));
    }
    snapshot->guards_checked = snapshot->guards_checked || good;
    while (good && snapshot->sweeping != NULL && !sweep.stopped &&
           snapshot->writer->collections < SOURCE_TXN_COLLECTIONS_MAX) {
        void *at = snapshot->sweeping;
        const uint64_t unseen = sweep.unseen;
        good = !sweep_needs(snapshot, at) ||
               sweep_collection(snapshot, json_object_iter_key(at), &sweep);
        snapshot->sweeping = sweep.stopped ? at : json_object_iter_next(snapshot->listed, at);
        snapshot->writer->collections += sweep.unseen > unseen;
    }
    *done = snapshot->sweeping == NULL;
    return good;
}

void source_snapshot_rewind(struct source_snapshot *snapshot)
{
    snapshot->sweeping = json_object_iter(snapshot->listed);
    snapshot->from_len = 0;
}
