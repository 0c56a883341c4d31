/* SPDX-License-Identifier: Apache-2.0 */
/* Streams requested changes to peers in causal order, with one stream per channel
 * (docs/internals/protocol.md, section 7). Each link is served in turns. A turn is limited by the
 * peer's credit, the send backlog and a read budget. No store transaction outlives a turn. */
#include "sync/serve_catch_up.h"

#include "clock/hlc.h"
#include "peer/peer.h"
#include "secure/crypto.h"
#include "sync/compare_acks.h"
#include "sync/compare_vector_advertise.h"
#include "sync/pace_daily_quota.h"
#include "sync/pace_metered.h"
#include "sync/pace_rate_limit.h"
#include "sync/serve.h"
#include "sync/serve_compress.h"
#include "sync/serve_gaps.h"
#include "sync/serve_image.h"
#include "sync/serve_parallel.h"
#include "sync/serve_priority_scan.h"

/* Maximum flow-control credit that a peer may grant on one channel. */
#define MSY_CREDIT_BYTES_HELD_MAX (16u << 20)
/* Minimum interval between retransmissions of a change that the peer cannot apply yet, such as a
 * change with a future timestamp. */
#define MSY_SERVE_HELD_MS 600000
/* Number of bytes by which one link may get ahead of the others when links compete for the node's
 * rate limit. */
#define MSY_TURN_BYTES 65536u
/* Maximum number of bytes read from the store for one peer in one turn. */
#define MSY_SERVE_TURN_BYTES (256u << 10)

