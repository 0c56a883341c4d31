/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and ends fetches, wants, sources, requests and jobs, and keeps their links consistent. */
#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/state_transitions.h"
#include "transfer/patches.h"

#define FROM_ANY (MSY_SM_BIT(XFER_IDLE) | MSY_SM_BIT(XFER_QUEUED))
static const struct msy_sm_row fetch_states[] = {
    [XFER_IDLE] = {"idle", FROM_ANY},
    [XFER_QUEUED] = {"queued", FROM_ANY | MSY_SM_BIT(XFER_ACTIVE)},
    [XFER_ACTIVE] = {"active", FROM_ANY | MSY_SM_BIT(XFER_STALLED) | MSY_SM_BIT(XFER_SYNCING)},
    [XFER_STALLED] = {"stalled", FROM_ANY},
    [XFER_SYNCING] = {"syncing", FROM_ANY},
};

void *msy_xfer_slot(const struct xfer_slots *slots, uint32_t number)
{
    return number < slots->end ? slots->items[number] : NULL;
}

/* Allocates a zeroed object in a free slot. */
static void *slot_new(struct msy_alloc *alloc, struct xfer_slots *slots, uint32_t number,
                      size_t size)
{
    if (number >= MSY_CONTENT_REQUESTS_MAX ||
        !msy_array_grow(alloc, &slots->items, &slots->cap, number + 1, sizeof(void *))) {
        return NULL;
    }
    while (slots->end <= number) {
        slots->items[slots->end++] = NULL;
    }
    slots->items[number] = msy_new(alloc, size);
    slots->count += slots->items[number] != NULL;
    return slots->items[number];
}

static void slot_free(struct msy_alloc *alloc, struct xfer_slots *slots, uint32_t number,
                      size_t size)
{
    msy_free(alloc, slots->items[number], size);
    slots->items[number] = NULL;
    slots->free_from = (uint32_t)xfer_min(slots->free_from, number);
    slots->end = --slots->count == 0 ? 0 : slots->end;
}

/* Requests. */

struct xfer_request *msy_xfer_request_new(struct xfer_peer *peer, struct xfer_source *source,
                                          enum msy_get_kind kind)
{
    struct xfer_slots *slots = &peer->requests;
    while (msy_xfer_slot(slots, slots->free_from) != NULL) {
        slots->free_from++;
    }
    struct xfer_request *request =
        slot_new(peer->space->alloc, slots, slots->free_from, sizeof *request);
    if (request == NULL) {
        peer->has_failed = true;
        return NULL;
    }
    request->peer = peer;
    request->source = source;
    request->kind = kind;
    msy_buf_init(&request->runs, peer->space->alloc,
                 MSY_CONTENT_SPANS_MAX * sizeof(struct xfer_match));
    request->number = slots->free_from;
    request->sent_us = peer->space->transfer->now_us;
    if (peer->unanswered++ == 0) {
        peer->heard_us = request->sent_us;
    }
    return request;
}

/* Encodes the awaited spans as far as the budget reaches, and counts them in left_bytes. */
static meshsync_bytes request_ask_spans(struct xfer_request *request)
{
    const uint64_t limit = request->is_clipped ? xfer_max(request->charged_bytes, 1) : UINT64_MAX;
    struct msy_byte_span *spans = request->awaited.items;
    uint32_t count = 0;
    do {
        request->left_bytes += xfer_length(spans[count++]);
    } while (count < request->awaited.count && request->left_bytes < limit);
    const uint64_t excess = request->left_bytes - xfer_min(request->left_bytes, limit);
    request->left_bytes -= excess;
    spans[count - 1].end -= excess;
    const meshsync_bytes encoded = msy_xfer_spans(request->peer, spans, count);
    spans[count - 1].end += excess;
    return encoded;
}

