/* SPDX-License-Identifier: Apache-2.0 */
/* Backs off from a peer with a gap, and gives the other peers a chance to fill it before an image
 * is downloaded. Changes are preferred because they keep the history. */
#include "sync/fetch_gaps.h"

#include "log/log.h"
#include "sync/fetch.h"
#include "sync/fetch_image.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_state.h"

/* First delay before a peer with a gap is asked again. It doubles up to MSY_WANT_BACKOFF_MS_MAX. */
#define MSY_GAP_BACKOFF_MS_MIN 500u
/* Time that the other peers get to start filling a gap. */
#define MSY_GAP_OTHERS_MS 1000u
/* Time that the introduction of an unknown peer gets to become durable. The peer then sees our
 * vector, and may find no gap. */
#define MSY_GAP_UNKNOWN_MS 250u
/* After this many fruitless streams in a row, a peer is not expected to fill a gap. */
#define MSY_GAP_STREAMS_MIN 3u

/* Requests what the peers without a gap have, even if a peer with a gap has later changes. */
static void gap_ask_others(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        const uint32_t count = channel->fetch->gap.count == 0 ? channel->durable.count : 0;
        channel->fetch->exhausted = false;
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            status =
                msy_want_also(mesh, txn, space, &channel->durable.tips[i], mesh->now_ms, false);
        }
    }
    msy_store_abort(txn);
    msy_mesh_fail(mesh, status);
}

bool msy_gap_has_evidence(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          const struct msy_channel *channel)
{
    const struct msy_mesh_ports *ports = &mesh->ports;
    struct msy_store_txn *txn = NULL;
    bool may = false;
    const bool checked = msy_store_begin(mesh->store, MSY_TXN_READ, &txn) == MESHSYNC_OK &&
                         ports->preview_may_delete(ports->user, txn, channel->space,
                                                   msy_buf_bytes(&channel->fetch->evidence),
                                                   link->device, &may) == MESHSYNC_OK;
    msy_store_abort(txn);
    return checked && may;
}

bool msy_gap_end_dropping(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          struct msy_channel *channel, const struct msy_mesh_space *space)
{
    struct msy_fetch_channel *fetch = channel->fetch;
    const bool refuses = fetch->dropped && !msy_gap_has_evidence(mesh, link, channel);
    if (refuses && fetch->gap.count == 0) {
        msy_mesh_log(mesh, MSY_LOG_WARN, link, space->number,
                     "link %u: the peer has erased changes missing in space %u, and is not known "
                     "here as a device that may delete: sync with such a device, or have the "
                     "space compacted",
                     link->number, space->first);
    }
    if (refuses || !fetch->dropped) {
        msy_buf_fini(&fetch->evidence);
    }
    fetch->dropped = false;
    return refuses;
}

void msy_gap_stream_ended(struct msy_mesh *mesh, struct msy_channel *channel, bool gap,
                          bool undelivered)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    struct msy_fetch_channel *fetch = channel->fetch;
    fetch->fruitless = undelivered ? fetch->fruitless + 1 : 0;
    /* If we granted access after the request, the peer planned the stream without our vector. */
    if (space == NULL || !gap || (fetch->asked_hidden && msy_channel_is(channel, MSY_DIR_OUT))) {
        msy_gap_clear(channel);
        return;
    }
    fetch->gap.again_ms = mesh->now_ms + msy_backoff_ms(MSY_GAP_BACKOFF_MS_MIN, fetch->gap.count,
                                                        MSY_WANT_BACKOFF_MS_MAX);
    fetch->gap.count += 1;
    if (fetch->gap.count == 1) {
        fetch->gap.since_ms = mesh->now_ms;
        gap_ask_others(mesh, space);
    }
    msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
}

uint64_t msy_gap_wait_ms(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_channel *channel)
{
    const uint64_t since_ms = channel->fetch->gap.since_ms;
    const bool unknown = !msy_channel_is(channel, MSY_DIR_OUT) && !space->joining;
    uint64_t until_ms = since_ms + (unknown ? MSY_GAP_UNKNOWN_MS : 0);
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *other = NULL;
    while ((other = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        const struct msy_fetch_channel *fetch = other->fetch;
        if (fetch->gap.count > 0 || fetch->exhausted) {
            continue;
        }
        const bool moves =
            fetch->in_flight > 0 ||
            (other->fetching && link->moved_ms + MSY_WANT_PROGRESS_MS > mesh->now_ms);
        const uint64_t moved_ms = moves ? mesh->now_ms : fetch->progress_ms;
        const uint64_t its_ms = fetch->fruitless < MSY_GAP_STREAMS_MIN && moved_ms >= since_ms
                                    ? moved_ms + MSY_WANT_PROGRESS_MS
                                    : since_ms + MSY_GAP_OTHERS_MS;
        until_ms = its_ms > until_ms ? its_ms : until_ms;
    }
    return until_ms;
}
