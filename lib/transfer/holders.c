/* SPDX-License-Identifier: Apache-2.0 */
/* Asks all peers whether they hold a content. A hand-over relies on the result, so it never uses a
 * remembered answer, or that of a peer that has left. */
#include "transfer/machine.h"

enum { HOLDERS_WAIT_US = 5000000 /* Peers that take longer are not counted. */ };

void msy_xfer_query_free(struct xfer_space *space, struct xfer_query *query)
{
    XFER_EACH (xfer_request, request, &query->requests, in_owner) {
        msy_xfer_request_cancel(request);
    }
    msy_xfer_unlink(&query->in_space);
    msy_spans_clear(space->alloc, &query->holding);
    msy_spans_clear(space->alloc, &query->retaining);
    msy_free(space->alloc, query, sizeof *query);
    space->transfer->queries--;
}

static void holders_ask(struct xfer_space *space, struct xfer_query *query)
{
    query->deadline_us = space->transfer->now_us + HOLDERS_WAIT_US;
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        /* Repeated queries must not use up the request numbers of a peer that is paused. */
        bool has_room = !peer->is_silent && peer->requests.count < MSY_CONTENT_REQUESTS_MAX / 2;
        struct xfer_request *request =
            has_room ? msy_xfer_request_new(peer, NULL, query->kind) : NULL;
        if (request != NULL) {
            struct msy_get_record get = {.number = request->number, .kind = query->kind};
            memcpy(get.root.id, query->id, sizeof query->id);
            request->query = query;
            msy_xfer_append(&query->requests, &request->in_owner, request);
            msy_get_record_encode(&get, &peer->sent_roots, msy_xfer_record(peer, MSY_CONTENT_GET));
        }
    }
}

static void holders_add(const struct xfer_space *space, const struct xfer_spans *serials,
                        struct msy_transfer_holders *holders)
{
    XFER_EACH (xfer_peer, peer, &space->peers, in_space) {
        bool is_new = !peer->has_failed &&
                      msy_spans_overlap(serials, xfer_span(peer->serial, peer->serial + 1));
        /* A device may have two sessions. */
        for (uint32_t i = 0; is_new && i < holders->count; i++) {
            is_new = memcmp(holders->devices[i], peer->info.device, sizeof peer->info.device) != 0;
        }
        if (is_new && holders->count < MSY_TRANSFER_HOLDERS_MAX) {
            memcpy(holders->devices[holders->count++], peer->info.device, sizeof peer->info.device);
        }
    }
}

void msy_xfer_queries_step(struct xfer_space *space)
{
    struct msy_transfer *transfer = space->transfer;
    XFER_EACH (xfer_query, query, &space->queries, in_space) {
        if (query->deadline_us == 0) {
            holders_ask(space, query);
        }
        if (query->requests.count == 0 || msy_xfer_is_due(transfer, query->deadline_us)) {
            struct msy_transfer_holders holders = {.token = query->token};
            memcpy(holders.id, query->id, sizeof holders.id);
            holders_add(space, &query->retaining, &holders);
            holders.retaining = holders.count;
            holders_add(space, &query->holding, &holders);
            msy_xfer_query_free(space, query);
            transfer->port.holders(transfer->port.user, space->number, &holders);
        }
    }
}