meshsync_status msy_serve_on_credit(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content)
{
    uint64_t numbers[2];
    struct msy_channel *channel = NULL;
    if (!msy_message_get_numbers(content, numbers, 2)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, numbers[0], MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    if (numbers[1] > MSY_CREDIT_BYTES_HELD_MAX ||
        channel->serve->credit + (int64_t)numbers[1] > (int64_t)MSY_CREDIT_BYTES_HELD_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    channel->serve->credit += (int64_t)numbers[1];
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    return MESHSYNC_OK;
}

/* Looks up a requested tip. If its hash was omitted, fills in the hash of our change with that
 * actor and seq. */
static meshsync_status serve_find(struct msy_store_txn *txn, uint32_t space, struct msy_tip *tip)
{
    struct msy_record record;
    uint64_t lsn = 0;
    bool nameless = msy_tip_lacks_hash(tip);
    meshsync_status status =
        msy_history_find(txn, space, &tip->actor, tip->seq, nameless ? NULL : tip->hash, &lsn);
    if (status != MESHSYNC_OK || !nameless) {
        return status;
    }
    status = msy_history_record_raw(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        memcpy(tip->hash, record.hash, sizeof tip->hash);
    }
    return status;
}

/* Sets *holds if we should not resend a requested change yet. This applies if we already sent the
 * change in this session, and its timestamp is too far in the future for the peer. Some peers keep
 * requesting such a change, so we limit how often we resend it. */
static meshsync_status serve_is_held_back(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                          const struct msy_channel *channel,
                                          const struct msy_tip *tip, bool *holds)
{
    const struct msy_tip *sent = msy_vector_get(&channel->sent, &tip->actor);
    struct msy_record record;
    uint64_t lsn = 0;
    *holds = false;
    if (sent == NULL || sent->seq < tip->seq) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_history_find(txn, channel->space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record_raw(txn, lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        meshsync_bytes header;
        meshsync_bytes body;
        const uint8_t *signature = NULL;
        status = msy_change_parse_header(record.change, &mesh->header, &header, &signature, &body);
    }
    *holds = status == MESHSYNC_OK &&
             msy_hlc_ms(mesh->header.hlc) > mesh->unix_ms + mesh->clock_ahead_ms_max;
    return MESHSYNC_OK; /* Damage is reported when the record is streamed. */
}

/* Collects in mesh->tips the requested tips that we have. Also resumes pushing the changes of each
 * device that wrote one of these tips. The request shows that no other node pushes that device's
 * changes to the peer. */
static meshsync_status serve_collect(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     struct msy_channel *channel, struct msy_tips *tips)
{
    struct msy_tip tip;
    const bool again = mesh->now_ms >= channel->serve->held_again_ms;
    meshsync_status status = MESHSYNC_OK;
    msy_vector_reset(&mesh->tips);
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    const bool withholds = space != NULL && space->serve->withholds;
    while (!withholds && status == MESHSYNC_OK && msy_tips_next(tips, &tip)) {
        struct msy_epoch epoch;
        bool holds = false;
        status = serve_find(txn, channel->space, &tip);
        if (status == MESHSYNC_OK) {
            status = serve_is_held_back(mesh, txn, channel, &tip, &holds);
        }
        channel->serve->held_again_ms =
            holds && again ? mesh->now_ms + MSY_SERVE_HELD_MS : channel->serve->held_again_ms;
        if (status == MESHSYNC_E_FORGOTTEN) {
            channel->serve->stream.gap = tip;
        }
        if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN || (holds && !again)) {
            status = MESHSYNC_OK;
            continue;
        }
        if (status == MESHSYNC_OK && channel->serve->pruned.count > 0) {
            status = msy_history_epoch(txn, channel->space, &tip.actor, &epoch);
            if (status == MESHSYNC_OK) {
                msy_pruned_drop(&channel->serve->pruned, epoch.device);
            }
        }
        if (status == MESHSYNC_OK) {
            status = msy_history_resolve_tip(txn, channel->space, &tip);
        }
        if (status == MESHSYNC_OK) {
            status = msy_vector_raise(&mesh->tips, &tip);
        }
        if (status == MESHSYNC_OK) {
            status = msy_vector_raise(&channel->serve->served, &tip);
        }
    }
    return status;
}

/* Schedules a new priority scan of the channel's stream. */
static void serve_reorder(struct msy_mesh_link *link, struct msy_channel *channel)
{
    channel->serve->order_due = true;
    link->serve->orders = true;
}

void msy_serve_urgent(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      struct msy_channel *channel)
{
    if (channel->serving) {
        serve_reorder(link, channel);
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    }
}

meshsync_status msy_serve_on_want(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content)
{
    struct msy_tips tips;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    if (!msy_message_get_tips(content, &tips)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, tips.channel, MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    channel->serve->heard_want = tips.number;
    channel->serve->lacks_cut = (tips.flags & MSY_WANT_LACKS_CUT) != 0;
    channel->serve->stream.gaps = msy_serve_gaps_mode(channel);
    msy_serve_parallel_free(mesh, channel); /* A WANT ends the peer's parallel fetch. */
    channel->serve->unordered = channel->serve->unordered || !channel->serving;
    channel->serving = true;
    link->serve->serves = true;
    serve_reorder(link, channel);
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = serve_collect(mesh, txn, channel, &tips);
    }
    if (status == MESHSYNC_OK && mesh->tips.count > 0) {
        channel->serve->stream.can_retry = true;
        channel->serve->stream.insists = true;
        status = msy_stream_plan(&channel->serve->stream, txn, channel->space, &channel->durable,
                                 mesh->tips.tips, mesh->tips.count);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        /* End the stream but keep the session, because we may need this peer to repair the damaged
         * record. */
        channel->serve->stream.count = 0;
        channel->serve->stream.changes_left = 0;
        status = MESHSYNC_OK;
    }
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    return status;
}

meshsync_status msy_serve_replan(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_link *link, struct msy_channel *channel)
{
    struct msy_serve_channel *serve = channel->serve;
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    if (serve->served.count == 0) {
        return MESHSYNC_OK; /* The stream holds only parts of a parallel fetch, which need no
                               replanning. */
    }
    serve->stream.count = 0;
    serve->stream.changes_left = 0;
    serve->stream.gap.seq = 0;
    serve->stream.gaps = msy_serve_gaps_mode(channel);
    serve->order_due = true;
    serve->unordered = true;
    return msy_stream_plan(&serve->stream, txn, channel->space, &channel->durable,
                           serve->served.tips, serve->served.count);
}

void msy_serve_stop(struct msy_mesh *mesh, struct msy_mesh_link *link, struct msy_channel *channel)
{
    msy_serve_order_free(mesh, channel);
    msy_serve_parallel_stop(mesh, link, channel);
    msy_vector_reset(&channel->serve->served);
    channel->serve->stream.count = 0;
    channel->serve->stream.changes_left = 0;
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
}

void msy_serve_swapped(struct msy_mesh *mesh, struct msy_store_txn *txn,
                       struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    space->serve->ranks.stale = true;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_OUT, &at, &link)) != NULL) {
        msy_serve_order_free(mesh, channel);
        msy_serve_parallel_stop(mesh, link, channel);
        channel->serve->stream.count = 0; /* The peer requests unfinished parts again. */
        channel->serve->stream.changes_left = 0;
        const meshsync_status status = msy_serve_replan(mesh, txn, link, channel);
        if (status != MESHSYNC_OK) {
            msy_mesh_link_close(mesh, link, status, "cannot send changes");
        }
    }
}

