/* SPDX-License-Identifier: Apache-2.0 */
/* The serving side of a parallel fetch (docs/internals/protocol.md, section 17). As the planner,
 * this node splits its stream into parts and announces them. It also sends the parts that a peer
 * requests, whichever node planned them. */
#include "sync/serve_parallel.h"

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/fetch_parallel.h"
#include "sync/serve.h"

/* Maximum number of stream segments queued on a channel. The first term allows one segment per
 * entry of a full version vector. The second term allows for twice the number of parts that a peer
 * may request at once. */
enum { PARTS_SPANS_MAX = MSY_PEER_TIPS_MAX + 2 * MSY_PULL_MAX * MSY_PART_ACTORS_MAX };

void msy_serve_parallel_free(struct msy_mesh *mesh, struct msy_channel *channel)
{
    if (channel->serve->parts != NULL) {
        msy_stream_fini(&channel->serve->parts->stream);
        msy_free(mesh->alloc, channel->serve->parts, sizeof *channel->serve->parts);
        channel->serve->parts = NULL;
    }
}

/* --- planning --------------------------------------------------------------------------------- */

/* Adds the stream's next change to the part in mesh->tips, and advances the stream. */
static meshsync_status parts_step(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  struct msy_stream *stream, uint64_t *bytes)
{
    const struct msy_stream_segment *segment = &stream->segments[0];
    const struct msy_tip *before = msy_vector_get(&mesh->tips, &segment->actor);
    struct msy_tip tip = {.actor = segment->actor, .seq = segment->next_seq};
    struct msy_record record;
    msy_put_be64(tip.hash, before != NULL ? msy_get_be64(before->hash) : tip.seq);
    meshsync_status status = msy_history_record_raw(txn, segment->next_lsn, &record);
    if (status == MESHSYNC_OK && !msy_record_full(&record)) {
        return MESHSYNC_E_NOT_FOUND; /* The change was compacted after planning started. */
    }
    if (status == MESHSYNC_OK) {
        *bytes += record.change.len + 4;
        status = msy_vector_raise(&mesh->tips, &tip);
    }
    return status == MESHSYNC_OK ? msy_stream_advance(stream, txn) : status;
}

/* Moves the next part from the stream into mesh->tips. The part is empty if the stream has
 * ended. */
static meshsync_status parts_cut(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_stream *stream, uint64_t *bytes)
{
    uint64_t bytes_good = mesh->offer.part_bytes > 0 ? mesh->offer.part_bytes : MSY_PART_BYTES;
    meshsync_status status = MESHSYNC_OK;
    *bytes = 0;
    msy_vector_reset(&mesh->tips);
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && stream->count > 0 && *bytes < bytes_good &&
           mesh->tips.count < MSY_PART_ACTORS_MAX) {
        msy_store_release(txn, mark);
        status = parts_step(mesh, txn, stream, bytes);
    }
    return status;
}

static void parts_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      const struct msy_channel *channel, uint64_t bytes)
{
    msy_session_wrote(mesh, link,
                      msy_message_put_tips(&link->plain, MSY_MESSAGE_PART, channel->ours, bytes,
                                           mesh->tips.tips, mesh->tips.count));
}

/* Sends an empty PART, which means that no more parts follow. */
static void parts_send_end(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           struct msy_channel *channel)
{
    msy_serve_parallel_free(mesh, channel);
    msy_vector_reset(&mesh->tips);
    parts_put(mesh, link, channel, 0);
}

void msy_serve_parallel_stop(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel)
{
    if (channel->serve->parts != NULL) {
        parts_send_end(mesh, link, channel);
    }
}

/* Returns true if we can split our stream into parts for a parallel fetch. We cannot if priorities
 * differ, the link is metered, or our log contains compacted changes. We also cannot if an actor
 * has forked, because nodes may then use different ids for the same branch. */
static bool parts_may(struct msy_mesh *mesh, struct msy_store_txn *txn,
                      const struct msy_mesh_link *link, const struct msy_channel *channel)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    bool mixed = space != NULL && space->serve->ranks.mixed && mesh->offer.part_bytes == 0;
    return space != NULL && !mixed && !msy_link_is_metered(mesh, link) && !msy_store_forked(txn) &&
           !msy_store_has_compacted(txn) && channel->serving && channel->serve->stream.count > 0;
}

/* Announces the next part of the channel's stream to the peer. Announcing the first part also stops
 * the ordinary stream. If all remaining changes fit in one part, the ordinary stream continues
 * instead. */
