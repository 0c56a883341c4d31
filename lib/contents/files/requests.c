/* SPDX-License-Identifier: Apache-2.0 */
/* Has one handler for each request. A client's request is foreign input. */
#include "files/requests.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "files/archive_import.h"
#include "files/bulk_owner.h"
#include "files/cold_link.h"
#include "files/cold_space.h"
#include "files/collect.h"
#include "files/collect_erasure.h"
#include "files/fetch_queue.h"
#include "files/follower.h"
#include "files/holders.h"
#include "files/leases.h"
#include "files/pack_hooks.h"
#include "files/pins.h"
#include "files/policy.h"
#include "files/rules.h"
#include "files/settings.h"
#include "files/spaces.h"
#include "files/tag_scan.h"
#include "files/worker.h"
#include "fs/fs.h"
#include "ipc/client.h"
#include "node/catch_up.h"

enum {
    REQUEST_VERIFY_BYTES = 64 << 20, /* About a tenth of a second of hashing. */
    REQUEST_UPLOAD_MS = 30000        /* The longest wait for room without progress. */
};

struct call {
    meshsync_space *space;
    struct msy_files_space *own;
    const struct msy_files_request *request;
    struct msy_content_root root; /* The first of the request, or zeros. */
    uint64_t deadline_ms;
    bool is_remote, must_sync;
    union {
        struct msy_files_state state;
        struct msy_files_added added;
        struct msy_files_kept kept;
        struct msy_kept_tag kept_tag;
        struct msy_files_archive_counts counts;
        struct msy_cstore_link link;
        struct msy_transfer_holders holders;
        meshsync_content_rule rule;
        meshsync_content_pin_info pin;
        meshsync_content_status status;
        meshsync_content_peer peer;
        meshsync_cold_status cold;
        meshsync_error problem;
    } as;
    struct msy_buf *reply; /* For a result that does not fit in `as`. */
    meshsync_error *error;
};

meshsync_status msy_requests_malformed(meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_PROTOCOL, "the owner refused a malformed request");
}

/* Lets other threads have the turn, and the caller cancel. */
static meshsync_status call_yield(struct call *call)
{
    msy_files_end_turn(call->own->files);
    const meshsync_status status = msy_files_report(&call->request->progress, 0, 0);
    msy_files_take_turn(call->own->files);
    return call->own->is_attached ? status : MESHSYNC_E_CANCELLED;
}

/* ---- Adding and reading ---- */

static meshsync_status call_add_once(struct call *call)
{
    const struct msy_files_request *request = call->request;
    struct msy_cstore_source source = {.fd = request->fd,
                                       .is_cache = (request->flags & MSY_FILES_AS_CACHE) != 0,
                                       .progress = request->progress};
    struct msy_cstore_spool spool;
    if (request->op == MSY_FILES_ADD_FILE && request->data.len > 0) {
        if (request->data.len != sizeof spool) {
            return msy_requests_malformed(call->error);
        }
        memcpy(&spool, request->data.data, sizeof spool);
        source.spool = &spool;
    }
    const meshsync_status status =
        request->op == MSY_FILES_ADD_FILE
            ? msy_cstore_add_file(call->own->store, &source, &call->as.added.content, call->error)
            : msy_cstore_add_bytes(call->own->store, request->data, &call->as.added.content,
                                   call->error);
    msy_wipe(&spool, sizeof spool);
    if (status == MESHSYNC_OK) {
        call->as.added.opening = call->own->opening;
        msy_files_gained(call->space, &call->as.added.content.root);
    }
    return status;
}

static meshsync_status call_add(struct call *call)
{
    const struct msy_files_request *request = call->request;
    struct msy_handover_wait wait = {.own = call->own, .request = request};
    struct stat file = {.st_size = (off_t)request->data.len};
    if (request->op == MSY_FILES_ADD_FILE && msy_fs_stat(request->fd, &file) != 0) {
        return msy_files_fail_errno(call->error, "read", "the file");
    }
    if (request->op == MSY_FILES_ADD_FILE && !S_ISREG(file.st_mode)) {
        return msy_requests_malformed(call->error);
    }
    meshsync_status status = call_add_once(call);
    while (status == MESHSYNC_E_STORE_FULL && (request->flags & MSY_FILES_AS_CACHE) == 0 &&
           (status = msy_holders_await_room(&wait, (uint64_t)file.st_size)) == MESHSYNC_OK) {
        msy_error_clear(call->error);
        status = call_add_once(call);
    }
    return status;
}

