/* SPDX-License-Identifier: Apache-2.0 */
/* The life cycle of fetches: admitting, retrying, syncing and reporting them. */
#include "transfer/patches.h"

enum {
    /* Active large contents of one priority. More than the minimum are admitted only while they
     * are too short to hide the round trips of starting the next ones. */
    FETCH_ACTIVE_MIN = 8,
    FETCH_ACTIVE_MAX = 64,
    FETCH_ACTIVE_BYTES = 1 << 30,
    FETCH_STALLED_MAX = 2048, /* Beyond this, fetches that cannot proceed make room for others. */
    FETCH_FINE_WHOLE_BYTES_MAX = 128 << 10, /* Above this, a list is shorter than a fine list. */
    FETCH_TICK_US = 250000,                 /* How often active fetches look for slow peers. */
    FETCH_SILENT_US = 30000000,  /* A peer that owes an answer this long is not waited for. */
    FETCH_SYNC_US = 250000,      /* Contents that complete within this time share a sync. */
    FETCH_EARLY_SYNC_US = 50000, /* The same, when a caller waits or nothing else is coming. */
    FETCH_SYNC_COUNT = 4096,
    FETCH_RETRY_US = 2000,     /* The first delay after news. It doubles with each failure. */
    FETCH_QUESTION_US = 2000,  /* Repeated failures cost at most one question per this time. */
    FETCH_POLL_US = 300000000, /* A stalled fetch asks again this often without any news. */
    FETCH_RECHECK_US = 100000  /* The least time between checks for locally added contents. */
};

static void fetch_finish(struct xfer_fetch *fetch, meshsync_status status)
{
    const struct msy_transfer_port *port = &fetch->space->transfer->port;
    const bool is_patch = fetch->is_patch;
    msy_xfer_fetch_enter(fetch, XFER_IDLE);
    if (!is_patch) {
        port->finished(port->user, fetch->space->number, &fetch->root, status);
    }
}

static bool fetch_is_waited(const struct xfer_fetch *fetch)
{
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    return want != NULL && want->priority == MSY_TRANSFER_WAITED;
}

/* Asks the store which bytes of a range are missing. */
static void fetch_load(struct xfer_fetch *fetch, struct msy_byte_span range)
{
    msy_xfer_exclude(fetch, &fetch->missing, range);
    for (uint64_t at = range.first; at < range.end;) {
        struct msy_cstore_range present = {0, 0};
        meshsync_status status =
            fetch->is_chunked ? msy_cstore_present(fetch->space->store, &fetch->root, at, &present)
                              : MESHSYNC_E_END;
        if (status == MESHSYNC_E_END) {
            present.first = present.end = range.end;
        } else if (!msy_xfer_check(fetch, status)) {
            return;
        }
        struct msy_byte_span gap = xfer_span(at, xfer_min(present.first, range.end));
        msy_xfer_include(fetch, &fetch->missing, gap);
        if (fetch->is_chunked && !fetch->is_shared) {
            msy_xfer_include(fetch, &fetch->rare, gap);
        }
        at = present.end;
    }
}

static void fetch_activate(struct xfer_fetch *fetch)
{
    struct xfer_space *space = fetch->space;
    struct msy_cstore_info info;
    msy_xfer_fetch_enter(fetch, XFER_ACTIVE);
    if (space->tick_us == UINT64_MAX) {
        space->tick_us = space->transfer->now_us + FETCH_TICK_US;
        space->store_rate = (struct xfer_rate){.since_us = space->transfer->now_us};
    }
    fetch->is_held =
        fetch->is_held || msy_xfer_check(fetch, msy_cstore_hold(space->store, &fetch->root));
    if (!msy_xfer_check(fetch, msy_cstore_info(space->store, &fetch->root, &info))) {
        return;
    }
    msy_xfer_base_open(fetch);
    uint64_t whole_max =
        fetch->base.size > 0 ? FETCH_FINE_WHOLE_BYTES_MAX : MSY_CONTENT_PART_BYTES_MAX;
    fetch->is_chunked |=
        info.present_bytes > 0 ||
        fetch->root.size >
            xfer_min(whole_max, xfer_max(space->transfer->budget_bytes, MSY_CHUNK_BYTES_MAX));
    fetch->is_complete = info.is_complete;
    fetch->is_outbound =
        (info.flags & (MSY_CSTORE_OUTBOUND | MSY_CSTORE_KEEP)) == MSY_CSTORE_OUTBOUND;
    fetch->is_shared = fetch->has_news = false;
    fetch->tried_us = space->transfer->now_us;
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        want->stage = XFER_ASKED_NONE;
        want->asked_us = 0;
        want->is_loaded = false;
    }
}

