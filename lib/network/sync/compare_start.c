/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first step of catching up: comparing digests of version vectors (docs/internals/protocol.md,
 * section 6). After granting access, a node sends a digest instead of its vector. A peer with an
 * equal vector computes the same digest and needs nothing more. Any other peer requests a delta, a
 * sketch or the full vector.
 */
#include "sync/compare_start.h"

#include <string.h>

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_content_digest.h"
#include "sync/compare_sketch.h"
#include "sync/compare_sketch_local.h"
#include "sync/compare_vector_advertise.h"
#include "sync/compare_vector_delta.h"
#include "sync/compare_vector_hash.h"
#include "sync/compare_vector_receive.h"
#include "sync/serve_push.h"

/* Minimum number of tips for sending a digest. A smaller version vector is sent in full, because it
 * is no larger than its digest. */
#define MSY_CLOCK_TIPS_MIN 2u
/* Maximum size of a vector delta that is sent unrequested. With this limit, the delta and the
 * digest fit in 64 bytes, our budget for comparing two equal vectors. */
#define MSY_SINCE_SHOWN_BYTES_MAX 42u
/* Maximum size of a vector delta that is sent on request. */
#define MSY_SINCE_BYTES_MAX 4096u

/* --- sending ---------------------------------------------------------------------------------- */

static void clock_send(struct msy_mesh *mesh, struct msy_mesh_link *link,
                       struct msy_channel *channel, const uint8_t digest[MSY_CLOCK_BYTES],
                       bool since)
{
    const struct msy_since more = {
        .channel = channel->ours, .digest = digest, .all = msy_buf_bytes(&mesh->compare->since)};
    size_t start = link->plain.len;
    meshsync_status status = since ? msy_message_put_since(&link->plain, &more)
                                   : msy_message_put_clock(&link->plain, channel->ours, digest);
    mesh->stats.clock_bytes_out += link->plain.len - start;
    memcpy(channel->compare->show.clock, digest, sizeof channel->compare->show.clock);
    if (channel->compare->show.state == MSY_SHOW_NOTHING) {
        msy_advertise_move(channel, MSY_SHOW_DIGEST);
    }
    msy_session_wrote(mesh, link, status);
}

/* Sends the digest of our vector. Includes the delta from a common base if that fits in
 * since_bytes_max. */
static meshsync_status clock_advertise(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       struct msy_channel *channel, struct msy_mesh_space *space,
                                       size_t since_bytes_max)
{
    struct msy_store_txn *txn = NULL;
    uint8_t digest[MSY_CLOCK_BYTES] = {0};
    bool since = false;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_clock_own(mesh, txn, link, space, digest);
    }
    if (status == MESHSYNC_OK) {
        status = msy_since_make(mesh, txn, link, space, since_bytes_max, &since);
    }
    msy_store_abort(txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    channel->compare->show.since_none = !since;
    if (space->vector.count < MSY_CLOCK_TIPS_MIN) {
        msy_advertise_vector(mesh, link, channel);
    } else {
        clock_send(mesh, link, channel, digest,
                   since && mesh->compare->since.len > MSY_BASE_ID_BYTES);
    }
    return MESHSYNC_OK;
}

void msy_clock_advertise(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (space == NULL || link->state != MSY_LINK_LIVE) {
        return;
    }
    meshsync_status status = clock_advertise(mesh, link, channel, space, MSY_SINCE_SHOWN_BYTES_MAX);
    if (status != MESHSYNC_OK) {
        msy_session_wrote(mesh, link, status);
    }
}

/* Handles an ASK message, which the peer sends if our digest was not enough to derive our vector.
 * Each kind of request is answered only once. */
