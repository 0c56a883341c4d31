/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Saves the round trips of a read. A node requests bytes from a hub together with its FORWARD, and
 * the hub holds these requests until it has the bytes. A descent requests list nodes together with
 * the chunks below them.
 */
#include "transfer/machine.h"

/* The requester. */

static bool pipeline_has_other_offer(const struct xfer_source *hub)
{
    const struct xfer_fetch *fetch = hub->fetch;
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        struct msy_byte_span range = xfer_span(0, fetch->root.size);
        if (source != hub && msy_xfer_source_is_usable(source) &&
            msy_spans_find(&fetch->missing, msy_xfer_source_spans(source), NULL, &range)) {
            return true;
        }
    }
    return false;
}

/* Background fetches of a node with several peers wait for offers, so that neighbours share. */
static bool pipeline_applies(const struct xfer_source *source, const struct xfer_want *want)
{
    const struct xfer_fetch *fetch = source->fetch;
    return !source->peer->is_silent && !fetch->is_delegated && source->offer != XFER_COMPLETE &&
           source->offer < XFER_PAUSED &&
           (want->priority <= MSY_TRANSFER_CRITICAL || xfer_has_one_route(fetch, want)) &&
           !pipeline_has_other_offer(source);
}

struct xfer_source *msy_xfer_likely_hub(const struct xfer_fetch *fetch,
                                        const struct xfer_want *want)
{
    const struct xfer_peer *requester = want->job != NULL ? want->job->peer : NULL;
    XFER_EACH (xfer_peer, peer, &fetch->space->peers, in_space) {
        if (peer != requester && peer->record >= 0 && xfer_has_all(peer)) {
            return NULL;
        }
    }
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (source->peer != requester && source->offer <= XFER_PARTIAL &&
            (want->priority <= MSY_TRANSFER_CRITICAL || source->peer->info.has_summary) &&
            (source->peer->has_forwarded || xfer_has_one_route(fetch, want)) &&
            pipeline_applies(source, want)) {
            return source;
        }
    }
    return NULL;
}

const struct xfer_request *msy_xfer_pipeline(const struct xfer_source *source,
                                             const struct xfer_want *want)
{
    const struct xfer_request *forward = want != NULL ? msy_xfer_first(&want->forwards) : NULL;
    return forward != NULL && want->forwards.count == 1 && forward->source == source &&
                   pipeline_applies(source, want)
               ? forward
               : NULL;
}

bool msy_xfer_part_is_detour(const struct xfer_request *part)
{
    const struct xfer_source *hub = part->source;
    struct msy_byte_span range = part->claim;
    return part->is_early && hub->offer != XFER_COMPLETE && pipeline_has_other_offer(hub) &&
           msy_spans_find(&hub->fetch->missing, NULL, &hub->has, &range);
}

/* The hub. */

bool msy_xfer_job_hold(struct xfer_job *job)
{
    struct xfer_fetch *fetch = msy_xfer_fetch_find(job->peer->space, &job->get.root);
    if (fetch == NULL || !msy_xfer_forwards_for(fetch, job->peer)) {
        return false;
    }
    msy_xfer_append(&fetch->held, &job->in_peer, job);
    return true;
}

/* Both sides. */

meshsync_status msy_xfer_descent_chunks(struct msy_tree_cursor *cursor, struct msy_byte_span *span)
{
    struct msy_tree_item leaf;
    struct msy_tree_item first;
    struct msy_tree_item last;
    meshsync_status status = msy_tree_find(cursor, span->first, 1, &leaf);
    const uint64_t end = xfer_min(span->end, leaf.offset + leaf.root.size);
    if (status != MESHSYNC_OK ||
        (status = msy_tree_find(cursor, span->first, 0, &first)) != MESHSYNC_OK ||
        (status = msy_tree_find(cursor, end - 1, 0, &last)) != MESHSYNC_OK) {
        return status;
    }
    if (xfer_max(first.root.size, last.root.size) > MSY_CHUNK_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    *span = xfer_span(first.offset, last.offset + last.root.size);
    return MESHSYNC_OK;
}
