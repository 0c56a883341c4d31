/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a folder may work, orders its work, and reports what it waits for. */
#include "folder/step.h"

#include <errno.h>
#include <stdio.h>

#include <meshsync/access.h>
#include <meshsync/erase.h>

#include "files/ignore.h"
#include "folder/deleted.h"
#include "folder/examine.h"
#include "folder/follow.h"
#include "folder/guard.h"
#include "folder/install.h"
#include "folder/layout.h"
#include "folder/linger.h"
#include "folder/moved.h"
#include "folder/old.h"
#include "folder/order.h"
#include "folder/patterns.h"
#include "folder/read_ahead.h"
#include "folder/rebuild.h"
#include "folder/refill.h"
#include "folder/serial.h"
#include "folder/stage.h"
#include "folder/stale.h"
#include "folder/stall.h"
#include "folder/watch.h"
#include "node/catch_up.h"
#include "node/git_ignore.h"
#include "secure/crypto.h"

enum {
    STEP_TICK_MS = 2000, /* Nothing reports that a disk was mounted. */
    STEP_FAILED_MS = 5000,
    STEP_PENDING_MS = 500,
    STEP_PENDING_REST = 8, /* The pause after a poll, in multiples of its time. News halves it. */
    STEP_RETRY_MS = 60 * 1000,
    STEP_OLD_MS = 3600 * 1000
};

#define STEP_UNMARKED_TEXT "the directory has just lost its " MSY_FOLDER_META ": try again"
#define STEP_FIRST_SYNC_TEXT                                                                       \
    "waiting for the first sync with a peer: start the node and connect one"

struct msy_folder *msy_folder_new(struct msy_alloc *alloc, struct msy_store *store,
                                  const _Atomic bool *is_stopping)
{
    struct msy_folder *folder = msy_new(alloc, sizeof *folder);
    if (folder != NULL) {
        folder->alloc = alloc;
        folder->is_stopping = is_stopping;
        folder->disk.alloc = alloc;
        folder->disk.root = -1;
        folder->inotify = -1;
        folder->state = MESHSYNC_FOLDER_SYNCING;
        folder->may_write = true;
        msy_rows_init(&folder->rows, alloc, store, MSY_TXN_WRITE);
        msy_buf_init(&folder->local_ignore, alloc, MSY_IGNORE_BYTES_MAX + 1);
        msy_buf_init(&folder->ignore, alloc, MSY_IGNORE_SETS_BYTES_MAX);
        msy_buf_init(&folder->former_ignore, alloc, MSY_IGNORE_SETS_BYTES_MAX);
        msy_buf_init(&folder->ignore_sets, alloc, MSY_IGNORE_SETS_BYTES_MAX);
        msy_buf_init(&folder->ignore_sources, alloc, MSY_IGNORE_SETS_BYTES_MAX);
    }
    return folder;
}

void msy_folder_restart(struct msy_folder *folder)
{
    msy_folder_unfollow(folder);
    msy_folder_watch_close(folder);
    msy_linger_close(folder);
    folder->is_recovered = false;
    folder->has_ignore = false;
    folder->is_erasing = false;
    msy_folder_guard_close(folder);
}

void msy_folder_free(struct msy_folder *folder)
{
    if (folder != NULL) {
        msy_folder_restart(folder);
        msy_folder_close_snapshot(folder);
        msy_read_ahead_close(folder);
        msy_disk_detach(&folder->disk);
        msy_rows_fini(&folder->rows);
        msy_buf_fini(&folder->local_ignore);
        msy_buf_fini(&folder->ignore);
        msy_buf_fini(&folder->former_ignore);
        msy_buf_fini(&folder->ignore_sets);
        msy_buf_fini(&folder->ignore_sources);
        msy_free(folder->alloc, folder, sizeof *folder);
    }
}

/* ---- Preconditions ---- */

static bool step_pause(struct msy_folder *folder, int32_t state, const char *reason)
{
    folder->state = state;
    (void)msy_fail(&folder->reason, MESHSYNC_E_STATE, "%s", reason);
    msy_folder_restart(folder);
    msy_layout_remove_temporary(&folder->disk);
    return false;
}

