/* SPDX-License-Identifier: Apache-2.0 */
/* Advertises our durable changes to peers, as full version vectors and as batched NOTEs of new tips
 * (docs/internals/protocol.md, sections 6 and 8). */
#include "sync/compare_vector_advertise.h"

#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_forwarded_tips.h"
#include "sync/compare_sketch_local.h"
#include "sync/pace_announcements.h"
#include "sync/serve_push.h"

void msy_advertise_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    uint32_t at = 0;
    if (space == NULL || link->state != MSY_LINK_LIVE) {
        return;
    }
    channel->compare->show.vector_due = true;
    link->compare->vectors_due = true;
    size_t start = link->plain.len;
    meshsync_status status = msy_space_vector(mesh, NULL, space);
    if (status != MESHSYNC_OK) {
        msy_session_wrote(mesh, link, status);
        return;
    }
    do {
        uint32_t count = space->vector.count - at;
        count = count < MSY_MESSAGE_TIPS_MAX ? count : MSY_MESSAGE_TIPS_MAX;
        bool more = at + count < space->vector.count;
        status = msy_message_put_tips(&link->plain, MSY_MESSAGE_VECTOR, channel->ours, more ? 1 : 0,
                                      count > 0 ? &space->vector.tips[at] : NULL, count);
        at += count;
    } while (status == MESHSYNC_OK && at < space->vector.count);
    channel->compare->show.vector_due = false;
    msy_vector_reset(&channel->compare->pending);
    msy_advertise_move(channel, MSY_SHOW_NOTHING); /* The peer has nothing left to request. */
    msy_sketching_free(mesh, &channel->compare->show.sketching);
    mesh->stats.clock_bytes_out += link->plain.len - start;
    msy_session_wrote(mesh, link, status);
}

void msy_advertise_vectors(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    bool due = false;
    for (uint32_t i = 0; i < link->channels_count && link->compare->vectors_due; i++) {
        struct msy_channel *channel = link->channels[i];
        if (msy_channel_is(channel, MSY_DIR_OUT) && channel->compare->show.vector_due &&
            msy_session_backlog(link) < MSY_SERVE_OUT_BYTES_LOW) {
            msy_advertise_vector(mesh, link, channel);
        }
        due = due || channel->compare->show.vector_due;
    }
    link->compare->vectors_due = due;
}

/* --- NOTE messages ---------------------------------------------------------------------------- */

void msy_advertise_all(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_OUT, &at, &link)) != NULL) {
        channel->compare->show.vector_due = true;
        link->compare->vectors_due = true;
    }
    msy_space_wake(mesh, space, &space->note_at_ms,
                   space->compare->noted_ms + MSY_NOTE_MS + msy_pace_batch_ms(space));
}

void msy_advertise_tip(struct msy_mesh *mesh, struct msy_mesh_space *space,
                       const struct msy_tip *tip)
{
    msy_pace_changed(space);
    if (msy_vector_raise(&space->compare->fresh, tip) != MESHSYNC_OK) {
        msy_advertise_all(mesh, space); /* Out of memory: send the full vector instead. */
    }
    msy_space_wake(mesh, space, &space->note_at_ms,
                   space->compare->noted_ms + MSY_NOTE_MS + msy_pace_batch_ms(space));
}

static void advertise_drop_implied(struct msy_vector *notes, const struct msy_tip *before)
{
    const struct msy_tip *noted = msy_vector_get(notes, &before->actor);
    if (noted != NULL && noted->seq <= before->seq) {
        msy_vector_drop(notes, &before->actor);
    }
}

void msy_advertise_drop_pending(struct msy_channel *channel, const struct msy_tip *before)
{
    advertise_drop_implied(&channel->compare->pending, before);
}

void msy_advertise_drop_fresh(struct msy_mesh_space *space, const struct msy_tip *before)
{
    advertise_drop_implied(&space->compare->fresh, before);
}

/* Adds to mesh->tips the tips that must be announced to the peer. Skips changes that we have
 * already sent to the peer, unless their actor has forked. A peer that did not know of the fork may
 * have confused the branches. */