meshsync_status msy_clock_on_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content)
{
    uint64_t numbers[2];
    struct msy_channel *channel = NULL;
    uint64_t level_max =
        (link->features & MSY_FEATURE_SINCE) != 0 ? MSY_ASK_LEVEL_SINCE : MSY_ASK_LEVEL_VECTOR;
    if (!msy_message_get_numbers(content, numbers, 2) || numbers[1] > level_max) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, numbers[0], MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    if (numbers[1] == MSY_ASK_LEVEL_SINCE) {
        struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        bool expected = channel->compare->show.state != MSY_SHOW_NOTHING &&
                        !channel->compare->show.since_sent && space != NULL;
        channel->compare->show.since_sent = true;
        return expected ? clock_advertise(mesh, link, channel, space, MSY_SINCE_BYTES_MAX)
                        : MESHSYNC_OK;
    }
    if (channel->compare->show.state != MSY_SHOW_NOTHING) {
        msy_advertise_vector(mesh, link, channel);
    }
    return msy_learn_stop_waiting(mesh, link, channel);
}

/* --- receiving -------------------------------------------------------------------------------- */

void msy_clock_expire(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count && link->state == MSY_LINK_LIVE; i++) {
        struct msy_channel *channel = link->channels[i];
        msy_sketching_expire(mesh, &channel->compare->show.sketching);
        if (channel->compare->learn.state == MSY_LEARN_WAITS &&
            mesh->now_ms - channel->compare->learn.waiting_ms >= mesh->keepalive_ms) {
            msy_session_wrote(mesh, link, msy_learn_ask(mesh, link, channel));
        }
    }
}

/*
 * Chooses how to learn the peer's vector when its digest was not enough. Normally the side that
 * accepted the link runs a sketch comparison, and both sides learn the result. The dialling side
 * waits only if it is sure that the peer will start that comparison. It is sure if its own vector
 * is unchanged since it sent the digest, and the peer cannot derive that vector.
 */
static meshsync_status clock_differs(const struct msy_since_at *at, bool since,
                                     const uint8_t ours[MSY_CLOCK_BYTES])
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_mesh_link *link = at->link;
    struct msy_channel *channel = at->channel;
    bool asked = channel->compare->learn.state == MSY_LEARN_SINCE;
    bool many = at->space->vector.count >= mesh->offer.sketch_tips_min;
    if (!since && many && !channel->compare->learn.since_asked &&
        msy_since_may(mesh, link, channel->space)) {
        channel->compare->learn.since_asked = true;
        return msy_learn_put_ask(mesh, link, channel, MSY_ASK_LEVEL_SINCE);
    }
    if (!msy_sketch_may(mesh, channel, at->space)) {
        return msy_learn_ask(mesh, link, channel);
    }
    bool compares =
        !asked || channel->compare->show.sketching != NULL || channel->compare->show.since_none;
    if (!link->accepted && !channel->compare->learn.waited &&
        channel->compare->show.state != MSY_SHOW_NOTHING && compares &&
        memcmp(channel->compare->show.clock, ours, MSY_CLOCK_BYTES) == 0) {
        msy_learn_move(channel, MSY_LEARN_WAITS);
        channel->compare->learn.waited = true;
        channel->compare->learn.waiting_ms = mesh->now_ms;
        return MESHSYNC_OK;
    }
    return msy_sketch_seek(mesh, link, channel, at->space);
}

/* Handles a digest that matches our current vector. If our vector has changed since we sent our own
 * digest, the peer saw a mismatch and may be waiting for us. In that case we send a new digest. */
static meshsync_status clock_equals(const struct msy_since_at *at,
                                    const uint8_t ours[MSY_CLOCK_BYTES])
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_channel *channel = at->channel;
    meshsync_status status = msy_vector_copy(&channel->durable, &at->space->vector);
    if (status == MESHSYNC_OK) {
        status = msy_learn_complete(mesh, at->txn, at->link, channel, at->space);
    }
    mesh->stats.clocks_equal += 1;
    if (status == MESHSYNC_OK && (at->link->features & MSY_FEATURE_SINCE) != 0) {
        struct msy_base base = {.confirmed = true};
        if (msy_digest_current_base(mesh, at->txn, at->space, &base)) {
            msy_since_note(mesh, at->link, at->space->number, &base);
        }
    }
    if (status == MESHSYNC_OK && msy_sketch_may(mesh, channel, at->space) &&
        channel->compare->show.state != MSY_SHOW_NOTHING &&
        memcmp(channel->compare->show.clock, ours, MSY_CLOCK_BYTES) != 0) {
        msy_advertise_move(channel, MSY_SHOW_DIGEST); /* Allows another sketch comparison. */
        clock_send(mesh, at->link, channel, ours, false);
    }
    return status;
}