static bool fetch_may_admit(const struct xfer_fetch *next, unsigned lane)
{
    const struct xfer_space *space = next->space;
    const struct xfer_queue *active = &space->active[lane];
    uint64_t bytes = 0;
    if (active->count < FETCH_ACTIVE_MIN) {
        return true;
    }
    if (space->transfer->sources >= XFER_SOURCES_MAX) {
        return false;
    }
    if (lane % 2 == 0) {
        return !msy_xfer_search_should_wait(next);
    }
    if (lane / 2 == MSY_TRANSFER_WAITED) {
        return true;
    }
    XFER_EACH (xfer_fetch, fetch, active, in_state) {
        bytes += xfer_min(fetch->root.size, FETCH_ACTIVE_BYTES / FETCH_ACTIVE_MIN);
    }
    return active->count < FETCH_ACTIVE_MAX && bytes < FETCH_ACTIVE_BYTES;
}

static void fetch_end_watches(struct xfer_fetch *fetch)
{
    XFER_EACH (xfer_job, watcher, &fetch->watchers, in_fetch) {
        msy_xfer_job_end(watcher, MSY_HAVE_ALL);
    }
}

/* Ends the wants that are stored, and cancels the requests that no want needs. */
static void fetch_settle(struct xfer_fetch *fetch)
{
    struct xfer_space *space = fetch->space;
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        /* The store has the last word, because it may have dropped damaged chunks meanwhile. */
        if (!fetch->is_complete &&
            (!want->is_loaded || !msy_spans_overlap(&fetch->missing, want->range))) {
            fetch_load(fetch, want->range);
            want->is_loaded = true;
        }
        if (fetch->error != MESHSYNC_OK ||
            (!fetch->is_complete && msy_spans_overlap(&fetch->missing, want->range))) {
            continue;
        }
        fetch->is_complete |= xfer_length(want->range) == fetch->root.size;
        if (fetch->is_complete && xfer_is_waited(want) && !fetch->is_outbound) {
            space->sync_us = xfer_min(space->sync_us, space->early_sync_us);
        }
        msy_xfer_want_end(fetch, want, fetch->is_complete ? MSY_HAVE_ALL : MSY_HAVE_FORWARDED);
    }
    XFER_EACH (xfer_request, part, &fetch->parts, in_owner) {
        const struct xfer_want *want = msy_xfer_first(&fetch->wants);
        while (want != NULL && !xfer_overlap(want->range, part->claim)) {
            want = msy_xfer_next(&want->in_fetch);
        }
        if (want == NULL || !msy_spans_overlap(&fetch->missing, part->claim)) {
            msy_xfer_request_cancel(part);
        } else if (msy_xfer_part_is_detour(part)) {
            msy_xfer_part_salvage(part);
            msy_xfer_request_cancel(part);
        }
    }
}

/* A fetch also advances while its peer sends the bytes that were requested before its own. */
static void fetch_note_progress(struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    fetch->moved_us = xfer_max(fetch->moved_us, peer->moved_us);
    fetch->space->moved_us = xfer_max(fetch->space->moved_us, peer->moved_us);
}

static void fetch_make_ready(struct xfer_source *source, uint8_t lane)
{
    if (source->in_lane.queue != &source->peer->ready[lane]) {
        msy_xfer_append(&source->peer->ready[lane], &source->in_lane, source);
    }
}

