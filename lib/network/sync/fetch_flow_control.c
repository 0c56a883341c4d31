/* SPDX-License-Identifier: Apache-2.0 */
/* Returns flow-control credit to a streaming peer, and grows the window during a long catch-up. */
#include "sync/fetch_flow_control.h"

#include "peer/peer.h"
#include "sync/fetch.h"

meshsync_status msy_want_put_credit(struct msy_mesh_link *link, struct msy_channel *channel)
{
    const uint64_t numbers[2] = {channel->ours, channel->fetch->credit_due};
    channel->fetch->fetch_credit += (int64_t)channel->fetch->credit_due;
    channel->fetch->credit_due = 0;
    return msy_message_put_numbers(&link->plain, MSY_MESSAGE_CREDIT, numbers, 2);
}

meshsync_status msy_want_open_window(struct msy_mesh_link *link, struct msy_channel *channel)
{
    if (channel->fetch->window > 0) {
        return MESHSYNC_OK;
    }
    channel->fetch->window = MSY_STREAM_CREDIT_BYTES;
    channel->fetch->credit_due = MSY_STREAM_CREDIT_BYTES;
    return msy_want_put_credit(link, channel);
}

/* Doubles the flow-control window each time a full window has been processed, so that a long
 * catch-up uses larger batches. Larger batches are cheaper: in a large store, even a small commit
 * writes many pages. A larger window also hides long round trips. */
static void want_grow_window(struct msy_channel *channel, uint64_t bytes)
{
    channel->fetch->processed += bytes;
    if (channel->fetch->processed >= channel->fetch->window &&
        channel->fetch->window < MSY_STREAM_CREDIT_BYTES_MAX) {
        channel->fetch->credit_due += channel->fetch->window;
        channel->fetch->window *= 2;
        channel->fetch->processed = 0;
    }
}

void msy_want_widen_window(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           struct msy_channel *channel, uint64_t bytes)
{
    const struct msy_fetch_channel *fetch = channel->fetch;
    const uint64_t wanted = msy_min_u64(2 * bytes, MSY_STREAM_CREDIT_BYTES_MAX);
    if (fetch->window == 0 || fetch->window >= wanted) {
        return;
    }
    while (fetch->window < wanted) {
        want_grow_window(channel, fetch->window);
    }
    msy_session_wrote(mesh, link, msy_want_put_credit(link, channel));
}

void msy_want_batch_done(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel, uint64_t bytes)
{
    if (!msy_channel_is(channel, MSY_DIR_IN) || channel->fetch->in_flight == 0) {
        return;
    }
    channel->fetch->in_flight -= 1;
    channel->fetch->credit_due += bytes;
    channel->fetch->progress_ms = mesh->now_ms;
    want_grow_window(channel, bytes);
    if (channel->fetch->credit_due >= channel->fetch->window / 4 ||
        channel->fetch->in_flight == 0) {
        msy_session_wrote(mesh, link, msy_want_put_credit(link, channel));
    }
}
