/* SPDX-License-Identifier: Apache-2.0 */
/* Accepts the requests of peers, and answers those that need no bytes. */
#include "transfer/patches.h"

enum {
    SERVE_SPANS_MAX = 1 << 18, /* Requested spans of one peer, which take 4 MiB. */
    SERVE_WINDOWS = 16,        /* Windows of forwarded contents that fit in the cache together. */
    SERVE_FORWARDED_MAX = MSY_TRANSFER_FETCHES_MAX /* Fetches that only peers want. */
};

static bool serve_watch(struct xfer_job *job, const struct msy_cstore_info *info)
{
    struct xfer_peer *peer = job->peer;
    struct xfer_space *space = peer->space;
    struct msy_cstore_range range = {0, 0};
    job->fetch = msy_xfer_fetch_get(space, &job->get.root);
    if (job->fetch == NULL) {
        return false;
    }
    /* One watch per peer bounds the unreported spans. */
    XFER_EACH (xfer_job, other, &job->fetch->watchers, in_fetch) {
        if (other->peer == peer) {
            return false;
        }
    }
    while (info->present_bytes > 0 && job->spans.count < MSY_CONTENT_SPANS_MAX &&
           msy_cstore_present(space->store, &job->get.root, range.end, &range) == MESHSYNC_OK) {
        if (!msy_spans_add(space->alloc, &job->spans, xfer_span(range.first, range.end))) {
            return false;
        }
    }
    msy_xfer_append(&job->fetch->watchers, &job->in_fetch, job);
    msy_xfer_report(job);
    return true;
}

/* Returns what to fetch for a FORWARD: at most a window of the cache. The peer asks for more once
 * it has that, so a slow peer's bytes are not evicted before it gets them. */
static struct msy_byte_span serve_window(struct xfer_job *job, const struct msy_cstore_info *info)
{
    const struct msy_byte_span span = job->get.hull;
    struct msy_cstore_totals totals;
    uint8_t bits = XFER_WINDOW_BITS_MIN;
    if (job->get.root.size <= MSY_CONTENT_PART_BYTES_MAX) {
        return xfer_span(0, job->get.root.size);
    }
    if (msy_cstore_totals(job->peer->space->store, &totals) != MESHSYNC_OK) {
        return span;
    }
    while (UINT64_C(2) << bits <= (totals.free_bytes + info->present_bytes) / SERVE_WINDOWS) {
        bits++;
    }
    if (xfer_length(span) <= UINT64_C(1) << bits) {
        return span;
    }
    job->window_bits = bits;
    return xfer_span(span.first, span.first + (UINT64_C(1) << bits));
}

static bool serve_forward(struct xfer_job *job, const struct msy_cstore_info *info)
{
    struct xfer_space *space = job->peer->space;
    struct msy_transfer *transfer = space->transfer;
    const struct msy_get_record *get = &job->get;
    /* The rules know only the target of a patch. */
    struct msy_cstore_link link = {.target = get->root};
    if (msy_xfer_search_is_futile(space, get) ||
        (!info->is_used && !msy_xfer_patch_link(space, &get->root, &link)) ||
        !transfer->port.policy(transfer->port.user, space->number, &link.target,
                               MSY_TRANSFER_MAY_FORWARD)) {
        return false;
    }
    struct xfer_fetch *fetch = msy_xfer_fetch_get(space, &get->root);
    if (fetch == NULL) {
        return false;
    }
    /* Each forwarded fetch may come to ask every peer. */
    uint64_t room = xfer_min(xfer_room(transfer, SERVE_FORWARDED_MAX),
                             2 * XFER_SOURCES_MAX / space->peers.count);
    if (fetch->wants.count >= XFER_WANTS_MAX ||
        (fetch->state == XFER_IDLE && transfer->forwarded_fetches >= room) ||
        (fetch->state != XFER_ACTIVE && transfer->sources >= 2 * XFER_SOURCES_MAX)) {
        return false;
    }
    fetch->is_patch |= !info->is_used && fetch->state == XFER_IDLE;
    if (get->has_base && fetch->state == XFER_IDLE) {
        fetch->has_base = true;
        fetch->is_base_borrowed = false;
        memcpy(fetch->base.id, get->base.id, sizeof fetch->base.id);
    }
    job->fetch = fetch;
    job->epoch = space->epoch;
    job->want = msy_xfer_want_new(fetch, serve_window(job, info), get->priority, job);
    return job->want != NULL;
}