/* Extends the stream with the changes that were committed since it was planned, for the actors
 * already in the stream. Pushes can then continue where the stream ends, so a peer can catch up
 * with a busy writer. */
static meshsync_status serve_extend(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    struct msy_channel *channel)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    bool copied = false;
    meshsync_status status =
        space == NULL ? MESHSYNC_E_NOT_FOUND : msy_space_vector(mesh, txn, space);
    /* After a gap, later changes would only wait at the peer. */
    const uint32_t count = channel->serve->stream.gap.seq == 0 ? channel->serve->served.count : 0;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *served = &channel->serve->served.tips[i];
        const struct msy_tip *own = msy_vector_get(&space->vector, &served->actor);
        if (own == NULL || own->seq <= served->seq ||
            own->seq <= msy_channel_peer_seq(channel, &served->actor)) {
            continue;
        }
        if (!copied) {
            copied = true;
            status = msy_vector_copy(&mesh->tips, &channel->durable);
        }
        const struct msy_tip *sent = msy_vector_get(&channel->sent, &served->actor);
        if (status == MESHSYNC_OK) { /* Start after any changes that we have already pushed. */
            status = msy_vector_raise(&mesh->tips,
                                      sent != NULL && sent->seq > served->seq ? sent : served);
        }
        if (status == MESHSYNC_OK) {
            status =
                msy_stream_plan(&channel->serve->stream, txn, channel->space, &mesh->tips, own, 1);
        }
        if (status == MESHSYNC_OK) {
            status = msy_vector_raise(&channel->serve->served, own); /* Updates the entry in
                                                                        place. */
        }
    }
    return status;
}

static void serve_end(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      struct msy_channel *channel)
{
    const uint64_t numbers[3] = {channel->ours, channel->serve->heard_want, MSY_END_GAP};
    const bool gap = channel->serve->stream.gap.seq != 0;
    msy_fragments_stop(mesh, link, channel, MSY_MESSAGE_CHANGES);
    if (gap) {
        msy_serve_gap_ended(mesh, link, channel);
    }
    msy_serve_image_settle(mesh, link, channel, !gap && channel->serve->stream.count == 0);
    channel->serving = false;
    msy_serve_order_free(mesh, channel);
    msy_vector_reset(&channel->serve->served);
    msy_stream_fini(&channel->serve->stream);
    msy_stream_init(&channel->serve->stream, mesh->alloc);
    msy_session_numbers(mesh, link, MSY_MESSAGE_END, numbers, gap ? 3 : 2);
    if (channel->serve->parts != NULL) {
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    }
}

/* Verifies a record before it is sent, so that damage does not spread to peers. Skips computing the
 * hashes if the record's checksum was verified when it was read. */
