/* SPDX-License-Identifier: Apache-2.0 */
/* The public function that erases values permanently. It validates its arguments and calls
 * node/erasure_driver.c. */
#include <meshsync/erase.h>

#include "api/check_arguments.h"
#include "base/branch_records.h"
#include "base/internal_collections.h"
#include "node/storage_hooks.h"
#include "node/table_hooks.h"

_Static_assert(sizeof(meshsync_erase_report) == offsetof(meshsync_erase_report, reserved) +
                                                    sizeof(((meshsync_erase_report *)0)->reserved),
               "no padding at the end");

static meshsync_status erase_append(struct msy_buf *keys, meshsync_bytes path)
{
    const size_t start = msy_buf_begin(keys);
    (void)msy_buf_append_be16(keys, (uint16_t)path.len);
    (void)msy_buf_append(keys, path.data, path.len);
    return msy_buf_end(keys, start);
}

/* Validates all paths and appends each to `keys`, preceded by its length as a 16-bit big-endian
 * number. All paths are checked first, so that nothing is erased if any path is invalid. */
static meshsync_status erase_paths(meshsync_space *space, const meshsync_erasure *erasure,
                                   struct msy_buf *keys, meshsync_error *error)
{
    int32_t type = 0;
    meshsync_status status = msy_check_name(erasure->collection, "collection name", error);
    if (status == MESHSYNC_OK && erasure->paths_count > 0) {
        status = msy_check_given(erasure->paths, "paths", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_erasure_type(space, erasure->collection, &type, error);
    }
    for (size_t i = 0; i < erasure->paths_count && status == MESHSYNC_OK; i++) {
        uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes path;
        status = msy_check_path(&erasure->paths[i], encoded, &path, error);
        if (status == MESHSYNC_OK && type != MESHSYNC_MAP && erasure->paths[i].parts_count > 1) {
            status = msy_fail(error, MESHSYNC_E_TYPE, "\"%s\" is a register: only maps have fields",
                              erasure->collection);
        }
        status = status == MESHSYNC_OK ? erase_append(keys, path) : status;
    }
    return status;
}

/* Returns E_NOT_FOUND unless the collection may ever have been merged as a branch. */
static meshsync_status erase_find_merges(struct msy_store_txn *txn, uint32_t space,
                                         const char *name)
{
    struct msy_schema records, own;
    const meshsync_bytes branch = msy_key_name(name);
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX], key[MSY_KEY_BYTES_MAX];
    meshsync_bytes path;
    meshsync_status status = msy_schema_find(txn, space, msy_key_name(MSY_BRANCHES), &records);
    status = status == MESHSYNC_OK ? msy_schema_find(txn, space, msy_key_name(name), &own) : status;
    status = status == MESHSYNC_OK
                 ? msy_check_path(&(meshsync_path){&branch, 1}, encoded, &path, NULL)
                 : status;
    if (status != MESHSYNC_OK || (own.flags & MSY_SCHEMA_AFTER_DROP) != 0) {
        return status; /* Only a tag may still have the records of a deleted branch. */
    }
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_key_state(key, space, records.collection, path)};
    status = MESHSYNC_E_NOT_FOUND;
    while (msy_store_each(&row)) {
        status = MESHSYNC_OK;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK || row.status == MESHSYNC_E_END ? status : row.status;
}

/* Merges record hashes of a branch's values, from which a short value could be guessed. */
static meshsync_status erase_merges(meshsync_space *space, meshsync_erasure erasure,
                                    meshsync_error *error)
{
    meshsync_erase_report report = {.size = sizeof report};
    struct msy_store_txn *txn = NULL;
    struct msy_buf keys;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = erase_find_merges(txn, msy_space_in(txn, space->number), erasure.collection);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_buf_init(&keys, &space->node->alloc, SIZE_MAX / 2);
    for (size_t i = 0; i < erasure.paths_count && status == MESHSYNC_OK; i++) {
        struct msy_branches_path records;
        uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes path;
        msy_branches_path(&records, erasure.collection, &erasure.paths[i]);
        status = msy_check_path(&records.path, encoded, &path, error);
        status = status == MESHSYNC_OK ? erase_append(&keys, path) : status;
    }
    erasure.collection = MSY_BRANCHES;
    if (status == MESHSYNC_OK) {
        status = msy_erasure_begin(space, &erasure, msy_buf_bytes(&keys), &report.version, error);
    }
    msy_buf_fini(&keys);
    return status;
}

