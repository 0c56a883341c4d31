/* SPDX-License-Identifier: Apache-2.0 */
/* Asks peers for a path of patches: the most promising one first, because it may have to build a
 * patch, and then all others at once. The first usable answer wins. */
#include "transfer/patches.h"

enum {
    INQUIRY_SILENT_US = 10 * XFER_SECOND_US, /* A peer that builds a patch sends MOVING. */
    /* A peer could send MOVING forever. It gets this long, and 1 s more for each MB. */
    INQUIRY_LIMIT_US = 60 * XFER_SECOND_US
};

bool msy_xfer_may_inquire(const struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    return peer->has_links && !peer->is_silent &&
           peer->requests.count < MSY_CONTENT_REQUESTS_MAX / 2 &&
           (fetch == NULL ||
            !msy_spans_overlap(&fetch->inquired, xfer_span(peer->serial, peer->serial + 1)));
}

void msy_xfer_inquire_no_more(struct xfer_fetch *fetch, uint64_t peer_serial)
{
    msy_xfer_include(fetch, &fetch->inquired, xfer_span(peer_serial, peer_serial + 1));
}

void msy_xfer_inquire_again(struct xfer_fetch *fetch, uint64_t peer_serial)
{
    msy_xfer_exclude(fetch, &fetch->inquired, xfer_span(peer_serial, peer_serial + 1));
}

static bool inquiry_is_candidate(const struct xfer_inquiry *inquiry, const struct xfer_peer *peer)
{
    const struct xfer_job *job = msy_xfer_first(&inquiry->jobs);
    return msy_xfer_may_inquire(inquiry->fetch, peer) && peer->serial != inquiry->first_serial &&
           (job == NULL || job->peer != peer);
}

static int inquiry_score(const struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    int score = (peer->record > 0) + xfer_has_all(peer);
    if (fetch == NULL) {
        return score;
    }
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        score += source->peer == peer && source->offer == XFER_COMPLETE ? 8 : 0;
    }
    const bool is_sender =
        fetch->has_sender && memcmp(fetch->sender, peer->info.device, sizeof fetch->sender) == 0;
    return score + (is_sender ? 4 : 0);
}

static struct xfer_peer *inquiry_best_peer(const struct xfer_inquiry *inquiry)
{
    struct xfer_peer *best = NULL;
    int best_score = -1;
    XFER_EACH (xfer_peer, peer, &inquiry->space->peers, in_space) {
        const int score = inquiry_score(inquiry->fetch, peer);
        if (inquiry_is_candidate(inquiry, peer) &&
            (best == NULL || score > best_score ||
             (score == best_score && peer->rtt_us < best->rtt_us))) {
            best = peer;
            best_score = score;
        }
    }
    return best;
}

static void inquiry_ask(struct xfer_inquiry *inquiry, struct xfer_peer *peer)
{
    if (inquiry->is_final) {
        msy_xfer_inquire_no_more(inquiry->fetch, peer->serial);
    }
    struct xfer_request *request = msy_xfer_request_new(peer, NULL, MSY_GET_LINKS);
    if (request != NULL) {
        request->inquiry = inquiry;
        inquiry->get.number = request->number;
        msy_xfer_append(&inquiry->requests, &request->in_owner, request);
        msy_get_record_encode(&inquiry->get, &peer->sent_roots,
                              msy_xfer_record(peer, MSY_CONTENT_GET));
    }
}

/* True if a peer that owes an answer has been heard within `patience_us`. */
static bool inquiry_is_heard(struct xfer_inquiry *inquiry, uint64_t patience_us)
{
    bool is_heard = false;
    XFER_EACH (xfer_request, request, &inquiry->requests, in_owner) {
        const struct xfer_peer *peer = request->peer;
        const uint64_t until_us =
            xfer_max(request->sent_us, peer->heard_us) + peer->rtt_us + patience_us;
        inquiry->moved_us = xfer_max(inquiry->moved_us, peer->moved_us);
        if (!msy_xfer_is_due(inquiry->space->transfer, until_us)) {
            is_heard = true;
        }
    }
    return is_heard;
}

bool msy_xfer_inquiry_step(struct xfer_inquiry *inquiry)
{
    struct msy_transfer *transfer = inquiry->space->transfer;
    if (inquiry->first_serial == 0) {
        struct xfer_peer *best = inquiry_best_peer(inquiry);
        if (best == NULL) {
            return false;
        }
        inquiry->first_serial = best->serial;
        inquiry->begun_us = transfer->now_us;
        inquiry_ask(inquiry, best);
    }
    if (!inquiry->is_wide && !inquiry_is_heard(inquiry, XFER_SLOW_US)) {
        inquiry->is_wide = true;
        XFER_EACH (xfer_peer, peer, &inquiry->space->peers, in_space) {
            if (inquiry_is_candidate(inquiry, peer)) {
                inquiry_ask(inquiry, peer);
            }
        }
    }
    return inquiry_is_heard(inquiry, INQUIRY_SILENT_US) &&
           !msy_xfer_is_due(transfer,
                            inquiry->begun_us + INQUIRY_LIMIT_US + inquiry->get.root.size);
}

bool msy_xfer_path_expect(struct xfer_space *space, const struct xfer_path *path)
{
    for (uint32_t i = 0; i < path->count; i++) {
        if (msy_cstore_link_expect(space->store, &path->links[i]) != MESHSYNC_OK) {
            return false;
        }
    }
    return true;
}
