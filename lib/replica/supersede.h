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
 * The superseded values are found by walking backward through the path's history. The walk ends at
 * the previous local op, which already references all older values.
 */
#ifndef MSY_REPLICA_SUPERSEDE_H
#define MSY_REPLICA_SUPERSEDE_H

#include "replica/machine.h"

struct msy_supersede_cache; /* Opaque cache of changes read from the log. */

void msy_supersede_free(struct msy_supersede_cache *dead);
/* Sets the budget for the extra references. `ops` and `bytes` are the expected size of the change
 * being built. The references may use only the room that remains within the limits of a change. */
void msy_supersede_begin(struct msy_commit *at, uint64_t ops, uint64_t bytes);
/* Adds the superseded values at `path` to the kill references of the op being built. Call before
 * superseding any entry of the leaf. If `context` (a token from an earlier read) is not empty, adds
 * only the values that were already superseded at that read. */
meshsync_status msy_supersede_history(struct msy_commit *at, const struct msy_ws_leaf *leaf,
                                      meshsync_bytes path, meshsync_bytes context);

#endif
