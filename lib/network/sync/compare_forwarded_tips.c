/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the changes that were forwarded to a peer before they were durable here, to avoid sending
 * them twice. */
#include "sync/compare_forwarded_tips.h"
#include "peer/peer.h"
#include "sync/compare.h"

uint64_t msy_early_peer_seq(const struct msy_channel *channel, const struct msy_actor *actor)
{
    const struct msy_tip *early = msy_vector_get(&channel->compare->early, actor);
    uint64_t seq = msy_channel_peer_seq(channel, actor);
    return early != NULL && early->seq > seq ? early->seq : seq;
}

/* Drops obsolete entries from the `early` vector. An entry is obsolete once the peer has
 * acknowledged the change or we have sent the change as durable. */
static void early_sweep(struct msy_channel *channel)
{
    for (uint32_t i = channel->compare->early.count; i > 0; i--) {
        const struct msy_tip tip = channel->compare->early.tips[i - 1];
        if (msy_channel_peer_seq(channel, &tip.actor) >= tip.seq) {
            msy_vector_drop(&channel->compare->early, &tip.actor);
        }
    }
}

bool msy_early_can_track(struct msy_channel *channel, const struct msy_actor *actor)
{
    if (channel->compare->early.count < MSY_EARLY_TIPS_MAX ||
        msy_vector_get(&channel->compare->early, actor) != NULL) {
        return true;
    }
    early_sweep(channel);
    return channel->compare->early.count < MSY_EARLY_TIPS_MAX;
}

void msy_early_add(struct msy_channel *channel, const struct msy_tip *tip)
{
    if (msy_early_can_track(channel, &tip->actor)) {
        /* If this fails, the change may be sent twice, which is harmless. */
        (void)msy_vector_raise(&channel->compare->early, tip);
    }
}

bool msy_early_covers(const struct msy_channel *channel, const struct msy_vector *tips)
{
    bool all = true;
    for (uint32_t i = 0; i < tips->count && all; i++) {
        const struct msy_tip *early =
            msy_vector_get(&channel->compare->early, &tips->tips[i].actor);
        all = early != NULL && early->seq >= tips->tips[i].seq;
    }
    return all;
}

bool msy_early_allowed(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                       const struct msy_channel *channel)
{
    return channel->vector_known && msy_channel_is(channel, MSY_DIR_OUT) &&
           !msy_link_is_metered(mesh, link);
}

bool msy_early_wanted(const struct msy_mesh *mesh, const struct msy_mesh_link *from, uint32_t space)
{
    const struct msy_mesh_space *own = msy_space_find(mesh, space);
    for (uint32_t i = 0; own != NULL && i < own->links_count; i++) {
        const struct msy_mesh_link *link = own->links[i];
        const struct msy_channel *channel =
            link != from && link->state == MSY_LINK_LIVE ? msy_channel_find(link, space) : NULL;
        if (channel != NULL && msy_early_allowed(mesh, link, channel)) {
            return true;
        }
    }
    return false;
}