/* The records of categories repeat values of rows. The report does not count them. */
static meshsync_status erase_categories(meshsync_space *space, meshsync_erase_report *report,
                                        meshsync_error *error)
{
    const meshsync_erasure none = {.size = sizeof none};
    const uint64_t values = report->values;
    meshsync_token version = {.len = 0};
    meshsync_status status = msy_table_hooks.erase(space, &version, error);
    if (status == MESHSYNC_OK && version.len > 0) {
        report->version = version;
        if (report->held_by == MESHSYNC_HELD_BY_NOTHING) {
            status = msy_erasure_run(space, &none, msy_bytes(NULL, 0), report, error);
        }
    }
    report->values = values;
    return status;
}

static meshsync_status erase_run(meshsync_space *space, const meshsync_erasure *given,
                                 meshsync_erase_report *report, meshsync_error *error)
{
    meshsync_erasure erasure = {.size = sizeof erasure};
    struct msy_buf keys;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&keys, &space->node->alloc, SIZE_MAX / 2);
    if (given != NULL) {
        status = msy_check_read_sized(given, &erasure, sizeof erasure, "erasure", error);
    }
    if (given != NULL && status == MESHSYNC_OK) {
        status = erase_paths(space, &erasure, &keys, error);
        status = status == MESHSYNC_OK ? erase_merges(space, erasure, error) : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_erasure_run(space, &erasure, msy_buf_bytes(&keys), report, error);
    }
    msy_buf_fini(&keys);
    status = status == MESHSYNC_OK ? erase_categories(space, report, error) : status;
    return status == MESHSYNC_OK ? msy_storage_hooks.erase(space, report, error) : status;
}

meshsync_status meshsync_erase(meshsync_space *space, const meshsync_erasure *erasure,
                               meshsync_erase_report *report, meshsync_error *error)
{
    meshsync_erase_report done = {.size = sizeof done};
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_result(report, "report", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_enter(space->node, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = erase_run(space, erasure, &done, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "erasing", error);
    msy_progress_leave(&space->node->progress);
    return status == MESHSYNC_OK && report != NULL
               ? msy_check_write_sized(report, &done, sizeof done, "report", error)
               : status;
}

static meshsync_status erase_next(struct msy_store_txn *txn, uint32_t space,
                                  meshsync_erasable *found)
{
    struct msy_schema schema = {.type = 0};
    meshsync_status status = MESHSYNC_OK;
    found->name[MESHSYNC_NAME_BYTES_MAX] = '\0';
    do {
        status = msy_schema_next(txn, space, msy_key_name(found->name), &schema);
        if (status != MESHSYNC_OK) {
            return status;
        }
        memcpy(found->name, schema.name, sizeof found->name);
    } while ((schema.type != MESHSYNC_REGISTER && schema.type != MESHSYNC_MAP) ||
             msy_collection_traits(msy_key_name(schema.name))->hidden);
    struct msy_watermark watermark = {.past = 0};
    status = msy_watermark_read(txn, space, &watermark);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_schema_check_exists(txn, space, &schema);
    found->type = schema.type;
    found->dropped = status == MESHSYNC_E_NOT_FOUND ? 1 : 0;
    found->compacted = watermark.past > 0 ? 1 : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status meshsync_erasable_next(meshsync_space *space, meshsync_erasable *collection,
                                       meshsync_error *error)
{
    meshsync_erasable found = {.size = sizeof found};
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(collection, "collection", error) : status;
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(collection, &found, sizeof found, "collection", error);
    }
    status = status == MESHSYNC_OK ? msy_node_begin_read(space->node, &txn, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = erase_next(txn, msy_space_in(txn, space->number), &found);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(collection, &found, sizeof found, "collection", error)
               : msy_fail(error, status, "listing the collections: %s", meshsync_strerror(status));
}
