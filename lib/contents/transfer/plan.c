/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which bytes to request from a peer, and keeps enough requests open to fill its link. */
#include "transfer/patches.h"

enum {
    PLAN_WINDOW_BYTES = 8 << 20,         /* Requested at once in a lane, whatever the rate. */
    PLAN_SHARED_WINDOW_BYTES = 64 << 10, /* The same, if other peers may soon have the bytes. */
    PLAN_AHEAD_US = 100000,              /* Requests cover this much more than three round trips. */
    PLAN_PART_BYTES_MIN = 512 << 10,     /* Enough chunks for vectorized hashing. */
    PLAN_SMALLER_SHARE = 4,
    PLAN_TURN_BYTES = 16 << 20, /* Large contents of one priority take turns of this size. */
    PLAN_LISTS_MAX = 32,        /* Open list requests of a fetch, for about 300 MB. */
    PLAN_FRAGMENTS_MAX = 1024,  /* Random choice splits a content into this many gaps. */
    PLAN_OVERDUE_US = 500000,   /* The least age of a request that is sent again. */
    PLAN_ASSUMED_BYTES_PER_S = 1 << 20, /* For a peer that has sent nothing yet. */
    PLAN_SKIPS = 16, /* A content without rare bytes gets one turn in this many. */
    PLAN_INDEX_BYTES_MAX = 8 << 20,
    PLAN_REQUEST_WORK_BYTES = 512 /* What a request counts towards the work of a step. */
};

struct plan {
    struct xfer_source *source;
    const struct xfer_want *want;
    struct msy_byte_span range; /* Missing, unclaimed, and offered by the source. */
    bool is_duplicate, is_early;
};

/* True if a peer's held requests wait for the bytes of a want in their order. */
static bool plan_is_relayed(const struct xfer_want *want)
{
    return want != NULL && want->job != NULL;
}

/* True if other peers may be fetching the same content, so that little should be requested far
 * ahead. */
static bool plan_is_shared(const struct xfer_source *source, unsigned lane)
{
    const struct xfer_want *want = msy_xfer_first(&source->fetch->wants);
    return lane % 2 == 1 && lane / 2 != MSY_TRANSFER_WAITED && source->fetch->sources.count > 1 &&
           !plan_is_relayed(want) && msy_xfer_pipeline(source, want) == NULL;
}

static uint64_t plan_window(const struct xfer_source *source, unsigned lane)
{
    const struct xfer_peer *peer = source->peer;
    uint64_t window =
        peer->fetch_rate.bytes_per_s / 1000 * ((3 * peer->rtt_us + PLAN_AHEAD_US) / 1000);
    window = xfer_max(window,
                      plan_is_shared(source, lane) ? PLAN_SHARED_WINDOW_BYTES : PLAN_WINDOW_BYTES);
    return xfer_min(window, msy_xfer_share(peer->space->transfer));
}

static uint64_t plan_part_bytes(const struct plan *plan)
{
    const struct xfer_fetch *fetch = plan->source->fetch;
    uint64_t bytes =
        plan->source->peer->fetch_rate.bytes_per_s / (2 * XFER_SECOND_US / PLAN_AHEAD_US);
    if (msy_xfer_base_is_promising(fetch) ||
        !plan_is_shared(plan->source, xfer_lane(plan->want->priority, &fetch->root))) {
        bytes = xfer_max(bytes, PLAN_PART_BYTES_MIN);
    }
    if (!xfer_is_waited(plan->want)) {
        bytes = xfer_min(bytes, fetch->space->transfer->budget_bytes);
    }
    return xfer_min(bytes, MSY_CONTENT_PART_BYTES_MAX);
}

static bool plan_find(struct plan *plan, struct msy_byte_span range)
{
    const struct xfer_fetch *fetch = plan->source->fetch;
    plan->range = range;
    return msy_spans_find(&fetch->missing, msy_xfer_source_spans(plan->source), &fetch->claimed,
                          &plan->range);
}