void msy_folder_set_up(struct msy_folder *folder)
{
    meshsync_policy policy = {.size = sizeof policy};
    meshsync_error error = {0};
    void *space = folder->space->handle;
    meshsync_status status = meshsync_collection_ensure(
        space, folder->collection, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_get_policy(space, folder->collection, &policy, &error);
    }
    if (status == MESHSYNC_OK && policy.guard_keys == 0 && !folder->no_guard) {
        policy.guard_keys = MSY_GUARD_KEYS;
        policy.guard_percent = MSY_GUARD_PERCENT;
        status = meshsync_collection_set_policy(space, folder->collection, &policy, &error);
    }
    if (status == MESHSYNC_E_REFUSED || msy_rows_check(&folder->rows, status, &error)) {
        folder->progress.needs_setup = false;
    }
}

/* Returns why the node may know less than the directory, or NULL. */
static const char *step_why_behind(struct msy_folder *folder, const meshsync_catch_up *state)
{
    meshsync_space_info info = {.size = sizeof info};
    if (!state->caught_up && state->cause != MESHSYNC_GAP_JOINED) {
        return state->message;
    }
    if (!state->has_data) {
        return STEP_FIRST_SYNC_TEXT;
    }
    /* A node that was restored by copying files knows of no gap. Only the directory shows it. */
    if (!folder->progress.awaits_peer || state->heard ||
        (state->caught_up && state->since_ms > msy_serial_read(folder) >> MSY_FOLDER_SLOT_SHIFT) ||
        (meshsync_space_get_info(folder->space->handle, &info, NULL) == MESHSYNC_OK &&
         info.members <= 1)) {
        return NULL;
    }
    return "the directory may be newer than this node: sync with a peer, a relay or a bundle, or, "
           "if none is left, remove the folder and add it again";
}

/* Notes what the history can prove in the merge that is about to begin. A peer or a bundle may
 * come from a member that has slept, and that lacks what the directory got from a third one. */
static void step_begin_merge(struct msy_folder *folder, const meshsync_catch_up *state,
                             uint64_t entries)
{
    meshsync_space_info info = {.size = sizeof info};
    const bool is_complete = state->since_ms > msy_serial_read(folder) >> MSY_FOLDER_SLOT_SHIFT &&
                             state->route != MESHSYNC_ROUTE_PEER &&
                             state->route != MESHSYNC_ROUTE_BUNDLE;
    if (folder->progress.may_be_ahead &&
        msy_rows_check(&folder->rows, meshsync_space_get_info(folder->space->handle, &info, NULL),
                       NULL)) {
        folder->progress.may_be_ahead =
            info.members > 2 && !is_complete && !folder->progress.takes_over;
    }
    msy_stale_read_gaps(folder);
    folder->progress.began_empty = entries == 0 && !folder->is_compacted && folder->erased_ms == 0;
}

static bool step_check_space(struct msy_folder *folder)
{
    meshsync_node *node = folder->space->node;
    meshsync_collection_info info = {.size = sizeof info};
    struct msy_access access = {.member = false};
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_error error = {0};
    bool is_unreconciled = false;
    if (!msy_rows_check(&folder->rows, msy_catch_up_get(folder->space, &state, &error), &error)) {
        return false;
    }
    const struct msy_view *view = msy_folder_view(folder);
    if (view == NULL ||
        !msy_rows_check(&folder->rows,
                        msy_spaces_may(node, view->txn, view->space, node->id, &access), NULL) ||
        !msy_rows_check(&folder->rows,
                        msy_history_unreconciled(view->txn, view->space, &is_unreconciled), NULL)) {
        return false;
    }
    if (msy_serial_check(folder, msy_get_be64(view->store_id) | 1,
                         state.cause == MESHSYNC_GAP_REPAIRED ? state.since_ms : 0)) {
        msy_folder_restart(folder);
    }
    if (msy_serial_read(folder) < folder->progress.serial) {
        return step_pause(folder, MESHSYNC_FOLDER_WAITING, STEP_UNMARKED_TEXT);
    }
    const char *behind = is_unreconciled ? STEP_FIRST_SYNC_TEXT : step_why_behind(folder, &state);
    if (behind != NULL && (is_unreconciled || !msy_refill_is_allowed(folder, &state))) {
        return step_pause(folder, MESHSYNC_FOLDER_WAITING, behind);
    }
    const bool may_write = !folder->receive_only && (access.actions & MESHSYNC_ACTION_WRITE) != 0;
    const bool is_behind = behind != NULL;
    folder->scan_ms =
        may_write == folder->may_write && is_behind == folder->is_behind ? folder->scan_ms : 0;
    folder->is_behind = is_behind;
    folder->may_write = may_write;
    folder->is_revoked = !access.member && access.decision_lsn != 0;
    folder->may_delete = may_write && (access.actions & MESHSYNC_ACTION_DELETE) != 0;
    const bool sets_up = folder->progress.needs_setup && may_write && !is_behind;
    if (folder->progress.awaits_peer || sets_up) {
        folder->progress.awaits_peer = false;
        if (sets_up) {
            msy_folder_set_up(folder);
        }
        msy_folder_put_settings(folder);
    }
    const meshsync_status status =
        meshsync_collection_find(folder->space->handle, folder->collection, &info, NULL);
    if (status == MESHSYNC_E_NOT_FOUND ||
        (status == MESHSYNC_OK && info.type != MESHSYNC_REGISTER)) {
        return step_pause(folder, MESHSYNC_FOLDER_WAITING,
                          "waiting for a device to create the collection as a register");
    }
    if (folder->progress.serial == 0 && folder->progress.totals.records == 0) {
        step_begin_merge(folder, &state, info.entries);
    }
    return msy_rows_check(&folder->rows, status, NULL);
}

