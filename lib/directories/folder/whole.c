/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a new directory in .meshsync, and takes a deleted one apart there. */
#include "folder/whole.h"

#include <errno.h>

#include "folder/versions.h"

enum {
    WHOLE_DEPTH = 16,        /* Of a deleted directory. Each level takes a descriptor. */
    WHOLE_REST_FILES = 12288 /* By which a batch may grow. */
};

static const char *whole_directory(struct msy_folder *folder,
                                   const struct msy_folder_action *action)
{
    return msy_rows_text(&folder->rows, msy_bytes(action->copy.local, action->directory_len));
}

/* Returns the place of the action's directory in .meshsync. */
static const char *whole_hidden(struct msy_folder_batch *batch,
                                const struct msy_folder_action *action)
{
    if (action->type == MSY_DO_REMOVE) {
        return msy_folder_slot(batch->folder, MSY_FOLDER_META, action->directory_slot);
    }
    const char *slot = msy_batch_slot(batch, action);
    const size_t tail = strlen(action->copy.local) - action->directory_len;
    return msy_rows_text(&batch->folder->rows,
                         msy_bytes(slot, slot[0] != 0 ? strlen(slot) - tail : 0));
}

static bool whole_is_at(struct msy_disk *disk, const char *path, const struct msy_folder_copy *copy)
{
    struct msy_disk_stamp stamp;
    return msy_disk_stat(disk, path, &stamp) == 0 && msy_disk_same(&stamp, &copy->stamp);
}

/* ---- Planning ---- */

static bool whole_is_candidate(const struct msy_folder_action *action)
{
    return action->directory_slot == 0 && strlen(action->copy.local) < MSY_DISK_STAGED_PATH_BYTES &&
           (action->type == MSY_DO_REMOVE
                ? action->is_late
                : action->type == MSY_DO_INSTALL && !action->has_previous && !action->depends);
}

const char *msy_whole_missing_parent(struct msy_folder *folder, const char *path)
{
    struct msy_disk_stamp stamp;
    const char *missing = "";
    while ((path = msy_folder_parent(folder, path))[0] != 0 &&
           msy_disk_stat(&folder->disk, path, &stamp) == ENOENT) {
        missing = path;
    }
    return missing;
}

static bool whole_are_siblings(const struct msy_folder_action *a, const struct msy_folder_action *b)
{
    const size_t len = (size_t)(msy_file_name(b->copy.local) - b->copy.local);
    return a != NULL && a->type == b->type && strncmp(a->copy.local, b->copy.local, len) == 0 &&
           strchr(a->copy.local + len, '/') == NULL;
}

/* Creates the action's place in a staged directory, and moves a file there that is staged
 * already. */
static bool whole_prepare(struct msy_folder_batch *batch, struct msy_folder_action *action,
                          const struct msy_folder_action *previous)
{
    struct msy_folder *folder = batch->folder;
    struct msy_disk *disk = &folder->disk;
    const char *slot = msy_batch_slot(batch, action);
    folder->has_leftovers = true;
    if (action->copy.content.kind == MSY_CONTENT_DIRECTORY) {
        return msy_disk_make_directory(disk, slot) == 0;
    }
    if (!action->is_staged || action->problem != NULL) {
        return whole_are_siblings(previous, action) ||
               msy_disk_make_directory(disk, msy_folder_parent(folder, slot)) == 0;
    }
    return msy_disk_rename(disk, msy_folder_slot(folder, MSY_FOLDER_NEW, action->slot), slot) ==
               0 &&
           msy_disk_stat(disk, slot, &action->copy.stamp) == 0;
}

static void whole_gather(struct msy_folder_batch *batch, struct msy_folder_action *first,
                         size_t len)
{
    const struct msy_folder_action *previous = NULL;
    for (struct msy_folder_action *action = first; action < batch->actions + batch->count;
         action++) {
        if (action->type != first->type) {
            continue;
        }
        if (strncmp(action->copy.local, first->copy.local, len + 1) != 0) {
            /* Installs are sorted, but a removal may follow the install that it is paired with. */
            if (first->type == MSY_DO_INSTALL) {
                break;
            }
        } else if (whole_is_candidate(action) && msy_folder_yield(batch->folder)) {
            action->directory_slot = first->slot;
            action->directory_len = (uint32_t)len;
            if (action->type == MSY_DO_INSTALL && !whole_prepare(batch, action, previous)) {
                action->directory_slot = 0;
                return;
            }
            first->together = (uint32_t)(action - first) + 1;
            previous = action;
        }
    }
}

