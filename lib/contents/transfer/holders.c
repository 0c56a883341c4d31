/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the devices that hold a content, among the peers and behind them. A hand-over relies on the
 * result, so no node remembers or shares an answer, and answers end with the session that brought
 * them.
 *
 * The asker allows one more hop at a time until it has enough holders. A hub passes the query on as
 * a query of its own, which lives as long as the job, and passes each answer back at once.
 */
#include "transfer/machine.h"

enum {
    HOLDERS_WAIT_US = 5000000,  /* Devices that take longer are not counted. */
    HOLDERS_WIDEN_US = 1000000, /* A slow peer delays the next hop only this long. */
    HOLDERS_PASSED_MAX = 32768, /* Open requests on behalf of peers, which take about 10 MB. */
    /* While a peer leads to no kept copy, a hub passes it 100 queries a second after a burst of
     * 512. It also passes one in 32 of the others, so that every content gets its turn. */
    HOLDERS_PACE_US = 10000,
    HOLDERS_BURST_US = 512 * HOLDERS_PACE_US,
    HOLDERS_SAMPLE_BITS = 5,
    /* The value of ALL. Release 0.5 may count a copy with any other value as kept. */
    HOLDERS_NOT_KEPT = 1
};

struct xfer_holder {
    uint8_t device[32];
    uint64_t via; /* The serial number of the peer that reported it. */
    bool is_kept;
};

struct xfer_query *msy_xfer_query_new(struct xfer_space *space,
                                      const struct msy_transfer_query *asked)
{
    struct xfer_query *query = msy_new(space->alloc, sizeof *query);
    if (query != NULL) {
        query->asked = *asked;
        msy_buf_init(&query->holders, space->alloc,
                     MSY_TRANSFER_HOLDERS_MAX * sizeof(struct xfer_holder));
        msy_xfer_append(&space->queries, &query->in_space, query);
    }
    return query;
}

void msy_xfer_query_free(struct xfer_space *space, struct xfer_query *query)
{
    XFER_EACH (xfer_request, request, &query->requests, in_owner) {
        msy_xfer_request_cancel(request);
    }
    space->transfer->queries -= query->job == NULL;
    space->transfer->passed_requests -= query->passed_requests;
    msy_xfer_unlink(&query->in_space);
    msy_spans_clear(space->alloc, &query->hubs);
    msy_buf_fini(&query->holders);
    msy_free(space->alloc, query, sizeof *query);
}

static bool holders_same(const uint8_t *device, const uint8_t *other)
{
    return memcmp(device, other, MESHSYNC_NODE_ID_BYTES) == 0;
}

/* The priority, base and shift of the request carry what hubs need. */
static void holders_ask(struct xfer_query *query, struct xfer_peer *peer,
                        enum msy_transfer_question question)
{
    const enum msy_get_kind kind =
        question == MSY_TRANSFER_TAKES_OVER ? MSY_GET_TAKE_OVER : MSY_GET_HOLDS;
    /* Repeated queries must not use up the request numbers of a peer that is paused. */
    bool has_room = !peer->is_silent && peer->requests.count < MSY_CONTENT_REQUESTS_MAX / 2;
    struct xfer_request *request =
        has_room && !peer->read_key ? msy_xfer_request_new(peer, NULL, kind) : NULL;
    if (request != NULL) {
        struct msy_get_record get = {
            .number = request->number,
            .kind = kind,
            .priority = query->hops,
            .has_base = true,
            .base = {.size = query->asked.wanted, .levels = (uint8_t)question},
            .shift = query->number};
        memcpy(get.root.id, query->asked.id, sizeof get.root.id);
        memcpy(get.base.id, query->asker, sizeof get.base.id);
        request->query = query;
        msy_xfer_append(&query->requests, &request->in_owner, request);
        msy_get_record_encode(&get, &peer->sent_roots, msy_xfer_record(peer, MSY_CONTENT_GET));
    }
}

/* Answers. */