void msy_xfer_request_send(struct xfer_request *request, uint8_t hops)
{
    struct xfer_peer *peer = request->peer;
    const struct xfer_fetch *fetch = request->source->fetch;
    struct msy_get_record get = {.number = request->number,
                                 .kind = request->kind,
                                 .priority = request->lane / 2,
                                 .hops = hops,
                                 .root = fetch->root,
                                 .base = fetch->base,
                                 .shift = request->anchors.left_shift};
    memcpy(get.node, request->node.id, sizeof get.node);
    if (request->kind == MSY_GET_BYTES) {
        get.has_base = request->names_base = request->names_base && fetch->base.size > 0;
        get.spans = request_ask_spans(request);
    } else if (request->is_descent) {
        get.kind = MSY_GET_BYTES;
        get.lists = request->node.levels;
        get.spans = msy_xfer_spans(peer, &request->range, 1);
    } else if (request->is_edges) {
        get.is_edges = true;
        get.spans = msy_xfer_spans(peer, request->awaited.items, request->awaited.count);
    } else {
        get.has_base = request->kind == MSY_GET_FORWARD && fetch->has_base;
        get.spans = msy_xfer_spans(peer, &request->range, 1);
    }
    msy_get_record_encode(&get, &peer->sent_roots, msy_xfer_record(peer, MSY_CONTENT_GET));
}

static void request_detach(struct xfer_request *request)
{
    struct msy_alloc *alloc = request->peer->space->alloc;
    struct xfer_source *source = request->source;
    if (source != NULL) {
        if (!request->is_overtaken) {
            msy_xfer_exclude(source->fetch, &source->fetch->claimed, request->claim);
        }
        source->watch = source->watch == request ? NULL : source->watch;
        source->fetch->lists_open -= request->kind == MSY_GET_LIST;
        msy_xfer_fetch_changed(source->fetch);
    }
    msy_xfer_unlink(&request->in_owner);
    msy_xfer_unlink(&request->in_arrived);
    msy_spans_clear(alloc, &request->awaited);
    msy_free(alloc, request->data, (size_t)xfer_length(request->range));
    request->data = NULL;
    request->source = NULL;
    request->query = NULL;
    request->inquiry = NULL;
}

void msy_xfer_request_cancel(struct xfer_request *request)
{
    if (request->in_arrived.queue != NULL) { /* The peer has ended it already. */
        msy_xfer_request_free(request);
        return;
    }
    request_detach(request);
    (void)msy_buf_append_varint(msy_xfer_record(request->peer, MSY_CONTENT_CANCEL),
                                request->number);
}

void msy_xfer_request_free(struct xfer_request *request)
{
    struct xfer_peer *peer = request->peer;
    struct msy_transfer *transfer = peer->space->transfer;
    request_detach(request);
    if (request->is_descent && !peer->has_failed) {
        return;
    }
    peer->unanswered -= !request->is_answered;
    peer->requested_bytes[request->lane] -= request->window_bytes;
    peer->requested_total -= request->window_bytes;
    transfer->sending_peers -= request->window_bytes > 0 && peer->requested_total == 0;
    transfer->budget_bytes += request->charged_bytes;
    transfer->has_refund |= request->charged_bytes > 0;
    msy_buf_fini(&request->runs);
    slot_free(transfer->alloc, &peer->requests, request->number, sizeof *request);
}

/* Cancels the requests of one source, or all if it is NULL. */
static void requests_cancel(struct xfer_queue *requests, const struct xfer_source *source)
{
    XFER_EACH (xfer_request, request, requests, in_owner) {
        if (source == NULL || request->source == source) {
            msy_xfer_request_cancel(request);
        }
    }
}

/* Sources. */

struct xfer_source *msy_xfer_source_new(struct xfer_fetch *fetch, struct xfer_peer *peer)
{
    struct msy_transfer *transfer = fetch->space->transfer;
    struct xfer_source *source = msy_new(transfer->alloc, sizeof *source);
    if (source == NULL) {
        (void)msy_xfer_check(fetch, MESHSYNC_E_NO_MEMORY);
        return NULL;
    }
    source->fetch = fetch;
    source->peer = peer;
    source->asked_us = transfer->now_us;
    msy_xfer_append(&fetch->sources, &source->in_fetch, source);
    msy_xfer_append(&peer->sources, &source->in_peer, source);
    transfer->sources++;
    return source;
}

bool msy_xfer_source_is_usable(const struct xfer_source *source)
{
    return !source->peer->is_silent &&
           (source->offer == XFER_COMPLETE ||
            (source->offer == XFER_UNKNOWN && source->is_presumed) ||
            (source->offer == XFER_PARTIAL && source->fetch->is_chunked && source->has.count > 0));
}

const struct xfer_spans *msy_xfer_source_spans(const struct xfer_source *source)
{
    return source->offer == XFER_PARTIAL ? &source->has : NULL;
}

