/* SPDX-License-Identifier: Apache-2.0 */
/* Renames staged files into place and replaced files out of it. A user's file is never overwritten
 * or unlinked at its path: it is moved first, and then compared with the one that was synced. */
#include "folder/install.h"

#include <errno.h>

#include "folder/commit.h"
#include "folder/deleted.h"
#include "folder/old.h"
#include "folder/outside.h"
#include "folder/patterns.h"
#include "folder/permissions.h"
#include "folder/stage.h"
#include "folder/versions.h"
#include "folder/whole.h"

/* An action with the paths of its two slots. */
struct install {
    struct msy_folder_batch *batch;
    struct msy_folder *folder;
    struct msy_disk *disk;
    struct msy_folder_action *action;
    const char *local, *staged, *old;
};

static struct install install_of(struct msy_folder_batch *batch, struct msy_folder_action *action)
{
    struct msy_folder *folder = batch->folder;
    msy_rows_reset(&folder->rows);
    return (struct install){batch,
                            folder,
                            &folder->disk,
                            action,
                            action->copy.local,
                            msy_batch_slot(batch, action),
                            msy_folder_slot(folder, MSY_FOLDER_OLD, action->slot)};
}

/* Returns ESTALE if another file is at the path. */
static int install_expect(const struct install *at, const char *path,
                          const struct msy_folder_copy *copy)
{
    struct msy_disk_stamp stamp;
    const int result = msy_disk_stat(at->disk, path, &stamp);
    /* Some remote mounts give a renamed file another inode. */
    stamp.inode = at->disk->is_remote && path == at->old ? copy->stamp.inode : stamp.inode;
    return result == 0 && !msy_disk_same(&stamp, &copy->stamp) ? ESTALE : result;
}

static int install_remove(const struct install *at)
{
    const struct msy_folder_copy *previous = &at->action->previous;
    int result = install_expect(at, at->local, previous);
    if (result == 0 && previous->content.kind == MSY_CONTENT_DIRECTORY) {
        result = msy_disk_remove(at->disk, at->local, true);
        return result == ENOTEMPTY || result == EEXIST ? 0 : result;
    }
    result = result == 0 ? msy_disk_rename(at->disk, at->local, at->old) : result;
    if (result == 0 && install_expect(at, at->old, previous) == ESTALE) {
        (void)msy_disk_rename(at->disk, at->old, at->local); /* Otherwise it will be rescued. */
        return ESTALE;
    }
    return msy_disk_is_absent(result) ? 0 : result;
}

static int install_replace(const struct install *at)
{
    const struct msy_folder_copy *previous = &at->action->previous;
    struct msy_disk_stamp stamp;
    int result = msy_disk_stat(at->disk, at->local, &stamp);
    /* The ctime reveals new permissions, which the staged file lacks. */
    if (result == 0 &&
        (!msy_disk_same(&stamp, &previous->stamp) || stamp.ctime_ns != previous->stamp.ctime_ns)) {
        return ESTALE;
    }
    result = result == 0 ? msy_disk_exchange(at->disk, at->staged, at->local) : result;
    if (result == ENOTSUP) {
        /* The path is empty for a moment. Renaming over the file could destroy a save. */
        result = install_remove(at);
        return result == 0 ? msy_disk_rename(at->disk, at->staged, at->local) : result;
    }
    if (result == 0 && install_expect(at, at->staged, previous) != 0) {
        if (install_expect(at, at->local, &at->action->copy) == 0) {
            (void)msy_disk_exchange(at->disk, at->staged, at->local);
        }
        return ESTALE;
    }
    return result;
}

static int install_perform(const struct install *at)
{
    const struct msy_folder_action *action = at->action;
    if (action->type == MSY_DO_REMOVE) {
        return install_remove(at);
    }
    if (action->copy.content.kind == MSY_CONTENT_DIRECTORY) {
        return msy_permissions_make_directory(at->folder, at->local);
    }
    if (action->is_in_directory) {
        /* A file that was deleted from .meshsync must not count as deleted at its path. */
        return install_expect(at, at->local, &action->copy) == ENOENT ? ENOENT : 0;
    }
    const int made =
        action->has_previous
            ? 0
            : msy_permissions_make_directory(at->folder, msy_folder_parent(at->folder, at->local));
    if (made != 0) {
        return made;
    }
    if (action->from[0] != 0) {
        const int result = msy_outside_find(at->disk, action->from) != MSY_OUTSIDE_NO
                               ? EROFS
                               : install_expect(at, action->from, &action->copy);
        return result == 0 ? msy_disk_rename(at->disk, action->from, at->local) : result;
    }
    return action->has_previous ? install_replace(at)
                                : msy_disk_rename(at->disk, at->staged, at->local);
}