static uint64_t plan_random_rare(const struct xfer_fetch *fetch)
{
    const struct xfer_spans *rare = &fetch->rare;
    uint64_t total = 0;
    uint32_t at = 0;
    for (uint32_t i = 0; i < rare->count; i++) {
        total += xfer_length(rare->items[i]);
    }
    uint64_t skip = msy_prng_below(&fetch->space->transfer->prng, total);
    for (; skip >= xfer_length(rare->items[at]); at++) {
        skip -= xfer_length(rare->items[at]);
    }
    return rare->items[at].first + (rare->count < PLAN_FRAGMENTS_MAX ? skip : 0);
}

/* Spends a complete source's link on bytes that no other peer offers yet. */
static bool plan_find_rare(struct plan *plan)
{
    struct xfer_source *source = plan->source;
    const struct xfer_fetch *fetch = source->fetch;
    if (!fetch->is_shared || source->offer != XFER_COMPLETE || fetch->rare.count == 0) {
        return false;
    }
    source->is_scattered |=
        !msy_spans_overlap(&fetch->rare, xfer_span(source->position, source->position + 1));
    /* A base is matched in order, because each part tells where the next one lies in it. */
    bool is_random = source->is_scattered && !msy_xfer_base_is_promising(fetch);
    plan->range =
        xfer_span(is_random ? plan_random_rare(fetch) : source->position, fetch->root.size);
    return msy_spans_find(&fetch->missing, &fetch->rare, &fetch->claimed, &plan->range);
}

static bool plan_is_overdue(const struct xfer_request *part, const struct xfer_peer *idle)
{
    const struct msy_transfer *transfer = idle->space->transfer;
    const struct xfer_peer *slow = part->peer;
    uint64_t rate =
        idle->fetch_rate.bytes_per_s > 0 ? idle->fetch_rate.bytes_per_s : PLAN_ASSUMED_BYTES_PER_S;
    uint64_t patience_us =
        PLAN_OVERDUE_US + 2 * (idle->rtt_us + part->window_bytes * XFER_SECOND_US / rate);
    if (slow->is_silent) {
        return true;
    }
    if (idle->requested_total > 0 && idle->fetch_rate.bytes_per_s == 0) {
        return false; /* Nothing shows yet that it is faster. */
    }
    /* If this node's own link is the bottleneck, further copies would only slow it down. */
    return !part->is_duplicate && transfer->budget_bytes == UINT64_MAX &&
           transfer->now_us - part->sent_us > patience_us &&
           (transfer->now_us - slow->heard_us > patience_us ||
            rate > 2 * slow->fetch_rate.bytes_per_s);
}

/* Takes over what a slow peer owes. If that peer is sending, only the rest of the part moves.
 * Otherwise the first answer wins, and the other request is cancelled. */
static bool plan_find_overdue(struct plan *plan)
{
    struct xfer_source *source = plan->source;
    struct xfer_fetch *fetch = source->fetch;
    XFER_EACH (xfer_request, part, &fetch->parts, in_owner) {
        plan->range = part->claim;
        if (part->source != source && !part->is_overtaken &&
            xfer_overlap(part->claim, plan->want->range) && plan_is_overdue(part, source->peer) &&
            msy_spans_find(&fetch->missing, msy_xfer_source_spans(source), NULL, &plan->range)) {
            part->is_overtaken = plan->is_duplicate = true;
            msy_xfer_exclude(fetch, &fetch->claimed, part->claim);
            if (part->peer->moved_us + XFER_SLOW_US > fetch->space->transfer->now_us) {
                msy_xfer_part_salvage(part);
                msy_xfer_request_cancel(part);
                fetch->space->transfer->due_us = fetch->space->transfer->now_us;
            }
            return plan_find(plan, plan->range);
        }
    }
    return false;
}