static meshsync_status call_abandon(struct call *call)
{
    struct msy_files_space *own = call->own;
    struct msy_content_root root;
    struct msy_cursor in;
    meshsync_status status = MESHSYNC_E_TIMEOUT;
    /* A commit that seemed to fail may have been made. */
    while (status == MESHSYNC_E_TIMEOUT && (status = call_yield(call)) == MESHSYNC_OK) {
        status = msy_follower_catch_up(own, own->files->now_ms + MSY_FILES_SLICE_MS);
    }
    for (msy_cursor_init(&in, call->request->data);
         status == MESHSYNC_OK && msy_root_read(&in, &root);) {
        status = msy_cstore_withdraw(own->store, &root);
        status = status == MESHSYNC_OK ? msy_policy_note(own, &root) : status;
    }
    return status;
}

static meshsync_status call_flush(struct call *call)
{
    call->must_sync = true;
    return call->request->number == 0 || call->request->number == call->own->opening
               ? MESHSYNC_OK
               : msy_fail(
                     call->error, MESHSYNC_E_STATE,
                     "the node's owner restarted, so unsynced files may be lost: add them again");
}

static meshsync_status call_demand(struct call *call)
{
    const struct msy_files_request *request = call->request;
    const struct msy_cstore_range *range = &request->range;
    const struct msy_demand demand = {request->data,
                                      *range,
                                      request->number,
                                      (request->flags & MSY_FILES_LEASED) != 0,
                                      (request->flags & MSY_FILES_HINT) != 0,
                                      NULL};
    struct msy_files_space *own = call->own;
    meshsync_status status = MESHSYNC_OK;
    uint64_t damaged = 0;
    if (range->end == 0 ? range->first != 0
                        : range->first >= range->end || range->end > call->root.size ||
                              request->data.len != MSY_ROOT_BYTES) {
        return msy_requests_malformed(call->error);
    }
    if ((request->flags & MSY_FILES_SUSPECT) != 0) {
        status =
            msy_cstore_verify(own->store, &call->root, range->end != 0 ? range : NULL, &damaged);
    }
    msy_files_take_turn(own->files);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = own->is_attached ? msy_leases_demand(own, &demand, call->deadline_ms,
                                                      &call->as.state, call->error)
                                  : MESHSYNC_E_CANCELLED;
    }
    msy_files_end_turn(own->files);
    /* Another process sees only what is synced. */
    call->must_sync = call->is_remote && demand.will_read && request->wait_ms > 0 &&
                      call->as.state.done_count > 0;
    return status;
}

static meshsync_status call_gather(struct call *call)
{
    return msy_bulk_gather(call->own, call->request->data, call->deadline_ms, &call->as.state,
                           call->error);
}

static meshsync_status call_take(struct call *call)
{
    return msy_bulk_take(call->own, call->request, call->reply);
}

static meshsync_status call_lend(struct call *call)
{
    return msy_bulk_lend(call->own, call->request);
}

static meshsync_status call_touch(struct call *call)
{
    const meshsync_status status = msy_cstore_touch(call->own->store, &call->root);
    if ((call->request->flags & MSY_FILES_LEASED) != 0) {
        msy_files_take_turn(call->own->files);
        msy_leases_end(call->own, &call->root);
        msy_files_end_turn(call->own->files);
    }
    return status;
}

static meshsync_status call_prefetch(struct call *call)
{
    return msy_fetch_queue_prefetch(call->own, call->request->data, call->error);
}

static meshsync_status call_holders(struct call *call)
{
    return msy_holders_list(call->own, &call->root, call->request, &call->as.holders);
}

static meshsync_status call_kept(struct call *call)
{
    call->must_sync = true;
    return msy_holders_find_kept(call->own, call->request, &call->as.kept);
}

static meshsync_status call_kept_tag(struct call *call)
{
    const meshsync_bytes data = call->request->data;
    if (call->request->number != 0) {
        return msy_tag_draft_end(call->own, call->request->number == 1);
    }
    if (data.len == 0) {
        return msy_kept_tag_get(call->own, true, &call->as.kept_tag);
    }
    return data.len == sizeof call->as.kept_tag
               ? msy_files_row_put(call->own, MSY_ROW_KEPT_TAG, msy_bytes(NULL, 0), data)
               : msy_requests_malformed(call->error);
}