/* Lets the plan visit the sources and hubs of a fetch. */
static void fetch_schedule(struct xfer_fetch *fetch, uint8_t lane)
{
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (msy_xfer_source_is_usable(source)) {
            fetch_note_progress(fetch, source->peer);
            fetch_make_ready(source, lane);
        }
    }
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        XFER_EACH (xfer_request, forward, &want->forwards, in_owner) {
            fetch_note_progress(fetch, forward->peer);
            if (msy_xfer_pipeline(forward->source, want) != NULL) {
                fetch_make_ready(forward->source, lane);
            }
        }
    }
}

/* Returns when a fetch should ask the peers again that refused it. */
static uint64_t fetch_retry_us(const struct xfer_fetch *fetch)
{
    const struct xfer_space *space = fetch->space;
    uint64_t questions =
        fetch_is_waited(fetch) ? 0 : (uint64_t)space->stalled.count * space->peers.count;
    uint64_t delay_us = xfer_min((uint64_t)FETCH_RETRY_US << xfer_min(fetch->attempts, 20),
                                 FETCH_TICK_US + questions * FETCH_QUESTION_US);
    if (fetch->has_news) {
        return fetch->tried_us + delay_us;
    }
    return fetch->state == XFER_STALLED && space->peers.count > 0 ? fetch->tried_us + FETCH_POLL_US
                                                                  : UINT64_MAX;
}

static void fetch_stall(struct xfer_fetch *fetch)
{
    struct xfer_space *space = fetch->space;
    /* Without a peer nothing was learned, so the next attempt may guess again. */
    fetch->is_wide &= space->peers.count > 0;
    msy_xfer_fetch_enter(fetch, XFER_STALLED);
    space->retry_us = xfer_min(space->retry_us, fetch_retry_us(fetch));
    if (space->stalled.count >
            1 + xfer_room(space->transfer, FETCH_STALLED_MAX) / space->transfer->spaces.count &&
        !fetch_is_waited(fetch) && !fetch->is_patch) {
        space->evicted_us = space->evicted++ == 0 ? space->transfer->now_us : space->evicted_us;
        space->evicted_have_news |= fetch->has_news;
        fetch_finish(fetch, MESHSYNC_E_NOT_FOUND);
    }
}

static void fetch_advance(struct xfer_fetch *fetch)
{
    struct xfer_space *space = fetch->space;
    fetch_settle(fetch);
    if (fetch->error != MESHSYNC_OK) {
        return;
    }
    msy_xfer_family_review(fetch);
    if (fetch->is_complete) {
        XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
            msy_xfer_want_end(fetch, want, MSY_HAVE_ALL);
        }
        fetch_end_watches(fetch);
        fetch->reason = MSY_TRANSFER_PROCEEDING;
        msy_xfer_fetch_enter(fetch, XFER_SYNCING);
        space->sync_us = xfer_min(space->sync_us, space->transfer->now_us + FETCH_SYNC_US);
        return;
    }
    msy_xfer_patching_review(fetch);
    bool is_waiting = msy_xfer_search(fetch);
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    if (want == NULL) {
        fetch_finish(fetch, MESHSYNC_E_END);
    } else if (!is_waiting) {
        fetch_stall(fetch);
    } else {
        fetch_schedule(fetch, xfer_lane(want->priority, &fetch->root));
    }
}

static bool fetch_is_awaited(const struct xfer_fetch *fetch)
{
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        if (want->job != NULL || want->patching != NULL) {
            return true;
        }
    }
    return false;
}