/* Takes care of a file that the action displaced. Returns 0 if it is the synced one, ESTALE if it
 * is another, and ENOENT if there is none. */
static int install_archive(const struct install *at)
{
    struct msy_folder *folder = at->folder;
    const struct msy_folder_action *action = at->action;
    struct msy_folder_old old = {action->slot, action->path, action->previous, NULL};
    int result = 0;
    if (!action->has_previous) {
        return ENOENT;
    }
    if (action->type == MSY_DO_INSTALL && action->is_staged) {
        result = install_expect(at, at->staged, &action->copy);
        result = result == ESTALE ? msy_disk_rename(at->disk, at->staged, at->old) : result;
    }
    /* If both slots are in use, there was no exchange. */
    if (result == 0 || result == ENOENT || result == EEXIST) {
        result = install_expect(at, at->old, &action->previous);
    }
    if (result == 0 && action->is_release) {
        result = msy_disk_remove(at->disk, at->old, false);
        folder->released += result == 0;
    } else if (result == 0 || result == ESTALE) {
        /* A stamp that matches no file makes the next review rescue it. */
        old.copy.stamp.mode = result == 0 ? old.copy.stamp.mode : 0;
        folder->old_ms = result == 0 ? folder->old_ms : 0;
        msy_folder_old_add(folder, &old);
    }
    if (result != ESTALE && result != ENOENT) {
        (void)msy_rows_check_errno(&folder->rows, result, "move a file to " MSY_FOLDER_OLD);
    }
    return result;
}

/* Removes the empty directories that a removal or failed install leaves, unless they are keys. */
static void install_prune(const struct install *at)
{
    struct msy_folder *folder = at->folder;
    for (const char *path = at->local; (path = msy_folder_parent(folder, path))[0] != 0;) {
        struct msy_folder_record record;
        if (msy_folder_record_at(&folder->rows, path, &record) != NULL || !msy_folder_ok(folder)) {
            break;
        }
        const int result = msy_disk_remove(at->disk, path, true);
        if (result != 0 && result != ENOENT) {
            break;
        }
        if (record.stored.len > 0 && at->action->is_done) {
            msy_folder_postpone(folder, &record, 0, 0);
        }
    }
    if (at->action->is_done) {
        folder->has_removed = true;
        folder->retry_ms = 0; /* The file may have been in the way of another. */
    }
}

static void install_record_copy(const struct install *at, struct msy_folder_record *record)
{
    struct msy_folder *folder = at->folder;
    struct msy_folder_copy copy = at->action->copy;
    struct msy_disk_stamp stamp;
    int result = 0;
    /* Another file of the batch may have created the directory under another spelling. */
    if (at->disk->alters) {
        copy.local = msy_folder_spell(folder, copy.local, &result);
    } else if (at->disk->folds) {
        copy.local = msy_rows_join(
            &folder->rows, msy_folder_spell(folder, msy_folder_parent(folder, copy.local), &result),
            msy_file_name(copy.local));
    }
    (void)msy_rows_check_errno(&folder->rows, result, "list a directory");
    if (!at->action->is_in_directory || at->action->from[0] != 0) {
        (void)msy_disk_stat(at->disk, copy.local, &stamp);
        copy.stamp.ctime_ns = stamp.ctime_ns;
    }
    const bool is_trusted = msy_folder_share(folder, &copy, copy.local) &&
                            !msy_disk_is_racy(&copy.stamp, msy_clock_unix_ms());
    copy.generation = is_trusted && folder->is_recovered ? folder->progress.generation : 0;
    msy_folder_copy_set(&folder->rows, record, &copy);
    record->synced_mode = at->action->has_synced_mode ? copy.stamp.mode : 0;
    if (at->action->is_moved_out) {
        msy_folder_unshare(folder, &copy, at->staged);
    }
}

