/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until peers have the files that this node holds: for a node that is about to leave a space,
 * and at the end of a sync round. */
#include "node/only_copy.h"

#include "files/api_call.h"
#include "files/delivery.h"
#include "files/files.h"
#include "files/receipts.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "node/node_status.h"

static bool sole_is_folder(meshsync_space *space, const char *collection)
{
    return msy_folder_hooks.has(space, collection);
}

static meshsync_status sole_await_index(struct msy_content_call *call)
{
    struct msy_files_request request = {.op = MSY_FILES_INDEX};
    struct msy_files_state state = {.is_done = false};
    meshsync_status status = MESHSYNC_OK;
    for (; status == MESHSYNC_OK && !state.is_done; request.number++) {
        status = msy_content_call_await(call, &request, &state, sizeof state);
        status = status == MESHSYNC_OK ? msy_content_call_tick(call) : status;
    }
    return status;
}

/* Asks about the contents that request.flags select, until request.number peers keep each. */
static meshsync_status sole_await_copies(struct msy_content_call *call,
                                         struct msy_files_request request, bool has_peers)
{
    const uint64_t selection = request.flags;
    struct msy_files_state state = {.is_done = false};
    uint8_t position[MSY_ROOT_BYTES];
    uint64_t passed = 0;
    meshsync_status status = sole_await_index(call);
    while (status == MESHSYNC_OK &&
           (status = msy_content_call_await(call, &request, &state, sizeof state)) == MESHSYNC_OK &&
           !state.is_done) {
        const bool is_short = state.stall == MESHSYNC_STALL_COPIES;
        if (!has_peers && state.stall != MESHSYNC_STALL_NONE) {
            return MESHSYNC_E_TIMEOUT;
        }
        if (state.position.size != 0) {
            request.data = msy_root_write(&state.position, position);
        }
        request.flags = selection | (is_short ? MSY_FILES_PROBE : 0);
        request.range = (struct msy_cstore_range){state.resume, state.opening};
        passed += state.done_count;
        state.activity += passed;
        status = msy_content_call_waited(call, &state);
    }
    return status;
}