void msy_whole_plan(struct msy_folder_batch *batch)
{
    struct msy_folder *folder = batch->folder;
    const struct msy_folder_action *previous = NULL;
    for (uint32_t i = 0; i < batch->count && !folder->disk.folds && !folder->disk.alters; i++) {
        struct msy_folder_action *action = &batch->actions[i];
        if (whole_is_candidate(action) && !whole_are_siblings(previous, action) &&
            msy_folder_yield(folder)) {
            const size_t len = strlen(action->type == MSY_DO_INSTALL
                                          ? msy_whole_missing_parent(folder, action->copy.local)
                                          : msy_folder_deleted_parent(folder, action->copy.local));
            previous = action;
            if (len > 0) {
                whole_gather(batch, action, len);
            }
        }
    }
    msy_folder_close_snapshot(folder);
}

void msy_whole_drop_vanished(struct msy_folder_batch *batch)
{
    const char *previous = "";
    uint32_t kept = 0;
    for (uint32_t i = 0; i < batch->count && batch->has_missed; i++) {
        const struct msy_folder_action action = batch->actions[i];
        struct msy_disk_stamp stamp;
        if (action.type != MSY_DO_PUT || action.has_previous ||
            strcmp(action.path, previous) == 0 ||
            (i + 1 < batch->count && strcmp(action.path, batch->actions[i + 1].path) == 0) ||
            msy_disk_stat(&batch->folder->disk, action.copy.local, &stamp) != ENOENT) {
            batch->actions[kept++] = action;
        }
        previous = action.path;
    }
    batch->count = batch->has_missed ? kept : batch->count;
}

void msy_whole_check_space(struct msy_folder_batch *batch)
{
    uint64_t checked = UINT64_MAX;
    for (uint32_t i = 0; i < batch->count; i++) {
        const struct msy_folder_action *failed = &batch->actions[i];
        if (!failed->lacks_space || failed->has_previous || failed->directory_slot == checked) {
            continue;
        }
        checked = failed->directory_slot;
        for (uint32_t k = 0; k < batch->count; k++) {
            struct msy_folder_action *other = &batch->actions[k];
            if (other->problem == NULL && !other->is_erased &&
                (other->is_late || other->is_pointer ||
                 (checked != 0 && other->directory_slot == checked))) {
                other->problem = "waits for a file that does not fit on the disk: free some space";
            }
        }
    }
}

/* Counts the queued keys that complete the largest directory of `last` for which they are few. */
static uint32_t whole_rest(struct msy_folder *folder, const struct msy_row *last)
{
    struct msy_row row = *last;
    uint32_t rest = 0;
    uint32_t count = 0;
    for (size_t len = last->key.len; len > 0 && count <= WHOLE_REST_FILES; len--) {
        row.prefix = msy_bytes(last->bytes, len);
        while (last->bytes[len - 1] == '/' && count <= WHOLE_REST_FILES &&
               msy_folder_next(folder, &row)) {
            count++;
        }
        rest = count <= WHOLE_REST_FILES ? count : rest;
    }
    return rest;
}

bool msy_whole_has_room(struct msy_folder_batch *batch, const struct msy_row *last, uint32_t count)
{
    if (batch->keys_max == 0 && (count >= MSY_FOLDER_BATCH_FILES_MAX || msy_batch_is_full(batch))) {
        batch->keys_max = count + (batch->folder->is_bulk ? 0 : whole_rest(batch->folder, last));
    }
    return batch->keys_max == 0 ||
           (count < batch->keys_max && batch->arena_bytes < MSY_BATCH_ARENA_BYTES);
}

/* ---- Renaming ---- */

static void whole_move_back(struct msy_folder_batch *batch, const struct msy_folder_action *action)
{
    struct msy_folder *folder = batch->folder;
    const bool is_removal = action->type == MSY_DO_REMOVE;
    struct msy_disk_stamp stamp;
    if (action->directory_slot == 0 || (!is_removal && action->from[0] == 0)) {
        return;
    }
    const char *hidden = is_removal ? whole_hidden(batch, action) : msy_batch_slot(batch, action);
    const char *home = is_removal ? whole_directory(folder, action) : action->from;
    if (!msy_folder_ok(folder) ||
        msy_disk_is_absent(msy_disk_stat(&folder->disk, hidden, &stamp))) {
        return;
    }
    int result = msy_disk_rename(&folder->disk, hidden, home);
    if (result == EEXIST && !is_removal && whole_is_at(&folder->disk, home, &action->copy)) {
        result = 0;
    } else if (result == EEXIST || result == ENOTDIR) {
        const char *label =
            msy_folder_labelled(folder, "recovered", msy_folder_slot(folder, "", action->slot));
        result = msy_disk_rename(&folder->disk, hidden, label);
    }
    msy_disk_close_parents(&folder->disk);
    (void)msy_rows_check_errno(&folder->rows, result, "move files back from " MSY_FOLDER_META);
}