/* ---- Waiting ---- */

static meshsync_status call_storage_problem(struct call *call)
{
    msy_pack_hooks.problem(call->space, &call->as.problem);
    return MESHSYNC_OK;
}

static void call_explain_queue(struct msy_files_space *own, struct msy_files_state *state)
{
    msy_leases_explain(own, NULL, state);
    if (msy_files_is_full(msy_fetch_queue_failure(own))) {
        state->stall = MESHSYNC_STALL_NO_SPACE;
    }
}

static meshsync_status call_wait(struct call *call)
{
    msy_pack_hooks.await(call->own);
    struct msy_files_space *own = call->own;
    struct msy_files_state *state = &call->as.state;
    struct msy_cstore_totals totals;
    meshsync_status status =
        call->request->number > 0 /* Copies are counted next. */ ? msy_follower_catch_up(
                                                                       own, call->deadline_ms)
                                                                 : msy_follower_await(
                                                                       own, call->deadline_ms);
    const bool is_indexed = status == MESHSYNC_OK;
    bool is_missing = false;
    state->opening = own->opening;
    state->resume = call->request->range.end == state->opening ? call->request->range.first : 0;
    while (status == MESHSYNC_OK) {
        status = msy_wait_scope_advance(own, &call->request->scope, &state->resume);
        is_missing = status == MESHSYNC_E_BUSY;
        if (is_missing) {
            msy_tag_scan_settle(own);
        }
        /* A damaged file that only a tag needs is queued once the worker has seen the damage. */
        state->is_done = call->must_sync = status == MESHSYNC_E_END && msy_follower_is_idle(own) &&
                                           !atomic_load(&own->has_damage) &&
                                           !msy_tag_scan_is_waiting(own) &&
                                           msy_collect_is_idle(own);
        if (state->is_done || (!is_missing && status != MESHSYNC_E_END)) {
            state->activity = state->resume;
            return msy_files_ended(status);
        }
        status = msy_files_await(own, call->deadline_ms);
    }
    if (status != MESHSYNC_E_TIMEOUT ||
        (status = msy_cstore_totals(own->store, &totals)) != MESHSYNC_OK) {
        return status;
    }
    state->left_count = totals.queued_count;
    state->left_bytes = totals.queued_bytes;
    if (!is_indexed || !msy_collect_is_idle(own)) {
        state->activity = own->files->now_ms; /* Indexing is progress too. */
    } else if (!is_missing) {
        state->stall = MESHSYNC_STALL_VERSION;
    } else {
        call_explain_queue(own, state);
        status = msy_fetch_queue_failure(own);
    }
    return msy_files_is_full(status) ? MESHSYNC_OK : status;
}

