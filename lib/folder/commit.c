/* SPDX-License-Identifier: Apache-2.0 */
/* Writes references for changed files and deletes the keys of missing ones, as far as the delete
 * guard allows. */
#include "folder/commit.h"

#include <meshsync/validator.h>

#include "folder/versions.h"

static meshsync_status commit_write(struct msy_folder *folder, meshsync_txn *txn,
                                    const struct msy_folder_action *action, meshsync_error *error)
{
    struct msy_file_key key;
    const meshsync_bytes full = msy_key_name(action->path);
    const meshsync_bytes part = msy_file_key_of(full, &key);
    const meshsync_path path = {&part, 1};
    const meshsync_condition condition = {action->context, MESHSYNC_WITH_CONTEXT, 0};
    const struct msy_folder_copy *copy = &action->copy;
    if (action->type == MSY_DO_DELETE) {
        return meshsync_txn_delete(txn, folder->collection, &path, &condition, error);
    }
    struct msy_reference reference = {.root = copy->content.root,
                                      .kind = copy->content.kind,
                                      .has_mode = copy->content.kind == MSY_CONTENT_FILE,
                                      .has_mtime = copy->content.kind != MSY_CONTENT_DIRECTORY,
                                      .mode = copy->mode,
                                      .mtime_ns = copy->stamp.mtime_ns};
    if (msy_reference_is_inline(&reference)) {
        memset(reference.root.id, 0, sizeof reference.root.id);
        reference.data = msy_bytes(action->data, reference.root.size);
    }
    if (full.len > part.len) {
        reference.path = full;
    }
    msy_buf_reset(&folder->rows.value);
    const meshsync_status status = msy_reference_encode(&reference, &folder->rows.value);
    const meshsync_value value = {.bytes = msy_buf_bytes(&folder->rows.value),
                                  .type = MESHSYNC_VALUE_CONTENT};
    return status == MESHSYNC_OK
               ? meshsync_txn_put(txn, folder->collection, &path, &value, &condition, error)
               : status;
}

static bool commit_is_due(const struct msy_folder_action *action, bool with_guarded)
{
    return msy_action_is_commit(action) && !action->is_done &&
           (with_guarded || !action->is_guarded);
}

/* Returns false if the delete guard refused the transaction. */
static bool commit_try(struct msy_folder_batch *batch, bool with_guarded)
{
    struct msy_folder *folder = batch->folder;
    meshsync_commit_options options = {.size = sizeof options, .mass = 1};
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_status status = folder->rows.error.status;
    for (uint32_t i = 0; i < batch->count && status == MESHSYNC_OK; i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        if (commit_is_due(action, with_guarded) && action->context.len > 0) {
            status = txn == NULL ? meshsync_txn_begin(folder->space->handle, &txn, &error) : status;
            status = status == MESHSYNC_OK
                         ? meshsync_txn_use_rules(txn, MESHSYNC_RULES_IGNORE, &error)
                         : status;
            status = status == MESHSYNC_OK ? commit_write(folder, txn, action, &error) : status;
            options.mass &= !action->is_guarded;
        }
    }
    if (status == MESHSYNC_OK && txn != NULL) {
        status = meshsync_txn_commit(txn, &options, NULL, &error);
    } else {
        meshsync_txn_abort(txn);
    }
    if (status == MESHSYNC_E_REFUSED && options.mass == 0) {
        return false;
    }
    for (uint32_t i = 0; i < batch->count && msy_rows_check(&folder->rows, status, &error); i++) {
        batch->actions[i].is_done |= commit_is_due(&batch->actions[i], with_guarded);
    }
    return true;
}

/* Applies the guard to all known deletions. The replica sees one batch at a time, and would let
 * half of a large folder go before it refuses. */
static void commit_check_guard(struct msy_folder *folder, uint64_t count)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_collection_info info = {.size = sizeof info};
    void *space = folder->space->handle;
    meshsync_status status =
        meshsync_collection_get_policy(space, folder->collection, &policy, NULL);
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_find(space, folder->collection, &info, NULL);
    }
    (void)msy_rows_check(&folder->rows, status, NULL);
    count += folder->progress.totals.held;
    for (struct msy_row row = {.kind = MSY_ROW_REMOVED}; msy_folder_next(folder, &row);) {
        count += (row.value.data[0] & MSY_QUEUED_MISSING) != 0;
    }
    const uint64_t percent = policy.guard_percent > 0 ? policy.guard_percent : 50;
    folder->guard_holds =
        policy.guard_keys > 0 && count > policy.guard_keys && count * 100 > percent * info.entries;
    folder->is_guard_known = true;
}

static void commit_record(struct msy_folder_batch *batch, const struct msy_folder_action *action)
{
    struct msy_folder *folder = batch->folder;
    struct msy_folder_record record;
    msy_rows_reset(&folder->rows);
    msy_batch_record(batch, action, &record);
    if (action->type == MSY_DO_RESTORE) {
        return;
    }
    if (action->has_previous &&
        !msy_folder_content_equal(&action->previous.content, &action->copy.content)) {
        msy_folder_unshare(folder, &action->previous, action->previous.local);
    }
    if (action->type == MSY_DO_PUT) {
        msy_folder_copy_set(&folder->rows, &record, &action->copy);
        record.hold = MSY_HOLD_NONE;
    } else if (action->is_done) {
        msy_folder_copy_drop(&record, action->copy.local);
        folder->has_removed = true;
        if (folder->progress.totals.problems > 0) {
            folder->retry_ms = 0;
        }
    } else {
        record.note = MESHSYNC_FOLDER_HELD;
        record.subject = action->previous.content.root;
    }
    msy_folder_record_put(&folder->rows, &record, &folder->progress.totals);
}

void msy_batch_commit(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    uint64_t guarded = 0;
    uint64_t renames = 0;
    for (uint32_t i = 0; i < batch->count; i++) {
        renames += batch->actions[i].type == MSY_DO_DELETE && !batch->actions[i].is_guarded;
        guarded += batch->actions[i].is_guarded && batch->actions[i].context.len > 0;
    }
    if (guarded > 0 && !folder->is_guard_known) {
        commit_check_guard(folder, guarded);
    }
    /* In a transaction with real deletions, the replica counts the approved ones too. */
    if (renames > MSY_FOLDER_FEW_DELETIONS || !commit_try(batch, !folder->guard_holds)) {
        (void)commit_try(batch, false);
        folder->guard_holds = folder->guard_holds || !commit_try(batch, true);
    }
    for (uint32_t i = 0; i < batch->count && msy_folder_ok(folder); i++) {
        if (msy_action_is_commit(&batch->actions[i])) {
            commit_record(batch, &batch->actions[i]);
        }
    }
}

void msy_batch_recover_commit(struct msy_folder_batch *batch, struct msy_folder_action *action)
{
    struct msy_folder *folder = batch->folder;
    action->is_done = action->type == MSY_DO_DELETE
                          ? !msy_folder_is_live(folder, action->path, &action->previous.content)
                          : msy_folder_is_in_history(folder, action->path, &action->copy,
                                                     action->slot >> MSY_FOLDER_SLOT_SHIFT);
    if (action->is_done) {
        commit_record(batch, action);
    }
}