/* `displaced` is the result of install_archive(). */
static void install_record(const struct install *at, int displaced)
{
    struct msy_folder *folder = at->folder;
    const struct msy_folder_action *action = at->action;
    struct msy_folder_record record;
    msy_batch_record(at->batch, action, &record);
    /* Without a synced state, the path can cause a conflict but never a deletion. */
    if (action->has_previous && (action->is_done || displaced != ENOENT)) {
        msy_folder_unshare(folder, &action->previous, at->local);
        msy_folder_copy_drop(&record, at->local);
    }
    if (action->is_done && action->type == MSY_DO_INSTALL) {
        install_record_copy(at, &record);
    } else if (action->problem != NULL) {
        record.note = MESHSYNC_FOLDER_PROBLEM;
        record.detail = action->problem;
        record.cause = MSY_CAUSE_OTHER;
        record.subject = action->copy.content.root;
        record.is_retried = true;
        if ((action->flags & MSY_QUEUED_RETRY) == 0) {
            msy_folder_postpone(folder, &record, MSY_QUEUED_RETRY, 0);
            msy_folder_postpone_parents(folder, at->local);
        }
    }
    msy_folder_record_put(&folder->rows, &record, &folder->progress.totals);
    /* After a hand-over, the program that wrote the file still needs its directory. */
    if (action->is_done == (action->type == MSY_DO_REMOVE) &&
        (!action->is_release || record.choice == MSY_CHOICE_RELEASE)) {
        install_prune(at);
    }
}

static void install_one(struct msy_folder_batch *batch, struct msy_folder_action *action)
{
    if (action->together > 0) {
        msy_whole_move(batch, action);
    }
    const struct install at = install_of(batch, action);
    int displaced = ENOENT;
    if (action->depends && action->problem == NULL) {
        action->problem = action[-1].problem;
    }
    if (action->problem == NULL && msy_folder_ok(at.folder)) {
        const int result = install_perform(&at);
        action->is_done = result == 0;
        if (result == ESTALE) {
            action->problem = "the file changed while it was being replaced";
            action->flags &= ~(uint32_t)MSY_QUEUED_RETRY;
        } else if (result == EEXIST || result == ENOTDIR || result == ELOOP) {
            action->problem = "another file or directory is in the way: rename or delete it";
        } else if (result != 0) {
            msy_batch_fail(batch, action,
                           msy_folder_errno_text(at.folder, "update the file", result));
        }
        displaced = install_archive(&at);
    }
    install_record(&at, displaced);
}

/* Makes the files of the commits, or of the other actions, durable under their names. A recorded
 * file that a power failure takes away would count as deleted by the user. */
static void install_sync(struct msy_folder_batch *batch, bool commits)
{
    struct msy_folder *folder = batch->folder;
    const bool is_few = batch->count <= MSY_BATCH_FEW_FILES;
    bool has_any = false;
    int result = 0;
    for (uint32_t i = 0; i < batch->count && result == 0 && msy_folder_ok(folder); i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        if (msy_action_is_commit(action) != commits || (!commits && !action->is_done)) {
            continue;
        }
        has_any = true;
        if (is_few && action->data != NULL && action->copy.content.kind == MSY_CONTENT_FILE) {
            result = msy_disk_sync_file(&folder->disk, action->copy.local);
        }
        if (is_few && result == 0) {
            result = msy_disk_sync_parents(&folder->disk, action->copy.local);
        }
    }
    if (result == 0 && has_any && !is_few) {
        result = msy_disk_sync_all(&folder->disk);
    } else if (result == 0 && has_any && !commits) {
        result = msy_disk_sync_parents(&folder->disk, MSY_FOLDER_OLD "/");
    }
    (void)msy_rows_check_errno(&folder->rows, result, "sync the directory");
}