void msy_xfer_source_reject(struct xfer_source *source, enum xfer_offer offer)
{
    source->offer = offer;
    if (source->watch != NULL) {
        msy_xfer_request_cancel(source->watch);
    }
    requests_cancel(&source->fetch->parts, source);
    msy_xfer_unlink(&source->in_lane);
    msy_spans_clear(source->fetch->space->alloc, &source->has);
    msy_xfer_fetch_changed(source->fetch);
}

void msy_xfer_source_free(struct xfer_source *source)
{
    struct msy_transfer *transfer = source->fetch->space->transfer;
    msy_xfer_source_reject(source, XFER_REFUSED);
    XFER_EACH (xfer_want, want, &source->fetch->wants, in_fetch) {
        requests_cancel(&want->forwards, source);
        want->first_hub = want->first_hub == source ? NULL : want->first_hub;
    }
    msy_xfer_unlink(&source->in_fetch);
    msy_xfer_unlink(&source->in_peer);
    transfer->sources--;
    msy_free(transfer->alloc, source, sizeof *source);
}

/* Wants and jobs. */

/* Keeps a more urgent want from waiting behind the requests of a less urgent one. */
static void want_raise_parts(struct xfer_fetch *fetch, const struct xfer_want *want)
{
    uint8_t lane = xfer_lane(want->priority, &fetch->root);
    XFER_EACH (xfer_request, part, &fetch->parts, in_owner) {
        if (part->lane > lane && xfer_overlap(part->claim, want->range)) {
            struct xfer_peer *peer = part->peer;
            struct msy_get_record get = {
                .number = part->number, .kind = MSY_GET_RAISE, .priority = want->priority};
            peer->requested_bytes[part->lane] -= part->window_bytes;
            peer->requested_bytes[lane] += part->window_bytes;
            part->lane = lane;
            msy_get_record_encode(&get, &peer->sent_roots, msy_xfer_record(peer, MSY_CONTENT_GET));
        }
    }
}

struct xfer_want *msy_xfer_want_new(struct xfer_fetch *fetch, struct msy_byte_span range,
                                    uint8_t priority, struct xfer_job *job)
{
    struct xfer_want *want = msy_new(fetch->space->alloc, sizeof *want);
    if (want == NULL) {
        return NULL;
    }
    want->range = range;
    want->priority = priority;
    want->job = job;
    want->hops = job != NULL ? job->get.hops : MSY_CONTENT_HOPS_MAX;
    struct xfer_want *next = msy_xfer_first(&fetch->wants);
    /* A reader needs its range before the rest of the content. */
    while (next != NULL &&
           (next->priority < priority ||
            (next->priority == priority && (xfer_length(next->range) < fetch->root.size ||
                                            xfer_length(range) == fetch->root.size)))) {
        next = msy_xfer_next(&next->in_fetch);
    }
    msy_xfer_insert(&fetch->wants, next != NULL ? &next->in_fetch : NULL, &want->in_fetch, want);
    want_raise_parts(fetch, want);
    if (fetch->state == XFER_IDLE) {
        fetch->is_forwarded = job != NULL || fetch->is_patch;
    }
    if (fetch->state != XFER_ACTIVE) {
        msy_xfer_fetch_enter(fetch, XFER_QUEUED);
    }
    msy_xfer_fetch_changed(fetch);
    return want;
}

bool msy_xfer_forwards_for(const struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        if (want->job != NULL && want->job->peer == peer) {
            return true;
        }
    }
    return false;
}

void msy_xfer_jobs_release(struct xfer_fetch *fetch, struct msy_byte_span span)
{
    struct msy_transfer *transfer = fetch->space->transfer;
    XFER_EACH (xfer_job, job, &fetch->held, in_peer) {
        if (job->get.kind == MSY_GET_LIST || xfer_overlap(job->get.hull, span)) {
            msy_xfer_job_enqueue(job);
            transfer->due_us = transfer->now_us;
        }
    }
}

static void want_leave_patching(struct xfer_want *want)
{
    for (uint32_t i = 0; i < MSY_CONTENT_PATH_MAX; i++) {
        if (want->patching->wants[i] == want) {
            want->patching->wants[i] = NULL;
        }
    }
    msy_xfer_fetch_changed(want->patching->fetch);
}