meshsync_status msy_serve_check(struct msy_mesh *mesh, const struct msy_record *record,
                                const struct msy_tip *tip)
{
    if (msy_record_has_checksum(record)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_change_parse(&mesh->serve->served, record->change, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_change_check(&msy_hasher_default, &mesh->serve->served, record->hash,
                                  &mesh->serve->served_hashes);
    }
    if (status == MESHSYNC_OK &&
        (mesh->serve->served.header.seq != tip->seq ||
         !msy_actor_equal(&mesh->serve->served.header.actor, &tip->actor))) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY ? status
                                                                   : MESHSYNC_E_STORE_CORRUPT;
}

bool msy_serve_may(struct msy_mesh *mesh, struct msy_mesh_link *link,
                   enum msy_rate_class rate_class)
{
    return msy_quota_state(&mesh->serve->quota, mesh->unix_ms) == MESHSYNC_PAUSED_NOT &&
           msy_rate_may(&link->serve->rate, rate_class, mesh->now_ms) &&
           msy_rate_may(&mesh->serve->rate, rate_class, mesh->now_ms);
}

void msy_serve_spend(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t bytes)
{
    msy_rate_spend(&link->serve->rate, bytes);
    msy_rate_spend(&mesh->serve->rate, bytes);
    msy_quota_spend(&mesh->serve->quota, bytes, mesh->unix_ms);
    msy_pace_metered_spend(link, bytes);
    mesh->serve->rate_turn = mesh->serve->rate.bytes_per_s > 0 ? link->number : 0;
}

/* Schedules the link's next turn to send, at the time when the rate limits and the daily quota
 * allow it. The peer is not told of the delay. */
static void serve_wait(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    uint64_t peer_ms = msy_rate_at_ms(&link->serve->rate, mesh->now_ms);
    uint64_t total_ms = msy_rate_at_ms(&mesh->serve->rate, mesh->now_ms);
    uint64_t open_ms = mesh->now_ms + msy_quota_wait_ms(&mesh->serve->quota, mesh->unix_ms);
    mesh->stats.rate_waits += 1;
    link->serve->rate_waits = total_ms > peer_ms && total_ms > open_ms;
    total_ms = total_ms > peer_ms ? total_ms : peer_ms;
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, total_ms > open_ms ? total_ms : open_ms);
}

/* Returns true if the channel's stream can continue or end now. */
static bool serve_stream_ready(const struct msy_channel *channel)
{
    const struct msy_serve_channel *serve = channel->serve;
    /* Without the peer's vector, a gap is only a guess. */
    const bool guessed =
        serve->stream.gap.seq != 0 && !channel->vector_known && msy_channel_is(channel, MSY_DIR_IN);
    return channel->serving && !serve->unordered && !guessed &&
           (serve->credit > 0 || serve->stream.count == 0);
}

/* Returns the priority of the channel's next change or rows. An image has the highest priority of
 * any collection, because all later changes depend on it. */
static enum msy_rank serve_rank(struct msy_mesh *mesh, const struct msy_channel *channel)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (space == NULL || !space->serve->ranks.mixed) {
        return space == NULL ? MSY_RANK_BULK : space->serve->ranks.whole;
    }
    return serve_stream_ready(channel) ? msy_stream_rank(&channel->serve->stream)
                                       : msy_rank_highest(&space->serve->ranks);
}

static enum msy_rate_class serve_class(enum msy_rank rank)
{
    return rank == MSY_RANK_CRITICAL ? MSY_RATE_LIVE : MSY_RATE_BULK;
}

static void serve_account(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel, enum msy_rank rank, uint64_t bytes,
                          bool continues)
{
    msy_serve_spend(mesh, link, bytes);
    if (continues) { /* A message is one turn, so the others keep the share that they wait for. */
        channel->serve->turns.bytes[rank] += bytes;
        link->serve->turns.bytes[rank] += bytes;
        return;
    }
    msy_turns_spend(&link->serve->turns_all, &channel->serve->turns, rank, bytes);
    msy_turns_spend(&mesh->serve->turns_all, &link->serve->turns, rank, bytes);
}