static meshsync_status advertise_select(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                        const struct msy_vector *tips,
                                        const struct msy_channel *channel)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < tips->count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &tips->tips[i];
        const struct msy_tip *sent = msy_vector_get(&channel->sent, &tip->actor);
        if (sent == NULL || sent->seq < tip->seq ||
            msy_vector_get(&space->compare->fork_tips, &tip->actor) != NULL) {
            status = msy_vector_raise(&mesh->tips, tip);
        }
    }
    return status;
}

/* If it is too early to announce mesh->tips, queues them in `pending` and returns true. */
static bool advertise_defer(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            const struct msy_mesh_link *link, struct msy_channel *channel)
{
    uint64_t at_ms = channel->compare->noted_ms + msy_pace_note_ms(mesh, link, mesh->tips.count);
    channel->compare->pending_ms =
        channel->compare->pending.count == 0 ? mesh->now_ms : channel->compare->pending_ms;
    if (at_ms < channel->compare->pending_ms + MSY_NOTE_EARLY_MS &&
        msy_early_covers(channel, &mesh->tips)) {
        at_ms = channel->compare->pending_ms + MSY_NOTE_EARLY_MS;
    }
    if (mesh->tips.count == 0 || at_ms <= mesh->now_ms ||
        msy_vector_copy(&channel->compare->pending, &mesh->tips) != MESHSYNC_OK) {
        return false; /* If out of memory, announce the tips immediately. */
    }
    msy_space_wake(mesh, space, &space->note_at_ms, at_ms);
    return true;
}

static void advertise_note(struct msy_mesh *mesh, struct msy_mesh_space *space,
                           struct msy_mesh_link *link, struct msy_channel *channel, bool now)
{
    if (msy_session_backlog(link) > MSY_PUSH_OUT_BYTES_MAX) {
        channel->compare->show.vector_due = true; /* Skip the NOTE, and send the full vector later
                                                     instead. */
        link->compare->vectors_due = true;
    }
    if (channel->compare->show.vector_due) {
        if (msy_session_backlog(link) <= MSY_PUSH_OUT_BYTES_MAX) {
            msy_advertise_vector(mesh, link, channel);
        }
        return;
    }
    msy_vector_reset(&mesh->tips);
    meshsync_status status = advertise_select(mesh, space, &channel->compare->pending, channel);
    if (status == MESHSYNC_OK) {
        status = advertise_select(mesh, space, &space->compare->fresh, channel);
    }
    if (status == MESHSYNC_OK && !now && advertise_defer(mesh, space, link, channel)) {
        return;
    }
    msy_vector_reset(&channel->compare->pending);
    channel->compare->noted_ms = mesh->tips.count > 0 ? mesh->now_ms : channel->compare->noted_ms;
    for (uint32_t at = 0; at < mesh->tips.count && status == MESHSYNC_OK;
         at += MSY_MESSAGE_TIPS_MAX) {
        uint32_t count = mesh->tips.count - at;
        count = count < MSY_MESSAGE_TIPS_MAX ? count : MSY_MESSAGE_TIPS_MAX;
        status = msy_message_put_tips(&link->plain, MSY_MESSAGE_NOTE, channel->ours, 0,
                                      &mesh->tips.tips[at], count);
    }
    msy_session_wrote(mesh, link, status);
}

void msy_advertise_notes(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_OUT, &at, &link)) != NULL) {
        advertise_note(mesh, space, link, channel, false);
    }
    msy_pace_noted(space, mesh->now_ms - space->compare->noted_ms);
    msy_vector_reset(&space->compare->fresh);
    space->compare->noted_ms = mesh->now_ms;
}

void msy_advertise_flush(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count && link->state == MSY_LINK_LIVE; i++) {
        struct msy_channel *channel = link->channels[i];
        struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
        if (space != NULL && msy_channel_is(channel, MSY_DIR_OUT) &&
            !channel->compare->show.vector_due &&
            channel->compare->pending.count + space->compare->fresh.count > 0) {
            advertise_note(mesh, space, link, channel, true);
        }
    }
}
