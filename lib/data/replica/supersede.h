/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a write reference the already superseded values at its path, in addition to the live
 * values. This prevents old values from reappearing when a device is revoked.
 *
 * Suppose that device A overwrites a value, and device B then deletes or replaces A's value. If A's
 * change is excluded later, it no longer supersedes the first value. B's op must therefore
 * reference the first value too. The extra reference has no effect unless A's change is excluded.
 * Version 1 spaces add these references as well, because they may be upgraded.
 *
 * The superseded values are found by scanning the path's history backward. The scan ends at the
 * previous local op, which already references all older values.
 */
#ifndef MSY_REPLICA_SUPERSEDE_H
#define MSY_REPLICA_SUPERSEDE_H

#include "replica/machine.h"

struct msy_supersede_cache; /* Opaque cache of changes read from the log. */

void msy_supersede_free(struct msy_supersede_cache *dead);
/* Frees a large cache that was not used since the last call. `cache` may be NULL. */
void msy_supersede_tick(struct msy_supersede_cache *cache);
/* Computes how much room the new change has for references to already superseded values. `ops` and
 * `bytes` are the expected size of the change. The references may use only the room that remains
 * within the limits of a change. */
void msy_supersede_begin(struct msy_commit *at, uint64_t ops, uint64_t bytes);
/* Makes the op being built reference the already superseded values at `path`. Call before
 * superseding any entry of the leaf. `context` is a token from an earlier read, or empty. If it is
 * not empty, only values that were already superseded at that read are referenced. */
meshsync_status msy_supersede_history(struct msy_commit *at, const struct msy_ws_leaf *leaf,
                                      meshsync_bytes path, meshsync_bytes context);
/* Makes the op being built reference an op. Returns false if the change has no room for that. */
bool msy_supersede_if_room(struct msy_commit *at, const struct msy_ref *ref, uint32_t index);

#endif
