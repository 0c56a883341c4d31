/* SPDX-License-Identifier: Apache-2.0 */
/* Lookup, creation and state changes of channels. A channel is one space in one session. */
#ifndef MSY_PEER_CHANNEL_H
#define MSY_PEER_CHANNEL_H

#include "peer/machine.h"

struct msy_channel *msy_channel_find(const struct msy_mesh_link *link, uint32_t space);
/* Returns the link's channel for the space, and creates it if necessary. Returns NULL if out of
 * memory or if the link has too many channels. */
struct msy_channel *msy_channel_make(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     uint32_t space);
void msy_channel_open_dir(struct msy_channel *channel, enum msy_channel_dir way);
void msy_channel_close_dir(struct msy_channel *channel, enum msy_channel_dir way);
/* Removes the channel from the link. The caller must free it. */
void msy_channel_detach(struct msy_mesh_link *link, const struct msy_channel *channel);
/* Removes the link from the list of the channel's space. */
void msy_channel_unindex(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                         const struct msy_channel *channel);
/* Makes the link refer to a space by the number of its new copy. */
void msy_channel_renumber(struct msy_mesh_link *link, uint32_t old, uint32_t space);
/* Returns true if the peer's vector lists the tip or a later change of its chain. */
bool msy_channel_advertises(const struct msy_channel *channel, const struct msy_tip *tip);
/* Returns true if the peer has acknowledged every tip of `vector`. */
bool msy_channel_has_all(const struct msy_channel *channel, const struct msy_vector *vector);
/* Returns true if any channel of the link is open in both directions. */
bool msy_channels_open(const struct msy_mesh_link *link);
/* Looks up a channel by the peer's channel number. Returns E_PROTOCOL if the peer never used that
 * number. Sets *channel to NULL if the given direction is not open; the caller then ignores the
 * message. */
meshsync_status msy_channel_slot(const struct msy_mesh_link *link, uint64_t number,
                                 enum msy_channel_dir way, struct msy_channel **channel);
meshsync_status msy_channel_set_slot(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     struct msy_channel *channel, uint64_t number);
/* Returns the actor's highest seq that the peer has acknowledged or that we have sent to the peer.
 * Returns 0 if neither vector lists the actor. The peer may still have the actor's changes, because
 * vectors omit earlier epochs. */
uint64_t msy_channel_peer_seq(const struct msy_channel *channel, const struct msy_actor *actor);
/* Iterates, in link order, over the channels of a space that are open in the given directions. Set
 * *at to 0 before the first call. Returns NULL at the end. */
struct msy_channel *msy_channel_next(struct msy_mesh *mesh, uint32_t space,
                                     enum msy_channel_dir ways, uint32_t *at,
                                     struct msy_mesh_link **link);
/* Notes that a transfer on the link has made progress (mesh/progress.h). It counts for each space
 * of the link, whose data may be queued behind it. */
void msy_channels_moved(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
