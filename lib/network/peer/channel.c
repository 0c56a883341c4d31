/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Channel table of a link, and the state machine of a channel. A channel is one space in one
 * session. Each side sends OPEN to say whether it grants the other side access. A peer that has
 * been granted access receives announcements for the space and may fetch from it.
 *
 *                peer's grant                              peer's grant
 *      REFUSED <------------> INBOUND         OUTBOUND <------------> OPEN
 *         ^                      ^                 ^                    ^
 *         +----- our grant ------|-----------------+                    |
 *                                +------------- our grant --------------+
 */
#include "peer/channel.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "base/error.h"
#include "peer/machine.h"
#include "peer/space_table.h"

static const struct msy_sm_row channel_rows[MSY_CHANNEL_STATE_COUNT] = {
    [MSY_CHANNEL_REFUSED] = {"refused",
                             MSY_SM_BIT(MSY_CHANNEL_INBOUND) | MSY_SM_BIT(MSY_CHANNEL_OUTBOUND)},
    [MSY_CHANNEL_INBOUND] = {"listens",
                             MSY_SM_BIT(MSY_CHANNEL_REFUSED) | MSY_SM_BIT(MSY_CHANNEL_OPEN)},
    [MSY_CHANNEL_OUTBOUND] = {"tells",
                              MSY_SM_BIT(MSY_CHANNEL_REFUSED) | MSY_SM_BIT(MSY_CHANNEL_OPEN)},
    [MSY_CHANNEL_OPEN] = {"open",
                          MSY_SM_BIT(MSY_CHANNEL_INBOUND) | MSY_SM_BIT(MSY_CHANNEL_OUTBOUND)},
};

static void channel_move(struct msy_channel *channel, enum msy_channel_state next)
{
    MSY_ASSERT(msy_sm_allows(channel_rows, channel->state, next));
    channel->state = next;
}

static uint32_t channel_lower(const struct msy_mesh_link *link, uint32_t space)
{
    uint32_t low = 0;
    uint32_t high = link->channels_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (link->channels[middle]->space < space) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct msy_channel *msy_channel_find(const struct msy_mesh_link *link, uint32_t space)
{
    uint32_t at = channel_lower(link, space);
    if (at < link->channels_count && link->channels[at]->space == space) {
        return link->channels[at];
    }
    return NULL;
}

static int channel_link_order(const void *link, const void *number)
{
    const uint32_t its = (*(struct msy_mesh_link *const *)link)->number;
    return its < *(const uint32_t *)number ? -1 : its > *(const uint32_t *)number;
}

static bool channel_link_place(const struct msy_mesh_space *space, uint32_t number, uint32_t *at)
{
    return msy_array_find(space->links, space->links_count, sizeof *space->links, &number,
                          channel_link_order, at);
}

void msy_channel_unindex(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                         const struct msy_channel *channel)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    uint32_t at = 0;
    if (space != NULL && channel_link_place(space, link->number, &at)) {
        msy_array_close_gap(space->links, space->links_count--, at, sizeof *space->links);
    }
}

struct msy_channel *msy_channel_make(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     uint32_t space)
{
    struct msy_channel *channel = msy_channel_find(link, space);
    if (channel != NULL) {
        return channel;
    }
    uint32_t at = channel_lower(link, space);
    struct msy_mesh_space *own = msy_space_find(mesh, space);
    if (own == NULL || link->channels_count >= MSY_SESSION_SPACES_MAX ||
        !msy_array_grow(mesh->alloc, &own->links, &own->links_cap, own->links_count + 1,
                        sizeof *own->links) ||
        !msy_array_grow(mesh->alloc, &link->channels, &link->channels_cap, link->channels_count + 1,
                        sizeof *link->channels)) {
        return NULL;
    }
    channel = msy_new(mesh->alloc, sizeof *channel);
    if (channel == NULL) {
        return NULL;
    }
    channel->space = space;
    msy_vector_init(&channel->durable, mesh->alloc);
    msy_vector_init(&channel->sent, mesh->alloc);
    memmove(&link->channels[at + 1], &link->channels[at],
            (link->channels_count - at) * sizeof *link->channels);
    link->channels[at] = channel;
    link->channels_count += 1;
    (void)channel_link_place(own, link->number, &at);
    msy_array_open_gap(own->links, own->links_count++, at, sizeof *own->links);
    own->links[at] = link;
    return channel;
}

void msy_channel_open_dir(struct msy_channel *channel, enum msy_channel_dir way)
{
    channel_move(channel, (enum msy_channel_state)((unsigned)channel->state | (unsigned)way));
}

void msy_channel_close_dir(struct msy_channel *channel, enum msy_channel_dir way)
{
    channel_move(channel, (enum msy_channel_state)((unsigned)channel->state & ~(unsigned)way));
}

void msy_channel_detach(struct msy_mesh_link *link, const struct msy_channel *channel)
{
    uint32_t at = channel_lower(link, channel->space);
    link->channels_count -= 1;
    memmove(&link->channels[at], &link->channels[at + 1],
            (link->channels_count - at) * sizeof *link->channels);
    if (channel->has_theirs && channel->theirs < link->slots_count) {
        link->slots[channel->theirs] = NULL; /* Late messages are ignored. */
    }
}

