/* SPDX-License-Identifier: Apache-2.0 */
/* Read-only queries on the mesh state machine: peers, refusals, acknowledgements and statistics. */
#include <string.h>

#include "mesh/mesh.h"
#include "peer/peer.h"
#include "presence/presence.h"
#include "sync/sync.h"

/* The highest space version that the required features cover. */
enum { QUERY_SPACE_VERSION = 3 };

static int32_t query_state(const struct msy_mesh_link *link)
{
    switch (link->state) {
    case MSY_LINK_DIALING: return MESHSYNC_PEER_DIALING;
    case MSY_LINK_GREETING: return MESHSYNC_PEER_GREETING;
    case MSY_LINK_GONE:
    case MSY_LINK_STATE_COUNT: return MESHSYNC_PEER_IDLE;
    case MSY_LINK_LIVE: break;
    }
    bool undecided = !link->listed;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        undecided = undecided || !link->channels[i]->has_theirs;
    }
    if (!msy_sync_is_complete(link)) {
        return MESHSYNC_PEER_SYNCING;
    }
    if (msy_channels_open(link)) {
        return MESHSYNC_PEER_LIVE;
    }
    if (undecided) {
        return MESHSYNC_PEER_SYNCING;
    }
    /* A peer without a common space is reported as live, not refused. Existing programs rely on
     * this. */
    return link->channels_count == 0 ? MESHSYNC_PEER_LIVE : MESHSYNC_PEER_REFUSED;
}

/* Returns why we refuse the peer, or 0 if we do not. Also reports a refusal if both nodes are still
 * joining. The channel is then open, but we cannot verify the peer's changes. */
static int32_t query_refusal(struct msy_mesh *mesh, const struct msy_channel *channel)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    const bool stalled = space != NULL && space->joining && channel->has_invite &&
                         channel->state == MSY_CHANNEL_OPEN && msy_sync_behind(mesh, channel) > 0;
    return stalled ? MESHSYNC_REFUSAL_STILL_JOINING : channel->refuses;
}

static void query_link(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                       meshsync_peer_info *info)
{
    if (link->state != MSY_LINK_LIVE) {
        msy_presence_dialled(mesh, link, info);
    }
    info->state = query_state(link);
    info->rtt_us = link->rtt_us;
    info->last_heard_ms = link->heard_unix_ms;
    info->bytes_in = link->bytes_in;
    info->bytes_out = link->bytes_out;
    info->in_bytes_per_s = link->flow_in.bytes_per_s;
    info->out_bytes_per_s = link->flow_out.bytes_per_s;
    info->outbound = link->accepted ? 0 : 1;
    if (link->state == MSY_LINK_LIVE) {
        info->has_id = 1;
        info->space_version = QUERY_SPACE_VERSION + ((link->features & MSY_FEATURE_CELLS) != 0);
        memcpy(info->id, link->device, sizeof info->id);
    }
    for (uint32_t i = 0; i < link->channels_count; i++) {
        info->refusals += query_refusal(mesh, link->channels[i]) != MESHSYNC_REFUSAL_NONE ? 1 : 0;
        info->refusals += link->channels[i]->refused != MESHSYNC_REFUSAL_NONE ? 1 : 0;
        if (link->channels[i]->state == MSY_CHANNEL_OPEN) {
            info->spaces += 1;
            info->behind_changes += msy_sync_behind(mesh, link->channels[i]);
        }
    }
    info->lag_changes = link->state == MSY_LINK_LIVE ? msy_sync_lag(mesh, link) : UINT64_MAX;
    memcpy(info->address, link->remote, sizeof info->address);
}

meshsync_status msy_mesh_peer_at(struct msy_mesh *mesh, uint32_t index, meshsync_peer_info *info)
{
    size_t size = info->size;
    memset(info, 0, sizeof *info);
    info->size = size;
    if (index < mesh->links_count) {
        query_link(mesh, mesh->links[index], info);
        return MESHSYNC_OK;
    }
    index -= mesh->links_count;
    return msy_presence_address_at(mesh, index, info);
}

static meshsync_status query_gone_peer(struct msy_mesh *mesh, struct msy_mesh_space *space,
                                       uint32_t index, meshsync_space_peer *peer)
{
    const struct msy_vector *durable = NULL;
    uint32_t at = 0;
    while ((durable = msy_acks_cached_next(mesh, space->number, &at, peer->id)) != NULL) {
        if (msy_presence_is_gone(mesh, peer->id) &&
            msy_session_with(mesh, peer->id, NULL) == NULL && index-- == 0) {
            return msy_sync_lag_of(mesh, space, durable, &peer->lag_changes);
        }
    }
    return MESHSYNC_E_END;
}

