/* SPDX-License-Identifier: Apache-2.0 */
/* Begins and ends the public calls for contents, and tracks their progress and time limits. */
#include "files/api_call.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include <meshsync/access.h>

#include "base/callback_wrappers.h"
#include "base/interrupt.h"
#include "files/cold_space.h"
#include "files/pack_hooks.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "node/node_stats.h"

enum {
    CALL_STALL_MS = 30000,
    CALL_FULL_MS = 3000, /* Time for leases to end and garbage to go before a wait fails. */
    CALL_RATE_MS = 2000  /* The rate is an average over about this time. */
};

const char *msy_content_stall_text(int32_t stall)
{
    switch (stall) {
    case MESHSYNC_STALL_OFFLINE: return "this node's network is not started";
    case MESHSYNC_STALL_NO_PEER: return "no peer that supports files is connected";
    case MESHSYNC_STALL_NO_SOURCE: return "no connected peer has this file";
    case MESHSYNC_STALL_PAUSED:
        return "the peer is metered, outside its schedule or over its quota";
    case MESHSYNC_STALL_NO_SPACE:
        return "there is no room for the file: free disk space (clean up old file versions), raise "
               "content_bytes_max, unpin files, or change rules";
    case MESHSYNC_STALL_VERSION: return "the version or a tag has not arrived";
    case MESHSYNC_STALL_COPIES:
        return "too few connected peers have the files: start a peer that keeps all files and "
               "does not ignore them; caches, relays and bundles do not count";
    case MESHSYNC_STALL_METERED: return "this node is metered: run a sync round with a budget";
    case MESHSYNC_STALL_DAMAGED: return "the copies of the connected peers are damaged";
    case MESHSYNC_STALL_INDEXING: return "this node is still looking for missing files";
    case MESHSYNC_STALL_COLD_TIER: return "the cold tier has not answered";
    default: return "";
    }
}

meshsync_status msy_content_call_init(struct msy_content_call *call,
                                      const meshsync_content_options *options, uint64_t allowed)
{
    meshsync_error *error = &call->error;
    *call = (struct msy_content_call){.options = {.size = sizeof call->options},
                                      .progress = {.size = sizeof call->progress}};
    meshsync_status status = MESHSYNC_OK;
    if (options != NULL) {
        status = msy_check_read_sized(options, &call->options, sizeof call->options,
                                      "content options", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if ((call->options.flags &
         (~allowed | MSY_CONTENT_ALLOW_BASE | MSY_CONTENT_ALLOW_COLLECTION)) != 0 ||
        (call->options.collection != NULL && (allowed & MSY_CONTENT_ALLOW_COLLECTION) == 0) ||
        (call->options.base != NULL && (allowed & MSY_CONTENT_ALLOW_BASE) == 0)) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "content options: the base, the collection or a flag does not apply to this function");
    }
    return MESHSYNC_OK;
}

