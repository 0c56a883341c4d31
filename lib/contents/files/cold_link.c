/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the cold tier what the store needs, and the rest of the worker what the tier has done. */
#include "files/cold_link.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "files/cold_space.h"
#include "files/collect_erasure.h"
#include "files/excluded_uses.h"
#include "files/fetch_queue.h"
#include "files/follower.h"
#include "files/relayed.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "node/catch_up.h"
#include "state/state.h"

#define COLD_DETACHED                                                                              \
    "the cold tier is not attached: "                                                              \
    "run the node with it, and use it as a client"
#define COLD_UNKNOWN                                                                               \
    "the cold tier that this node had is not attached: "                                           \
    "call meshsync_cold_attach(), or give it up with meshsync_cold_abandon()"

/* ---- Steps ---- */

/* Found objects may hold contents that are erased, excluded, or due for a hand-over. */
static meshsync_status cold_note_found(struct msy_files_space *own, uint64_t found_objects)
{
    uint8_t count[8];
    msy_put_be64(count, found_objects);
    meshsync_status status = msy_files_row_get(own, MSY_ROW_FOUND, msy_bytes(NULL, 0));
    if (status == MESHSYNC_E_NOT_FOUND ||
        (status == MESHSYNC_OK &&
         !msy_bytes_equal(msy_buf_bytes(&own->row), msy_bytes(count, sizeof count)))) {
        status = msy_eraser_repeat(own);
        status = status == MESHSYNC_OK ? msy_excluded_uses_repeat(own) : status;
        status = status == MESHSYNC_OK ? msy_follower_rejudge(own) : status;
        status = status == MESHSYNC_OK ? msy_files_row_put(own, MSY_ROW_FOUND, msy_bytes(NULL, 0),
                                                           msy_bytes(count, sizeof count))
                                       : status;
        msy_folder_hooks.rules_changed(own->space);
        own->due_ms = 0;
    }
    own->found_objects = status == MESHSYNC_OK ? found_objects : own->found_objects;
    return status;
}

static void cold_pass_news(struct msy_files_space *own, const struct msy_cold_news *news)
{
    struct msy_files *files = own->files;
    files->has_news = files->has_news || news->has_progress;
    if (news->has_loads) {
        msy_transfer_resume(files->transfer, own->space->number);
    }
    if (news->has_recovered) {
        msy_transfer_gained(files->transfer, own->space->number);
    }
    if (news->has_uploads) {
        msy_transfer_remind(files->transfer, own->space->number);
        msy_fetch_queue_rewind(own);
        msy_relayed_wake(own);
    }
    if (news->failure.status != MESHSYNC_OK) {
        msy_files_notice(files->node, own->space->number, news->failure.status,
                         news->failure.message);
    }
}

meshsync_status msy_cold_link_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_cstore_totals totals;
    struct msy_cold_state state;
    struct msy_cold_news news;
    meshsync_status status = msy_cold_space_open(own);
    if (own->cold == NULL) {
        return status;
    }
    msy_cold_describe(own->cold, &state);
    if ((status = msy_cstore_totals(own->store, &totals)) != MESHSYNC_OK) {
        return status;
    }
    const bool is_tight = totals.queued_bytes > totals.free_bytes || totals.refused_bytes > 0;
    *due_ms = msy_files_min(*due_ms, msy_cold_step(own->cold, &totals, is_tight, &news));
    cold_pass_news(own, &news);
    return !state.is_scanning && totals.cold.found_objects != own->found_objects
               ? cold_note_found(own, totals.cold.found_objects)
               : MESHSYNC_OK;
}

/* ---- Requests ---- */

/* Without an index, any erasure may have left bytes in the tier. */
static meshsync_status cold_describe_unknown(meshsync_space *space, meshsync_cold_status *status,
                                             meshsync_error *error)
{
    uint64_t newest = 0;
    struct msy_store_txn *txn = NULL;
    meshsync_status result = msy_node_begin_read(space->node, &txn, error);
    if (result != MESHSYNC_OK) {
        return result;
    }
    result = msy_erased_newest(txn, &space->node->alloc, msy_space_in(txn, space->number), &newest);
    msy_node_end_read(txn);
    status->state = MESHSYNC_COLD_DETACHED;
    status->erasure_pending = newest != 0;
    (void)msy_fail(&status->error, MESHSYNC_E_STATE, COLD_UNKNOWN);
    return result;
}

