/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a write reference the already superseded values at its path, in addition to the live
 * values. This prevents old values from reappearing when a device is revoked.
 *
 * Suppose that device A overwrites a value, and device B then deletes or replaces A's value. If A's
 * change is excluded later, it no longer supersedes the first value, so B's op must reference the
 * first value too. The extra reference has no effect when it is written. Version 1 spaces do the
 * same, because they may be upgraded.
 *
 * A local op references all values that it finds at its path. The backward walk through the log
 * therefore ends at the previous local op.
 */
#ifndef MSY_REPLICA_SUPERSEDE_H
#define MSY_REPLICA_SUPERSEDE_H

#include "replica/machine.h"

struct msy_supersede_cache; /* Opaque cache of changes read from the log. */

void msy_supersede_free(struct msy_supersede_cache *dead);
/* Sets the budget for extra references. `ops` and `bytes` are the expected size of the change being
 * built; the references may use only the remainder of the change's limits. */
void msy_supersede_begin(struct msy_commit *at, uint64_t ops, uint64_t bytes);
/* Adds the superseded values at `path` to the kill references of the op being built. Call before
 * superseding any entry of the leaf. If `context` is not empty, adds only the values that were
 * already superseded when the context was read. */
meshsync_status msy_supersede_history(struct msy_commit *at, const struct msy_ws_leaf *leaf,
                                      meshsync_bytes path, meshsync_bytes context);

#endif