/* Returns false if the holder is not news, or there is no room. Omitting a holder is safe. */
static bool holders_note(struct xfer_query *query, const struct xfer_holder *holder)
{
    struct xfer_holder *known = (void *)query->holders.data;
    const size_t count = query->holders.len / sizeof *known;
    for (size_t i = 0; i < count; i++) {
        if (holders_same(known[i].device, holder->device)) {
            const bool is_news = holder->is_kept && !known[i].is_kept;
            known[i] = is_news ? *holder : known[i];
            return is_news;
        }
    }
    return (holder->is_kept || count < MSY_TRANSFER_HOLDERS_MAX / 2) &&
           msy_buf_append(&query->holders, holder, sizeof *holder) == MESHSYNC_OK;
}

static void holders_report(struct xfer_job *job, const uint8_t *device, bool is_kept)
{
    struct msy_have_record have = {
        .number = job->get.number, .state = MSY_HAVE_HOLDER, .value = is_kept};
    memcpy(have.device, device, sizeof have.device);
    if ((is_kept || job->get.base.size == 0) &&
        job->peer->queued_bytes < MSY_CONTENT_QUEUE_BYTES_MAX / 2) {
        msy_have_record_encode(&have, msy_xfer_record(job->peer, MSY_CONTENT_HAVE));
    }
}

static void holders_on_beyond(struct xfer_query *query, const struct xfer_peer *peer)
{
    if (query->job != NULL && query->hubs.count == 0) {
        msy_xfer_have(query->job->peer, query->job->get.number, MSY_HAVE_BEYOND, 0);
    }
    (void)msy_spans_add(peer->space->alloc, &query->hubs,
                        xfer_span(peer->serial, peer->serial + 1));
}

void msy_xfer_on_holder(const struct xfer_request *request, const struct msy_have_record *have)
{
    struct xfer_peer *peer = request->peer;
    struct xfer_query *query = request->query;
    const struct msy_transfer_port *port = &peer->space->transfer->port;
    const bool is_named = have->state == MSY_HAVE_HOLDER;
    struct xfer_holder holder = {.via = peer->serial,
                                 .is_kept = is_named ? have->value == 1
                                                     : have->state == MSY_HAVE_RETAINED};
    if (query == NULL || have->state <= MSY_HAVE_PAUSED) {
        return;
    }
    if (have->state == MSY_HAVE_BEYOND) {
        holders_on_beyond(query, peer);
        return;
    }
    peer->paced_us = holder.is_kept ? 0 : peer->paced_us;
    memcpy(holder.device, is_named ? have->device : peer->info.device, sizeof holder.device);
    if (holders_same(holder.device, query->asker) ||
        (is_named && !holders_same(holder.device, peer->info.device) &&
         !port->is_member(port->user, peer->space->number, holder.device))) {
        return;
    }
    if (holders_note(query, &holder) && query->job != NULL) {
        holders_report(query->job, holder.device, holder.is_kept);
    }
}

/* Queries of peers. */

static enum msy_have_state holders_own_state(struct xfer_space *space,
                                             const struct msy_get_record *get)
{
    const struct msy_transfer_port *port = &space->transfer->port;
    const unsigned question =
        get->kind == MSY_GET_TAKE_OVER ? MSY_TRANSFER_TAKES_OVER : get->base.levels;
    struct msy_cstore_info info;
    if (question == MSY_TRANSFER_HAS_CHANGE) {
        return port->policy(port->user, space->number, &get->root, MSY_TRANSFER_HAS_CHANGE)
                   ? MSY_HAVE_RETAINED
                   : MSY_HAVE_NOTHING;
    }
    if (question < MSY_TRANSFER_RETAINS || question > MSY_TRANSFER_KEEPS ||
        msy_cstore_find(space->store, get->root.id, &info) != MESHSYNC_OK || !info.is_used ||
        !info.is_complete) {
        return MSY_HAVE_NOTHING;
    }
    return port->policy(port->user, space->number, &info.root, (enum msy_transfer_question)question)
               ? MSY_HAVE_RETAINED
               : MSY_HAVE_ALL;
}