static bool serve_accept_spans(struct xfer_job *job, meshsync_bytes spans)
{
    struct msy_cursor in;
    struct msy_byte_span span = {0, 0};
    for (msy_cursor_init(&in, spans); msy_span_decode(&in, &span);) {
        if (job->peer->job_spans >= SERVE_SPANS_MAX ||
            !msy_spans_add(job->peer->space->alloc, &job->spans, span)) {
            return false;
        }
        job->span_count++;
        job->peer->job_spans++;
    }
    return true;
}

bool msy_xfer_on_get(struct xfer_peer *peer, struct msy_cursor *in)
{
    struct msy_get_record get;
    struct msy_cstore_info info;
    if (!msy_get_record_decode(in, &peer->received_roots, &get)) {
        return false;
    }
    if (xfer_is_holder_query(get.kind) && !get.has_base) {
        return false; /* The base of a query names its asker. */
    }
    if (get.kind == MSY_GET_LINKS && !peer->has_links) {
        return false;
    }
    struct xfer_job *job = msy_xfer_slot(&peer->jobs, get.number);
    if (get.kind == MSY_GET_RAISE) {
        if (job != NULL && job->get.kind <= MSY_GET_FINE) {
            job->get.priority = get.priority;
            msy_xfer_job_enqueue(job);
        }
        return true;
    }
    job = job == NULL ? msy_xfer_job_new(peer, &get) : NULL;
    if (job == NULL) {
        return false;
    }
    if (xfer_is_holder_query(get.kind)) {
        msy_xfer_serve_query(job);
    } else if (peer->space->transfer->serve_bytes == 0) {
        msy_xfer_job_end(job, MSY_HAVE_PAUSED);
    } else if (get.kind == MSY_GET_LINKS) {
        msy_xfer_append(&peer->space->asked_links, &job->in_peer, job);
    } else if (get.kind <= MSY_GET_FINE) {
        msy_xfer_job_enqueue(job);
        return serve_accept_spans(job, get.spans);
    } else {
        bool may_serve = msy_xfer_may_serve(peer, &get.root, &info);
        if (may_serve && info.is_complete) {
            msy_xfer_job_end(job, MSY_HAVE_ALL);
        } else if (!may_serve || !(get.kind == MSY_GET_WATCH ? serve_watch(job, &info)
                                                             : serve_forward(job, &info))) {
            msy_xfer_job_end(job, MSY_HAVE_NOTHING);
        }
    }
    return true;
}

bool msy_xfer_on_cancel(struct xfer_peer *peer, struct msy_cursor *in)
{
    uint64_t number = 0;
    if (!msy_cursor_varint(in, &number) || number >= MSY_CONTENT_REQUESTS_MAX) {
        return false;
    }
    struct xfer_job *job = msy_xfer_slot(&peer->jobs, (uint32_t)number);
    if (job != NULL) {
        msy_xfer_job_end(job, MSY_HAVE_NOTHING);
    }
    return true;
}

bool msy_xfer_on_corrupt(struct xfer_peer *peer, struct msy_cursor *in)
{
    struct xfer_space *space = peer->space;
    const struct msy_transfer_port *port = &space->transfer->port;
    struct msy_content_root root;
    struct msy_cstore_info info;
    struct msy_byte_span span = {0, 0};
    uint64_t damaged_bytes = 0;
    if (!msy_root_decode(in, &root) || !msy_span_decode(in, &span) || span.end > root.size ||
        xfer_length(span) > MSY_CONTENT_PART_BYTES_MAX) {
        return false;
    }
    /* Each served request allows one complaint, so that complaints cannot multiply the work. */
    if (peer->complaints_left == 0 || !msy_xfer_may_serve(peer, &root, &info)) {
        return true;
    }
    peer->complaints_left--;
    struct msy_cstore_range range = {span.first, span.end};
    xfer_owe_retry(peer, false);
    if (msy_cstore_verify(space->store, &root, &range, &damaged_bytes) == MESHSYNC_OK &&
        damaged_bytes > 0 && info.is_used) {
        port->damaged(port->user, space->number, &root);
    }
    /* The rest of the content is still good, and the peer should ask for it. */
    space->has_gained |= damaged_bytes > 0 || !info.is_complete;
    return true;
}