void msy_channel_renumber(struct msy_mesh_link *link, uint32_t old, uint32_t space)
{
    struct msy_channel *channel = msy_channel_find(link, old);
    for (uint32_t i = 0; i < link->expected_count; i++) {
        link->expected[i].space = link->expected[i].space == old ? space : link->expected[i].space;
    }
    if (channel == NULL) {
        return;
    }
    msy_array_close_gap(link->channels, link->channels_count, channel_lower(link, old),
                        sizeof *link->channels);
    link->channels_count -= 1;
    channel->space = space;
    const uint32_t at = channel_lower(link, space);
    msy_array_open_gap(link->channels, link->channels_count, at, sizeof *link->channels);
    link->channels[at] = channel;
    link->channels_count += 1;
}

bool msy_channel_advertises(const struct msy_channel *channel, const struct msy_tip *tip)
{
    const struct msy_tip *entry = msy_vector_get(&channel->durable, &tip->actor);
    return entry != NULL && entry->seq >= tip->seq;
}

bool msy_channel_has_all(const struct msy_channel *channel, const struct msy_vector *vector)
{
    for (uint32_t i = 0; i < vector->count; i++) {
        if (!msy_channel_advertises(channel, &vector->tips[i])) {
            return false;
        }
    }
    return true;
}

bool msy_channels_open(const struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        if (link->channels[i]->state == MSY_CHANNEL_OPEN) {
            return true;
        }
    }
    return false;
}

meshsync_status msy_channel_slot(const struct msy_mesh_link *link, uint64_t number,
                                 enum msy_channel_dir way, struct msy_channel **channel)
{
    *channel = NULL;
    if (number >= link->slots_count) {
        return MESHSYNC_E_PROTOCOL;
    }
    struct msy_channel *found = link->slots[number];
    bool is_void = found != NULL && way == MSY_DIR_OUT && found->fence > link->pong_number;
    if (found != NULL && msy_channel_is(found, way) && !is_void) {
        *channel = found;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_channel_set_slot(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     struct msy_channel *channel, uint64_t number)
{
    if (channel != NULL && channel->has_theirs && channel->theirs != number) {
        return MESHSYNC_E_PROTOCOL; /* The peer must not change a space's channel number during a
                                       session. */
    }
    if (number < link->slots_count) {
        if (channel != NULL && link->slots[number] != channel) {
            if (link->slots[number] != NULL) {
                return MESHSYNC_E_PROTOCOL;
            }
            link->slots[number] = channel; /* We did not yet have the space when the peer first sent
                                              OPEN. */
            channel->has_theirs = true;
            channel->theirs = (uint32_t)number;
        }
        return MESHSYNC_OK;
    }
    if (number != link->slots_count) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (link->slots_count >= 2 * MSY_SESSION_SPACES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    if (!msy_array_grow(mesh->alloc, &link->slots, &link->slots_cap, link->slots_count + 1,
                        sizeof *link->slots)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    link->slots[link->slots_count] = channel;
    link->slots_count += 1;
    if (channel != NULL) {
        channel->has_theirs = true;
        channel->theirs = (uint32_t)number;
    }
    return MESHSYNC_OK;
}

uint64_t msy_channel_peer_seq(const struct msy_channel *channel, const struct msy_actor *actor)
{
    const struct msy_tip *durable = msy_vector_get(&channel->durable, actor);
    const struct msy_tip *sent = msy_vector_get(&channel->sent, actor);
    uint64_t seq = durable != NULL ? durable->seq : 0;
    return sent != NULL && sent->seq > seq ? sent->seq : seq;
}

struct msy_channel *msy_channel_next(struct msy_mesh *mesh, uint32_t space,
                                     enum msy_channel_dir ways, uint32_t *at,
                                     struct msy_mesh_link **link)
{
    const struct msy_mesh_space *own = msy_space_find(mesh, space);
    while (own != NULL && *at < own->links_count) {
        struct msy_mesh_link *candidate = own->links[*at];
        *at += 1;
        if (candidate->state != MSY_LINK_LIVE) {
            continue;
        }
        struct msy_channel *channel = msy_channel_find(candidate, space);
        if (channel != NULL && msy_channel_is(channel, ways)) {
            *link = candidate;
            return channel;
        }
    }
    return NULL;
}

void msy_channels_moved(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    enum { NOTE_MS = 50 }; /* A link may have thousands of channels. */
    mesh->stats.moved_ms = mesh->now_ms;
    if (mesh->now_ms - link->noted_ms < NOTE_MS) {
        return;
    }
    link->noted_ms = mesh->now_ms;
    for (uint32_t i = 0; i < link->channels_count; i++) {
        struct msy_mesh_space *space = msy_space_find(mesh, link->channels[i]->space);
        if (space != NULL && link->channels[i]->state == MSY_CHANNEL_OPEN) {
            space->moved_ms = mesh->now_ms;
        }
    }
}
