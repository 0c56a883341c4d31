/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which changes a stream cannot carry, and deals with peers that cannot install a snapshot
 * instead. */
#include "sync/serve_gaps.h"

#include "sync/compare_acks.h"
#include "sync/compare_vector_advertise.h"
#include "sync/fetch_submit.h"
#include "sync/serve.h"

/* A session with a peer that cannot be served lasts this much longer, so that we get its
 * changes. The time doubles with each session, because the peer redials at once. */
#define MSY_OUTDATED_LINGER_MS 1000u
#define MSY_OUTDATED_LINGER_MS_MAX 600000u

static bool gaps_installs(const struct msy_mesh_link *link)
{
    return (link->features & MSY_FEATURE_SNAPSHOTS) != 0;
}

enum msy_stream_gaps msy_serve_gaps_mode(const struct msy_mesh_link *link,
                                         const struct msy_channel *channel)
{
    /* A peer that does not know this device hides its vector. It may well have all that we have
     * discarded, unless it says otherwise or, being too old to say so, is still joining. */
    const bool lacks = gaps_installs(link) ? channel->serve->lacks_cut : channel->has_invite;
    return channel->vector_known || lacks ? MSY_GAPS_CUT : MSY_GAPS_SKIP;
}

/* True if the peer can get the stream's next change with a snapshot that we hold. */
static bool gaps_in_snapshot(struct msy_store_txn *txn, const struct msy_mesh_link *link,
                             const struct msy_channel *channel, const struct msy_record *record)
{
    const struct msy_stream *stream = &channel->serve->stream;
    struct msy_tip tip = {.actor = stream->segments[0].actor, .seq = stream->segments[0].next_seq};
    bool sealed = false;
    memcpy(tip.hash, record->hash, sizeof tip.hash);
    return gaps_installs(link) &&
           msy_pins_sealed(txn, channel->space, &tip, &sealed) == MESHSYNC_OK && sealed;
}

bool msy_serve_can_stream(struct msy_mesh *mesh, struct msy_store_txn *txn,
                          const struct msy_mesh_link *link, const struct msy_channel *channel,
                          uint64_t lsn, const struct msy_record *record)
{
    if (msy_record_full(record)) {
        return true;
    }
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    return !msy_record_lacks_ops(record) && (link->features & MSY_FEATURE_TRIMMED) != 0 &&
           space != NULL &&
           (msy_space_trusts(mesh, txn, space, mesh->device) ||
            (channel->peer_incomplete && !gaps_in_snapshot(txn, link, channel, record))) &&
           msy_unproven_check(txn, space->id, lsn) == MESHSYNC_OK;
}

void msy_serve_skip_chain(struct msy_store_txn *txn, const struct msy_mesh_link *link,
                          struct msy_channel *channel, const struct msy_record *record)
{
    struct msy_stream *stream = &channel->serve->stream;
    if (stream->gap.seq == 0) {
        stream->gap = (struct msy_tip){.actor = stream->segments[0].actor,
                                       .seq = stream->segments[0].next_seq};
        channel->serve->withheld = record != NULL && !msy_record_lacks_ops(record) &&
                                   (link->features & MSY_FEATURE_TRIMMED) != 0 &&
                                   !gaps_in_snapshot(txn, link, channel, record);
    }
    msy_stream_cut(stream);
}

void msy_serve_gap_ended(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel)
{
    struct msy_serve_channel *serve = channel->serve;
    const bool outdated = !gaps_installs(link) && !serve->withheld;
    if (!serve->cut && (outdated || serve->withheld)) {
        msy_mesh_log(mesh, MSY_LOG_WARN, link, channel->space,
                     "link %u: the peer cannot catch up in space %u from here: it lacks changes "
                     "that were compacted or erased here, and %s",
                     link->number, channel->space,
                     outdated ? "the peer needs an update, unless another node still has them"
                              : "it accepts erased changes only from a device that may delete");
    }
    serve->cut = true;
    serve->withheld = false;
    if (outdated) {
        msy_acks_peer_lacks(mesh, link, channel->space, &serve->stream.gap);
    }
    if (outdated && link->serve->close_at_ms == 0) {
        link->serve->close_at_ms = mesh->now_ms + msy_backoff_ms(MSY_OUTDATED_LINGER_MS,
                                                                 msy_acks_count_closing(mesh, link),
                                                                 MSY_OUTDATED_LINGER_MS_MAX);
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, link->serve->close_at_ms);
    }
}

void msy_serve_gaps_turn(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_serve_link *serve = link->serve;
    if (serve->close_at_ms != 0 && serve->close_at_ms <= mesh->now_ms) {
        bool served = link->channels_count == 0;
        bool busy = false;
        for (uint32_t i = 0; i < link->channels_count && !served; i++) {
            const struct msy_channel *channel = link->channels[i];
            served = !msy_acks_is_stranded(mesh, link, channel->space);
            busy = busy || channel->fetching || !msy_submit_is_idle(channel) ||
                   (msy_channel_is(channel, MSY_DIR_IN) && !channel->vector_known);
        }
        serve->close_at_ms = busy && !served ? mesh->now_ms + MSY_OUTDATED_LINGER_MS : 0;
        if (!busy && !served) {
            msy_advertise_flush(mesh, link);
            msy_mesh_link_close(mesh, link, MESHSYNC_E_FORGOTTEN,
                                "peer needs an update: it lacks changes that were compacted");
        }
    }
    if (serve->close_at_ms != 0) {
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, serve->close_at_ms);
    }
}

bool msy_serve_is_lost(const struct msy_mesh_link *link, const struct msy_channel *channel,
                       const struct msy_tip *tip)
{
    /* A peer that installs snapshots backs off by itself, and needs the changes again later. */
    const struct msy_tip *sent = channel->serve->cut && !gaps_installs(link)
                                     ? msy_vector_get(&channel->sent, &tip->actor)
                                     : NULL;
    const struct msy_tip *acked =
        sent != NULL ? msy_vector_get(&channel->durable, &tip->actor) : NULL;
    return sent != NULL && (acked == NULL || acked->seq < sent->seq);
}