/* A content store that has rebuilt its index no longer knows the files, so hash them again. */
static void step_check_contents(struct msy_folder *folder)
{
    uint8_t name[1 + sizeof folder->id] = {'f'};
    const meshsync_bytes key = msy_bytes(name, sizeof name);
    memcpy(name + 1, folder->id, sizeof folder->id);
    meshsync_status status = msy_cstore_row_get(folder->contents, key, &folder->rows.value);
    if (status == MESHSYNC_E_NOT_FOUND) {
        folder->progress.generation++;
        msy_folder_copy_settings(folder, true);
        msy_folder_put_settings(folder);
        status = msy_folder_save(folder) ? msy_cstore_row_put(folder->contents, key, key) : status;
        folder->has_shared = true;
    }
    (void)msy_rows_check(&folder->rows, status, NULL);
}

static void step_recover(struct msy_folder *folder)
{
    if (!msy_folder_open_contents(folder) ||
        !msy_rows_check_errno(&folder->rows, msy_disk_prepare(&folder->disk),
                              folder->disk.has_marker_file
                                  ? "write to the folder or its working directory (mount that, or "
                                    "add the folder with another working directory)"
                                  : "write to " MSY_FOLDER_META)) {
        return;
    }
    msy_cstore_limit_resident(folder->contents);
    step_check_contents(folder);
    msy_moved_note_home(folder);
    msy_rebuild_note(folder);
    msy_stale_recount(folder);
    msy_folder_guard_open(folder);
    msy_folder_recover(folder);
    msy_folder_stage_open(folder);
    msy_folder_old_expire(folder); /* A full disk may be why the folder has restarted. */
    msy_folder_clear(folder, MSY_ROW_DIRECTORY);
    msy_folder_clear(folder, MSY_ROW_GROUP);
    msy_folder_clear(folder, MSY_ROW_GROUPED);
    folder->has_gates = msy_rows_any(&folder->rows, MSY_ROW_GATE);
    msy_folder_watch_open(folder);
    folder->is_recovered = true;
    folder->has_worked = true;
    folder->has_leftovers = true;
    folder->later_ms = 0;
    folder->pending_ms = 0;
    folder->old_ms = 0;
}

bool msy_folder_begin(struct msy_folder *folder)
{
    const uint64_t device = folder->disk.device;
    const uint64_t inode = folder->disk.inode;
    folder->state = MESHSYNC_FOLDER_SYNCING;
    folder->has_queued = false;
    folder->yields = 0;
    msy_error_clear(&folder->reason);
    if (folder->is_restored) {
        return step_pause(
            folder, MESHSYNC_FOLDER_UNMOUNTED,
            "the node was restored or repaired: add the folder again to resume it, or remove it");
    }
    if (!msy_folder_attach(folder)) {
        msy_folder_restart(folder);
        if (!msy_rebuild_resume(folder, MSY_REBUILD_UNASKED)) {
            return false;
        }
    }
    if (device != folder->disk.device || inode != folder->disk.inode ||
        (folder->disk.has_marker_file && folder->disk.work < 0)) {
        msy_folder_restart(folder);
    }
    if (!step_check_space(folder)) {
        return false;
    }
    if (!folder->is_recovered) {
        step_recover(folder);
    }
    if (msy_folder_ok(folder)) {
        msy_patterns_load(folder);
    }
    return msy_folder_ok(folder);
}