static void fetch_review_changed(struct xfer_space *space)
{
    for (struct xfer_fetch *fetch; (fetch = msy_xfer_first(&space->changed)) != NULL;) {
        msy_xfer_unlink(&fetch->in_changed);
        if (fetch->state == XFER_IDLE) {
            if (fetch->watchers.count == 0) {
                msy_xfer_fetch_free(fetch);
            }
        } else if (fetch->error != MESHSYNC_OK) {
            fetch_finish(fetch, fetch->error);
        } else if (fetch->state == XFER_ACTIVE) {
            fetch_advance(fetch);
        } else if (fetch->state != XFER_SYNCING && fetch->wants.count == 0) {
            msy_xfer_fetch_enter(fetch, XFER_IDLE);
        } else if (fetch->state == XFER_QUEUED && fetch_is_awaited(fetch)) {
            /* The active fetches may be waiting for that peer or patch, so this cannot queue. */
            fetch_activate(fetch);
        }
    }
}

static void fetch_retry(struct xfer_fetch *fetch)
{
    fetch->has_news = false;
    fetch->tried_us = fetch->space->transfer->now_us;
    if (fetch->state == XFER_STALLED) {
        msy_xfer_fetch_enter(fetch, XFER_QUEUED);
    }
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (source->offer >= XFER_REFUSED && source->peer->retry_us >= source->asked_us) {
            source->offer = XFER_UNKNOWN;
            source->is_presumed = false;
            source->asked_us = fetch->tried_us;
        }
    }
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        if (want->job == NULL && want->forwards.count == 0) {
            want->stage = XFER_ASKED_NONE;
        } else if (want->job == NULL) {
            want->has_news = true;
        }
    }
    msy_xfer_fetch_changed(fetch);
}

void msy_xfer_fetches_wake(struct xfer_space *space)
{
    XFER_EACH (xfer_fetch, fetch, &space->fetches, in_space) {
        fetch->attempts = 0;
        fetch_retry(fetch);
    }
    space->evicted_have_news = space->evicted > 0;
    space->evicted_attempts = 0;
}

static void fetch_retry_due(struct xfer_space *space)
{
    struct msy_transfer *transfer = space->transfer;
    uint64_t next_us = UINT64_MAX;
    if (!msy_xfer_is_due(transfer,
                         xfer_max(space->has_news ? 0 : space->retry_us, space->scan_us))) {
        return;
    }
    XFER_EACH (xfer_fetch, fetch, &space->fetches, in_space) {
        fetch->has_news |= space->has_news && (fetch->state == XFER_STALLED ||
                                               (fetch->state == XFER_ACTIVE && fetch->is_wide));
        uint64_t due_us = fetch_retry_us(fetch);
        if (due_us <= transfer->now_us) {
            fetch->attempts++;
            fetch_retry(fetch);
        } else {
            next_us = xfer_min(next_us, due_us);
        }
    }
    space->evicted_have_news |= space->has_news && space->evicted > 0;
    space->has_news = false;
    space->retry_us = next_us;
    space->scan_us = transfer->now_us + UINT64_C(10) * space->fetches.count;
}

/* Asks the owner for the fetches that made room, less often the longer this has been in vain. */
static void fetch_recall_evicted(struct xfer_space *space)
{
    struct msy_transfer *transfer = space->transfer;
    uint64_t each_us = xfer_min(UINT64_C(20) * space->evicted_attempts * space->evicted_attempts,
                                FETCH_QUESTION_US);
    if (space->evicted_have_news &&
        msy_xfer_is_due(transfer,
                        space->evicted_us + each_us * space->evicted * space->peers.count)) {
        space->evicted_attempts = (uint32_t)xfer_min(space->evicted_attempts + 1, 16);
        space->evicted = 0;
        space->evicted_have_news = false;
        transfer->port.retry(transfer->port.user, space->number);
        transfer->due_us = transfer->now_us;
    }
}

/* Notices contents that were completed by other means, such as a local add or a bundle. */
static void fetch_recheck(struct xfer_space *space)
{
    uint64_t checked = 0;
    XFER_EACH (xfer_fetch, fetch, &space->fetches, in_space) {
        struct msy_cstore_info info;
        if (fetch->watchers.count == 0 && fetch->state != XFER_STALLED && fetch->trees == NULL) {
            continue;
        }
        checked++;
        if (msy_cstore_info(space->store, &fetch->root, &info) == MESHSYNC_OK && info.is_complete) {
            fetch->is_complete = true;
            fetch_end_watches(fetch);
            fetch_retry(fetch);
        }
    }
    space->needs_recheck = false;
    space->recheck_us = space->transfer->now_us + FETCH_RECHECK_US + 100 * checked;
}

