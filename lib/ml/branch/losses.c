/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes an emptied branch, and applies the delete guard to a whole merge. See losses.h. */
#include "ml/branch/losses.h"

#include <inttypes.h>

/* A history may cost as much as a large commit, so the gaps between samples grow by a quarter. */
enum { SAMPLE_GROWTH = 4 };
/* After writes by release 0.3, the gaps begin only after this many keys. */
enum { SAMPLE_ALL_KEYS = 256 };
/* Up to this many deletions of unknown cause pass if the marks of the copy are intact, and fewer
 * if they leave nothing. */
enum { UNEXPLAINED_KEYS_MAX = 100, UNEXPLAINED_ALL_KEYS_MAX = 3 };

static meshsync_status losses_mark(void *user, const struct msy_side_item *item)
{
    struct msy_losses *losses = user;
    meshsync_entry entry;
    meshsync_status status = meshsync_get(losses->base->target->snapshot, MSY_BRANCHES, item->path,
                                          &entry, losses->batch->call->error);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    losses->emptied = true;
    /* In a commit of its own, the mark survives an undo of the merged values. */
    status = losses->batch->has_values ? msy_branch_batch_flush(losses->batch) : MESHSYNC_OK;
    return status == MESHSYNC_OK
               ? msy_branch_batch_record(losses->batch, item->path, msy_bytes(NULL, 0))
               : status;
}

meshsync_status msy_losses_marks(struct msy_losses *losses)
{
    struct msy_side *first = &losses->base->first;
    return msy_side_records(first, first->name, MSY_BRANCHES_COPY, losses_mark, losses);
}

static bool losses_deletes(const meshsync_history_change *change)
{
    bool deletes = false;
    for (size_t i = 0; i < change->ops_count && change->excluded == 0; i++) {
        deletes |= change->ops[i].type == MESHSYNC_EVENT_DELETE ||
                   change->ops[i].type == MESHSYNC_EVENT_CLEAR;
    }
    return deletes;
}

/* Finds the control record with which a drop ends (docs/internals/format.md). */
static meshsync_status losses_find_drop(struct msy_losses *losses)
{
    const struct msy_side *first = &losses->base->first;
    meshsync_error *error = first->call->error;
    const meshsync_bytes parts[] = {meshsync_bytes_of("layout"), meshsync_bytes_of(first->name)};
    meshsync_feed_options options = {
        .size = sizeof options, .collection = "meshsync.none", .control = 1};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    meshsync_status status = meshsync_snapshot_cursor(first->snapshot, &options.from, error);
    status = status == MESHSYNC_OK ? meshsync_feed_open(first->call->space, &options, &feed, error)
                                   : status;
    if (status != MESHSYNC_OK) { /* Compaction has passed the tag. */
        memset(&options.from, 0, sizeof options.from);
        status = meshsync_feed_open(first->call->space, &options, &feed, error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(feed, 0, &event, error)) == MESHSYNC_OK) {
        struct msy_side_path path;
        msy_side_path_decode(&path, event.key);
        if (event.type == MESHSYNC_EVENT_CONTROL && event.hlc > losses->base->tags->hlc &&
            msy_side_path_order(&path.path, &(meshsync_path){parts, 2}) == 0) {
            losses->drop_lsn = event.lsn;
        }
    }
    meshsync_feed_close(feed);
    return status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_END ||
                   status == MESHSYNC_E_FORGOTTEN
               ? MESHSYNC_OK
               : status;
}

meshsync_status msy_losses_key(struct msy_losses *losses, const meshsync_path *path)
{
    struct msy_side *first = &losses->base->first;
    meshsync_error *error = first->call->error;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    struct msy_side_item copied;
    bool undone = false, deleted = false;
    if (losses->keys++ < losses->next_sample || losses->emptied) {
        return MESHSYNC_OK;
    }
    if (losses->base->old_changes == 0 || losses->suspect || losses->keys > SAMPLE_ALL_KEYS) {
        losses->next_sample = losses->keys + losses->keys / SAMPLE_GROWTH;
    }
    meshsync_status status = msy_side_get(first, path, &copied);
    if (status == MESHSYNC_OK && losses->keys == 1) {
        status = losses_find_drop(losses);
    }
    bool unmarked = !losses->base->has_marks;
    status = status == MESHSYNC_OK
                 ? meshsync_history_open(first->call->space, first->name, path, &history, error)
                 : status;
    while (status == MESHSYNC_OK && !deleted &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK &&
           change.hlc > losses->base->tags->hlc) {
        const char *undo = msy_branch_undo_note(&change);
        *(undo != NULL ? &undone : &deleted) |= losses_deletes(&change);
        /* In every release, an undo of the whole space removes the marks with the copy. */
        unmarked |= undo != NULL &&
                    (strstr(undo, " collection ") != NULL || strstr(undo, " prefix") != NULL);
    }
    meshsync_history_close(history);
    if (undone) {
        losses->emptied = !deleted && unmarked && copied.entry.kind != MSY_SIDE_ABSENT;
    } else if (deleted) { /* A large drop deletes rows before its last commit. */
        losses->emptied = change.lsn == losses->drop_lsn ||
                          (change.lsn < losses->drop_lsn && losses->keys > UNEXPLAINED_KEYS_MAX);
    } else {
        losses->emptied = unmarked && losses->drop_lsn != 0;
        losses->unexplained = true;
        losses->suspect |= !losses->base->has_marks && copied.entry.kind != MSY_SIDE_ABSENT;
        losses->suspect |= losses->base->old_changes != 0 &&
                           (copied.entry.kind != MSY_SIDE_ABSENT || losses->drop_lsn != 0);
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

meshsync_status msy_losses_check(const struct msy_losses *losses, const meshsync_policy *policy)
{
    const struct msy_side *target = losses->base->target;
    meshsync_error *error = target->call->error;
    meshsync_collection_info info = {.size = sizeof info};
    const meshsync_status status =
        meshsync_snapshot_collection(target->snapshot, target->name, &info, error);
    if (status != MESHSYNC_OK || losses->deleted == 0) {
        return status;
    }
    const uint64_t keys_max =
        losses->deleted < info.entries ? UNEXPLAINED_KEYS_MAX : UNEXPLAINED_ALL_KEYS_MAX;
    if (losses->emptied || losses->suspect ||
        (losses->unexplained && 2 * losses->deleted > info.entries &&
         (!losses->base->has_marks || losses->keys > keys_max))) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "an undo or a drop %s \"%s\", so a merge would delete %" PRIu64
                        " of the target's %" PRIu64 " values: undo that, create a new branch, or "
                        "merge with the option mass",
                        losses->emptied ? "emptied" : "may have emptied", losses->base->first.name,
                        losses->deleted, info.entries);
    }
    const uint64_t count =
        losses->deleted -
        (losses->files_added < losses->files_deleted ? losses->files_added : losses->files_deleted);
    if (policy != NULL && policy->guard_keys != 0 && count > policy->guard_keys &&
        count * 100 > policy->guard_percent * info.entries) {
        return msy_fail_because(error, MESHSYNC_E_REFUSED, MESHSYNC_REASON_DELETE_GUARD,
                                "the merge would remove %" PRIu64 " of %" PRIu64
                                " values of \"%s\", which its delete guard refuses: "
                                "merge with the option mass",
                                count, info.entries, target->name);
    }
    return MESHSYNC_OK;
}