meshsync_status msy_cold_link_status(meshsync_space *space, struct msy_files_space *own,
                                     meshsync_cold_status *status, meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    struct msy_cold_state state = {.is_scanned = false};
    struct msy_cstore_totals totals = {.bytes_max = 0};
    bool has_tier = false;
    meshsync_status result = msy_cold_space_has_tier(space, &has_tier, error);
    result = result == MESHSYNC_OK && own != NULL ? msy_cstore_totals(own->store, &totals) : result;
    if (result != MESHSYNC_OK) {
        return result;
    }
    if (own != NULL && own->cold != NULL) {
        msy_cold_describe(own->cold, &state);
    } else if (own != NULL &&
               (totals.cold.object_count > 0 || msy_cold_space_is_named(space, path))) {
        (void)msy_fail(&state.error, MESHSYNC_E_STATE, COLD_DETACHED);
    } else {
        return has_tier && (own != NULL || space->node->files->cold == NULL)
                   ? cold_describe_unknown(space, status, error)
                   : MESHSYNC_OK;
    }
    state.error = state.error.status != MESHSYNC_OK ? state.error : state.withheld;
    *status = (meshsync_cold_status){
        .count = totals.cold.count,
        .bytes = totals.cold.bytes,
        .pending_count = totals.cold.unsent_count,
        .pending_bytes = totals.cold.unsent_bytes,
        .damaged_count = totals.cold.damaged_count + state.unreadable,
        .unreferenced_count = totals.cold.found_count,
        .object_count = totals.cold.object_count,
        .object_bytes = totals.cold.object_bytes,
        .uploaded_bytes = state.uploaded_bytes,
        .downloaded_bytes = state.downloaded_bytes,
        .failures = state.failures,
        .failing_ms = state.failing_ms,
        .state = own->cold == NULL                   ? MESHSYNC_COLD_DETACHED
                 : state.error.status != MESHSYNC_OK ? MESHSYNC_COLD_FAILING
                 : state.is_scanned                  ? MESHSYNC_COLD_READY
                                                     : MESHSYNC_COLD_STARTING,
        .erasure_pending = totals.cold.purged < totals.cold.erasing_purge ||
                           (own->is_attached && msy_eraser_is_sparing(own, &totals.cold)),
        .error = state.error};
    return MESHSYNC_OK;
}

/* Found objects make the worker repeat the erasures, which then ask for another purge. */
static meshsync_status cold_check_done(struct msy_files_space *own, uint64_t flags,
                                       struct msy_files_state *state, struct msy_cold_state *cold)
{
    struct msy_cstore_totals totals;
    msy_cold_describe(own->cold, cold);
    const meshsync_status status = msy_cstore_totals(own->store, &totals);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool is_purged = totals.cold.purged >= totals.cold.purges;
    const bool is_settled =
        cold->is_scanned && totals.cold.found_objects == own->found_objects &&
        msy_follower_is_idle(own) &&
        (msy_eraser_is_idle(own) || own->outcomes[MSY_FILES_ERASURE].status != MESHSYNC_OK);
    /* An erasure that ended before the tier was attached has asked for no purge. */
    const bool has_found_none =
        totals.cold.found_objects == 0 && (cold->is_scanned || (flags & MSY_FILES_ERASING) == 0);
    state->left_count = totals.cold.unsent_count;
    state->left_bytes = totals.cold.unsent_bytes;
    state->is_done = (flags & MSY_FILES_UPLOADS) != 0
                         ? is_settled && is_purged && totals.cold.unsent_count == 0
                         : is_purged && (is_settled || has_found_none);
    state->activity = msy_cold_space_activity(cold);
    state->stall =
        cold->error.status != MESHSYNC_OK ? MESHSYNC_STALL_COLD_TIER : MESHSYNC_STALL_NONE;
    return MESHSYNC_OK;
}