meshsync_status msy_folder_end(struct msy_folder *folder)
{
    msy_folder_close_snapshot(folder);
    msy_read_ahead_close(folder);
    if (!msy_folder_save(folder)) {
        folder->state = MESHSYNC_FOLDER_FAILED;
        folder->reason = folder->rows.error;
        folder->has_queued = false;
        msy_error_clear(&folder->rows.error);
        msy_folder_restart(folder);
        /* Losing the marker during a batch is no failure. The next step decides. */
        if (folder->reason.status == MESHSYNC_E_STATE && !msy_folder_attach(folder)) {
            (void)step_pause(folder, MESHSYNC_FOLDER_WAITING, STEP_UNMARKED_TEXT);
        }
        msy_error_clear(&folder->rows.error);
    }
    msy_disk_detach(&folder->disk);
    msy_rows_reset(&folder->rows);
    return folder->reason.status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : folder->reason.status;
}

/* ---- The work ---- */

/* Returns a number that identifies the node's last erasure, or 0. */
static uint64_t step_last_erasure(struct msy_folder *folder)
{
    const uint8_t key[16] = {0};
    meshsync_token version = {0};
    if (msy_folder_view(folder) != NULL) {
        (void)msy_rows_check(&folder->rows,
                             meshsync_snapshot_erased(folder->snapshot, &version, NULL), NULL);
    }
    return version.len > 0 ? msy_hash_short(key, msy_bytes(version.bytes, version.len)) : 0;
}

bool msy_folder_must_erase(struct msy_folder *folder)
{
    const uint64_t erasure = step_last_erasure(folder);
    msy_folder_close_snapshot(folder);
    return erasure != folder->progress.erasure || !msy_folder_ok(folder);
}

static uint64_t step_pending_ms(const struct msy_folder *folder)
{
    return folder->has_new_contents ? folder->pending_earliest_ms : folder->pending_ms;
}

/* True if the next queued key can be acted on. Behind a gate, it would only be noted as pending,
 * and be examined a second time. */
static bool step_has_ready_key(struct msy_folder *folder)
{
    struct msy_row row = {.kind = MSY_ROW_CHANGED};
    return !folder->unfinished.has_edits && msy_rows_next(&folder->rows, &row) &&
           !(folder->has_new_contents && msy_rows_get(&folder->rows, MSY_ROW_GATE, row.key, NULL));
}

static void step_poll_pending(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool is_few = folder->progress.totals.pending <= MSY_FOLDER_GROUP_FILES_MAX;
    /* Many pending keys are polled only between bursts of work, and at a bounded cost. */
    if (folder->is_erasing || (is_few && folder->has_new_contents) ||
        ((now_ms >= step_pending_ms(folder) || (folder->is_hurried && folder->has_new_contents)) &&
         !step_has_ready_key(folder))) {
        folder->has_new_contents = false;
        msy_folder_poll_pending(folder, entry);
        const uint64_t end_ms = msy_clock_mono_ms();
        folder->pending_earliest_ms = end_ms + STEP_PENDING_REST / 2 * (end_ms - now_ms);
        folder->pending_ms = end_ms + STEP_PENDING_REST * (end_ms - now_ms) + STEP_PENDING_MS;
    }
}

/* The hints of held files stay while one of them may appear under another name. */
static void step_clear_hints(struct msy_folder *folder)
{
    folder->has_held &=
        folder->progress.totals.stale > 0 || folder->is_settling || folder->later_ms != UINT64_MAX;
    for (struct msy_row row = {.kind = MSY_ROW_HINT};
         msy_folder_next(folder, &row) && (row.bytes[0] != MSY_STALE_HINT || !folder->has_held);) {
        msy_rows_delete(&folder->rows, row.kind, row.key);
    }
}

