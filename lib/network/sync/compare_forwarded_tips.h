/* SPDX-License-Identifier: Apache-2.0 */
/* Bookkeeping for early push, in which changes from other devices are forwarded before they are
 * durable here (docs/internals/protocol.md, section 6). These changes are tracked separately from
 * the peer's vector. The tracking only avoids duplicates; it is not an acknowledgement. */
#ifndef MSY_SYNC_COMPARE_FORWARDED_TIPS_H
#define MSY_SYNC_COMPARE_FORWARDED_TIPS_H

#include "peer/peer.h"

/* Maximum number of actors per channel whose changes can be forwarded before they are durable here.
 * The limit is enough for the changes that arrive during a few disk syncs. Changes of further
 * actors are pushed once they are durable. */
#define MSY_EARLY_TIPS_MAX 256u

/* Returns the actor's highest seq that the peer stores or has received. Includes changes that were
 * forwarded before they were durable here. */
uint64_t msy_early_peer_seq(const struct msy_channel *channel, const struct msy_actor *actor);
/* Returns true if the channel's table of forwarded tips has room for this actor. May drop obsolete
 * entries to make room. */
bool msy_early_can_track(struct msy_channel *channel, const struct msy_actor *actor);
/* Records that the peer has received a change. If the table is full, the change may be sent
 * twice. */
void msy_early_add(struct msy_channel *channel, const struct msy_tip *tip);
/* Returns true if all of `tips` already reached the peer before they were durable here. */
bool msy_early_covers(const struct msy_channel *channel, const struct msy_vector *tips);
/* Returns true if changes may be forwarded on the channel before they are durable here. Metered
 * links do not allow this, because it requires an extra NOTE message. */
bool msy_early_allowed(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                       const struct msy_channel *channel);
/* Returns true if any peer other than `from` accepts changes of the space before they are durable
 * here. */
bool msy_early_wanted(const struct msy_mesh *mesh, const struct msy_mesh_link *from,
                      uint32_t space);

#endif