/* Ends a batch, and leaves one copy of each content: in the folder, or else in the store. */
static void install_finish(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    install_sync(batch, false);
    msy_rows_delete(&folder->rows, MSY_ROW_JOURNAL, msy_key_name(""));
    (void)msy_folder_save(folder);
    for (uint32_t i = 0; i < batch->count && msy_folder_yield(folder); i++) {
        const struct msy_folder_action *action = &batch->actions[i];
        const struct msy_content_root *root = &action->copy.content.root;
        if (action->is_staged && (action->is_done || action->lacks_space)) {
            folder->old_arrived += (int64_t)root->size;
        }
        /* A failure only costs disk space or a second transfer. */
        if (action->type == MSY_DO_INSTALL && action->is_done &&
            msy_folder_is_shared(&action->copy)) {
            (void)msy_cstore_drop_duplicate(folder->contents, root);
        } else if (action->is_moved_out) {
            const struct msy_cstore_progress progress = msy_folder_long_call(folder, root->size);
            (void)msy_cstore_copy_in(folder->contents, root, &progress, NULL);
        }
    }
    (void)msy_cstore_release_packs(folder->contents, false);
}

/* A pointer follows its target. The key of a directory must not take the name of a staged one. */
static bool install_follows(const struct msy_folder_action *action)
{
    return action->is_pointer && action->directory_slot == 0;
}

void msy_batch_run(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    if (batch->count == 0) {
        return;
    }
    msy_deleted_note(batch);
    msy_folder_close_snapshot(folder);
    for (uint32_t i = 0; i < batch->count; i++) {
        struct msy_folder_action *action = &batch->actions[i];
        if (!msy_action_is_commit(action) &&
            msy_outside_find(&folder->disk, action->copy.local) != MSY_OUTSIDE_NO) {
            action->problem = "a peer's change is not written through a link: replace the link "
                              "with a copy of its target";
        }
    }
    msy_batch_stage(batch);
    msy_permissions_prepare(batch);
    install_sync(batch, true);
    /* Files also go missing while the whole directory is being deleted or detached. */
    if (!msy_folder_attach(folder)) {
        (void)msy_rows_check(&folder->rows, MESHSYNC_E_STATE, NULL);
    }
    msy_patterns_note_batch(batch);
    msy_batch_put_journal(batch);
    if (msy_folder_save(folder)) {
        msy_batch_commit(batch);
    }
    /* No records may be saved from here until the renames are durable. */
    for (int phase = 0; phase <= 2; phase++) {
        for (uint32_t i = 0; i < batch->count && msy_folder_ok(folder); i++) {
            struct msy_folder_action *action = &batch->actions[i];
            if (!msy_action_is_commit(action) &&
                phase == (action->is_late ? 2 : install_follows(action))) {
                install_one(batch, action);
            }
        }
    }
    if (msy_folder_ok(folder)) {
        install_finish(batch);
    }
}

/* If unclear, an install did not happen and a removal did. Neither can then delete a key. */
static void install_recover(const struct install *at)
{
    struct msy_folder_action *action = at->action;
    msy_whole_undo(at->batch, action);
    action->is_staged = action->from[0] == 0 && action->copy.content.kind != MSY_CONTENT_DIRECTORY;
    const int displaced = install_archive(at);
    const int local = install_expect(at, at->local, &action->copy);
    if (action->type == MSY_DO_REMOVE) {
        /* A file that was only to change its name would be in MSY_FOLDER_OLD. So the user has
         * deleted it, and perhaps with it the only copy of a live version. */
        const bool may_vanish = action->is_release || action->is_late ||
                                action->previous.content.kind == MSY_CONTENT_DIRECTORY;
        action->is_done = displaced != ENOENT || (local != ESTALE && may_vanish);
    } else {
        action->is_done = local == 0 || (local == ESTALE && action->is_staged &&
                                         (displaced == 0 || !action->has_previous) &&
                                         install_expect(at, at->staged, &action->copy) == ENOENT);
    }
    install_record(at, displaced);
}

void msy_folder_recover(struct msy_folder *folder)
{
    struct msy_folder_batch batch;
    msy_batch_init(&batch, folder);
    msy_batch_get_journal(&batch);
    for (uint32_t i = 0; i < batch.count; i++) {
        const struct install at = install_of(&batch, &batch.actions[i]);
        if (msy_folder_ok(folder) && msy_action_is_commit(at.action)) {
            msy_batch_recover_commit(&batch, at.action);
        } else if (msy_folder_ok(folder)) {
            install_recover(&at);
        }
    }
    if (msy_folder_ok(folder)) {
        install_finish(&batch);
    }
    msy_batch_fini(&batch);
}