/* Queues the keys that had to wait for empty queues. Returns true if there may be any. */
static bool step_requeue(struct msy_folder *folder)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    const bool is_due =
        folder->has_removed || now_ms >= folder->later_ms || now_ms >= folder->retry_ms;
    if (!msy_rows_any(&folder->rows, MSY_ROW_REMOVED)) {
        folder->missing = 0;
        if (folder->later_ms == UINT64_MAX && !folder->unfinished.has_edits) {
            msy_folder_clear(folder, MSY_ROW_NOTICED);
        }
        /* A held deletion may still turn out to be a rename. */
        if (folder->progress.totals.held == 0) {
            step_clear_hints(folder);
        }
    }
    if (folder->has_removed) {
        folder->has_removed = false;
        msy_folder_enqueue_index(folder, MSY_ROW_RENAMED, false);
    }
    if (now_ms >= folder->retry_ms) {
        folder->retry_ms = now_ms + STEP_RETRY_MS;
        msy_folder_enqueue_index(folder, MSY_ROW_PROBLEM, true);
    }
    if (now_ms >= folder->later_ms) {
        folder->later_ms = UINT64_MAX;
        for (struct msy_row row = {.kind = MSY_ROW_LATER}; msy_folder_next(folder, &row);) {
            struct msy_folder_record record;
            const uint32_t flags = msy_folder_queued(folder, row.key, row.value, &record);
            msy_rows_delete(&folder->rows, row.kind, row.key);
            msy_folder_enqueue(
                folder, (flags & MSY_QUEUED_MISSING) != 0 ? MSY_ROW_REMOVED : MSY_ROW_CHANGED,
                &record, flags);
        }
    }
    return is_due || msy_folder_guard_review(folder);
}

/* A repository may be created later. One that arrives from a peer brings its own info/exclude. */
static void step_hide_marker(struct msy_folder *folder)
{
    struct msy_disk_stamp git;
    if (!folder->disk.has_marker_file || msy_clock_mono_ms() < folder->git_ms) {
        return;
    }
    folder->git_ms = msy_clock_mono_ms() + STEP_TICK_MS;
    if (msy_disk_stat(&folder->disk, ".git", &git) == 0 && S_ISDIR(git.mode) &&
        !msy_folder_is_ignored(folder, ".git", true)) {
        /* Merely opening the file for writing would wake the folder. */
        if (!folder->may_write || folder->progress.totals.pending > 0 ||
            msy_folder_is_unsettled(folder, ".git/info/exclude") ||
            msy_disk_stat(&folder->disk, ".git/info/exclude", &git) != 0 ||
            git.ctime_ns == folder->exclude_ns) {
            return;
        }
        folder->exclude_ns = git.ctime_ns;
    }
    if (msy_git_hide_marker(folder->directory)) {
        msy_folder_notify(folder, MSY_GIT_MARKER_TEXT);
    }
}

static void step_clean(struct msy_folder *folder, uint64_t erasure)
{
    step_hide_marker(folder);
    /* After a crash, staged files were still of use as copies until now. */
    if (folder->has_leftovers && !msy_linger_is_active(folder) && msy_folder_save(folder)) {
        folder->has_leftovers = false;
        (void)msy_rows_check_errno(&folder->rows, msy_disk_clear(&folder->disk, MSY_FOLDER_NEW),
                                   "clean " MSY_FOLDER_NEW);
    }
    struct msy_deleted_keys keys = {{""}};
    const bool reviews = folder->is_erasing || msy_clock_mono_ms() >= folder->old_ms;
    if (folder->is_erasing) {
        msy_stale_list_erased(folder);
        msy_deleted_read_keys(folder, &keys);
    }
    if (reviews) {
        folder->old_ms = msy_clock_mono_ms() + STEP_OLD_MS;
        msy_folder_old_review(folder);
    }
    msy_folder_old_expire(folder);
    msy_layout_clean(folder);
    if (reviews) {
        msy_deleted_review(folder, &keys);
        msy_folder_clear(folder, MSY_ROW_RESTORE);
    }
    if (folder->progress.totals.pending == 0) { /* After a failure, garbage collection does it. */
        (void)msy_cstore_release_packs(folder->contents, true);
    }
    if (folder->is_erasing) {
        (void)msy_rows_check_errno(&folder->rows,
                                   msy_disk_sync_parents(&folder->disk, MSY_FOLDER_OLD "/"),
                                   "sync " MSY_FOLDER_OLD);
        folder->is_erasing = false;
        folder->progress.erasure = erasure;
        msy_folder_put_settings(folder);
    }
}