static meshsync_status call_secure(struct call *call)
{
    struct msy_files_space *own = call->own;
    msy_buf_reset(&own->row);
    /* Without rows of folders, all bytes are in the store. */
    meshsync_status status =
        call->request->number != 0
            ? msy_collect_await_patches(own, call->deadline_ms)
            : msy_cstore_row_next(own->store, msy_key_name("f"), &own->row, NULL);
    status = status == MESHSYNC_OK ? msy_follower_await(own, call->deadline_ms) : status;
    while (status == MESHSYNC_OK && !msy_collect_is_idle(own)) {
        status = msy_files_await(own, call->deadline_ms);
    }
    status = status == MESHSYNC_OK ? own->copy_failure : status;
    call->as.state.is_done = call->must_sync = status == MESHSYNC_OK;
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

/* Estimates what the k peers that are furthest along still lack, from their summaries. */
static void call_estimate_copies(struct call *call)
{
    const struct msy_transfer *transfer = call->own->files->transfer;
    struct msy_files_state *state = &call->as.state;
    struct msy_transfer_peer peer;
    struct msy_transfer_peer other;
    for (uint32_t i = 0; msy_transfer_peer(transfer, call->space->number, i, &peer); i++) {
        uint64_t ahead = 0;
        for (uint32_t j = 0; msy_transfer_peer(transfer, call->space->number, j, &other); j++) {
            ahead +=
                other.summary.wants_all && other.summary.missing_bytes < peer.summary.missing_bytes
                    ? 1
                    : 0;
        }
        state->activity += peer.summary.missing_bytes + peer.distant_news;
        if (ahead < call->request->number && peer.summary.missing_bytes > state->left_bytes) {
            state->left_bytes = peer.summary.missing_bytes;
            state->left_count = peer.summary.missing_contents;
        }
    }
}

static meshsync_status call_copies(struct call *call)
{
    struct msy_files_state *state = &call->as.state;
    state->position = call->root;
    meshsync_status status = msy_holders_count(call->own, call->request, state);
    while (status == MESHSYNC_OK && state->stall != MESHSYNC_STALL_NONE) {
        status = msy_files_await(call->own, call->deadline_ms);
        if (status == MESHSYNC_E_TIMEOUT) {
            call_estimate_copies(call);
            if (!msy_network_started(call->space->node->network)) {
                state->stall = MESHSYNC_STALL_OFFLINE;
            }
            return MESHSYNC_OK;
        }
    }
    return status;
}

/* ---- Rules and pins ---- */

static meshsync_status call_set_rules(struct call *call)
{
    struct msy_files_space *own = call->own;
    const meshsync_bytes rules = call->request->data;
    meshsync_status status = msy_rules_valid(rules) ? msy_buf_reserve(&own->row, rules.len)
                                                    : msy_requests_malformed(call->error);
    status = status == MESHSYNC_OK ? msy_files_settings_changed(own) : status;
    status = status == MESHSYNC_OK ? msy_follower_rejudge(own) : status;
    status = status == MESHSYNC_OK
                 ? msy_files_row_put(own, MSY_ROW_RULES, msy_bytes(NULL, 0), rules)
                 : status;
    status = status == MESHSYNC_OK ? msy_files_load_rules(own) : status;
    own->handover_due = true;
    msy_transfer_gained(own->files->transfer, call->space->number); /* It may now forward more. */
    if (status == MESHSYNC_OK) {
        msy_folder_hooks.rules_changed(call->space);
    }
    return status;
}

static meshsync_status call_stored(struct call *call)
{
    call->must_sync = true;
    return msy_holders_release_stored(call->own, call->request->data);
}

static meshsync_status call_rule_at(struct call *call)
{
    const meshsync_status status = msy_files_load_rules(call->own);
    return status != MESHSYNC_OK || msy_rules_at(msy_buf_bytes(&call->own->rules),
                                                 call->request->number, &call->as.rule)
               ? status
               : MESHSYNC_E_END;
}

static meshsync_status call_pin(struct call *call)
{
    const meshsync_status status = msy_content_pins_check_name(call->request->name, call->error);
    return status == MESHSYNC_OK
               ? msy_content_pins_add(call->own, call->request->name, call->request->data)
               : status;
}

static meshsync_status call_unpin(struct call *call)
{
    const meshsync_bytes name = call->request->name;
    msy_files_end_turn(call->own->files);
    meshsync_status status = msy_content_pins_check_name(name, call->error);
    status = status == MESHSYNC_OK ? msy_content_pins_remove_checkout(call->own, name, call->error)
                                   : status;
    msy_files_take_turn(call->own->files);
    while (status == MESHSYNC_OK && (status = call_yield(call)) == MESHSYNC_OK) {
        status = msy_content_pins_remove(call->own, name);
    }
    return msy_files_ended(status);
}

static meshsync_status call_pin_next(struct call *call)
{
    return msy_content_pins_next(call->own, call->request->name, &call->as.pin);
}

/* ---- Maintenance and status ---- */

/* Verifies the next range of state->position. `resume` is twice the offset at which to continue,
 * plus 1 if the content has been counted as damaged. It is 0 at the end of the content. */
static meshsync_status call_verify_range(struct msy_cstore *store, struct msy_files_state *state)
{
    const uint64_t offset = state->resume / 2;
    struct msy_cstore_range range;
    uint64_t damaged = 0;
    meshsync_status status = msy_cstore_present(store, &state->position, offset, &range);
    if (status != MESHSYNC_OK) {
        state->done_count += offset > 0 ? 1 : 0;
        state->resume = 0;
        return msy_files_ended(status);
    }
    range.first = range.first > offset ? range.first : offset;
    range.end = msy_files_min(range.end, range.first + REQUEST_VERIFY_BYTES);
    status = msy_cstore_verify(store, &state->position, &range, &damaged);
    const uint64_t is_new_damage = damaged > 0 && state->resume % 2 == 0 ? 1 : 0;
    state->damaged += is_new_damage;
    state->resume = 2 * range.end + state->resume % 2 + is_new_damage;
    state->done_bytes += range.end - range.first;
    return status;
}

static meshsync_status call_verify(struct call *call)
{
    struct msy_files_state *state = &call->as.state;
    struct msy_cstore_info info = {.root = call->root};
    struct msy_cstore_totals totals = {.complete_count = 0};
    meshsync_status status = msy_cstore_totals(call->own->store, &totals);
    state->left_count = totals.complete_count;
    state->left_bytes = totals.complete_bytes;
    state->resume = call->root.size != 0 ? call->request->number : 0;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < MSY_FILES_SLICE_ITEMS &&
                         state->done_bytes < REQUEST_VERIFY_BYTES;
         i++) {
        status = state->resume == 0 ? msy_cstore_next(call->own->store, &info) : MESHSYNC_OK;
        state->position = info.root;
        status = status == MESHSYNC_OK ? call_verify_range(call->own->store, state) : status;
    }
    state->is_done = call->must_sync = status == MESHSYNC_E_END;
    return msy_files_ended(status);
}