static bool plan_choose(struct plan *plan)
{
    const struct xfer_source *source = plan->source;
    const struct xfer_fetch *fetch = source->fetch;
    const struct xfer_want *want = plan->want;
    if (xfer_is_metered(fetch, want)) {
        msy_xfer_remnant_load(source->fetch);
    }
    bool is_unordered = xfer_length(want->range) == fetch->root.size && fetch->sources.count > 1 &&
                        !plan_is_relayed(want);
    if (is_unordered &&
        ((fetch->remnant != NULL && plan_find(plan, fetch->remnant_span)) || plan_find_rare(plan) ||
         plan_find(plan, xfer_span(source->position, fetch->root.size)))) {
        return true;
    }
    return plan_find(plan, want->range) ||
           ((source->peer->requested_total == 0 || want->priority == MSY_TRANSFER_WAITED) &&
            plan_find_overdue(plan));
}

/* Chooses bytes that a hub has been asked to forward. It may get other bytes first, so half of the
 * window stays free for its offers. */
static bool plan_choose_early(struct plan *plan)
{
    const struct xfer_fetch *fetch = plan->source->fetch;
    const struct xfer_request *forward = msy_xfer_pipeline(plan->source, plan->want);
    if (forward == NULL || fetch->lists_open >= PLAN_LISTS_MAX / 2 ||
        plan->source->peer->requested_bytes[forward->lane] >=
            plan_window(plan->source, forward->lane) / 2) {
        return false;
    }
    plan->range = forward->range;
    plan->is_early = true;
    return msy_spans_find(&fetch->missing, NULL, &fetch->claimed, &plan->range);
}

static struct xfer_request *plan_request(const struct plan *plan, enum msy_get_kind kind,
                                         struct msy_byte_span claim, uint64_t bytes)
{
    struct xfer_source *source = plan->source;
    struct xfer_fetch *fetch = source->fetch;
    struct xfer_peer *peer = source->peer;
    struct msy_transfer *transfer = peer->space->transfer;
    struct xfer_request *request = msy_xfer_request_new(peer, source, kind);
    if (request == NULL) {
        return NULL;
    }
    request->claim = claim;
    request->lane = xfer_lane(plan->want->priority, &fetch->root);
    request->window_bytes = bytes;
    request->is_guess = plan->is_early || (source->offer == XFER_UNKNOWN && source->watch != NULL);
    request->is_early = plan->is_early;
    request->is_duplicate = plan->is_duplicate;
    if (xfer_is_metered(fetch, plan->want)) {
        request->is_clipped = bytes > transfer->budget_bytes;
        request->charged_bytes = xfer_min(bytes, transfer->budget_bytes);
        transfer->budget_bytes -= request->charged_bytes;
    }
    if (peer->requested_total == 0) {
        peer->fetch_rate.since_us = transfer->now_us;
        transfer->sending_peers++;
    }
    peer->requested_bytes[request->lane] += bytes;
    peer->requested_total += bytes;
    source->turn_bytes += bytes;
    msy_xfer_append(&fetch->parts, &request->in_owner, request);
    msy_xfer_include(fetch, &fetch->claimed, claim);
    return request;
}

static void plan_request_part(const struct plan *plan, struct msy_byte_span range, uint64_t repeats)
{
    struct xfer_fetch *fetch = plan->source->fetch;
    struct msy_byte_span claim = xfer_span(range.first, range.first + xfer_length(range) * repeats);
    const uint64_t bytes = xfer_length(range) - xfer_length(msy_xfer_remnant_within(fetch, range));
    struct xfer_request *request = plan_request(plan, MSY_GET_BYTES, claim, bytes);
    if (request == NULL) {
        return;
    }
    request->range = range;
    request->is_whole = !fetch->is_chunked;
    msy_xfer_exclude(fetch, &fetch->rare, claim);
    msy_xfer_include(fetch, &request->awaited, range);
    msy_xfer_remnant_use(request);
    if (fetch->error != MESHSYNC_OK) {
        msy_xfer_request_free(request);
        return;
    }
    request->kind =
        msy_xfer_base_anchor(request) && !request->used_remnant ? MSY_GET_FINE : MSY_GET_BYTES;
    msy_xfer_request_send(request, 0);
}