meshsync_status msy_mesh_space_peer_at(struct msy_mesh *mesh, uint32_t space, uint32_t index,
                                       meshsync_space_peer *peer)
{
    struct msy_mesh_space *own = msy_space_find(mesh, msy_space_current(mesh, space));
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    uint32_t at = 0;
    if (own != NULL && index >= MSY_MESH_GONE_PEERS) {
        return query_gone_peer(mesh, own, index - MSY_MESH_GONE_PEERS, peer);
    }
    while (own != NULL &&
           (channel = msy_channel_next(mesh, own->number, MSY_DIR_BOTH, &at, &link)) != NULL) {
        if (!channel->read_key && msy_session_with(mesh, link->device, NULL) == link &&
            index-- == 0) {
            memcpy(peer->id, link->device, sizeof peer->id);
            peer->has_clock = msy_peer_time_offset(link, &peer->clock_offset_ms) ? 1 : 0;
            peer->metered = msy_link_is_metered(mesh, link) ? 1 : 0;
            return msy_sync_progress(mesh, own, channel, peer);
        }
    }
    return MESHSYNC_E_END;
}

uint32_t msy_mesh_space_moved(struct msy_mesh *mesh, uint32_t space, uint64_t *moved_ms)
{
    const struct msy_mesh_space *own = msy_space_find(mesh, msy_space_current(mesh, space));
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    uint32_t at = 0;
    uint32_t peers = 0;
    *moved_ms = own != NULL ? own->moved_ms : 0;
    while (own != NULL &&
           (channel = msy_channel_next(mesh, own->number, MSY_DIR_BOTH, &at, &link)) != NULL) {
        peers += channel->read_key ? 0 : 1;
    }
    return peers;
}

meshsync_status msy_mesh_backlog_next(struct msy_mesh *mesh, uint32_t space, uint32_t *at,
                                      meshsync_space_peer *peer)
{
    struct msy_mesh_space *own = msy_space_find(mesh, msy_space_current(mesh, space));
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel =
        own != NULL ? msy_channel_next(mesh, own->number, MSY_DIR_BOTH, at, &link) : NULL;
    return channel != NULL ? msy_sync_backlog(mesh, own, channel, peer) : MESHSYNC_E_END;
}

meshsync_status msy_mesh_refusal_at(struct msy_mesh *mesh, uint32_t index, uint32_t *space,
                                    meshsync_refusal *refusal)
{
    const struct msy_mesh_link *link = msy_session_with(mesh, refusal->peer, NULL);
    for (uint32_t i = 0; link != NULL && i < 2 * link->channels_count; i++) {
        const struct msy_channel *channel = link->channels[i / 2];
        refusal->reason = i % 2 == 0 ? query_refusal(mesh, channel) : channel->refused;
        if (refusal->reason != MESHSYNC_REFUSAL_NONE && index-- == 0) {
            refusal->direction = i % 2 == 0 ? MESHSYNC_REFUSED_HERE : MESHSYNC_REFUSED_BY_PEER;
            const struct msy_mesh_space *own = msy_space_find(mesh, channel->space);
            *space = own != NULL ? own->first : channel->space;
            return MESHSYNC_OK;
        }
    }
    return MESHSYNC_E_END;
}

meshsync_status msy_mesh_member_at(struct msy_mesh *mesh, uint32_t index,
                                   meshsync_member_info *info)
{
    return msy_presence_member_at(mesh, index, info);
}

meshsync_status msy_mesh_get_round(const struct msy_mesh *mesh, uint64_t id,
                                   struct msy_pace_round *round)
{
    return msy_pace_round_get(mesh, id, round);
}

meshsync_status msy_mesh_holders(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 const uint8_t *peer, uint32_t *count)
{
    return msy_acks_count(mesh, msy_space_current(mesh, space), tip, peer, count);
}

void msy_mesh_agreement(struct msy_mesh *mesh, uint32_t space, uint64_t lsn,
                        struct msy_agreement *agreement)
{
    msy_digest_agreement(mesh, msy_space_current(mesh, space), lsn, agreement);
}

meshsync_status msy_mesh_lacking(struct msy_mesh *mesh, uint32_t space, const struct msy_tip *tip,
                                 bool *lacking)
{
    return msy_acks_lacking(mesh, msy_space_current(mesh, space), tip, lacking);
}

void msy_mesh_outdated(struct msy_mesh *mesh, uint32_t space, struct msy_outdated *outdated)
{
    msy_outdated_count(mesh, msy_space_current(mesh, space), outdated);
}

void msy_mesh_get_peer_time(const struct msy_mesh *mesh, struct msy_peer_time *at_peers)
{
    msy_peer_time_get(mesh, at_peers);
}

/* --- statistics ------------------------------------------------------------------------------- */

void msy_mesh_get_stats(const struct msy_mesh *mesh, struct msy_mesh_stats *stats)
{
    *stats = mesh->stats;
    stats->sessions = msy_session_count(mesh);
    msy_serve_get_stats(mesh, stats);
}

bool msy_mesh_quiet(const struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->links_count; i++) {
        if (mesh->links[i]->state == MSY_LINK_GREETING && mesh->spaces_count > 0) {
            return false;
        }
    }
    return msy_sync_quiet(mesh);
}
