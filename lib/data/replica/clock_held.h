/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks received changes that are held (not applied yet) because their timestamps are too far in
 * the future. */
#ifndef MSY_REPLICA_CLOCK_HELD_H
#define MSY_REPLICA_CLOCK_HELD_H

#include "replica/machine.h"

/* Discards the list of held changes for one space. */
void msy_held_clear(struct msy_replica *replica, uint32_t space);
/* Returns the time at which the missing change `tip` may be accepted, or 0 if it is not held. */
uint64_t msy_held_until(struct msy_replica *replica, uint32_t space, const struct msy_tip *tip);
/* Records that a received change is held until `until_ms`, and emits a HELD effect. `kept` is true
 * if the change fits in the pending queue. */
meshsync_status msy_held_add(struct msy_replica *replica, uint32_t space, const struct msy_tip *tip,
                             uint64_t until_ms, bool kept);
/* Removes the entries for held changes whose waiting time has ended by `now_ms`. */
void msy_held_expire(struct msy_replica *replica, uint64_t now_ms);

#endif