/* The index may lack objects, so an erasure always needs the tier. */
static meshsync_status cold_wait_detached(struct msy_files_space *own, uint64_t flags,
                                          struct msy_files_state *state, meshsync_error *error)
{
    meshsync_cold_status cold = {.state = MESHSYNC_COLD_NONE};
    const meshsync_status status = msy_cold_link_status(own->space, own, &cold, error);
    const bool has_tier = cold.state != MESHSYNC_COLD_NONE;
    state->is_done = status == MESHSYNC_OK && (flags & MSY_FILES_UPLOADS) == 0 &&
                     ((flags & MSY_FILES_ERASING) != 0 ? !has_tier : cold.object_count == 0);
    return status != MESHSYNC_OK || state->is_done
               ? status
               : msy_fail(error, MESHSYNC_E_STATE, "%s",
                          has_tier ? cold.error.message : COLD_DETACHED);
}

meshsync_status msy_cold_link_wait(struct msy_files_space *own,
                                   const struct msy_files_request *request, uint64_t deadline_ms,
                                   struct msy_files_state *state, meshsync_error *error)
{
    struct msy_cstore_totals totals;
    struct msy_cold_state cold;
    const bool uploads = (request->flags & MSY_FILES_UPLOADS) != 0;
    meshsync_status status = MESHSYNC_OK;
    if (own->cold == NULL) {
        return cold_wait_detached(own, request->flags, state, error);
    }
    if ((request->flags & MSY_FILES_FIRST) != 0) {
        msy_cold_hurry(own->cold);
        msy_eraser_hurry(own);
        msy_files_wake_space(own);
    }
    while ((status = cold_check_done(own, request->flags, state, &cold)) == MESHSYNC_OK &&
           !state->is_done && (status = msy_files_await(own, deadline_ms)) == MESHSYNC_OK) {
    }
    if (state->is_done && (request->flags & MSY_FILES_ERASING) != 0 &&
        (status = msy_cstore_totals(own->store, &totals)) == MESHSYNC_OK &&
        msy_eraser_is_sparing(own, &totals.cold)) {
        meshsync_catch_up gap = {.size = sizeof gap};
        status = meshsync_space_catch_up_get((meshsync_space *)own->space->handle, &gap, NULL);
        const bool is_named = status == MESHSYNC_OK && gap.unheard[0] != '\0';
        return msy_fail(error, MESHSYNC_E_STATE,
                        "changes that this node lacks may need the recovered files; sync it %swith "
                        "%s, and if this persists, clean up the space's replaced contents",
                        is_named ? "directly " : "", is_named ? gap.unheard : "all members");
    }
    /* `number` has the failures from before the wait, so the attempt was a fresh one. */
    if (!uploads && !state->is_done && cold.error.status != MESHSYNC_OK &&
        cold.failures > request->number) {
        return msy_fail_from(error, cold.error.status, &cold.error, "%s", cold.error.message);
    }
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

meshsync_status msy_cold_link_verify(struct msy_files_space *own,
                                     const struct msy_files_request *request,
                                     struct msy_files_state *state, meshsync_error *error)
{
    struct msy_cstore_totals totals;
    struct msy_cstore_object object;
    struct msy_cold_checked checked = {.bytes = 0};
    struct msy_cold_state cold;
    const bool only_lists = (request->flags & MSY_FILES_LISTING) != 0;
    meshsync_status status = msy_cstore_totals(own->store, &totals);
    if (status != MESHSYNC_OK || own->cold == NULL) {
        state->is_done = status == MESHSYNC_OK && totals.cold.object_count == 0;
        return status != MESHSYNC_OK || state->is_done
                   ? status
                   : msy_fail(error, MESHSYNC_E_STATE, COLD_DETACHED);
    }
    if ((request->flags & MSY_FILES_FIRST) != 0) {
        msy_cold_rescan(own->cold, !only_lists);
        msy_files_wake_space(own);
    }
    msy_cold_describe(own->cold, &cold);
    state->resume = request->number;
    state->left_bytes = totals.cold.object_bytes;
    if (request->number == 0 && cold.is_scanning) {
        (void)msy_progress_sleep(&own->files->node->progress, MSY_FILES_SLICE_MS / 10);
        return cold.has_scan_failed
                   ? msy_fail_from(error, cold.error.status, &cold.error, "%s", cold.error.message)
                   : MESHSYNC_OK;
    }
    if (only_lists) {
        state->is_done = true;
        return MESHSYNC_OK;
    }
    status = msy_cstore_object_next(own->store, false, &state->resume, &object);
    status =
        status == MESHSYNC_OK ? msy_cold_check(own->cold, state->resume, &checked, error) : status;
    /* A withheld object is no damage. It fails the verification once the others are checked. */
    if (status == MESHSYNC_E_END && cold.withheld.status != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_STATE, "%s", cold.withheld.message);
    }
    status = status == MESHSYNC_E_REFUSED ? MESHSYNC_OK : status;
    state->is_done = status == MESHSYNC_E_END;
    state->done_bytes = checked.bytes;
    state->damaged = state->is_done ? cold.unreadable : checked.damaged;
    return msy_files_ended(status);
}