static void want_free(struct xfer_fetch *fetch, struct xfer_want *want)
{
    requests_cancel(&want->forwards, NULL);
    msy_xfer_unlink(&want->in_fetch);
    if (want->patching != NULL) {
        want_leave_patching(want);
    }
    if (want->job != NULL) {
        const bool has_more = msy_xfer_forwards_for(fetch, want->job->peer);
        msy_xfer_jobs_release(fetch, has_more ? want->range : xfer_span(0, fetch->root.size));
    }
    msy_free(fetch->space->alloc, want, sizeof *want);
    msy_xfer_fetch_changed(fetch);
}

void msy_xfer_want_end(struct xfer_fetch *fetch, struct xfer_want *want, enum msy_have_state state)
{
    if (want->job != NULL) {
        msy_xfer_job_end(want->job, state);
    } else {
        want_free(fetch, want);
    }
}

bool msy_xfer_want_is_allowed(const struct xfer_fetch *fetch, const struct xfer_want *want)
{
    const struct msy_transfer *transfer = fetch->space->transfer;
    uint64_t needed = fetch->root.size;
    if (fetch->is_chunked || needed > transfer->round_bytes) {
        /* It takes several rounds, and each may end with an eighth of its budget left. */
        needed = xfer_min(xfer_min(needed, MSY_CHUNK_BYTES_MAX), transfer->round_bytes / 8 + 1);
    }
    return xfer_is_waited(want) || transfer->budget_bytes >= needed;
}

struct xfer_job *msy_xfer_job_new(struct xfer_peer *peer, const struct msy_get_record *get)
{
    struct xfer_job *job = slot_new(peer->space->alloc, &peer->jobs, get->number, sizeof *job);
    if (job != NULL) {
        job->peer = peer;
        job->get = *get;
        job->is_descent = get->lists > 0;
        job->get.spans = msy_bytes(NULL, 0);
    }
    return job;
}

void msy_xfer_job_enqueue(struct xfer_job *job)
{
    struct xfer_queue *lane = &job->peer->serving[xfer_lane(job->get.priority, &job->get.root)];
    job->is_checked = false;
    msy_xfer_append(lane, &job->in_peer, job);
}

void msy_xfer_job_free(struct xfer_job *job)
{
    struct xfer_peer *peer = job->peer;
    if (job->want != NULL) {
        want_free(job->fetch, job->want);
    } else if (job->fetch != NULL) {
        msy_xfer_fetch_changed(job->fetch);
    }
    if (job->query != NULL) {
        msy_xfer_query_free(peer->space, job->query);
    }
    msy_xfer_unlink(&job->in_peer);
    msy_xfer_unlink(&job->in_fetch);
    msy_spans_clear(peer->space->alloc, &job->spans);
    peer->job_spans -= job->span_count;
    slot_free(peer->space->alloc, &peer->jobs, job->get.number, sizeof *job);
}

/* Successive watchers of a content get the starts 0, 1/2, 1/4, 3/4 and so on. They thus fetch
 * different bytes from this node, and the rest from each other. */
static uint8_t job_suggest_start(const struct xfer_job *job)
{
    unsigned turn = job->peer->space->transfer->starts[job->get.root.id[0]]++;
    unsigned start = 0;
    for (unsigned bit = 0; bit < 8; bit++) {
        start = start << 1 | (turn >> bit & 1);
    }
    return (uint8_t)start;
}

void msy_xfer_job_end(struct xfer_job *job, enum msy_have_state state)
{
    struct xfer_peer *peer = job->peer;
    bool has_start = state == MSY_HAVE_ALL && job->get.kind == MSY_GET_WATCH;
    if (state <= MSY_HAVE_PAUSED && !xfer_is_holder_query(job->get.kind)) {
        xfer_owe_retry(peer, job->get.kind == MSY_GET_FORWARD);
    }
    uint8_t value = state == MSY_HAVE_FORWARDED ? job->window_bits : 0;
    msy_xfer_have(peer, job->get.number, state, has_start ? job_suggest_start(job) : value);
    msy_xfer_job_free(job);
}

/* Patchings. */

void msy_xfer_inquiry_cancel(struct xfer_inquiry *inquiry)
{
    requests_cancel(&inquiry->requests, NULL);
}

