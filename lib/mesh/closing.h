/* SPDX-License-Identifier: Apache-2.0 */
/* The end of links and channels: tells the subjects, and frees what they kept. */
#ifndef MSY_MESH_CLOSING_H
#define MSY_MESH_CLOSING_H

#include "peer/peer.h"

/* The channel of a space, begun when there is none; NULL: no memory, or too many. */
struct msy_channel *msy_channel_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     uint32_t space);
/* Ends all exchange on one way of it, and forgets what belongs to that. */
void msy_channel_close_in(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel);
void msy_channel_close_out(struct msy_mesh *mesh, struct msy_channel *channel);
/* Takes it out of the link for good. */
void msy_channel_remove(struct msy_mesh *mesh, struct msy_mesh_link *link,
                        struct msy_channel *channel);
void msy_channels_free(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Tells all others of the links that have ended since. It closes none, and writes nothing. */
void msy_links_part(struct msy_mesh *mesh);

#endif