/* Advances the stream past a change that has been sent. `hash` is NULL if the peer may have had to
 * drop the change, which must then still be announced. */
static meshsync_status serve_advance(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     struct msy_channel *channel, const uint8_t *hash, size_t len)
{
    struct msy_stream *stream = &channel->serve->stream;
    struct msy_tip tip = {.actor = stream->segments[0].actor, .seq = stream->segments[0].next_seq};
    meshsync_status status = MESHSYNC_OK;
    if (hash != NULL) {
        memcpy(tip.hash, hash, sizeof tip.hash);
        status = msy_acks_raise(txn, channel->space, &channel->sent, &tip);
    }
    channel->serve->credit -= (int64_t)len + 4;
    mesh->stats.changes_out += 1;
    return status == MESHSYNC_OK ? msy_stream_advance(stream, txn) : status;
}

static meshsync_status serve_fragment(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_mesh_link *link, struct msy_channel *channel,
                                      uint64_t *bytes)
{
    const struct msy_outgoing *out = channel->serve->outgoing;
    const enum msy_rank rank = serve_rank(mesh, channel);
    const bool continues = !out->next.first;
    meshsync_status status =
        msy_fragments_next(link, channel, msy_serve_batch_bytes(mesh, link, rank), bytes);
    serve_account(mesh, link, channel, rank, *bytes, continues);
    if (status == MESHSYNC_E_END) {
        const bool resumed = msy_get_be32(out->next.skipped.len) > 0;
        status =
            serve_advance(mesh, txn, channel, resumed ? NULL : out->hash, out->next.payload_len);
        msy_fragments_free(mesh, channel);
    }
    return status;
}

/* Makes the stream's next record the channel's outgoing message. */
static meshsync_status serve_start_fragments(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                             struct msy_channel *channel, uint32_t flags,
                                             const struct msy_record *record)
{
    const size_t start = link->plain.len;
    meshsync_status status = msy_message_begin_changes(&link->plain, channel->ours, flags);
    status = status == MESHSYNC_OK ? msy_message_put_change(&link->plain, start, record->change)
                                   : status;
    if (status != MESHSYNC_OK) {
        link->plain.len = start;
        return status;
    }
    status = msy_fragments_start(mesh, link, channel, start, record->change.len);
    if (status == MESHSYNC_OK) {
        channel->serve->outgoing->lsn = channel->serve->stream.segments[0].next_lsn;
        memcpy(channel->serve->outgoing->hash, record->hash, MSY_CHANGE_HASH_BYTES);
    }
    return status;
}

/* Sends the stream's next record, or a fragment of it. */
static meshsync_status serve_record(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                    struct msy_mesh_link *link, struct msy_channel *channel,
                                    uint64_t *bytes)
{
    enum msy_rank rank = serve_rank(mesh, channel);
    uint64_t lsn = 0;
    struct msy_record record;
    struct msy_tip tip;
    if (channel->serve->outgoing != NULL &&
        channel->serve->outgoing->lsn == channel->serve->stream.segments[0].next_lsn) {
        return serve_fragment(mesh, txn, link, channel, bytes);
    }
    meshsync_status status = msy_stream_peek(&channel->serve->stream, txn, &lsn, &record);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_FORGOTTEN) {
        return status;
    }
    if (status != MESHSYNC_OK || !msy_serve_can_stream(mesh, txn, channel, lsn, &record)) {
        msy_serve_skip_chain(txn, channel, status == MESHSYNC_OK ? &record : NULL);
        *bytes = MSY_MESSAGE_HEAD_BYTES;
        return MESHSYNC_OK;
    }
    const uint32_t trimmed = msy_record_full(&record) ? 0 : MSY_CHANGES_TRIMMED;
    tip.actor = channel->serve->stream.segments[0].actor;
    tip.seq = channel->serve->stream.segments[0].next_seq;
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    *bytes = record.change.len + 4;
    struct msy_tip real = tip;
    status = msy_history_actor(txn, channel->space, &tip.actor, &real.actor);
    if (status == MESHSYNC_OK) {
        status = msy_serve_check(mesh, &record, &real);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t flags = MSY_CHANGES_STREAM | MSY_CHANGES_DURABLE | trimmed;
    if (msy_fragments_needed(record.change.len, msy_pace_metered_room(mesh, link, rank)) ||
        msy_fragments_begun(channel, MSY_MESSAGE_CHANGES, record.change)) {
        status = serve_start_fragments(mesh, link, channel, flags, &record);
        return status == MESHSYNC_OK ? serve_fragment(mesh, txn, link, channel, bytes) : status;
    }
    status = msy_session_change(link, channel, flags, record.change);
    if (status == MESHSYNC_OK) {
        serve_account(mesh, link, channel, rank, *bytes, false);
        status = serve_advance(mesh, txn, channel, record.hash, record.change.len);
    }
    return status;
}