static meshsync_status sole_await_files(meshsync_space *space, struct msy_kept_files_query query,
                                        meshsync_error *error)
{
    struct msy_files_request request = {.op = MSY_FILES_COPIES,
                                        .number = 1,
                                        .flags = MSY_FILES_RETAINED |
                                                 (query.includes_copies ? 0 : MSY_FILES_PROMISED)};
    struct msy_content_call call;
    if (!msy_files_space_exists(space)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_content_call_begin(&call, space->handle, NULL, 0);
    status = status == MESHSYNC_OK ? msy_wait_scope_find(space, NULL, &request.scope) : status;
    status = status == MESHSYNC_OK ? sole_await_copies(&call, request, query.has_peers) : status;
    if (status == MESHSYNC_OK && query.needs_receipts) {
        struct msy_files_space *own = NULL;
        status = msy_files_acquire(space, false, &own, &call.error);
        status = status == MESHSYNC_OK ? msy_receipts_check(own, query.arrived_lsn, &call.error)
                                       : status;
        msy_files_release(own);
        status = status == MESHSYNC_E_EXISTS ? MESHSYNC_E_TIMEOUT : status;
    }
    return msy_content_call_end(&call, status, "delivering the files", error);
}

/* Asking about every file costs traffic, so the peers' own reports suffice if they lack nothing. A
 * peer that has just learned of its first file has not reported yet. */
static bool sole_has_waiting_peer(meshsync_space *space)
{
    struct msy_files *files = space->node->files;
    meshsync_space_peer connected = {.size = sizeof connected};
    struct msy_transfer_peer peer;
    bool lacks = false, has_report = false;
    msy_files_take_turn(files);
    for (uint32_t i = 0; msy_transfer_peer(files->transfer, space->number, i, &peer); i++) {
        lacks = lacks || peer.summary.missing_contents > 0;
        has_report = has_report || peer.has_summary;
    }
    msy_files_end_turn(files);
    return lacks || (!has_report && msy_node_space_peer_at(space->node, space->number, 0,
                                                           &connected) == MESHSYNC_OK);
}

static meshsync_status sole_poll_delivery(struct msy_content_call *call, struct msy_vector *heads)
{
    meshsync_node *node = call->space->node;
    struct msy_files_state state = {.stall = MESHSYNC_STALL_COPIES};
    struct msy_wait wait = {.k = 1, .files = MSY_WAIT_WANTED_FILES};
    meshsync_status status = msy_wait_default_to_heads(call->space, &wait, heads, &call->error);
    while (status == MESHSYNC_OK) {
        const uint64_t version = msy_progress_version(&node->progress);
        status = msy_deliveries_poll(node, call->space->number, &wait);
        if (status != MESHSYNC_E_TIMEOUT && status != MESHSYNC_E_BUSY) {
            break;
        }
        (void)msy_wait_progress(node, MSY_PROGRESS_PEERS, version,
                                msy_clock_mono_ms() + MSY_FILES_SLICE_MS);
        status = msy_content_call_waited(call, &state);
    }
    return status;
}

static meshsync_status sole_await_delivery(meshsync_space *space, uint64_t timeout_ms,
                                           meshsync_error *error)
{
    enum { ANSWER_MS = 3000 }; /* For a peer on a slow link. */
    const meshsync_content_options options = {
        .size = sizeof options, .timeout_ms = timeout_ms, .stall_ms = ANSWER_MS};
    struct msy_content_call call;
    struct msy_vector heads;
    msy_vector_init(&heads, &space->node->alloc);
    meshsync_status status = msy_content_call_begin(&call, space->handle, &options, 0);
    status = status == MESHSYNC_OK ? msy_node_may_wait(space->node, true, &call.error) : status;
    status = status == MESHSYNC_OK ? sole_poll_delivery(&call, &heads) : status;
    msy_vector_fini(&heads);
    return msy_content_call_end(&call, status, "waiting for files", error);
}

/* Records the receipt for a round after which the connected peers report no missing file. */
static void sole_add_receipt(meshsync_space *space)
{
    struct msy_files *files = space->node->files;
    struct msy_wait wait = {.k = 1};
    struct msy_wait_position position;
    struct msy_transfer_peer peer;
    struct msy_vector heads;
    msy_vector_init(&heads, &space->node->alloc);
    if (msy_wait_default_to_heads(space, &wait, &heads, NULL) == MESHSYNC_OK &&
        msy_wait_for(space, &wait, NULL) == MESHSYNC_OK &&
        msy_wait_locate(space->node, space->number, &wait, &position) == MESHSYNC_OK) {
        msy_files_take_turn(files);
        struct msy_files_space *own = msy_files_find(files, space->number);
        if (own != NULL && msy_transfer_peer(files->transfer, space->number, 0, &peer)) {
            msy_receipts_add(own, &(struct msy_wait_scope){position.lsn, position.copy, {NULL, 0}});
        }
        msy_files_end_turn(files);
    }
    msy_vector_fini(&heads);
}

static meshsync_status sole_check_synced(meshsync_space *space, uint64_t timeout_ms,
                                         meshsync_error *error)
{
    enum { SETTLE_MS = 1000 }; /* For the last bytes of the round to be stored. */
    const meshsync_content_options options = {
        .size = sizeof options, .timeout_ms = timeout_ms, .stall_ms = SETTLE_MS};
    if (!msy_files_space_exists(space)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = meshsync_content_wait(space->handle, NULL, 0, &options, error);
    if (status == MESHSYNC_OK && sole_has_waiting_peer(space)) {
        return sole_await_delivery(space, timeout_ms, error);
    }
    if (status == MESHSYNC_OK) {
        sole_add_receipt(space);
    }
    return status;
}

const struct msy_only_copy_hooks msy_only_copy_hooks = {.is_folder = sole_is_folder,
                                                        .await_files = sole_await_files,
                                                        .check_synced = sole_check_synced};
