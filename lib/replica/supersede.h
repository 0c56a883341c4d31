/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Dead values that an op names besides those that it finds alive. A device that is excluded later
 * may have killed a value before somebody else deleted or replaced what the device had put there.
 * Its kill then no longer counts, so the later op must have named the value, too. Naming a dead
 * value changes nothing at the time. Spaces of version 1 do it too, since they may be upgraded.
 *
 * An op of this store names all that it finds at its path, so only what came there since its last
 * one is looked for: the way back in the log ends there.
 */
#ifndef MSY_REPLICA_SUPERSEDE_H
#define MSY_REPLICA_SUPERSEDE_H

#include "replica/machine.h"

struct msy_dead; /* Opaque: what was read of the log. */

void msy_dead_free(struct msy_dead *dead);
/* Says how many ops the change being built may get, and of how many bytes: names take only what
 * these leave of its limits. */
void msy_dead_begin(struct msy_commit *at, uint64_t ops, uint64_t bytes);
/* Adds the dead values at a path to the kills of the op being built. Comes before anything at the
 * leaf is killed. context: only what it had seen dead; empty: all. */
meshsync_status msy_dead_name(struct msy_commit *at, const struct msy_ws_leaf *leaf,
                              meshsync_bytes path, meshsync_bytes context);

#endif