static uint32_t fetch_active_count(const struct xfer_space *space)
{
    uint32_t count = 0;
    for (unsigned lane = 0; lane < XFER_LANES; lane++) {
        count += space->active[lane].count;
    }
    return count;
}

static void fetch_tick(struct xfer_space *space)
{
    uint64_t now_us = space->transfer->now_us;
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        peer->is_silent |= peer->unanswered > 0 && now_us - peer->heard_us > FETCH_SILENT_US;
    }
    for (unsigned lane = 0; lane < XFER_LANES; lane++) {
        XFER_EACH (xfer_fetch, fetch, &space->active[lane], in_state) {
            msy_xfer_fetch_changed(fetch);
        }
    }
    (void)msy_xfer_rate_add(&space->store_rate, 0, now_us, UINT64_C(5) * XFER_SECOND_US);
    space->tick_us = fetch_active_count(space) > 0 ? now_us + FETCH_TICK_US : UINT64_MAX;
}

/* Deferred fetches are older than the queued ones, so they go first. */
static void fetch_admit(struct xfer_space *space, unsigned lane)
{
    if (space->has_free_turn[lane]) {
        space->has_free_turn[lane] = false;
        struct xfer_fetch *first = msy_xfer_first(&space->queued[lane]);
        XFER_EACH (xfer_fetch, fetch, &space->deferred[lane], in_state) {
            msy_xfer_unlink(&fetch->in_state);
            msy_xfer_insert(&space->queued[lane], first != NULL ? &first->in_state : NULL,
                            &fetch->in_state, fetch);
        }
    }
    for (struct xfer_fetch *fetch;
         (fetch = msy_xfer_first(&space->queued[lane])) != NULL && fetch_may_admit(fetch, lane);) {
        if (msy_xfer_family_admit(fetch, lane)) {
            fetch_activate(fetch);
            fetch_review_changed(space);
        } else {
            msy_xfer_append(&space->deferred[lane], &fetch->in_state, fetch);
        }
    }
}

void msy_xfer_fetches_step(struct xfer_space *space)
{
    struct msy_transfer *transfer = space->transfer;
    if (space->needs_recheck && msy_xfer_is_due(transfer, space->recheck_us)) {
        fetch_recheck(space);
    }
    if (space->tick_us <= transfer->now_us) {
        fetch_tick(space);
    }
    fetch_review_changed(space);
    fetch_retry_due(space);
    fetch_review_changed(space);
    for (unsigned lane = 0; lane < XFER_LANES; lane++) {
        fetch_admit(space, lane);
    }
    fetch_recall_evicted(space);
    transfer->due_us = xfer_min(
        transfer->due_us, xfer_min(space->tick_us, xfer_max(space->retry_us, space->scan_us)));
}

void msy_xfer_fetches_sync(struct xfer_space *space)
{
    if (space->syncing.count > 0 && fetch_active_count(space) == 0) {
        space->sync_us = xfer_min(space->sync_us, space->early_sync_us);
    }
    if (space->syncing.count < FETCH_SYNC_COUNT &&
        !msy_xfer_is_due(space->transfer, space->sync_us)) {
        return;
    }
    meshsync_status status = msy_cstore_sync(space->store, NULL);
    space->sync_us = UINT64_MAX;
    space->early_sync_us = space->transfer->now_us + FETCH_EARLY_SYNC_US;
    if (space->syncing.count > FETCH_STALLED_MAX / 16) {
        space->evicted_attempts = (uint32_t)xfer_min(space->evicted_attempts, 1);
    }
    XFER_EACH (xfer_fetch, fetch, &space->syncing, in_state) {
        fetch_finish(fetch, status);
    }
}