void msy_xfer_patching_end_want(struct xfer_patching *patching, uint32_t index)
{
    struct xfer_want *want = patching->wants[index];
    if (want != NULL) {
        want->patching = NULL;
        patching->wants[index] = NULL;
        msy_xfer_want_end(
            msy_xfer_fetch_find(patching->fetch->space, &patching->path->links[index].patch), want,
            MSY_HAVE_NOTHING);
    }
}

void msy_xfer_patching_end(struct xfer_fetch *fetch)
{
    struct xfer_patching *patching = fetch->patching;
    struct xfer_space *space = fetch->space;
    if (patching == NULL) {
        return;
    }
    msy_xfer_inquiry_cancel(&patching->inquiry);
    msy_cstore_link_job_free(patching->job);
    for (uint32_t i = 0; patching->path != NULL && i < patching->path->count; i++) {
        msy_xfer_patching_end_want(patching, i);
        msy_cstore_release(space->store, &patching->path->links[i].patch);
    }
    msy_xfer_unlink(&patching->in_space);
    msy_free(space->alloc, patching->path, sizeof *patching->path);
    msy_free(space->alloc, patching, sizeof *patching);
    fetch->patching = NULL;
    msy_xfer_fetch_changed(fetch);
}

/* Fetches. */

static struct xfer_fetch **fetch_bucket(const struct xfer_space *space, const uint8_t *id)
{
    /* The salt keeps a writer from choosing ids that share a bucket. */
    uint64_t hash = 0;
    for (size_t at = 0; at < MSY_CONTENT_ID_BYTES; at += 4) {
        hash = (hash + msy_get_be32(id + at)) * space->transfer->salt;
    }
    return &space->transfer->buckets[(hash >> 48) % XFER_BUCKETS];
}

struct xfer_fetch *msy_xfer_fetch_next(const struct xfer_space *space, const uint8_t *id,
                                       const struct xfer_fetch *previous)
{
    struct xfer_fetch *fetch =
        previous != NULL ? previous->next_in_bucket : *fetch_bucket(space, id);
    while (fetch != NULL &&
           (fetch->space != space || memcmp(fetch->root.id, id, MSY_CONTENT_ID_BYTES) != 0)) {
        fetch = fetch->next_in_bucket;
    }
    return fetch;
}

struct xfer_fetch *msy_xfer_fetch_find(const struct xfer_space *space,
                                       const struct msy_content_root *root)
{
    struct xfer_fetch *fetch = NULL;
    do {
        fetch = msy_xfer_fetch_next(space, root->id, fetch);
    } while (fetch != NULL && !msy_root_same(&fetch->root, root));
    return fetch;
}

struct xfer_fetch *msy_xfer_fetch_get(struct xfer_space *space, const struct msy_content_root *root)
{
    struct xfer_fetch *fetch = msy_xfer_fetch_find(space, root);
    if (fetch != NULL) {
        return fetch;
    }
    fetch = msy_new(space->alloc, sizeof *fetch);
    if (fetch != NULL) {
        struct xfer_fetch **bucket = fetch_bucket(space, root->id);
        fetch->space = space;
        fetch->root = *root;
        fetch->next_in_bucket = *bucket;
        *bucket = fetch;
        msy_xfer_append(&space->fetches, &fetch->in_space, fetch);
        msy_xfer_fetch_changed(fetch);
    }
    return fetch;
}

void msy_xfer_fetch_changed(struct xfer_fetch *fetch)
{
    if (fetch->in_changed.queue == NULL) {
        msy_xfer_append(&fetch->space->changed, &fetch->in_changed, fetch);
    }
}

bool msy_xfer_check(struct xfer_fetch *fetch, meshsync_status status)
{
    if (status != MESHSYNC_OK && fetch->error == MESHSYNC_OK) {
        /* The store has erased the content, so there is nothing to retry. */
        fetch->error = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
        msy_xfer_fetch_changed(fetch);
    }
    return status == MESHSYNC_OK;
}

void msy_xfer_include(struct xfer_fetch *fetch, struct xfer_spans *set, struct msy_byte_span span)
{
    if (!msy_spans_add(fetch->space->alloc, set, span)) {
        (void)msy_xfer_check(fetch, MESHSYNC_E_NO_MEMORY);
    }
}

void msy_xfer_exclude(struct xfer_fetch *fetch, struct xfer_spans *set, struct msy_byte_span span)
{
    if (!msy_spans_remove(fetch->space->alloc, set, span)) {
        (void)msy_xfer_check(fetch, MESHSYNC_E_NO_MEMORY);
    }
}