/* Returns true if the stream has a gap that a snapshot will fill. The rest would be wasted. */
static bool serve_is_futile(const struct msy_channel *channel)
{
    return channel->serve->stream.gap.seq != 0 && channel->serve->lacks_cut;
}

/* Returns true if the channel's next message carries changes or rows, which limits apply to. */
static bool serve_has_data(const struct msy_channel *channel)
{
    return !serve_stream_ready(channel) ||
           (channel->serve->stream.count > 0 && !serve_is_futile(channel));
}

/* Sends about one message's worth of a stream or image. Subtracts the bytes read from *left. */
static meshsync_status serve_channel(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     struct msy_mesh_link *link, struct msy_channel *channel,
                                     uint64_t *left)
{
    uint64_t sent_bytes = 0;
    enum msy_rank rank = serve_rank(mesh, channel);
    meshsync_status status = MESHSYNC_OK;
    if (!serve_stream_ready(channel)) {
        const bool continues = channel->serve->outgoing != NULL;
        status = msy_serve_image_rows(mesh, txn, link, channel, rank, &sent_bytes);
        serve_account(mesh, link, channel, rank, sent_bytes, continues);
        *left -= msy_min_u64(sent_bytes, *left);
        return status;
    }
    while (status == MESHSYNC_OK && sent_bytes < MSY_CHANGES_BYTES_TARGET && *left != 0) {
        uint64_t bytes = 0;
        if (!serve_stream_ready(channel)) {
            return MESHSYNC_OK;
        }
        if (serve_is_futile(channel)) {
            serve_end(mesh, link, channel);
            return MESHSYNC_OK;
        }
        if (channel->serve->stream.count == 0) {
            status = serve_extend(mesh, txn, channel);
            if (status == MESHSYNC_OK && channel->serve->stream.count == 0) {
                serve_end(mesh, link, channel);
                return MESHSYNC_OK;
            }
            continue;
        }
        if (channel->serve->credit <= 0 || serve_rank(mesh, channel) != rank ||
            !msy_pace_metered_may(mesh, link, rank) ||
            !msy_serve_may(mesh, link, serve_class(rank))) {
            return MESHSYNC_OK;
        }
        /* The next change must not begin in the turn of a fragmented one. */
        sent_bytes = channel->serve->outgoing != NULL ? MSY_CHANGES_BYTES_TARGET : sent_bytes;
        status = serve_record(mesh, txn, link, channel, &bytes);
        sent_bytes += bytes;
        *left -= bytes < *left ? bytes : *left;
    }
    return status;
}

static bool serve_ready(const struct msy_channel *channel)
{
    return msy_channel_is(channel, MSY_DIR_OUT) &&
           (serve_stream_ready(channel) ||
            (channel->serve->image.active && channel->serve->credit > 0));
}

/* Returns the channel to serve next, or NULL. The highest priority goes first. Within a priority,
 * the channel that has sent the fewest bytes goes first. */