meshsync_status msy_content_call_begin(struct msy_content_call *call, const meshsync_space *handle,
                                       const meshsync_content_options *options, uint64_t allowed)
{
    meshsync_error *error = &call->error;
    meshsync_status status = msy_content_call_init(call, options, allowed);
    status = status == MESHSYNC_OK ? msy_check_space(handle, &call->space, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (call->space->local) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED, "a local space cannot hold files");
    }
    meshsync_node *node = call->space->node;
    status = msy_node_may_block(node, false, error);
    if (status == MESHSYNC_OK && msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        status = msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    msy_buf_init(&call->scratch, &node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    call->has_entered = status == MESHSYNC_OK;
    call->started_ms = call->reported_ms = call->advanced_ms =
        call->has_entered ? msy_node_mono_ms(node) : 0;
    return status;
}

void *msy_content_call_scratch(struct msy_content_call *call, size_t size, meshsync_status *status)
{
    *status = *status == MESHSYNC_OK ? msy_buf_reserve(&call->scratch, size) : *status;
    return *status == MESHSYNC_OK ? memset(call->scratch.data, 0, size) : NULL;
}

static int32_t call_report(struct msy_content_call *call, uint64_t now_ms)
{
    meshsync_content_progress *progress = &call->progress;
    if (progress->total_bytes != 0 && progress->done_bytes > progress->total_bytes) {
        progress->total_bytes = progress->done_bytes;
    }
    /* The first report is no sample, because it includes the bytes that were already here. */
    if (call->sampled_ms != 0 && now_ms > call->reported_ms) {
        const uint64_t bytes =
            progress->done_bytes - msy_files_min(call->sampled_bytes, progress->done_bytes);
        const double past_ms =
            (double)msy_files_min(call->reported_ms - call->sampled_ms, CALL_RATE_MS);
        progress->bytes_per_s =
            (uint64_t)(((double)progress->bytes_per_s * past_ms + 1000.0 * (double)bytes) /
                       (past_ms + (double)(now_ms - call->reported_ms)));
    }
    call->sampled_ms = call->sampled_ms != 0 ? call->sampled_ms : now_ms;
    call->sampled_bytes = progress->done_bytes;
    call->reported_ms = now_ms;
    progress->left_ms = UINT64_MAX;
    if (progress->total_bytes != 0 && progress->stall == MESHSYNC_STALL_NONE) {
        const uint64_t left =
            msy_files_min(progress->total_bytes - progress->done_bytes, UINT64_MAX / 1000);
        progress->left_ms = left == 0                   ? 0
                            : progress->bytes_per_s > 0 ? left * 1000 / progress->bytes_per_s
                                                        : UINT64_MAX;
    }
    progress->reason = msy_content_stall_text(progress->stall);
    return msy_call_content_progress(call->options.progress, call->options.user, progress);
}

void msy_content_call_report_done(struct msy_content_call *call, uint64_t now_ms)
{
    meshsync_content_progress *progress = &call->progress;
    if (call->options.progress != NULL) {
        progress->done_bytes = progress->total_bytes;
        progress->done_count = progress->total_count;
        progress->stall = MESHSYNC_STALL_NONE;
        (void)call_report(call, now_ms); /* Too late to cancel. */
    }
}

meshsync_status msy_content_call_end(struct msy_content_call *call, meshsync_status status,
                                     const char *what, meshsync_error *error)
{
    if (status == MESHSYNC_OK && call->options.progress != NULL) {
        msy_content_call_report_done(call, msy_node_mono_ms(call->space->node));
    }
    if (call->has_entered) {
        msy_buf_fini(&call->scratch);
        msy_progress_leave(&call->space->node->progress);
    }
    if (status == MESHSYNC_E_STORE_FULL) {
        return msy_fail(error, MESHSYNC_E_DISK_FULL, "%s",
                        msy_content_stall_text(MESHSYNC_STALL_NO_SPACE));
    }
    return msy_check_forward(status, &call->error, what, error);
}

meshsync_status msy_content_call_tick(struct msy_content_call *call)
{
    meshsync_node *node = call->space->node;
    const uint64_t now_ms = msy_node_mono_ms(node);
    if (msy_progress_closing(&node->progress)) {
        return msy_fail(&call->error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    return msy_content_call_tick_at(call, now_ms);
}

meshsync_status msy_content_call_tick_at(struct msy_content_call *call, uint64_t now_ms)
{
    if (call->options.progress != NULL && now_ms - call->reported_ms >= MSY_FILES_SLICE_MS &&
        call_report(call, now_ms) != 0) {
        return msy_fail(&call->error, MESHSYNC_E_CANCELLED,
                        "the progress callback cancelled the call");
    }
    return msy_interrupt_poll(&call->error);
}

static meshsync_status call_report_work(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    struct msy_content_call *call = (struct msy_content_call *)user;
    (void)total_bytes;
    if (done_bytes == MSY_FILES_AWAITS_HANDOVER && call->progress.total_bytes != done_bytes) {
        call->progress.stall = MESHSYNC_STALL_NO_SPACE;
        const meshsync_status status = msy_content_call_tick(call);
        call->progress.stall = MESHSYNC_STALL_NONE;
        return status;
    }
    call->progress.done_bytes =
        done_bytes > call->progress.done_bytes ? done_bytes : call->progress.done_bytes;
    return msy_content_call_tick(call);
}

meshsync_status msy_content_cold_status(meshsync_space *space, meshsync_cold_status *status,
                                        meshsync_error *error)
{
    static const struct msy_files_request request = {.op = MSY_FILES_COLD_STATUS};
    struct msy_cstore_totals totals = {.bytes_max = 0};
    struct msy_files_space *own = NULL;
    *status = (meshsync_cold_status){.state = MESHSYNC_COLD_NONE};
    meshsync_status result = msy_files_acquire(space, false, &own, error);
    result = result == MESHSYNC_OK ? msy_cstore_totals(own->store, &totals) : result;
    msy_files_release(own);
    bool has_tier = totals.cold.state != MSY_CSTORE_COLD_OFF;
    if ((result == MESHSYNC_OK || result == MESHSYNC_E_NOT_FOUND) && !has_tier) {
        result = msy_cold_space_has_tier(space, &has_tier, error);
    }
    if (result == MESHSYNC_OK && has_tier) {
        result = msy_requests_call(space, &request, status, sizeof *status, error);
    }
    status->size = sizeof *status;
    return result == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : msy_files_ended(result);
}

/* Returns the activity of a failing tier, which changes while its bucket only throttles. */
static uint64_t call_cold_activity(struct msy_content_call *call)
{
    const struct msy_files_request request = {.op = MSY_FILES_COLD_WAIT,
                                              .flags = MSY_FILES_UPLOADS};
    struct msy_files_state state = {.activity = 0};
    meshsync_cold_status cold;
    return msy_content_cold_status(call->space, &cold, NULL) == MESHSYNC_OK &&
                   cold.error.status != MESHSYNC_OK &&
                   msy_requests_call(call->space, &request, &state, sizeof state, NULL) ==
                       MESHSYNC_OK &&
                   state.stall == MESHSYNC_STALL_COLD_TIER
               ? state.activity
               : 0;
}

static meshsync_status call_await_cold(void *user, meshsync_status cause)
{
    struct msy_files_state state = {.stall = MESHSYNC_STALL_COLD_TIER};
    struct msy_content_call *call = (struct msy_content_call *)user;
    meshsync_cold_status cold;
    if (cause == MESHSYNC_E_REFUSED &&
        msy_content_cold_status(call->space, &cold, NULL) == MESHSYNC_OK &&
        cold.error.status != MESHSYNC_OK) {
        return msy_fail(&call->error, MESHSYNC_E_STATE, "%s", cold.error.message);
    }
    if (cause == MESHSYNC_E_UNREACHABLE &&
        msy_content_cold_status(call->space, &cold, NULL) == MESHSYNC_OK &&
        cold.state == MESHSYNC_COLD_DETACHED) {
        return msy_fail(&call->error, MESHSYNC_E_STATE, "cannot read the file: %s",
                        cold.error.message);
    }
    state.activity = call_cold_activity(call);
    const meshsync_status status = msy_content_call_waited(call, &state);
    call->progress.stall = MESHSYNC_STALL_NONE;
    return status;
}

struct msy_cstore_progress msy_content_call_work(struct msy_content_call *call)
{
    return (struct msy_cstore_progress){call_report_work, call, call_await_cold};
}

uint64_t msy_content_stall_ms(const meshsync_content_options *options)
{
    return options->stall_ms != 0     ? options->stall_ms
           : options->timeout_ms != 0 ? UINT64_MAX
                                      : CALL_STALL_MS;
}

static uint64_t call_deadline_ms(const struct msy_content_call *call)
{
    const meshsync_content_options *options = &call->options;
    return msy_files_min(msy_clock_after(call->advanced_ms, msy_content_stall_ms(options)),
                         options->timeout_ms != 0
                             ? msy_clock_after(call->started_ms, options->timeout_ms)
                             : UINT64_MAX);
}

static meshsync_status call_time_out(struct msy_content_call *call, const char *reason)
{
    const meshsync_content_progress *progress = &call->progress;
    return progress->total_bytes == 0
               ? msy_fail(&call->error, MESHSYNC_E_TIMEOUT, "timed out: %s", reason)
               : msy_fail(&call->error, MESHSYNC_E_TIMEOUT,
                          "timed out after %llu of %llu bytes: %s",
                          (unsigned long long)progress->done_bytes,
                          (unsigned long long)progress->total_bytes, reason);
}

/* To a revoked device, peers that refuse it look like absent ones. */
static const char *call_stall_reason(const struct msy_content_call *call, int32_t stall,
                                     meshsync_cold_status *cold)
{
    if (stall == MESHSYNC_STALL_COLD_TIER) {
        return msy_content_cold_status(call->space, cold, NULL) == MESHSYNC_OK &&
                       cold->error.status != MESHSYNC_OK
                   ? cold->error.message
                   : msy_content_stall_text(stall);
    }
    const struct msy_files_request request = {.op = MSY_FILES_STORAGE_PROBLEM};
    if ((stall == MESHSYNC_STALL_OFFLINE || stall == MESHSYNC_STALL_NO_PEER ||
         stall == MESHSYNC_STALL_NO_SOURCE) &&
        msy_pack_hooks.has_storage(call->space) &&
        msy_requests_call(call->space, &request, &cold->error, sizeof cold->error, NULL) ==
            MESHSYNC_OK &&
        cold->error.status != MESHSYNC_OK) {
        cold->error.message[sizeof cold->error.message - 1] = '\0';
        return cold->error.message;
    }
    if ((stall == MESHSYNC_STALL_OFFLINE || stall == MESHSYNC_STALL_NO_PEER) &&
        msy_content_cold_status(call->space, cold, NULL) == MESHSYNC_OK &&
        cold->damaged_count > 0) {
        return "no peer is connected, and objects of the cold tier are missing or damaged: restore "
               "them, or connect a peer that has the file";
    }
    const meshsync_access_question question = {
        .size = sizeof question, .device = call->space->node->id, .action = MESHSYNC_ACTION_READ};
    meshsync_access own = {.size = sizeof own};
    return meshsync_access_explain((meshsync_space *)call->space->handle, &question, &own, NULL) ==
                       MESHSYNC_OK &&
                   own.reason == MESHSYNC_ACCESS_REMOVED
               ? "no peer serves a revoked device: ask an administrator"
               : msy_content_stall_text(stall);
}

/* The awaited bytes may be part of a message that is still arriving, or wait behind one. That does
 * not apply once the peers have said that they will not send them. */
static void call_count_link(struct msy_content_call *call, int32_t stall, uint64_t now_ms)
{
    if (now_ms >= call_deadline_ms(call) &&
        (stall == MESHSYNC_STALL_NONE || stall == MESHSYNC_STALL_NO_PEER ||
         stall == MESHSYNC_STALL_VERSION || stall == MESHSYNC_STALL_COPIES)) {
        const uint64_t idle_ms =
            msy_node_transfer_idle_ms(call->space->node, call->space->number, 0);
        if (idle_ms != 0 && idle_ms < now_ms - call->advanced_ms) {
            call->advanced_ms = now_ms - idle_ms;
        }
    }
}

meshsync_status msy_content_call_waited(struct msy_content_call *call,
                                        const struct msy_files_state *state)
{
    const meshsync_node *node = call->space->node;
    const uint64_t now_ms = msy_node_mono_ms(node);
    const bool is_full = state->stall == MESHSYNC_STALL_NO_SPACE;
    /* Bytes that arrive only to be dropped are no progress. */
    const uint64_t activity =
        call->progress.done_bytes + call->progress.done_count + (is_full ? 0 : state->activity);
    call->advanced_ms = activity != call->activity ? now_ms : call->advanced_ms;
    call->activity = activity;
    call_count_link(call, state->stall, now_ms);
    call->progress.sources = state->sources;
    /* Peers report what they lack only now and then, so they get time before they count as idle. */
    call->progress.stall = state->stall == MESHSYNC_STALL_COPIES && state->left_bytes > 0 &&
                                   now_ms - call->advanced_ms < CALL_RATE_MS
                               ? MESHSYNC_STALL_NONE
                               : state->stall;
    const bool is_late = now_ms >= call_deadline_ms(call) || node->simulation != NULL;
    if (is_full && (is_late || now_ms - call->advanced_ms >= CALL_FULL_MS)) {
        return MESHSYNC_E_STORE_FULL;
    }
    if (is_late || state->stall == MESHSYNC_STALL_OFFLINE) {
        meshsync_cold_status cold;
        return call_time_out(call,
                             state->stall != MESHSYNC_STALL_NONE
                                 ? call_stall_reason(call, state->stall, &cold)
                                 : "the transfer is not finished; repeat the call to resume it");
    }
    const meshsync_status status = msy_node_may_block(node, true, &call->error);
    return status == MESHSYNC_OK ? msy_content_call_tick(call) : status;
}

/* Runs while a request is being answered. The answer has the better reason, so it gets a moment. */
static meshsync_status call_report_wait(void *user, uint64_t done_bytes, uint64_t total_bytes)
{
    struct msy_content_call *call = (struct msy_content_call *)user;
    (void)done_bytes;
    (void)total_bytes;
    return msy_node_mono_ms(call->space->node) >=
                   msy_clock_after(call_deadline_ms(call), CALL_RATE_MS)
               ? call_time_out(call, "a peer or the node's owner does not answer")
               : msy_content_call_tick(call);
}

meshsync_status msy_content_call_await(struct msy_content_call *call,
                                       struct msy_files_request *request, void *result,
                                       size_t result_size)
{
    const uint64_t now_ms = msy_node_mono_ms(call->space->node);
    const uint64_t deadline_ms = call_deadline_ms(call);
    request->wait_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 1;
    request->until_ms = deadline_ms;
    request->progress = (struct msy_cstore_progress){.report = call_report_wait, .user = call};
    return msy_requests_call(call->space, request, result, result_size, &call->error);
}

/* ---- References ---- */

meshsync_status msy_content_decode(const meshsync_value *value, struct msy_reference *reference,
                                   meshsync_error *error)
{
    memset(reference, 0, sizeof *reference);
    if (value == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the value is NULL");
    }
    if (value->type != MESHSYNC_VALUE_CONTENT) {
        return msy_fail(error, MESHSYNC_E_TYPE, "the value is not a content reference");
    }
    return value->bytes.data != NULL && msy_reference_decode(value->bytes, reference)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "the content reference is malformed");
}

meshsync_status msy_content_encode(struct msy_content_call *call,
                                   const struct msy_reference *reference, meshsync_reference *out)
{
    struct msy_buf encoded;
    msy_buf_init(&encoded, &call->space->node->alloc, sizeof out->bytes);
    const meshsync_status status = msy_reference_encode(reference, &encoded);
    if (status == MESHSYNC_OK) {
        memcpy(out->bytes, encoded.data, encoded.len);
        out->value =
            (meshsync_value){.bytes = {out->bytes, encoded.len}, .type = MESHSYNC_VALUE_CONTENT};
    }
    msy_buf_fini(&encoded);
    return status;
}

/* ---- Handles ---- */

void *msy_content_handle_new(struct msy_content_call *call, enum msy_handle_kind kind, size_t size,
                             void (*release)(struct msy_owned *owned))
{
    meshsync_node *node = call->space->node;
    struct msy_content_handle *object = (struct msy_content_handle *)msy_new(&node->alloc, size);
    if (object == NULL || (object->handle = msy_handle_new(kind, object)) == NULL) {
        msy_free(&node->alloc, object, size);
        return NULL;
    }
    object->space = call->space;
    object->options = call->options;
    object->options.base = NULL;
    object->owned.release = release;
    call->options.progress = NULL; /* It is meant for the later calls. */
    msy_node_own(node, &object->owned);
    return object;
}

void *msy_content_handle_use(struct msy_content_call *call, const void *handle,
                             enum msy_handle_kind kind, meshsync_status *status)
{
    memset(call, 0, sizeof *call);
    struct msy_content_handle *object =
        (struct msy_content_handle *)msy_handle_get(handle, kind, status, &call->error);
    if (object == NULL) {
        return NULL;
    }
    *status = msy_content_call_begin(call, (const meshsync_space *)object->space->handle, NULL, 0);
    if (*status == MESHSYNC_E_FORKED || *status == MESHSYNC_E_CANCELLED) {
        return NULL;
    }
    if (msy_exclusive_acquire(&object->exclusive, "content", &call->error) != MESHSYNC_OK) {
        *status = MESHSYNC_E_STATE;
        return NULL;
    }
    call->options = object->options;
    return object;
}

void msy_content_handle_close(struct msy_content_handle *object)
{
    msy_node_disown(object->space->node, &object->owned);
    object->owned.release(&object->owned);
}

void msy_content_handle_free(struct msy_content_handle *object, size_t size)
{
    meshsync_node *node = object->space->node;
    msy_files_release(object->own);
    msy_handle_end(object->handle, node->finishing);
    msy_free(&node->alloc, object, size);
}

/* ---- Files ---- */

meshsync_status msy_content_call_flush(struct msy_content_call *call)
{
    const struct msy_files_request request = {.op = MSY_FILES_FLUSH,
                                              .progress = msy_content_call_work(call)};
    return msy_files_ended(msy_requests_call(call->space, &request, NULL, 0, &call->error));
}

meshsync_status msy_content_call_refresh(struct msy_content_call *call)
{
    return msy_requests_have_owner(call->space->node) ? msy_content_call_flush(call) : MESHSYNC_OK;
}

meshsync_status msy_content_temporary_path(struct msy_content_call *call, const char *beside,
                                           char *path, size_t size)
{
    const struct msy_entropy *entropy = &call->space->node->entropy;
    const char *slash = strrchr(beside, '/');
    unsigned long long number = 0;
    entropy->fill(entropy->user, &number, sizeof number);
    const int len = snprintf(path, size, "%.*s.meshsync-%016llx.tmp",
                             slash != NULL ? (int)(slash - beside) + 1 : 0, beside, number);
    return (size_t)len < size ? MESHSYNC_OK
                              : msy_fail(&call->error, MESHSYNC_E_LIMIT, "the path is too long");
}

meshsync_status msy_content_write_all(int fd, meshsync_bytes bytes, meshsync_error *error)
{
    return msy_fs_write(fd, bytes) == 0 ? MESHSYNC_OK
                                        : msy_files_fail_errno(error, "write", "the file");
}