/* Ends the merge once each file that came with the directory has been examined. */
static void step_end_merge(struct msy_folder *folder)
{
    struct msy_folder_progress *progress = &folder->progress;
    const bool is_settled = folder->later_ms == UINT64_MAX && !folder->is_settling;
    if (folder->has_new_mtimes && is_settled) {
        folder->has_new_mtimes = false;
        msy_serial_write(folder, progress->serial != 0);
    }
    if (progress->private_ms != 0 && is_settled && folder->lacks_ignore == NULL) {
        progress->private_ms = 0;
        msy_folder_put_settings(folder);
    }
    if (progress->ignore_crc != folder->ignore_crc && (is_settled || progress->ignore_crc == 0)) {
        progress->ignore_crc = folder->ignore_crc;
        msy_folder_put_settings(folder);
    }
    if (progress->merge_ms != 0 && !folder->is_behind &&
        msy_clock_mono_ms() >= folder->copying_ms &&
        (is_settled || msy_clock_unix_ms() > progress->merge_ms + MSY_FOLDER_COPYING_MS)) {
        /* Erased files may have arrived in .meshsync/old since the merge began. */
        progress->erasure = folder->copying_ms != 0 ? 0 : progress->erasure;
        folder->copying_ms = 0;
        progress->dated_ms = progress->copy_ms;
        progress->copy_ms = 0;
        progress->merge_ms = 0;
        progress->takes_over = false;
        msy_folder_put_settings(folder);
    }
}

static bool step_has_left(struct msy_folder *folder)
{
    const struct msy_view *view = msy_folder_view(folder);
    struct msy_space_row_descriptor row;
    const bool has_left = view != NULL &&
                          msy_access_row(view->txn, view->space, &row) == MESHSYNC_OK && row.left &&
                          !row.joining;
    msy_wipe(&row, sizeof row);
    return has_left;
}

static void step_explain(struct msy_folder *folder, bool is_settling)
{
    const struct msy_folder_totals *totals = &folder->progress.totals;
    if (totals->pending > 0) {
        msy_order_explain(folder);
    } else if (folder->unfinished.awaits_peer) {
        (void)msy_fail(&folder->reason, MESHSYNC_E_TIMEOUT,
                       "deletions and small edits wait until a peer has the earlier files");
    } else if (folder->unfinished.path[0] != 0 && !folder->has_queued && !folder->lacks_ignore) {
        folder->state = is_settling ? folder->state : MESHSYNC_FOLDER_IDLE;
        (void)msy_fail(&folder->reason, is_settling ? MESHSYNC_E_TIMEOUT : MESHSYNC_OK,
                       "%s wait for %s, which is still being written: close, ignore or delete it",
                       folder->unfinished.has_deletions ? "deletions" : "edits",
                       folder->unfinished.path);
    } else if (is_settling) {
        (void)msy_fail(&folder->reason, MESHSYNC_E_TIMEOUT, "files are still being written");
    } else if (folder->lacks_ignore && !folder->has_queued && totals->held == 0 &&
               totals->stale == 0) {
        (void)msy_fail(&folder->reason, MESHSYNC_E_TIMEOUT,
                       "no files are added while " MSY_FOLDER_IGNORE_FILE " %s",
                       folder->lacks_ignore);
    } else if (!folder->has_queued) {
        folder->state = MESHSYNC_FOLDER_IDLE;
        if (folder->lacks_ignore) {
            (void)msy_fail(&folder->reason, MESHSYNC_OK,
                           "no files are added while " MSY_FOLDER_IGNORE_FILE " %s",
                           folder->lacks_ignore);
        } else if (totals->stale > 0) {
            (void)msy_fail(&folder->reason, MESHSYNC_OK,
                           "files that may be stale or private are held (%llu): %s",
                           (unsigned long long)totals->stale, msy_stale_remedy(folder));
        } else if (totals->held > 0) {
            msy_folder_guard_explain(folder);
        } else if (folder->is_revoked) {
            (void)msy_fail(&folder->reason, MESHSYNC_OK,
                           "this device was removed from the space, so its files may be outdated: "
                           "ask an administrator for access");
        } else if (step_has_left(folder)) {
            (void)msy_fail(&folder->reason, MESHSYNC_OK,
                           "this device has left the space, so its files may be outdated: join "
                           "again with a ticket");
        }
    }
}

