/* SPDX-License-Identifier: Apache-2.0 */
/* Teardown of links and channels: notifies the subsystems and frees their state. This file also
 * opens channels, because a channel that fails to open must be torn down. */
#ifndef MSY_MESH_TEARDOWN_H
#define MSY_MESH_TEARDOWN_H

#include "peer/peer.h"

/* Returns the link's channel for the space, and creates it with its sync state if necessary.
 * Returns NULL if out of memory or if the link has too many channels. */
struct msy_channel *msy_channel_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     uint32_t space);
/* These two functions stop the inbound or outbound direction of a channel and discard its state. */
void msy_channel_close_in(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel);
void msy_channel_close_out(struct msy_mesh *mesh, struct msy_channel *channel);
/* Removes the channel from the link and frees it. */
void msy_channel_remove(struct msy_mesh *mesh, struct msy_mesh_link *link,
                        struct msy_channel *channel);
void msy_channels_free(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Notifies the subsystems of the links that were closed since the last call. It neither closes
 * links nor writes messages. */
void msy_links_notify_closed(struct msy_mesh *mesh);

#endif