static struct msy_channel *serve_next(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      enum msy_rank *rank)
{
    struct msy_channel *best = NULL;
    uint64_t best_got = 0;
    uint32_t best_at = 0;
    struct msy_channel *begun = link->serve->fragmenting;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        uint32_t at = (link->serve->serve_next + i) % link->channels_count;
        struct msy_channel *channel = link->channels[at];
        if (!serve_ready(channel)) {
            continue;
        }
        enum msy_rank channel_rank = serve_rank(mesh, channel);
        uint64_t got = msy_turns_got(&link->serve->turns_all, &channel->serve->turns, channel_rank);
        if (best == NULL || channel_rank < *rank || (channel_rank == *rank && got < best_got)) {
            best = channel;
            best_got = got;
            best_at = at;
            *rank = channel_rank;
        }
        if (!mesh->serve->ranked && got == link->serve->turns_all.bytes[channel_rank]) {
            break; /* No other channel has sent less or has a higher priority. */
        }
    }
    if (begun != NULL && begun->serve->outgoing != NULL && serve_ready(begun) &&
        serve_rank(mesh, begun) == *rank) {
        return begun; /* Only a higher priority interrupts a message. */
    }
    link->serve->serve_next = best_at + 1;
    return best;
}

/* Returns true if another link that is waiting for the node's rate limit should go first. */
static bool serve_yields(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                         enum msy_rank rank)
{
    uint64_t got = msy_turns_got(&mesh->serve->turns_all, &link->serve->turns, rank);
    for (uint32_t i = 0; i < mesh->links_count && mesh->serve->rate.bytes_per_s > 0; i++) {
        const struct msy_mesh_link *other = mesh->links[i];
        if (other == link || other->state != MSY_LINK_LIVE || !other->serve->rate_waits) {
            continue;
        }
        uint64_t others = msy_turns_got(&mesh->serve->turns_all, &other->serve->turns, rank);
        if (other->serve->rate_rank < rank ||
            (other->serve->rate_rank == rank && others + MSY_TURN_BYTES < got)) {
            return true;
        }
    }
    return false;
}

/* Runs one step of the link's priority scans. Returns when to continue, or MSY_NEVER. */
static uint64_t serve_scan(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_store_txn *txn = NULL;
    uint64_t next_ms = MSY_NEVER;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    for (uint32_t i = 0; i < link->channels_count; i++) {
        struct msy_channel *channel = link->channels[i];
        struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (!channel->serve->order_due && channel->serve->order == NULL) {
            continue;
        }
        if (status != MESHSYNC_OK || space == NULL || !channel->serving) {
            msy_serve_order_free(mesh, channel);
            continue;
        }
        next_ms = msy_min_u64(next_ms, msy_serve_order_scan(mesh, txn, space, channel));
    }
    msy_store_abort(txn);
    return next_ms;
}

static void serve_failed(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel, meshsync_status status)
{
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        msy_effect_alarm(mesh, link, channel->space,
                         "cannot send a damaged log record to a peer until it is repaired");
        serve_end(mesh, link, channel);
        return;
    }
    msy_mesh_link_close(mesh, link, status, "cannot send changes");
}

/* Recomputes the link's flags that say whether any channel has work. With many spaces, there is
 * usually no work, and the flags avoid a loop over all channels. */
static void serve_channels(struct msy_mesh_link *link)
{
    bool serves = false;
    for (uint32_t i = 0; i < link->channels_count && link->serve->serves; i++) {
        const struct msy_channel *channel = link->channels[i];
        link->serve->orders = link->serve->orders || channel->serve->order_due;
        serves = serves || channel->serving || channel->serve->image.active;
    }
    link->serve->serves = serves;
}

/* Returns true if a change of this priority may be sent now. Otherwise schedules the link's next
 * turn. */