static meshsync_status call_clean(struct call *call)
{
    struct msy_files_state *state = &call->as.state;
    state->position = call->root;
    state->resume = call->request->number;
    meshsync_status status =
        msy_follower_catch_up(call->own, call->own->files->now_ms + MSY_FILES_SLICE_MS);
    status = status == MESHSYNC_OK
                 ? msy_collect_clean(call->own, state->resume, msy_eraser_destroy, state)
                 : status;
    if (status == MESHSYNC_OK && state->is_done &&
        (state->resume & MESHSYNC_CONTENT_DROP_REPLACED) != 0) {
        status = msy_eraser_review_spared(call->own, true);
    }
    status = status == MESHSYNC_OK && state->is_done
                 ? msy_cstore_purge_request(call->own->store, false)
                 : status;
    call->must_sync = state->is_done;
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

static meshsync_status call_erase(struct call *call)
{
    struct msy_files_space *own = call->own;
    uint64_t due_ms = 0;
    if (call->request->number == 0) {
        own->erasure_at_ms = 0;
    }
    meshsync_status status = msy_follower_catch_up(own, own->files->now_ms + MSY_FILES_SLICE_MS);
    status = status == MESHSYNC_OK ? msy_eraser_step(own, &due_ms) : status;
    call->as.state.is_done = call->must_sync = status == MESHSYNC_OK && msy_eraser_is_idle(own);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_TIMEOUT) {
        return MESHSYNC_OK;
    }
    return msy_fail(
        call->error, status, "the bytes of erased files are still stored (%s); erase again later",
        status == MESHSYNC_E_BUSY ? "a tag is still being fetched" : meshsync_strerror(status));
}

static meshsync_status call_status(struct call *call)
{
    struct msy_files_space *own = call->own;
    meshsync_content_status *out = &call->as.status;
    struct msy_transfer_progress progress = {.fetches = 0};
    struct msy_files_state state = {.stall = MESHSYNC_STALL_NONE};
    struct msy_cstore_totals totals;
    meshsync_status status =
        own->is_attached ? msy_follower_catch_up(own, call->deadline_ms) : MESHSYNC_OK;
    const bool is_indexed = status == MESHSYNC_OK;
    status = status != MESHSYNC_E_CANCELLED ? msy_cstore_totals(own->store, &totals) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (own->is_attached) {
        (void)msy_transfer_progress(own->files->transfer, call->space->number, NULL, &progress);
        call_explain_queue(own, &state);
    }
    out->count = totals.complete_count;
    out->stored_bytes = totals.disk_bytes;
    out->bytes_max = totals.bytes_max;
    out->missing_count = totals.queued_count;
    out->missing_bytes = totals.queued_bytes;
    out->handover_count = own->handover_count;
    out->received_bytes = progress.received_bytes;
    out->sent_bytes = progress.sent_bytes;
    out->bytes_per_s = progress.bytes_per_s;
    out->sources = progress.sources;
    out->stall = totals.queued_count > 0 ? state.stall
                 : is_indexed            ? MESHSYNC_STALL_NONE
                                         : MESHSYNC_STALL_INDEXING;
    return own->is_attached ? MESHSYNC_OK : msy_holders_count_handovers(own, &out->handover_count);
}