/* Returns how many bytes to request together with a list node. That pays only for the start of a
 * want, because later lists arrive while the link is busy. */
static uint64_t plan_descent_bytes(const struct plan *plan)
{
    const struct xfer_fetch *fetch = plan->source->fetch;
    const struct xfer_want *want = plan->want;
    const bool is_range = xfer_length(want->range) < fetch->root.size;
    if (fetch->base.size > 0 || fetch->remnant != NULL || xfer_is_metered(fetch, want) ||
        plan->range.first >= want->range.first + MSY_CONTENT_DESCENT_BYTES_MAX ||
        !(is_range || want->priority == MSY_TRANSFER_WAITED || xfer_has_one_route(fetch, want))) {
        return 0;
    }
    return xfer_min(xfer_length(plan->range), MSY_CONTENT_DESCENT_BYTES_MAX);
}

static bool plan_request_list(const struct plan *plan, const struct msy_tree_item *node)
{
    struct xfer_fetch *fetch = plan->source->fetch;
    if (msy_xfer_base_list(fetch, &node->root)) {
        return true;
    }
    if (fetch->lists_open >= PLAN_LISTS_MAX && !plan->is_duplicate) {
        return false;
    }
    struct msy_byte_span claim = xfer_span(node->offset, node->offset + node->root.size);
    const uint64_t bytes = plan_descent_bytes(plan);
    struct xfer_request *request =
        plan_request(plan, MSY_GET_LIST, claim, MSY_LIST_NODE_BYTES_MAX + bytes);
    if (request != NULL) {
        request->is_descent = bytes > 0;
        request->range = xfer_span(plan->range.first, plan->range.first + bytes);
        request->node = node->root;
        fetch->lists_open++;
        msy_xfer_request_send(request, 0);
    }
    return true;
}

/* Gathers the chunks from `item` on that the base has in one piece, or that it lacks. */
static void plan_gather(const struct plan *plan, struct msy_tree_item item, bool is_local,
                        struct xfer_chunks *chunks)
{
    struct xfer_fetch *fetch = plan->source->fetch;
    uint64_t bytes_max =
        is_local || plan->is_duplicate ? MSY_CONTENT_PART_BYTES_MAX : plan_part_bytes(plan);
    int64_t shift = fetch->shift;
    chunks->range = xfer_span(item.offset, item.offset);
    chunks->count = 0;
    chunks->repeats =
        xfer_min(item.repeats, (plan->range.end - item.offset - 1) / item.root.size + 1);
    do {
        chunks->roots[chunks->count++] = item.root;
        chunks->range.end += item.root.size;
    } while (chunks->repeats == 1 && chunks->count < XFER_PART_CHUNKS_MAX &&
             chunks->range.end < plan->range.end &&
             msy_tree_find(&fetch->trees->tree.cursor, chunks->range.end, 0, &item) ==
                 MESHSYNC_OK &&
             item.repeats == 1 && xfer_length(chunks->range) + item.root.size <= bytes_max &&
             msy_xfer_base_find(fetch, &item, &shift) == is_local && shift == fetch->shift);
}

/* Requests or copies the start of plan->range. Returns false if that must wait. */
static bool plan_start(const struct plan *plan)
{
    struct xfer_fetch *fetch = plan->source->fetch;
    struct msy_tree_item item;
    struct xfer_chunks chunks;
    fetch->is_chunked |= xfer_is_metered(fetch, plan->want) && fetch->root.levels > 0 &&
                         fetch->root.size > fetch->space->transfer->budget_bytes;
    if (!fetch->is_chunked) {
        plan_request_part(plan, xfer_span(0, fetch->root.size), 1);
        return true;
    }
    if (fetch->trees == NULL) {
        fetch->trees = msy_new(fetch->space->alloc, sizeof *fetch->trees);
        if (fetch->trees == NULL) {
            return msy_xfer_check(fetch, MESHSYNC_E_NO_MEMORY);
        }
        msy_cstore_tree_init(&fetch->trees->tree, fetch->space->store, &fetch->root);
        msy_buf_init(&fetch->trees->base_chunks, fetch->space->alloc, PLAN_INDEX_BYTES_MAX);
    }
    meshsync_status status = msy_tree_find(&fetch->trees->tree.cursor, plan->range.first, 0, &item);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return plan_request_list(plan, &item);
    }
    if (status != MESHSYNC_OK || item.root.size > MSY_CHUNK_BYTES_MAX) {
        return msy_xfer_check(fetch, status != MESHSYNC_OK ? status : MESHSYNC_E_INVALID);
    }
    bool is_local = msy_xfer_base_find(fetch, &item, &fetch->shift);
    plan_gather(plan, item, is_local, &chunks);
    plan->source->position = chunks.range.first + xfer_length(chunks.range) * chunks.repeats;
    if (is_local) {
        msy_xfer_base_copy(fetch, &chunks);
    } else {
        plan_request_part(plan, chunks.range, chunks.repeats);
    }
    return true;
}

