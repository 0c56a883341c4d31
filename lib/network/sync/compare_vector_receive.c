/* SPDX-License-Identifier: Apache-2.0 */
/* Requests a peer's full version vector, and processes its VECTOR and NOTE messages
 * (docs/internals/protocol.md, sections 6 and 8). */
#include "sync/compare_vector_receive.h"

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_sketch_local.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_prune.h"
#include "sync/fetch_site.h"
#include "sync/pace_metered.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_image.h"

/* --- requests --------------------------------------------------------------------------------- */

meshsync_status msy_learn_put_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  struct msy_channel *channel, enum msy_ask_level level)
{
    const uint64_t numbers[2] = {channel->ours, level};
    size_t start = link->plain.len;
    msy_mesh_link_touch(mesh, link);
    if (!channel->has_ours) {
        return MESHSYNC_E_INTERNAL; /* Unreachable: we send OPEN as soon as a space is listed. */
    }
    msy_learn_move(channel, level == MSY_ASK_LEVEL_SINCE ? MSY_LEARN_SINCE : MSY_LEARN_ASKED);
    meshsync_status status = msy_message_put_numbers(&link->plain, MSY_MESSAGE_ASK, numbers, 2);
    mesh->stats.clock_bytes_out += link->plain.len - start;
    return status;
}

meshsync_status msy_learn_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              struct msy_channel *channel)
{
    msy_sketching_free(mesh, &channel->compare->learn.seeking);
    mesh->stats.clocks_asked += 1;
    return msy_learn_put_ask(mesh, link, channel, MSY_ASK_LEVEL_VECTOR);
}

meshsync_status msy_learn_stop_waiting(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       struct msy_channel *channel)
{
    return channel->compare->learn.state == MSY_LEARN_WAITS ? msy_learn_ask(mesh, link, channel)
                                                            : MESHSYNC_OK;
}

/* --- receiving -------------------------------------------------------------------------------- */

/*
 * Returns how long to wait for an announced change to be pushed before we request it. The wait
 * includes jitter, because many nodes hear of a change at about the same time. One node then
 * requests the change first and forwards it to the others. The jitter depends only on the node and
 * the change, so repeated announcements get the same jitter.
 */
static uint64_t learn_push_wait_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                   const struct msy_tip *tip)
{
    uint64_t jitter = tip->hash[0] ^ mesh->device[0]; /* 0 to 255. */
    uint64_t wait_ms = 2 * link->rtt_us / 1000;
    wait_ms = wait_ms < MSY_PUSH_WAIT_MS_MIN ? MSY_PUSH_WAIT_MS_MIN : wait_ms;
    wait_ms = msy_min_u64(wait_ms, MSY_PUSH_WAIT_MS_MAX);
    return wait_ms + wait_ms * MSY_PUSH_WAIT_SPREAD * jitter / 256;
}

static meshsync_status learn_take(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  const struct msy_mesh_link *link, struct msy_channel *channel,
                                  struct msy_mesh_space *space, const struct msy_tip *tip)
{
    /* Redundant entries for earlier epochs are dropped only after the first full vector has
     * arrived. */
    meshsync_status status = channel->vector_known
                                 ? msy_acks_raise(txn, space->number, &channel->durable, tip)
                                 : msy_vector_raise(&channel->durable, tip);
    if (status == MESHSYNC_OK && channel->durable.count > MSY_PEER_TIPS_MAX) {
        status = MESHSYNC_E_LIMIT;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_tip *own = msy_vector_get(&space->vector, &tip->actor);
    bool soon =
        !channel->vector_known || msy_pace_metered_is_round(mesh, link) ||
        msy_site_withholds(channel) ||
        ((own == NULL || own->seq < tip->seq) && !msy_prune_expects_push(mesh, txn, space, tip));
    uint64_t at_ms = soon ? mesh->now_ms : mesh->now_ms + learn_push_wait_ms(mesh, link, tip);
    return msy_want_add(mesh, txn, space, tip, at_ms, false);
}

meshsync_status msy_learn_complete(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_link *link, struct msy_channel *channel,
                                   const struct msy_mesh_space *space)
{
    msy_learn_move(channel, MSY_LEARN_KNOWN);
    msy_site_heard(mesh, space, link, channel);
    msy_sketching_free(mesh, &channel->compare->learn.seeking);
    msy_acks_uncache(mesh, link, space->number);
    meshsync_status status = msy_history_resolve_vector(txn, space->number, &channel->durable);
    return status == MESHSYNC_OK && channel->serving ? msy_serve_replan(mesh, txn, link, channel)
                                                     : status;
}

void msy_learn_updated(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    mesh->acked = true;
    msy_want_update_status(mesh, space);
    msy_space_wake(mesh, space, &space->digest_at_ms, mesh->now_ms + MSY_DIGEST_MS);
}

/* Starts receiving the peer's full vector. Discards the tips from the peer's earlier NOTE
 * messages. */
static void learn_begin(struct msy_channel *channel)
{
    if (!channel->vector_known && channel->compare->learn.state != MSY_LEARN_PARTIAL) {
        msy_learn_move(channel, MSY_LEARN_PARTIAL);
        msy_vector_reset(&channel->durable);
    }
}

static meshsync_status learn_on_tips(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     enum msy_message_type type, meshsync_bytes content)
{
    struct msy_tips tips;
    struct msy_tip tip;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    if (!msy_message_get_tips(content, &tips) || tips.number > 1) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, tips.channel, MSY_DIR_IN, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (space == NULL ||
        (type == MSY_MESSAGE_NOTE && channel->compare->learn.state == MSY_LEARN_NEW)) {
        return space == NULL ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
    }
    if (type == MSY_MESSAGE_VECTOR) {
        channel->compare->learn.assumed = false;
        learn_begin(channel);
    }
    msy_pace_metered_resume(link);
    channel->compare->advertised_ms = mesh->now_ms;
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_vector(mesh, txn, space);
    }
    while (status == MESHSYNC_OK && msy_tips_next(&tips, &tip)) {
        status = msy_history_resolve_tip(txn, space->number, &tip);
        if (status == MESHSYNC_OK) {
            status = learn_take(mesh, txn, link, channel, space, &tip);
        }
    }
    if (status == MESHSYNC_OK && type == MSY_MESSAGE_VECTOR && tips.number == 0 &&
        !channel->vector_known) {
        status = msy_learn_complete(mesh, txn, link, channel, space);
    }
    msy_store_abort(txn);
    if (status == MESHSYNC_OK) {
        msy_site_heard(mesh, space, link, channel);
        msy_serve_image_settle(mesh, link, channel, false);
        msy_learn_updated(mesh, space);
    }
    return status;
}

meshsync_status msy_learn_on_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content)
{
    return learn_on_tips(mesh, link, MSY_MESSAGE_VECTOR, content);
}

meshsync_status msy_learn_on_note(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content)
{
    return learn_on_tips(mesh, link, MSY_MESSAGE_NOTE, content);
}
