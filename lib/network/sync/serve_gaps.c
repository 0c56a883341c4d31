/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which changes a stream cannot carry. */
#include "sync/serve_gaps.h"

#include "sync/serve.h"

enum msy_stream_gaps msy_serve_gaps_mode(const struct msy_channel *channel)
{
    /* A peer that does not know this device hides its vector. It may well have all that we have
     * discarded, unless it says otherwise. */
    return channel->vector_known || channel->serve->lacks_cut ? MSY_GAPS_CUT : MSY_GAPS_SKIP;
}

/* True if the peer can get the stream's next change with a snapshot that we hold. */
static bool gaps_in_snapshot(struct msy_store_txn *txn, const struct msy_channel *channel,
                             const struct msy_record *record)
{
    const struct msy_stream *stream = &channel->serve->stream;
    struct msy_tip tip = {.actor = stream->segments[0].actor, .seq = stream->segments[0].next_seq};
    bool sealed = false;
    memcpy(tip.hash, record->hash, sizeof tip.hash);
    return msy_pins_sealed(txn, channel->space, &tip, &sealed) == MESHSYNC_OK && sealed;
}

bool msy_serve_can_stream(struct msy_mesh *mesh, struct msy_store_txn *txn,
                          const struct msy_channel *channel, uint64_t lsn,
                          const struct msy_record *record)
{
    if (msy_record_full(record)) {
        return true;
    }
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    return !msy_record_lacks_ops(record) && space != NULL &&
           (msy_space_trusts(mesh, txn, space, mesh->device) ||
            (channel->peer_incomplete && !gaps_in_snapshot(txn, channel, record))) &&
           msy_unproven_check(txn, space->id, lsn) == MESHSYNC_OK;
}

void msy_serve_skip_chain(struct msy_store_txn *txn, struct msy_channel *channel,
                          const struct msy_record *record)
{
    struct msy_stream *stream = &channel->serve->stream;
    if (stream->gap.seq == 0) {
        stream->gap = (struct msy_tip){.actor = stream->segments[0].actor,
                                       .seq = stream->segments[0].next_seq};
        channel->serve->withheld = record != NULL && !msy_record_lacks_ops(record) &&
                                   !gaps_in_snapshot(txn, channel, record);
    }
    msy_stream_cut(stream);
}

void msy_serve_gap_ended(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                         struct msy_channel *channel)
{
    struct msy_serve_channel *serve = channel->serve;
    if (!serve->cut && serve->withheld) {
        msy_mesh_log(mesh, MSY_LOG_WARN, link, channel->space,
                     "link %u: the peer cannot catch up in space %u from here: it lacks changes "
                     "that were compacted or erased here, and it accepts erased changes only from "
                     "a device that may delete",
                     link->number, channel->space);
    }
    serve->cut = true;
    serve->withheld = false;
}
