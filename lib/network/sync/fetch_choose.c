/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sync/fetch_choose.h. */
#include "sync/fetch_choose.h"

#include "sync/fetch_missing.h"
#include "sync/fetch_site.h"
#include "sync/fetch_state.h"
#include "sync/pace_metered.h"

/*
 * Returns true if `link` is a better source for the wanted change than best_link. The criteria,
 * most important first, are:
 * 1. The peer has advertised the change.
 * 2. The peer has not failed recently.
 * 3. The peer is not yet streaming to us.
 * 4. The round trip is shorter.
 */
static bool want_prefers(const struct msy_want *want, const struct msy_mesh_link *link,
                         const struct msy_channel *channel, const struct msy_mesh_link *best_link,
                         const struct msy_channel *best)
{
    bool has = msy_channel_advertises(channel, &want->tip);
    bool best_has = msy_channel_advertises(best, &want->tip);
    if (has != best_has) {
        return has;
    }
    if ((link->number == want->avoid) != (best_link->number == want->avoid)) {
        return best_link->number == want->avoid;
    }
    if (channel->fetch->failed_ms != best->fetch->failed_ms) { /* Rotate among peers. */
        return channel->fetch->failed_ms < best->fetch->failed_ms;
    }
    if (channel->fetching != best->fetching) {
        return best->fetching;
    }
    return link->rtt_us < best_link->rtt_us;
}

uint64_t msy_want_ask_ms(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_mesh_link *link, const struct msy_channel *channel)
{
    return msy_pace_metered_may_request(mesh, link) ? msy_gap_ask_ms(mesh, space, channel)
                                                    : mesh->now_ms + MSY_WANT_BACKOFF_MS_MAX;
}

struct msy_channel *msy_want_choose(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                    const struct msy_want *want, struct msy_mesh_link **chosen)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    struct msy_channel *best = NULL;
    bool best_asks = false;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        if (!channel->vector_known ||
            (!want->cause && !msy_channel_advertises(channel, &want->tip)) ||
            (msy_tip_lacks_hash(&want->tip) && (link->features & MSY_FEATURE_SINCE) == 0)) {
            continue;
        }
        bool asks = msy_want_ask_ms(mesh, space, link, channel) <= mesh->now_ms;
        if (best == NULL || (asks && !best_asks) ||
            (asks == best_asks && want_prefers(want, link, channel, *chosen, best))) {
            best_asks = asks;
            best = channel;
            *chosen = link;
        }
    }
    return best;
}

/* Returns true if the link is in the middle of a message that we have not requested. */
static bool want_link_pushes(const struct msy_mesh *mesh, const struct msy_mesh_link *link)
{
    bool pushes = mesh->now_ms < (link->partial_ms != 0 ? link->heard_ms + MSY_WANT_PROGRESS_MS
                                                        : link->fetch->next_push_ms);
    for (uint32_t i = 0; i < link->channels_count && pushes; i++) {
        pushes = !link->channels[i]->fetching && !link->channels[i]->transferring;
    }
    return pushes;
}

bool msy_want_is_arriving(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                          const struct msy_want *want, const struct msy_mesh_link *chosen)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    const struct msy_tip *own = msy_vector_get(&space->vector, &want->tip.actor);
    const struct msy_channel *channel = NULL;
    while (mesh->now_ms < want->claim.patient_ms &&
           (channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        /* A push is identified only at its end. One that was for another actor ends the wait. */
        if (link != chosen && link->number != space->fetch->download.link &&
            link->fetch->changes_ms + MSY_SITE_WAIT_MS_MAX <= want->claim.patient_ms &&
            want_link_pushes(mesh, link) && (own == NULL || msy_channel_advertises(channel, own))) {
            return true;
        }
    }
    return false;
}