static meshsync_status parts_announce(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_mesh_link *link, struct msy_channel *channel)
{
    struct msy_serve_parallel *parts = channel->serve->parts;
    uint64_t bytes = 0;
    bool begins = !parts->begun;
    meshsync_status status = MESHSYNC_OK;
    if (begins && !parts_may(mesh, txn, link, channel)) {
        parts_send_end(mesh, link, channel);
        return MESHSYNC_OK;
    }
    if (begins) {
        parts->begun = true;
        status = msy_stream_copy(&parts->stream, &channel->serve->stream);
    }
    if (status == MESHSYNC_OK) {
        status = parts_cut(mesh, txn, &parts->stream, &bytes);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NOT_FOUND ||
        parts->stream.gap.seq != 0 ||
        (status == MESHSYNC_OK &&
         (mesh->tips.count == 0 || (begins && parts->stream.count == 0)))) {
        parts_send_end(mesh, link, channel); /* The ordinary stream reports any damage. */
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (begins) {
        channel->serve->stream.count = 0;
        channel->serve->stream.changes_left = 0;
        msy_vector_reset(&channel->serve->served);
    }
    parts->requested -= 1;
    parts_put(mesh, link, channel, bytes);
    return MESHSYNC_OK;
}

void msy_serve_parallel_turn(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_store_txn *txn = NULL;
    bool more = false;
    if (!link->serve->plans_parts || msy_session_backlog(link) >= MSY_SERVE_OUT_BYTES_LOW) {
        return;
    }
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    for (uint32_t i = 0; i < link->channels_count && link->state == MSY_LINK_LIVE; i++) {
        struct msy_channel *channel = link->channels[i];
        if (channel->serve->parts == NULL || channel->serve->parts->requested == 0) {
            continue;
        }
        if (!channel->serve->parts->begun && channel->serving &&
            (!channel->vector_known || channel->serve->unordered)) {
            more = true; /* We do not know yet what the peer lacks. */
            continue;
        }
        if (status == MESHSYNC_OK) {
            status = parts_announce(mesh, txn, link, channel);
        }
        if (channel->serve->parts != NULL && channel->serve->parts->requested > 0) {
            more = true;
            msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
        }
    }
    msy_store_abort(txn);
    link->serve->plans_parts = more;
    if (status != MESHSYNC_OK) {
        msy_mesh_link_close(mesh, link, status, "cannot plan parallel fetch");
    }
}

/* --- requests from the peer ------------------------------------------------------------------- */

meshsync_status msy_serve_parallel_on_share(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content)
{
    uint64_t numbers[2];
    struct msy_channel *channel = NULL;
    if (!msy_message_get_numbers(content, numbers, 2) || numbers[1] == 0 ||
        numbers[1] > MSY_PARTS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, numbers[0], MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    if (channel->serve->parts == NULL) {
        channel->serve->parts = msy_new(mesh->alloc, sizeof *channel->serve->parts);
        if (channel->serve->parts == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_stream_init(&channel->serve->parts->stream, mesh->alloc);
    }
    uint64_t owed = channel->serve->parts->requested + numbers[1];
    channel->serve->parts->requested = (uint32_t)msy_min_u64(owed, MSY_PARTS_MAX);
    link->serve->plans_parts = true;
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    return MESHSYNC_OK;
}

/* Sets *has if we can send all requested ranges of changes in full. *has is false if our log
 * contains compacted changes. It is also false if an actor has forked, because nodes may then use
 * different ids for the same branch. */
static meshsync_status parts_has(struct msy_store_txn *txn, uint32_t space, struct msy_tips spans,
                                 bool *has)
{
    struct msy_tip last;
    uint64_t lsn = 0;
    meshsync_status status = MESHSYNC_OK;
    *has = !msy_store_forked(txn) && !msy_store_has_compacted(txn);
    while (*has && status == MESHSYNC_OK && msy_tips_next(&spans, &last)) {
        uint64_t first = msy_get_be64(last.hash);
        if (first == 0 || first > last.seq) {
            return MESHSYNC_E_PROTOCOL;
        }
        status = msy_history_find(txn, space, &last.actor, last.seq, NULL, &lsn);
    }
    *has = *has && status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_serve_parallel_on_fetch(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content)
{
    struct msy_tips spans;
    struct msy_tip last;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    bool has = false;
    if (!msy_message_get_tips(content, &spans)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, spans.channel, MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    if (channel->serve->stream.count + spans.count > PARTS_SPANS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    channel->serve->heard_want = spans.number;
    channel->serving = true;
    link->serve->serves = true;
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = parts_has(txn, channel->space, spans, &has);
    }
    while (has && status == MESHSYNC_OK && msy_tips_next(&spans, &last)) {
        status = msy_stream_span(&channel->serve->stream, txn, channel->space, &last,
                                 msy_get_be64(last.hash));
    }
    msy_store_abort(txn);
    msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    return status;
}
