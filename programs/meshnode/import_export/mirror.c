/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the differences between a file and its table that a load alone would leave. */
#include "import_export/mirror.h"

#include <meshsync/validator.h>

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MIRROR_DELETES_MAX = 1000 }; /* Per transaction, as for the rows of an import. */

static uint64_t mirror_hash(meshsync_bytes key)
{
    uint64_t hash[2];
    (void)crypto_generichash((uint8_t *)hash, sizeof hash, key.data, key.len, NULL, 0);
    return hash[0] != 0 ? hash[0] : 1;
}

static bool mirror_note_columns(struct mirror *mirror, const struct column *columns, size_t count)
{
    mirror->columns = calloc(count + 1, sizeof *mirror->columns);
    bool good = mirror->columns != NULL;
    for (size_t i = 0; good && i < count; i++) {
        if (!columns[i].key) {
            const char *name = strdup(columns[i].name);
            mirror->columns[mirror->count++] = (meshsync_column){name, columns[i].type};
            good = name != NULL;
        }
    }
    return good;
}

void mirror_fini(struct mirror *mirror)
{
    for (size_t i = 0; i < mirror->count; i++) {
        free((void *)(uintptr_t)mirror->columns[i].name);
    }
    free(mirror->columns);
    free(mirror->keys.slots);
}

static bool mirror_note_row(void *user, const struct column *columns, const meshsync_cell *cells,
                            size_t count)
{
    struct mirror *mirror = user;
    meshsync_cell parts[MESHSYNC_KEY_COLUMNS_MAX] = {{.name = NULL}};
    meshsync_bytes key;
    bool before = false;
    if (mirror->columns == NULL && !mirror_note_columns(mirror, columns, count)) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        for (size_t part = 0; columns[i].key && part < mirror->shape->key_count; part++) {
            if (strcmp(columns[i].name, mirror->shape->key[part].name) == 0) {
                parts[part] = cells[i];
            }
        }
    }
    const meshsync_status status =
        meshsync_table_key_pack(mirror->packer, parts, mirror->shape->key_count, &key, NULL);
    /* The load itself reports or skips a bad key. */
    return status == MESHSYNC_OK ? hash_set_add(&mirror->keys, mirror_hash(key), &before)
                                 : status == MESHSYNC_E_TYPE || status == MESHSYNC_E_LIMIT;
}

meshsync_status mirror_check(struct mirror *mirror, meshsync_space *space, struct file_load *file,
                             const meshsync_table_options *shape, meshsync_load_options options)
{
    static const char absent[] = "new table";
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_table *table = NULL;
    meshsync_load_report report;
    struct file_load trial = *file;
    trial.table = (meshsync_table_info){.key = shape->key, .key_count = shape->key_count};
    trial.row_fn = mirror_note_row;
    trial.row_user = mirror;
    trial.check_only = true;
    options.progress = NULL;
    mirror->stored = &file->table;
    mirror->shape = shape;
    meshsync_status status = meshsync_table_open(space, absent, shape, &table, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_open(space, absent, shape, &mirror->packer, &error);
    }
    (void)snprintf(trial.message, sizeof trial.message, "%s", error.message);
    status = status == MESHSYNC_OK ? file_load(&trial, table, &options, &report) : status;
    memcpy(file->message, trial.message, sizeof file->message);
    meshsync_table_close(mirror->packer);
    meshsync_table_close(table);
    return status;
}

/* Commits one batch of deletions. Returns E_END after the last. */
static meshsync_status mirror_prune_batch(const struct mirror *mirror, meshsync_txn *txn,
                                          const char *name, meshsync_scan *scan,
                                          meshsync_error *error)
{
    const meshsync_commit_options options = {.size = sizeof options, .mass = 1};
    meshsync_status status = meshsync_txn_explain(txn, mirror->lineage, error);
    int count = 0;
    while (status == MESHSYNC_OK && count < MIRROR_DELETES_MAX) {
        uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes key = {bytes, sizeof bytes};
        meshsync_entry entry;
        status = meshsync_scan_next(scan, &entry, error);
        status =
            status == MESHSYNC_OK ? meshsync_entry_part(entry.key, 0, bytes, &key.len) : status;
        if (status == MESHSYNC_OK && !hash_set_has(&mirror->keys, mirror_hash(key))) {
            status = meshsync_txn_delete(txn, name, &(meshsync_path){&key, 1}, NULL, error);
            count++;
        }
    }
    if (count == 0 || (status != MESHSYNC_OK && status != MESHSYNC_E_END)) {
        meshsync_txn_abort(txn);
        return status;
    }
    const meshsync_status committed = meshsync_txn_commit(txn, &options, NULL, error);
    return committed == MESHSYNC_OK ? status : committed;
}

meshsync_status mirror_prune(const struct mirror *mirror, meshsync_space *space, const char *name,
                             meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_UNMERGED, error)
                 : status;
    status =
        status == MESHSYNC_OK ? meshsync_scan_open(snapshot, name, NULL, &scan, error) : status;
    while (status == MESHSYNC_OK) {
        meshsync_txn *txn = NULL;
        status = meshsync_txn_begin(space, &txn, error);
        status =
            status == MESHSYNC_OK ? mirror_prune_batch(mirror, txn, name, scan, error) : status;
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
