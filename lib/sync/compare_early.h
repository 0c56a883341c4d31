/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of others are forwarded before they are durable here (docs/internals/protocol.md, section
 * 6). Changes that a peer received early are tracked separately: this saves a second copy, but they
 * never count as acknowledged. */
#ifndef MSY_SYNC_COMPARE_EARLY_H
#define MSY_SYNC_COMPARE_EARLY_H

#include "peer/peer.h"

/* The last seq of an actor's chain that the peer holds or has received. */
uint64_t msy_early_knows(const struct msy_channel *channel, const struct msy_actor *actor);
/* Is there room to track a change of this actor? May drop entries no longer needed. */
bool msy_early_room(struct msy_channel *channel, const struct msy_actor *actor);
/* Tracks a change that the peer has received. Without room, a second copy may be sent. */
void msy_early_add(struct msy_channel *channel, const struct msy_tip *tip);
/* Has the peer received all these tips early? */
bool msy_early_covers(const struct msy_channel *channel, const struct msy_vector *tips);
/* May changes of a space go to the peer early? Not on a metered link, where the note that must
 * follow costs. */
bool msy_early_takes(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                     const struct msy_channel *channel);
/* Does any peer other than `from` take changes of the space early? */
bool msy_early_wanted(const struct msy_mesh *mesh, const struct msy_mesh_link *from,
                      uint32_t space);

#endif