static uint64_t step_work(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_batch batch;
    const uint64_t erasure = step_last_erasure(folder);
    if (erasure != folder->progress.erasure && !folder->is_erasing) {
        folder->is_erasing = true;
        msy_stale_enqueue_erased(folder);
        msy_folder_enqueue_index(folder, MSY_ROW_PENDING, false);
        msy_folder_enqueue_index(folder, MSY_ROW_PROBLEM, false);
    }
    uint64_t due_ms = msy_folder_watch_step(folder);
    folder->is_settling = due_ms != UINT64_MAX;
    folder->has_queued = msy_folder_follow(folder, entry);
    if (!folder->has_queued) {
        step_poll_pending(folder, entry);
    }
    msy_folder_poll_handovers(folder);
    msy_stale_read_gaps(folder);
    const uint64_t round_ms = msy_linger_step(folder);
    folder->unfinished = (struct msy_folder_unfinished){.count = 0};
    msy_batch_init(&batch, folder);
    folder->has_queued |= folder->feed != NULL && msy_batch_plan(&batch, entry);
    /* If an old copy has arrived meanwhile, the next step starts again. */
    if (batch.count > 0 && msy_serial_read(folder) >= folder->progress.serial) {
        msy_batch_run(&batch);
        msy_linger_note(&batch);
    } else if (batch.count > 0) {
        folder->has_ignore = false; /* Causes both scans. */
    }
    msy_batch_fini(&batch);
    msy_serial_write(folder, false);
    folder->has_queued = folder->has_queued || step_requeue(folder);
    if (!folder->has_queued) {
        step_clean(folder, erasure);
        folder->has_queued = folder->scan_ms == 0 || folder->progress.erasure != erasure;
    }
    if (!folder->has_queued) {
        step_end_merge(folder);
    }
    msy_folder_due(&due_ms, folder->later_ms);
    step_explain(folder, due_ms != UINT64_MAX && !folder->has_queued);
    if (folder->progress.totals.pending > 0) {
        msy_folder_due(&due_ms, step_pending_ms(folder));
    }
    msy_folder_due(&due_ms, round_ms);
    return folder->has_queued ? 0 : due_ms;
}

static void step_notify(struct msy_folder *folder, uint64_t *told, uint64_t count, const char *what)
{
    char message[160];
    if (count > *told) {
        (void)snprintf(message, sizeof message, "%s: %llu", what, (unsigned long long)count);
        msy_folder_notify(folder, message);
    }
    *told = count;
}

uint64_t msy_folder_step(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    const struct msy_folder_totals *totals = &folder->progress.totals;
    const int32_t before = folder->state;
    uint64_t due_ms = msy_folder_begin(folder) ? step_work(folder, entry) : UINT64_MAX;
    if (msy_folder_end(folder) != MESHSYNC_E_CANCELLED && folder->state != before &&
        folder->state >= MESHSYNC_FOLDER_UNMOUNTED) {
        msy_folder_notify(folder, folder->reason.message);
    }
    msy_stall_report(folder, before);
    if (folder->state == MESHSYNC_FOLDER_FAILED) {
        return msy_clock_mono_ms() + STEP_FAILED_MS;
    }
    if (!folder->has_queued) {
        step_notify(folder, &folder->reported.conflicts, totals->conflicts, "conflict copies");
        step_notify(folder, &folder->reported.held,
                    msy_folder_guard_awaits_answer(folder) ? 0 : totals->held,
                    "deletions that are held until they are approved or restored");
        step_notify(folder, &folder->reported.stale, totals->stale,
                    "files that may be stale or private are held (the folder status says for each "
                    "whether to delete, ignore or publish it)");
        step_notify(folder, &folder->reported.problems,
                    totals->problems - totals->open - totals->stale,
                    "paths that cannot be synced (the folder status says why)");
    }
    msy_folder_due(&due_ms, msy_clock_mono_ms() + (folder->state == MESHSYNC_FOLDER_WAITING
                                                       ? MSY_FOLDER_CLOSED_MS
                                                       : STEP_TICK_MS));
    return due_ms;
}
