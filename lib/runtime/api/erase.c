/* SPDX-License-Identifier: Apache-2.0 */
/* The public function that erases values permanently. It validates its arguments and calls
 * node/erasure_driver.c. */
#include <meshsync/erase.h>

#include "api/check_arguments.h"
#include "api/erase_targets.h"
#include "base/branch_records.h"
#include "base/erase_pending.h"
#include "base/internal_collections.h"
#include "node/private_files.h"
#include "node/storage_hooks.h"
#include "node/table_hooks.h"

_Static_assert(sizeof(meshsync_erase_report) == offsetof(meshsync_erase_report, reserved) +
                                                    sizeof(((meshsync_erase_report *)0)->reserved),
               "no padding at the end");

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

/* Merges record hashes of a branch's values, from which a short value could be guessed. Its
 * buffers would exceed the limit of the caller's stack frame. */
__attribute__((noinline)) static meshsync_status erase_merges(meshsync_space *space,
                                                              meshsync_erasure erasure,
                                                              meshsync_bytes paths,
                                                              meshsync_error *error)
{
    struct msy_erase_path next;
    struct msy_cursor cursor;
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
    msy_cursor_init(&cursor, paths);
    while (status == MESHSYNC_OK && msy_erase_keys_next(&cursor, &next)) {
        struct msy_branches_path records;
        uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes path;
        msy_branches_path(&records, erasure.collection, &next.path);
        status = msy_check_path(&records.path, encoded, &path, error);
        status = status == MESHSYNC_OK ? msy_erase_keys_add(&keys, path) : status;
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

/* Commits the erasures of the branches and of their records, whose values the report does not
 * count. A repeated call finds whatever an interrupted one has left. */
static meshsync_status erase_related(meshsync_space *space, meshsync_erasure erasure,
                                     const struct msy_erase_targets *targets, meshsync_error *error)
{
    meshsync_token version;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < targets->count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes keys = msy_buf_bytes(&targets->items[i].keys);
        erasure.collection = targets->items[i].collection.name;
        status = keys.len > 0 ? erase_merges(space, erasure, keys, error) : status;
        if (status == MESHSYNC_OK && keys.len > 0 && i > 0) {
            status = msy_erasure_begin(space, &erasure, keys, &version, error);
        }
    }
    return status;
}

/* Nothing can be compared with destroyed values, so a later check must know that copies of them may
 * exist. An erasure is one way to free a full disk, which therefore does not stop it. */
static meshsync_status erase_note_unsearched(meshsync_space *space, meshsync_error *error)
{
    char name[MSY_ERASE_UNSEARCHED_NAME_BYTES];
    uint8_t byte = 1;
    size_t len = 0;
    if (space->local || space->node->simulation != NULL) {
        return MESHSYNC_OK;
    }
    msy_erase_unsearched_name(space->id, name);
    meshsync_status status = msy_node_may_write(space->node, error);
    if (status == MESHSYNC_OK &&
        (msy_private_read(space->node, name, &byte, 1, &len, NULL) != MESHSYNC_OK || len == 0)) {
        status = msy_private_write(space->node, name, msy_bytes(&byte, 1), error);
    }
    return status == MESHSYNC_E_DISK_FULL ? MESHSYNC_OK : status;
}

static meshsync_status erase_run(meshsync_space *space, const meshsync_erasure *given,
                                 meshsync_erase_report *report, meshsync_error *error)
{
    meshsync_erasure erasure = {.size = sizeof erasure};
    struct msy_erase_targets targets = {.count = 0};
    meshsync_status status = MESHSYNC_OK;
    if (given != NULL) {
        status = msy_check_read_sized(given, &erasure, sizeof erasure, "erasure", error);
    }
    if (given != NULL && status == MESHSYNC_OK) {
        const bool is_searched = (erasure.flags & MSY_ERASE_SEARCHED) != 0;
        erasure.flags &= ~MSY_ERASE_SEARCHED;
        status = msy_erase_targets_find(space, &erasure, &targets, error);
        if (status == MESHSYNC_OK && !is_searched && targets.items[0].keys.len > 0) {
            status = erase_note_unsearched(space, error);
        }
        status = status == MESHSYNC_OK ? erase_related(space, erasure, &targets, error) : status;
    }
    if (status == MESHSYNC_OK) {
        const meshsync_bytes keys =
            given != NULL ? msy_buf_bytes(&targets.items[0].keys) : msy_bytes(NULL, 0);
        status = msy_erasure_run(space, &erasure, keys, report, error);
    }
    msy_erase_targets_fini(space, &targets);
    status = status == MESHSYNC_OK ? erase_categories(space, report, error) : status;
    /* The storage may be unreachable, which must not keep the values on this node. */
    status = status == MESHSYNC_OK ? msy_erasure_check_files(space, report, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_erase_report here = *report;
    const bool is_held_here =
        here.held_by == MESHSYNC_HELD_BY_READER || here.held_by == MESHSYNC_HELD_BY_DAMAGED_FILE;
    report->held_by = is_held_here ? MESHSYNC_HELD_BY_NOTHING : here.held_by;
    status = msy_storage_hooks.erase(space, report, error);
    *report = is_held_here ? here : *report;
    return status;
}

static meshsync_status erase_list(const struct msy_erase_targets *targets,
                                  meshsync_erasure_path_fn callback, void *user,
                                  meshsync_error *error)
{
    struct msy_erase_path next;
    struct msy_cursor cursor;
    for (uint32_t i = 0; i < targets->count; i++) {
        msy_cursor_init(&cursor, msy_buf_bytes(&targets->items[i].keys));
        while (msy_erase_keys_next(&cursor, &next)) {
            if (callback(user, targets->items[i].collection.name, &next.path) != 0) {
                return msy_fail(error, MESHSYNC_E_CANCELLED, "the callback cancelled the list");
            }
        }
    }
    return MESHSYNC_OK;
}

meshsync_status meshsync_erasure_paths(meshsync_space *space, const meshsync_erasure *erasure,
                                       meshsync_erasure_path_fn callback, void *user,
                                       meshsync_error *error)
{
    meshsync_erasure full = {.size = sizeof full};
    struct msy_erase_targets targets = {.count = 0};
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(erasure, "erasure", error) : status;
    status = status == MESHSYNC_OK && callback == NULL ? msy_check_given(NULL, "callback", error)
                                                       : status;
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(erasure, &full, sizeof full, "erasure", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_erase_targets_find(space, &full, &targets, msy_check_inner(&inner));
    status = status == MESHSYNC_OK ? erase_list(&targets, callback, user, &inner) : status;
    msy_erase_targets_fini(space, &targets);
    return msy_check_forward(status, &inner, "erasing", error);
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
    return status == MESHSYNC_OK ? msy_erase_conclude(&done, report, error) : status;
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