static meshsync_status call_peer_at(struct call *call)
{
    meshsync_content_peer *out = &call->as.peer;
    struct msy_transfer_peer peer;
    if (!call->own->is_attached ||
        !msy_transfer_peer(call->own->files->transfer, call->space->number,
                           (uint32_t)call->request->number, &peer)) {
        return MESHSYNC_E_END;
    }
    out->size = sizeof *out;
    out->missing_count = peer.summary.missing_contents;
    out->missing_bytes = peer.summary.missing_bytes;
    out->received_bytes = peer.received_bytes;
    out->sent_bytes = peer.sent_bytes;
    out->reported = peer.has_summary ? 1 : 0;
    out->wants_all = peer.summary.wants_all ? 1 : 0;
    out->lacks_room = peer.summary.lacks_room ? 1 : 0;
    out->folder_blocked = peer.summary.is_blocked ? 1 : 0;
    memcpy(out->device, peer.device, sizeof out->device);
    return MESHSYNC_OK;
}

/* ---- Bundles ---- */

static meshsync_status call_index(struct call *call)
{
    struct msy_files_space *own = call->own;
    struct msy_cstore_totals totals = {.queued_count = 0};
    if (call->request->number == 0) { /* A tag may have become readable. */
        msy_tag_scan_changed(own);
        msy_files_wake_space(own);
    }
    meshsync_status status = msy_follower_catch_up(own, call->deadline_ms);
    status = status == MESHSYNC_OK ? msy_cstore_totals(own->store, &totals) : status;
    call->as.state.left_count = totals.queued_count;
    call->as.state.done_bytes = totals.complete_bytes;
    call->as.state.is_done = call->must_sync = status == MESHSYNC_OK;
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

static meshsync_status call_import(struct call *call)
{
    /* Only uploads to a cold tier are awaited, because the bundle is here now. */
    const struct msy_files_request limits = {.wait_ms =
                                                 call->own->cold != NULL ? REQUEST_UPLOAD_MS : 0,
                                             .progress = call->request->progress};
    struct msy_handover_wait wait = {.own = call->own, .request = &limits};
    meshsync_status status = MESHSYNC_OK;
    do {
        call->as.counts.omitted = 0;
        status = msy_files_archive_import(call->own, call->request->data, &call->as.counts);
    } while (status == MESHSYNC_E_STORE_FULL &&
             (status = msy_holders_await_room(&wait, MSY_CHUNK_BYTES_MAX)) == MESHSYNC_OK);
    return status;
}

static meshsync_status call_link(struct call *call)
{
    return msy_files_archive_link(call->own, call->request->data, &call->request->progress,
                                  &call->as.link);
}

/* ---- The cold tier ---- */

static meshsync_status call_cold_read(struct call *call)
{
    return msy_cold_space_serve(call->own, &call->root, call->request->range, call->reply);
}

static meshsync_status call_cold_status(struct call *call)
{
    return msy_cold_link_status(call->space, call->own, &call->as.cold, call->error);
}

static meshsync_status call_cold_wait(struct call *call)
{
    const meshsync_status status = msy_cold_link_wait(call->own, call->request, call->deadline_ms,
                                                      &call->as.state, call->error);
    call->must_sync = call->as.state.is_done;
    return status;
}

static meshsync_status call_cold_verify(struct call *call)
{
    const meshsync_status status =
        msy_cold_link_verify(call->own, call->request, &call->as.state, call->error);
    call->must_sync = call->as.state.is_done;
    return status;
}

/* ---- Dispatch ---- */

enum request_trait {
    CREATES = 1,   /* It creates the content store. Otherwise, the result may be E_END. */
    TURN = 2,      /* The handler runs with the turn. */
    ROOTS = 4,     /* The data is a list of roots, */
    NOT_EMPTY = 8, /* of which there is at least one. */
    QUERY = 16     /* A read-only node can answer it. */
};

static const struct request_type {
    meshsync_status (*handle)(struct call *call);
    uint16_t traits, result_size;
} request_types[MSY_FILES_OPS] = {
    [MSY_FILES_ADD_FILE] = {call_add, CREATES, sizeof(struct msy_files_added)},
    [MSY_FILES_ADD_BYTES] = {call_add, CREATES, sizeof(struct msy_files_added)},
    [MSY_FILES_FLUSH] = {call_flush, 0, 0},
    [MSY_FILES_DEMAND] = {call_demand, CREATES | ROOTS | NOT_EMPTY, sizeof(struct msy_files_state)},
    [MSY_FILES_GATHER] = {call_gather, CREATES | TURN, sizeof(struct msy_files_state)},
    [MSY_FILES_STORAGE_PROBLEM] = {call_storage_problem, TURN, sizeof(meshsync_error)},
    [MSY_FILES_STORED] = {call_stored, TURN | ROOTS, 0},
    [MSY_FILES_TAKE] = {call_take, 0, 0},
    [MSY_FILES_LEND] = {call_lend, CREATES, 0},
    [MSY_FILES_TOUCH] = {call_touch, ROOTS | NOT_EMPTY, 0},
    [MSY_FILES_PREFETCH] = {call_prefetch, CREATES | TURN | ROOTS, 0},
    [MSY_FILES_HOLDERS] = {call_holders, TURN | ROOTS | NOT_EMPTY,
                           sizeof(struct msy_transfer_holders)},
    [MSY_FILES_WAIT] = {call_wait, CREATES | TURN, sizeof(struct msy_files_state)},
    [MSY_FILES_COPIES] = {call_copies, CREATES | TURN | ROOTS, sizeof(struct msy_files_state)},
    [MSY_FILES_SET_RULES] = {call_set_rules, CREATES | TURN, 0},
    [MSY_FILES_RULE_AT] = {call_rule_at, TURN | QUERY, sizeof(meshsync_content_rule)},
    [MSY_FILES_PIN] = {call_pin, CREATES | TURN | ROOTS, 0},
    [MSY_FILES_UNPIN] = {call_unpin, TURN, 0},
    [MSY_FILES_PIN_NEXT] = {call_pin_next, TURN | QUERY, sizeof(meshsync_content_pin_info)},
    [MSY_FILES_VERIFY] = {call_verify, ROOTS, sizeof(struct msy_files_state)},
    [MSY_FILES_CLEAN] = {call_clean, TURN | ROOTS, sizeof(struct msy_files_state)},
    [MSY_FILES_ERASE] = {call_erase, TURN, sizeof(struct msy_files_state)},
    [MSY_FILES_INDEX] = {call_index, CREATES | TURN, sizeof(struct msy_files_state)},
    [MSY_FILES_IMPORT] = {call_import, CREATES, sizeof(struct msy_files_archive_counts)},
    [MSY_FILES_LINK] = {call_link, ROOTS, sizeof(struct msy_cstore_link)},
    [MSY_FILES_SECURE] = {call_secure, TURN, sizeof(struct msy_files_state)},
    [MSY_FILES_KEPT] = {call_kept, CREATES | TURN | ROOTS, sizeof(struct msy_files_kept)},
    [MSY_FILES_KEPT_TAG] = {call_kept_tag, TURN, sizeof(struct msy_kept_tag)},
    [MSY_FILES_ABANDON] = {call_abandon, TURN | ROOTS, 0},
    [MSY_FILES_STATUS] = {call_status, TURN | QUERY, offsetof(meshsync_content_status, reason)},
    [MSY_FILES_PEER_AT] = {call_peer_at, TURN | QUERY, sizeof(meshsync_content_peer)},
    [MSY_FILES_COLD_READ] = {call_cold_read, ROOTS | NOT_EMPTY | QUERY, 0},
    [MSY_FILES_COLD_STATUS] = {call_cold_status, TURN | QUERY, sizeof(meshsync_cold_status)},
    [MSY_FILES_COLD_WAIT] = {call_cold_wait, CREATES | TURN, sizeof(struct msy_files_state)},
    [MSY_FILES_COLD_VERIFY] = {call_cold_verify, 0, sizeof(struct msy_files_state)},
};

static meshsync_status requests_dispatch(struct call *call, const struct request_type *type)
{
    struct msy_files_space *own = call->own;
    meshsync_status status = MESHSYNC_OK;
    if ((type->traits & TURN) != 0) {
        msy_files_take_turn(own->files);
        status = own->is_attached || (type->traits & QUERY) != 0 ? type->handle(call)
                                                                 : MESHSYNC_E_CANCELLED;
        if (status == MESHSYNC_OK && call->must_sync && own->is_attached) {
            (void)msy_settings_save(own); /* The worker tries again, and reports a failure. */
        }
        msy_files_end_turn(own->files);
    } else {
        status = type->handle(call);
    }
    if ((type->traits & QUERY) == 0) {
        msy_files_wake_space(own);
    }
    return status == MESHSYNC_OK && call->must_sync ? msy_cstore_sync(own->store, call->error)
                                                    : status;
}

meshsync_status msy_requests_execute(meshsync_space *space, const struct msy_files_request *request,
                                     bool is_remote, struct msy_buf *reply, meshsync_error *error)
{
    if (request->op == MSY_FILES_FOLDER && request->number == 3) {
        meshsync_content_report report = {.size = sizeof report};
        const meshsync_status status = msy_folder_hooks.clean(space, &report, error);
        return status == MESHSYNC_OK ? msy_buf_append(reply, &report, sizeof report) : status;
    }
    if (request->op == MSY_FILES_FOLDER) {
        struct msy_tag_risks risks = {.is_for_archive = request->number == 4};
        const bool is_tag = request->number == 2 || risks.is_for_archive;
        const meshsync_status status =
            request->number == 0 ? msy_folder_hooks.erase(space, error)
                                 : msy_folder_hooks.commit(space, is_tag ? &risks : NULL, error);
        return status == MESHSYNC_OK && is_tag ? msy_buf_append(reply, &risks, sizeof risks)
                                               : status;
    }
    const struct request_type *type = &request_types[request->op];
    const bool creates = (type->traits & CREATES) != 0;
    struct call *call = (struct call *)msy_new(&space->node->alloc, sizeof *call);
    if (call == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    call->space = space;
    call->request = request;
    call->deadline_ms =
        msy_node_mono_ms(space->node) + msy_files_min(request->wait_ms, MSY_FILES_SLICE_MS);
    call->is_remote = is_remote;
    call->must_sync = (request->flags & MSY_FILES_DURABLE) != 0;
    call->reply = reply;
    call->error = error;
    const bool is_valid =
        (type->traits & ROOTS) == 0 || (msy_root_list_read(request->data, &call->root) &&
                                        (request->data.len > 0 || (type->traits & NOT_EMPTY) == 0));
    meshsync_status status = is_valid ? msy_files_acquire(space, creates, &call->own, error)
                                      : msy_requests_malformed(error);
    if (status == MESHSYNC_E_NOT_FOUND && !creates) { /* A tier outlives a lost content store. */
        status = request->op == MSY_FILES_COLD_STATUS ? type->handle(call) : MESHSYNC_E_END;
    }
    status = call->own != NULL ? requests_dispatch(call, type) : status;
    status = status == MESHSYNC_OK ? msy_buf_append(reply, &call->as, type->result_size) : status;
    msy_files_release(call->own);
    msy_free(&space->node->alloc, call, sizeof *call);
    return status;
}

bool msy_requests_have_owner(const meshsync_node *node)
{
    int32_t pid = 0;
    return !node->read_only ||
           (node->client != NULL && msy_store_find_writer(node->folder_fd, &pid));
}

meshsync_status msy_requests_call(meshsync_space *space, const struct msy_files_request *request,
                                  void *result, size_t result_size, meshsync_error *error)
{
    meshsync_node *node = space->node;
    const bool is_query =
        request->op != MSY_FILES_FOLDER && (request_types[request->op].traits & QUERY) != 0;
    struct msy_thread_guard guard;
    struct msy_buf reply;
    if (node->client != NULL && (!is_query || msy_requests_have_owner(node))) {
        return msy_requests_send(space, request, result, result_size, error);
    }
    meshsync_status status = is_query ? MESHSYNC_OK : msy_node_may_write(node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_buf_init(&reply, &node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    msy_thread_guard_files(&guard);
    status = msy_requests_execute(space, request, false, &reply, error);
    msy_thread_unguard(&guard);
    if (status == MESHSYNC_OK && reply.len > 0 && result_size > 0) {
        memcpy(result, reply.data, (size_t)msy_files_min(reply.len, result_size));
    }
    msy_buf_fini(&reply);
    return status;
}