/* Records a visit. Returns 0 for the first one, or else one more than the most hops so far. */
static unsigned holders_visit(struct msy_transfer *transfer, const struct msy_get_record *get)
{
    const uint64_t number = msy_get_be64(get->base.id) * transfer->salt + (uint64_t)get->shift;
    const uint64_t key = (number ^ number >> 32 ^ msy_get_be64(get->root.id)) << 3;
    uint64_t *visit = &transfer->visits[number % XFER_VISITS];
    const unsigned before = (*visit & ~UINT64_C(7)) == key ? (unsigned)(*visit & 7) : 0;
    *visit = key | xfer_max(before, get->priority + 1u);
    return before;
}

static bool holders_is_beyond(const struct xfer_job *job, const struct xfer_peer *peer)
{
    return !peer->read_key && !holders_same(peer->info.device, job->peer->info.device) &&
           !holders_same(peer->info.device, job->get.base.id);
}

static bool holders_may_pass(const struct xfer_query *query, struct xfer_peer *peer)
{
    const struct msy_transfer *transfer = peer->space->transfer;
    if (transfer->passed_requests >= xfer_room(transfer, HOLDERS_PASSED_MAX)) {
        return false;
    }
    if (peer->paced_us < transfer->now_us + HOLDERS_BURST_US) {
        peer->paced_us = xfer_max(peer->paced_us, transfer->now_us) + HOLDERS_PACE_US;
        return true;
    }
    /* All hubs on a path choose the same sample. A list is not repeated, so it always passes. */
    return query->asked.wanted == 0 ||
           (uint32_t)(query->number * UINT32_C(0x9e3779b9)) >> (32 - HOLDERS_SAMPLE_BITS) == 0;
}

/* Returns true if the job now waits for other peers. */
static bool holders_pass_on(struct xfer_job *job)
{
    struct xfer_space *space = job->peer->space;
    struct msy_transfer_query asked = {
        .question = (enum msy_transfer_question)job->get.base.levels,
        .wanted = (uint32_t)xfer_min(job->get.base.size, MSY_TRANSFER_HOLDERS_MAX)};
    memcpy(asked.id, job->get.root.id, sizeof asked.id);
    struct xfer_query *query = job->query = msy_xfer_query_new(space, &asked);
    if (query == NULL) {
        return false;
    }
    query->job = job;
    query->hops = (uint8_t)(job->get.priority - 1);
    query->number = (uint32_t)job->get.shift;
    query->asked_us = space->transfer->now_us;
    memcpy(query->asker, job->get.base.id, sizeof query->asker);
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        if (holders_is_beyond(job, peer) && holders_may_pass(query, peer)) {
            holders_ask(query, peer, asked.question);
        }
    }
    query->passed_requests = query->requests.count;
    space->transfer->passed_requests += query->passed_requests;
    return query->requests.count > 0;
}

void msy_xfer_serve_query(struct xfer_job *job)
{
    struct xfer_space *space = job->peer->space;
    const struct msy_get_record *get = &job->get;
    const struct msy_transfer_port *port = &space->transfer->port;
    const bool is_last = get->kind == MSY_GET_TAKE_OVER && get->base.size <= 1;
    const meshsync_status vouched = is_last && port->vouch != NULL
                                        ? port->vouch(port->user, space->number, get->root.id)
                                        : MESHSYNC_OK;
    if (vouched == MESHSYNC_E_TIMEOUT) {
        msy_xfer_append(&job->peer->parked, &job->in_peer, job);
        return;
    }
    const unsigned before = holders_visit(space->transfer, get);
    const enum msy_have_state state =
        vouched == MESHSYNC_OK &&
                (before == 0 || holders_same(job->peer->info.device, get->base.id))
            ? holders_own_state(space, get)
            : MSY_HAVE_NOTHING;
    const struct xfer_peer *other = msy_xfer_first(&space->peers);
    while (other != NULL && !holders_is_beyond(job, other)) {
        other = msy_xfer_next(&other->in_space);
    }
    const bool leads_on =
        other != NULL && before <= get->priority && space->transfer->serve_bytes > 0;
    job->peer->awaits_news = true;
    if (leads_on && get->priority == 0) {
        msy_xfer_have(job->peer, get->number, MSY_HAVE_BEYOND, 0);
    } else if (leads_on && holders_pass_on(job)) {
        if (state != MSY_HAVE_NOTHING) {
            holders_report(job, space->transfer->port.device, state == MSY_HAVE_RETAINED);
        }
        return;
    }
    msy_xfer_have(job->peer, get->number, state, state == MSY_HAVE_ALL ? HOLDERS_NOT_KEPT : 0);
    msy_xfer_job_free(job);
}