static bool serve_may_send(struct msy_mesh *mesh, struct msy_mesh_link *link, enum msy_rank rank)
{
    if (!msy_serve_may(mesh, link, serve_class(rank))) {
        link->serve->rate_rank = rank;
        serve_wait(mesh, link);
        return false;
    }
    if (serve_yields(mesh, link, rank)) {
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms + 1);
        return false;
    }
    return true;
}

/* Returns true if this step's output may still be compressed. Bytes saved by compression are
 * refunded to the metering budget. */
static bool serve_packs(const struct msy_mesh_link *link)
{
    return msy_pack_is_enabled(link) && link->changes_end > 0;
}

/* Ends the stream or download. The peer asks again when it has a new budget. */
static void serve_over_budget(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              struct msy_channel *channel)
{
    msy_pace_metered_cut(link);
    if (serve_stream_ready(channel)) {
        serve_end(mesh, link, channel);
    } else {
        msy_serve_image_abort(mesh, link, channel, MSY_IMAGE_STATUS_METERED);
    }
}

/* A change that is nearly sent is finished, so that its successors can be pushed. */
static bool serve_has_room(const struct msy_mesh_link *link)
{
    const struct msy_channel *begun = link->serve->fragmenting;
    const struct msy_outgoing *out = begun != NULL ? begun->serve->outgoing : NULL;
    const uint64_t backlog = msy_session_backlog(link);
    return backlog < MSY_SERVE_OUT_BYTES_LOW ||
           (out != NULL &&
            backlog + out->next.payload_len - out->at < 2ull * MSY_SERVE_OUT_BYTES_LOW);
}

void msy_serve_turn(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_store_txn *txn = NULL;
    uint64_t left = MSY_SERVE_TURN_BYTES;
    enum msy_rank rank = MSY_RANK_BULK;
    link->serve->rate_waits = false;
    msy_advertise_vectors(mesh, link);
    serve_channels(link);
    if (link->serve->orders) {
        uint64_t look_ms = serve_scan(mesh, link);
        link->serve->orders = look_ms != MSY_NEVER;
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, look_ms);
    }
    msy_serve_parallel_turn(mesh, link);
    while (left > 0 && link->serve->serves && link->state == MSY_LINK_LIVE &&
           serve_has_room(link)) {
        struct msy_channel *channel = serve_next(mesh, link, &rank);
        if (channel != NULL && serve_has_data(channel) && !msy_pace_metered_may(mesh, link, rank)) {
            if (serve_packs(link)) {
                msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
                break;
            }
            serve_over_budget(mesh, link, channel);
            continue;
        }
        if (channel == NULL || (serve_has_data(channel) && !serve_may_send(mesh, link, rank))) {
            break;
        }
        meshsync_status status =
            txn == NULL ? msy_store_begin(mesh->store, MSY_TXN_READ, &txn) : MESHSYNC_OK;
        if (status == MESHSYNC_OK) {
            msy_store_release(txn, 0);
            status = serve_channel(mesh, txn, link, channel, &left);
        }
        if (status != MESHSYNC_OK) {
            serve_failed(mesh, link, channel, status);
        }
    }
    msy_store_abort(txn);
    if (link->state == MSY_LINK_LIVE && left == 0 && serve_has_room(link)) {
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    }
}

uint32_t msy_serve_first_link(const struct msy_mesh *mesh)
{
    uint32_t turn = mesh->serve->rate_turn;
    uint32_t first = 0;
    while (turn != 0 && first < mesh->links_count && mesh->links[first]->number <= turn) {
        first += 1;
    }
    return first < mesh->links_count ? first : 0;
}

struct msy_vector *msy_serve_served(const struct msy_channel *channel)
{
    return &channel->serve->served;
}

void msy_serve_get_stats(const struct msy_mesh *mesh, struct msy_mesh_stats *stats)
{
    stats->day_bytes_out = mesh->serve->quota.spent_bytes;
    stats->paused = (uint64_t)msy_quota_state(&mesh->serve->quota, mesh->unix_ms);
}
