/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and tears down channels, and notifies the subsystems of closed links. */
#include "mesh/teardown.h"

#include "mesh/session.h"
#include "peer/peer.h"
#include "presence/presence.h"
#include "sync/sync.h"

static void channel_free(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         struct msy_channel *channel)
{
    msy_sync_close_channel(mesh, link, channel);
    msy_channel_unindex(mesh, link, channel);
    msy_vector_fini(&channel->durable);
    msy_vector_fini(&channel->sent);
    msy_free(mesh->alloc, channel, sizeof *channel);
}

struct msy_channel *msy_channel_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     uint32_t space)
{
    struct msy_channel *channel = msy_channel_make(mesh, link, space);
    if (channel == NULL || channel->compare != NULL ||
        msy_sync_open_channel(mesh, channel) == MESHSYNC_OK) {
        return channel;
    }
    msy_channel_remove(mesh, link, channel);
    return NULL;
}

void msy_channel_close_in(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel)
{
    msy_sync_close_in(mesh, link, channel);
    msy_channel_close_dir(channel, MSY_DIR_IN);
}

void msy_channel_close_out(struct msy_mesh *mesh, struct msy_channel *channel)
{
    msy_sync_close_out(mesh, channel);
    channel->was_granted = true;
    msy_channel_close_dir(channel, MSY_DIR_OUT);
}

void msy_channel_remove(struct msy_mesh *mesh, struct msy_mesh_link *link,
                        struct msy_channel *channel)
{
    msy_channel_detach(link, channel);
    channel_free(mesh, link, channel);
}

void msy_channels_free(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        channel_free(mesh, link, link->channels[i]);
    }
    link->channels_count = 0;
    msy_free(mesh->alloc, link->channels, link->channels_cap * sizeof *link->channels);
    msy_free(mesh->alloc, link->slots, link->slots_cap * sizeof *link->slots);
    link->channels = NULL;
    link->slots = NULL;
}

void msy_links_notify_closed(struct msy_mesh *mesh)
{
    for (uint32_t i = 0; i < mesh->links_count && mesh->links_ended; i++) {
        struct msy_mesh_link *link = mesh->links[i];
        if (link->state != MSY_LINK_GONE || link->close_notified) {
            continue;
        }
        link->close_notified = true;
        if (link->was_live) {
            msy_session_end(mesh, link);
        }
        msy_mesh_address_ended(mesh, link, link->end_status, link->end_reason);
        if (link->was_live) {
            msy_mesh_address_device_gone(mesh, link->device);
        }
    }
    mesh->links_ended = false;
}