void msy_whole_undo(struct msy_folder_batch *batch, const struct msy_folder_action *action)
{
    struct msy_folder *folder = batch->folder;
    const char *old = msy_folder_slot(folder, MSY_FOLDER_OLD, action->slot);
    whole_move_back(batch, action);
    /* On some file systems, a rename is a link and an unlink, and may have ended in between. */
    if (action->type == MSY_DO_REMOVE && action->directory_slot != 0 && msy_folder_ok(folder) &&
        whole_is_at(&folder->disk, action->copy.local, &action->previous) &&
        whole_is_at(&folder->disk, old, &action->previous)) {
        (void)msy_rows_check_errno(&folder->rows, msy_disk_remove(&folder->disk, old, false),
                                   "clean " MSY_FOLDER_OLD);
    }
}

static void whole_install(struct msy_folder_batch *batch, struct msy_folder_action *run)
{
    struct msy_folder *folder = batch->folder;
    bool is_whole = true;
    for (uint32_t i = 0; i < run->together && is_whole; i++) {
        if (run[i].directory_slot != run->slot) {
            continue;
        }
        msy_rows_reset(&folder->rows);
        is_whole = run[i].problem == NULL &&
                   (run[i].from[0] == 0 || (whole_is_at(&folder->disk, run[i].from, &run[i].copy) &&
                                            msy_disk_rename(&folder->disk, run[i].from,
                                                            msy_batch_slot(batch, &run[i])) == 0));
    }
    const char *from = whole_hidden(batch, run);
    const char *to = whole_directory(folder, run);
    is_whole =
        is_whole && msy_folder_ok(folder) && msy_disk_move_directory(&folder->disk, from, to) == 0;
    for (uint32_t i = 0; i < run->together; i++) {
        if (run[i].directory_slot == run->slot && is_whole) {
            run[i].is_in_directory = true;
        } else if (run[i].directory_slot == run->slot) {
            msy_whole_undo(batch, &run[i]);
        }
    }
}

/* Subtracts the files and empty directories at and below a path from *left, until it is
 * negative. */
/* NOLINTNEXTLINE(misc-no-recursion): WHOLE_DEPTH limits the depth. */
static void whole_count(struct msy_folder *folder, const char *path, int depth, int64_t *left)
{
    const int64_t before = *left;
    DIR *listing = NULL;
    int result = depth < WHOLE_DEPTH ? msy_disk_list(&folder->disk, path, &listing) : ELOOP;
    for (const char *name;
         result == 0 && *left >= 0 && (name = msy_disk_next(listing, &result)) != NULL;) {
        struct msy_disk_stamp stamp;
        if (msy_disk_stat_at(dirfd(listing), name, &stamp) == 0 && S_ISDIR(stamp.mode)) {
            whole_count(folder, msy_rows_join(&folder->rows, path, name), depth + 1, left);
        } else {
            --*left;
        }
    }
    if (listing != NULL) {
        (void)closedir(listing);
    }
    *left = result != 0 ? -1 : *left - (*left == before);
}

/* Leaves each file in its slot in MSY_FOLDER_OLD, where its own action checks and records it. */
static void whole_remove(struct msy_folder_batch *batch, const struct msy_folder_action *run)
{
    struct msy_folder *folder = batch->folder;
    struct msy_disk *disk = &folder->disk;
    int64_t left = 0;
    for (uint32_t i = 0; i < run->together; i++) {
        bool is_leaf = true;
        left += run[i].directory_slot == run->slot && run[i].problem == NULL &&
                whole_is_at(disk, run[i].copy.local, &run[i].previous) &&
                (!S_ISDIR(run[i].previous.stamp.mode) ||
                 (msy_disk_is_empty(disk, run[i].copy.local, &is_leaf) == 0 && is_leaf));
    }
    const char *directory = whole_directory(folder, run);
    const char *hidden = whole_hidden(batch, run);
    whole_count(folder, directory, 0, &left);
    if (left != 0 || !msy_folder_ok(folder) || msy_disk_rename(disk, directory, hidden) != 0) {
        return;
    }
    msy_disk_close_parents(disk);
    for (uint32_t i = 0; i < run->together && msy_folder_ok(folder); i++) {
        if (run[i].directory_slot != run->slot) {
            continue;
        }
        msy_rows_reset(&folder->rows);
        const char *path = msy_rows_join(&folder->rows, whole_hidden(batch, run),
                                         run[i].copy.local + run->directory_len + 1);
        if (!S_ISDIR(run[i].previous.stamp.mode) && msy_folder_ok(folder) &&
            whole_is_at(disk, path, &run[i].previous)) {
            (void)msy_disk_rename(disk, path, msy_folder_slot(folder, MSY_FOLDER_OLD, run[i].slot));
            path = msy_folder_parent(folder, path);
        }
        while (strchr(path, '/') != NULL && msy_folder_ok(folder) &&
               msy_disk_remove(disk, path, true) == 0) {
            path = msy_folder_parent(folder, path);
        }
    }
    msy_whole_undo(batch, run); /* The user may just have saved a file there. */
}

void msy_whole_move(struct msy_folder_batch *batch, struct msy_folder_action *first)
{
    if (first->type == MSY_DO_INSTALL) {
        whole_install(batch, first);
    } else {
        whole_remove(batch, first);
    }
}