/* ---- Erased spaces ---- */

/* True if a join has brought nothing yet, so that leaving only takes the join back. A node that
 * has lost its store may have been a member before. */
static bool cold_is_unjoined(meshsync_space *space)
{
    struct msy_store_txn *txn = NULL;
    uint64_t genesis = 0;
    if (msy_catch_up_join_cause(space->node) != MESHSYNC_GAP_JOINED ||
        msy_node_begin_read(space->node, &txn, NULL) != MESHSYNC_OK) {
        return false;
    }
    const meshsync_status status =
        msy_access_genesis(txn, msy_space_in(txn, space->number), &genesis);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK && genesis == 0;
}

meshsync_status msy_cold_link_leaving(meshsync_space *space, meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    struct msy_files_space *own = NULL;
    struct msy_cold_state state = {.has_scan_failed = false};
    const bool is_attached = space->node->files->cold != NULL;
    bool has_tier = false;
    const meshsync_status status = msy_cold_space_has_tier(space, &has_tier, error);
    has_tier = has_tier && !cold_is_unjoined(space);
    if (is_attached && msy_files_acquire(space, has_tier, &own, NULL) == MESHSYNC_OK &&
        own->cold != NULL) {
        msy_cold_space_name_objects(own->cold);
        msy_cold_describe(own->cold, &state);
    }
    msy_files_release(own);
    if (status != MESHSYNC_OK || !has_tier || msy_cold_space_is_named(space, path)) {
        return status;
    }
    if (state.has_scan_failed) {
        return msy_fail_from(error, state.error.status, &state.error,
                             "the space was not erased: %s", state.error.message);
    }
    return msy_fail(error, MESHSYNC_E_STATE, "the space was not erased, because %s",
                    is_attached ? "the names of its objects in the cold tier cannot be saved: "
                                  "check the disk that holds the node's files"
                                : COLD_UNKNOWN);
}

meshsync_status msy_cold_link_discard(const meshsync_node *node, const char *directory,
                                      meshsync_error *error)
{
    char names[MSY_FILES_PATH_BYTES_MAX + sizeof "/" MSY_COLD_NAMES_FILE];
    char kept[MSY_FILES_PATH_BYTES_MAX + sizeof MSY_COLD_DISCARD_SUFFIX];
    (void)snprintf(names, sizeof names, "%s/" MSY_COLD_NAMES_FILE, directory);
    (void)snprintf(kept, sizeof kept, "%s" MSY_COLD_DISCARD_SUFFIX, directory);
    if (rename(names, kept) != 0) {
        return errno == ENOENT ? MESHSYNC_OK : msy_files_fail_errno(error, "rename", names);
    }
    if (msy_fs_sync_parent(kept) != 0) {
        return msy_files_fail_errno(error, "sync", kept);
    }
    return node->files->cold != NULL ? msy_cold_discard(node->files->cold, kept) : MESHSYNC_OK;
}

meshsync_status msy_cold_link_await_discard(meshsync_space *space, meshsync_error *error)
{
    struct msy_cold *cold = space->node->files->cold;
    char path[MSY_FILES_PATH_BYTES_MAX];
    meshsync_error cause = {.status = MESHSYNC_OK};
    msy_files_path(space, MSY_COLD_DISCARD_SUFFIX, path);
    if (space->node->read_only || path[0] == '\0' || access(path, F_OK) != 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        cold != NULL ? MESHSYNC_E_TIMEOUT : msy_fail(&cause, MESHSYNC_E_STATE, COLD_DETACHED);
    while (status == MESHSYNC_E_TIMEOUT && !msy_progress_closing(&space->node->progress) &&
           (status = msy_interrupt_poll(&cause)) == MESHSYNC_OK) {
        status = msy_cold_await_discard(cold, path, &cause);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status,
                          "the space is erased here, and a running node keeps trying to delete "
                          "its objects: %s",
                          cause.status == status ? cause.message : meshsync_strerror(status));
}
