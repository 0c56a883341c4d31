/* SPDX-License-Identifier: Apache-2.0 */
/* Writes references for changed files and deletes the keys of missing ones. */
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

/* folder/guard.h has allowed the deletions, so the guard on transactions does not apply. */
static void commit_actions(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    const meshsync_commit_options options = {.size = sizeof options, .mass = 1};
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_status status = folder->rows.error.status;
    for (uint32_t i = 0; i < batch->count && status == MESHSYNC_OK; i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        if (msy_action_is_commit(action) && action->context.len > 0) {
            status = txn == NULL ? meshsync_txn_begin(folder->space->handle, &txn, &error) : status;
            status = status == MESHSYNC_OK
                         ? meshsync_txn_use_rules(txn, MESHSYNC_RULES_IGNORE, &error)
                         : status;
            status = status == MESHSYNC_OK ? commit_write(folder, txn, action, &error) : status;
        }
    }
    if (status == MESHSYNC_OK && txn != NULL) {
        status = meshsync_txn_commit(txn, &options, NULL, &error);
    } else {
        meshsync_txn_abort(txn);
    }
    for (uint32_t i = 0; i < batch->count && msy_rows_check(&folder->rows, status, &error); i++) {
        batch->actions[i].is_done |= msy_action_is_commit(&batch->actions[i]);
    }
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
        if (!action->has_previous && record.wait != MSY_WAIT_OPEN) {
            folder->added_ms = folder->watched_ms;
        }
    } else {
        msy_folder_copy_drop(&record, action->copy.local);
        record.origin = record.hold == MSY_HOLD_NONE ? NULL : record.origin;
        folder->has_removed = true;
        if (folder->progress.totals.problems > 0) {
            folder->retry_ms = 0;
        }
    }
    msy_folder_record_put(&folder->rows, &record, &folder->progress.totals);
}

void msy_batch_commit(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    commit_actions(batch);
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