static void fetch_release_base(struct xfer_fetch *fetch)
{
    if (fetch->base.size > 0) {
        msy_cstore_release(fetch->space->store, &fetch->base);
        fetch->base.size = 0;
        fetch->guess_misses = NULL;
    }
}

void msy_xfer_base_drop(struct xfer_fetch *fetch)
{
    fetch_release_base(fetch);
    fetch->has_base = false;
}

/* Releases what only an ACTIVE fetch has. */
static void fetch_deactivate(struct xfer_fetch *fetch)
{
    struct msy_alloc *alloc = fetch->space->alloc;
    msy_xfer_patching_end(fetch);
    fetch->has_inquired = false;
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        msy_xfer_source_free(source);
    }
    if (fetch->trees != NULL) {
        msy_tree_cursor_fini(&fetch->trees->tree.cursor);
        msy_buf_fini(&fetch->trees->base_chunks);
        msy_free(alloc, fetch->trees, sizeof *fetch->trees);
        fetch->trees = NULL;
    }
    msy_spans_clear(alloc, &fetch->missing);
    msy_spans_clear(alloc, &fetch->claimed);
    msy_spans_clear(alloc, &fetch->rare);
    fetch_release_base(fetch);
}

void msy_xfer_remnant_drop(struct xfer_fetch *fetch)
{
    const size_t length = (size_t)xfer_length(fetch->remnant_span);
    msy_free(fetch->space->alloc, fetch->remnant, length);
    fetch->space->transfer->remnant_bytes -= length;
    fetch->remnant = NULL;
    fetch->remnant_span = xfer_span(0, 0);
}

static void fetch_reset(struct xfer_fetch *fetch)
{
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        msy_xfer_want_end(fetch, want, MSY_HAVE_NOTHING);
    }
    msy_xfer_remnant_drop(fetch);
    msy_spans_clear(fetch->space->alloc, &fetch->inquired);
    if (fetch->is_held) {
        msy_cstore_release(fetch->space->store, &fetch->root);
    }
    msy_xfer_unlink(&fetch->in_state);
    *fetch = (struct xfer_fetch){.in_space = fetch->in_space,
                                 .in_changed = fetch->in_changed,
                                 .next_in_bucket = fetch->next_in_bucket,
                                 .space = fetch->space,
                                 .root = fetch->root,
                                 .watchers = fetch->watchers};
}

void msy_xfer_fetch_enter(struct xfer_fetch *fetch, enum xfer_state state)
{
    struct xfer_space *space = fetch->space;
    uint32_t *count =
        fetch->is_forwarded ? &space->transfer->forwarded_fetches : &space->transfer->own_fetches;
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    uint8_t lane = xfer_lane(want != NULL ? want->priority : MSY_TRANSFER_BULK, &fetch->root);
    struct xfer_queue *queues[] = {NULL, &space->queued[lane], &space->active[lane],
                                   &space->stalled, &space->syncing};
    MSY_ASSERT(msy_sm_allows(fetch_states, fetch->state, state));
    if (fetch->state == XFER_ACTIVE) {
        fetch_deactivate(fetch);
    }
    if (state == XFER_IDLE || state == XFER_STALLED || (state == XFER_QUEUED && fetch->has_turn)) {
        msy_xfer_family_leave(fetch);
    }
    *count += state != XFER_IDLE;
    *count -= fetch->state != XFER_IDLE;
    fetch->state = state;
    if (state == XFER_IDLE) {
        fetch_reset(fetch);
    } else if (fetch->in_state.queue != queues[state]) {
        msy_xfer_append(queues[state], &fetch->in_state, fetch);
    }
    msy_xfer_fetch_changed(fetch);
}

void msy_xfer_fetch_free(struct xfer_fetch *fetch)
{
    struct xfer_fetch **at = fetch_bucket(fetch->space, fetch->root.id);
    while (*at != fetch) {
        at = &(*at)->next_in_bucket;
    }
    *at = fetch->next_in_bucket;
    msy_xfer_fetch_enter(fetch, XFER_IDLE);
    msy_xfer_unlink(&fetch->in_space);
    msy_xfer_unlink(&fetch->in_changed);
    msy_free(fetch->space->alloc, fetch, sizeof *fetch);
}