static bool clock_get(const struct msy_mesh_link *link, enum msy_message_type type,
                      meshsync_bytes content, struct msy_since *since,
                      uint8_t digest[MSY_CLOCK_BYTES])
{
    if (type == MSY_MESSAGE_SINCE) {
        return (link->features & MSY_FEATURE_SINCE) != 0 && msy_message_get_since(content, since);
    }
    *since = (struct msy_since){.digest = digest};
    return msy_message_get_clock(content, &since->channel, digest);
}

/* Sends our vector delta after we have found a common base, so that the peer need not request it.
 * Does nothing if we already sent a delta from that base. */
static meshsync_status clock_send_delta(const struct msy_since_at *at)
{
    struct msy_channel *channel = at->channel;
    if (!channel->compare->show.since_none || channel->compare->show.state == MSY_SHOW_NOTHING ||
        channel->compare->show.since_sent) {
        return MESHSYNC_OK;
    }
    channel->compare->show.since_sent = true;
    return clock_advertise(at->mesh, at->link, channel, at->space, MSY_SINCE_BYTES_MAX);
}

/* Derives the peer's vector from a CLOCK or SINCE, or requests more information. */
static meshsync_status clock_resolve(const struct msy_since_at *at, const struct msy_since *since,
                                     bool *known)
{
    uint8_t ours[MSY_CLOCK_BYTES] = {0};
    meshsync_status status = msy_clock_own(at->mesh, at->txn, at->link, at->space, ours);
    *known = status == MESHSYNC_OK && memcmp(ours, since->digest, sizeof ours) == 0;
    if (status != MESHSYNC_OK || *known) {
        return status == MESHSYNC_OK ? clock_equals(at, ours) : status;
    }
    bool expected = msy_learn_is_pending(at->channel);
    status = msy_since_learn(at, since, known);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (*known) {
        msy_push_missing(at->mesh, at->txn, at->link, at->channel, at->space,
                         msy_since_lsn(at->mesh, at->link, at->space->number));
        return clock_send_delta(at);
    }
    return expected ? MESHSYNC_OK : clock_differs(at, since->base != NULL, ours);
}

static meshsync_status clock_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                enum msy_message_type type, meshsync_bytes content)
{
    struct msy_since since;
    uint8_t digest[MSY_CLOCK_BYTES];
    struct msy_since_at at = {.mesh = mesh, .link = link};
    bool known = false;
    if (!clock_get(link, type, content, &since, digest)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, since.channel, MSY_DIR_IN, &at.channel);
    /* If we are already waiting for the peer's complete vector, ignore a bare digest. A delta
     * (SINCE) is still useful. */
    if (status != MESHSYNC_OK || at.channel == NULL || at.channel->vector_known ||
        (since.base == NULL && msy_learn_is_pending(at.channel))) {
        return status;
    }
    at.space = msy_space_find(mesh, at.channel->space);
    if (at.space == NULL) {
        return MESHSYNC_OK;
    }
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &at.txn);
    if (status == MESHSYNC_OK) {
        status = clock_resolve(&at, &since, &known);
    }
    msy_store_abort(at.txn);
    if (status == MESHSYNC_OK && known) {
        msy_learn_updated(mesh, at.space);
    }
    return status;
}

meshsync_status msy_clock_on_clock(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    return clock_on(mesh, link, MSY_MESSAGE_CLOCK, content);
}

meshsync_status msy_clock_on_since(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    return clock_on(mesh, link, MSY_MESSAGE_SINCE, content);
}