void msy_xfer_on_news(struct xfer_peer *source, uint8_t distance)
{
    source->paced_us = 0;
    source->info.distant_news += distance > 0;
    XFER_EACH (xfer_peer, peer, &source->space->peers, in_space) {
        if (peer != source && peer->awaits_news && distance < MSY_CONTENT_HOPS_MAX) {
            peer->news_distance = (uint8_t)(distance + 1);
            peer->needs_summary = true;
            peer->awaits_news = false;
        }
    }
}

/* Queries of this node. */

static void holders_list(const struct xfer_space *space, const struct xfer_query *query,
                         bool is_kept, struct msy_transfer_holders *holders)
{
    const struct xfer_holder *known = (const void *)query->holders.data;
    for (size_t i = 0; i < query->holders.len / sizeof *known; i++) {
        XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
            if (peer->serial == known[i].via && !peer->has_failed && known[i].is_kept == is_kept) {
                memcpy(holders->devices[holders->count++], known[i].device, sizeof known->device);
            }
        }
    }
}

static void holders_begin(struct xfer_space *space, struct xfer_query *query)
{
    struct msy_transfer *transfer = space->transfer;
    if (transfer->query_number == 0) { /* Hubs may remember the numbers from before a restart. */
        transfer->query_number = (uint32_t)(msy_prng_next(&transfer->prng) >> 40);
    }
    query->is_begun = true;
    query->number = ++transfer->query_number;
    query->hops = query->asked.wanted == 0 ? MSY_CONTENT_HOPS_MAX : 0;
    query->asked_us = transfer->now_us;
    memcpy(query->asker, transfer->port.device, sizeof query->asker);
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        holders_ask(query, peer, query->asked.question);
    }
}

static void holders_widen(struct xfer_space *space, struct xfer_query *query)
{
    query->hops++;
    query->asked_us = space->transfer->now_us;
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        if (msy_spans_overlap(&query->hubs, xfer_span(peer->serial, peer->serial + 1))) {
            holders_ask(query, peer, query->asked.question);
        }
    }
    msy_spans_clear(space->alloc, &query->hubs);
}

static bool holders_have_had(struct xfer_space *space, const struct xfer_query *query, uint64_t us)
{
    return query->requests.count == 0 || msy_xfer_is_due(space->transfer, query->asked_us + us);
}

static void holders_step(struct xfer_space *space, struct xfer_query *query)
{
    const struct msy_transfer_port *port = &space->transfer->port;
    struct msy_transfer_holders holders = {.token = query->asked.token};
    if (!query->is_begun) {
        holders_begin(space, query);
    }
    holders_list(space, query, true, &holders);
    const bool is_met = query->asked.wanted > 0 && holders.count >= query->asked.wanted;
    if (!is_met && query->hubs.count > 0 && query->hops < MSY_CONTENT_HOPS_MAX &&
        holders_have_had(space, query, HOLDERS_WIDEN_US)) {
        holders_widen(space, query);
    }
    if (is_met || holders_have_had(space, query, HOLDERS_WAIT_US)) {
        memcpy(holders.id, query->asked.id, sizeof holders.id);
        holders.retaining = holders.count;
        holders_list(space, query, false, &holders);
        msy_xfer_query_free(space, query);
        port->holders(port->user, space->number, &holders);
    }
}

void msy_xfer_queries_step(struct xfer_space *space)
{
    XFER_EACH (xfer_query, query, &space->queries, in_space) {
        if (query->job == NULL) {
            holders_step(space, query);
        } else if (holders_have_had(space, query, HOLDERS_WAIT_US)) {
            msy_xfer_job_end(query->job, MSY_HAVE_NOTHING);
        }
    }
}
