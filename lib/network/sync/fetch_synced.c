/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when this node has caught up with a peer in a space. Declared in fetch_missing.h. */
#include "sync/catch_up.h"
#include "sync/fetch.h"
#include "sync/fetch_gaps.h"
#include "sync/fetch_image.h"
#include "sync/fetch_missing.h"
#include "sync/fetch_offers.h"
#include "sync/fetch_state.h"
#include "sync/pace_metered.h"

/* Returns true if a snapshot keeps the channel from counting as synced. A new certificate delays
 * only the first sync, because it rarely changes anything once all changes are here. */
static bool want_awaits_snapshot(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                 const struct msy_mesh_link *link,
                                 const struct msy_channel *channel)
{
    const uint32_t answers = msy_offers_answers(space, channel);
    return space->fetch->unreconciled || msy_fetch_image_is_pending(space) ||
           (answers & MSY_ANSWER_BIT(NEEDS_IMAGE)) != 0 ||
           ((answers & MSY_ANSWER_BIT(NONE)) != 0 && !channel->fetch->synced &&
            msy_pace_metered_allows(mesh, link));
}

/* Returns true while a certificate or an image is on its way from the peer into the store. */
static bool want_snapshot_is_busy(const struct msy_mesh_space *space,
                                  const struct msy_mesh_link *link)
{
    const struct msy_download *download = &space->fetch->download;
    bool busy = download->state != MSY_DOWNLOAD_IDLE &&
                (download->state != MSY_DOWNLOAD_RECEIVING || download->link == link->number);
    for (uint32_t i = 0; i < space->fetch->offers_count && !busy; i++) {
        const struct msy_offer *offer = &space->fetch->offers[i];
        busy = offer->link == link->number || offer->submit != 0;
    }
    return busy || download->in_flight > 0;
}

bool msy_want_is_busy(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                      const struct msy_mesh_link *link, const struct msy_channel *channel)
{
    return want_snapshot_is_busy(space, link) ||
           msy_fetch_tags_are_busy(mesh, space, link, channel);
}

bool msy_want_peer_is_busy(const struct msy_channel *channel)
{
    return channel->fetch->peer_busy && msy_channel_is(channel, MSY_DIR_OUT);
}

/* True if the peer has a change that we have requested on another link, which may be dead. */
static bool want_is_elsewhere(const struct msy_mesh_space *space, const struct msy_mesh_link *link,
                              const struct msy_channel *channel)
{
    for (uint32_t i = 0; i < space->fetch->wants_count; i++) {
        const struct msy_want *want = &space->fetch->wants[i];
        if (want->link != 0 && want->link != link->number &&
            msy_channel_advertises(channel, &want->tip)) {
            return true;
        }
    }
    return false;
}

/* A metered peer ends its sync round when the link falls silent, as it does while this node
 * installs an image or checks a tag. So tell the peer whether more requests will follow. */
static void want_tell_busy(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                           struct msy_mesh_link *link, struct msy_channel *channel)
{
    const bool busy =
        link->peer_heartbeat_ms > 0 &&
        (msy_want_is_busy(mesh, space, link, channel) || want_is_elsewhere(space, link, channel));
    if (busy != channel->fetch->told_busy) {
        const struct msy_tag_page page = {.type = busy ? MSY_PAGE_BUSY : MSY_PAGE_IDLE};
        channel->fetch->told_busy = busy;
        msy_session_wrote(mesh, link, msy_message_put_tag(&link->plain, channel->ours, &page));
    }
}

void msy_want_update_status(struct msy_mesh *mesh, struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        bool synced = channel->vector_known;
        for (uint32_t i = 0; i < space->fetch->wants_count && synced; i++) {
            synced = space->fetch->wants[i].later_ms > mesh->now_ms ||
                     !msy_channel_advertises(channel, &space->fetch->wants[i].tip);
        }
        if (synced && !space->joining && space->fetch->wants_count == 0) {
            space->newcomer = false;
        }
        if (synced && !channel->fetch->exhausted &&
            space->fetch->download.state == MSY_DOWNLOAD_WAITING) {
            msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
        }
        if (synced) {
            channel->fetch->exhausted = true;
            msy_gap_clear(channel);
        }
        synced = !msy_fetch_tags_awaited(mesh, space, link, channel) && synced &&
                 !want_awaits_snapshot(mesh, space, link, channel);
        if (synced && !channel->fetch->synced && !channel->read_key) {
            msy_catch_up_synced(mesh, space, link, channel);
            struct msy_mesh_effect *effect = msy_effect_add(mesh, MSY_MESH_SYNCED);
            if (effect != NULL) {
                effect->link = link->number;
                effect->space = space->number;
                memcpy(effect->device, link->device, sizeof effect->device);
            }
        }
        channel->fetch->synced = synced;
        want_tell_busy(mesh, space, link, channel);
    }
}

void msy_want_admitted(struct msy_mesh *mesh, const struct msy_mesh_space *space)
{
    uint32_t at = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        channel->fetch->synced = false;
    }
}

bool msy_want_is_synced(const struct msy_channel *channel)
{
    return channel->fetch->synced;
}

bool msy_want_is_idle(const struct msy_mesh_space *space)
{
    return space->fetch->wants_count == 0 && space->fetch->in_flight_count == 0;
}