/* Contents of similar sizes arrive oldest first, since one whole file is worth more than two
 * halves. A much smaller one must not wait for that long. */
static bool plan_has_smaller(const struct xfer_source *source)
{
    XFER_EACH (xfer_source, other, source->in_lane.queue, in_lane) {
        if (other->fetch->root.size < source->fetch->root.size / PLAN_SMALLER_SHARE) {
            return true;
        }
    }
    return false;
}

/* While other nodes fetch the same contents, a complete source moves on after each part, and mostly
 * skips the contents that can be had elsewhere. */
static bool plan_ends_turn(const struct xfer_source *source, const struct xfer_want *want)
{
    const struct xfer_fetch *fetch = source->fetch;
    if (!fetch->has_rivals || source->offer != XFER_COMPLETE) {
        return source->turn_bytes >= PLAN_TURN_BYTES &&
               (fetch->has_rivals || want->priority == MSY_TRANSFER_WAITED ||
                plan_has_smaller(source));
    }
    return source->turn_bytes > 0 ||
           (fetch->rare.count == 0 && source->in_lane.queue->count > 1 &&
            msy_prng_below(&fetch->space->transfer->prng, PLAN_SKIPS) != 0);
}

/* Starts one part of a source, or moves the source out of the lane. */
static void plan_source(struct xfer_source *source, unsigned lane)
{
    struct xfer_fetch *fetch = source->fetch;
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        struct plan plan = {.source = source, .want = want};
        uint8_t want_lane = xfer_lane(want->priority, &fetch->root);
        if (fetch->error != MESHSYNC_OK) {
            break;
        }
        if (want_lane > lane || plan_ends_turn(source, want)) {
            source->turn_bytes = 0;
            msy_xfer_append(&source->peer->ready[xfer_max(lane, want_lane)], &source->in_lane,
                            source);
            return;
        }
        if (!xfer_awaits_patches(fetch, want) && msy_xfer_want_is_allowed(fetch, want) &&
            ((msy_xfer_source_is_usable(source) && plan_choose(&plan)) ||
             plan_choose_early(&plan)) &&
            plan_start(&plan)) {
            return;
        }
    }
    msy_xfer_unlink(&source->in_lane);
}

void msy_xfer_plan(struct xfer_peer *peer)
{
    struct msy_transfer *transfer = peer->space->transfer;
    for (unsigned lane = 0; lane < XFER_LANES && !peer->has_failed;) {
        struct xfer_source *source = msy_xfer_first(&peer->ready[lane]);
        if (source == NULL) {
            lane++;
        } else if (peer->requested_bytes[lane] >= plan_window(source, lane)) {
            /* A limited budget goes to small and urgent contents first. */
            lane = transfer->budget_bytes == UINT64_MAX || lane == 0 ? lane + 1 : XFER_LANES;
        } else if (transfer->work_bytes <= 0) {
            transfer->due_us = transfer->now_us;
            return;
        } else {
            transfer->work_bytes -= PLAN_REQUEST_WORK_BYTES;
            plan_source(source, lane);
        }
    }
}
