/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes the files in a node's folder that may hold copies of erased values: frozen tables,
 * envelopes and old journal records. Has the data file scrubbed. Only the folder's
 * owner does this, so it does not matter which process or route brought the erasure.
 */
#ifndef MSY_NODE_DERIVED_COPIES_H
#define MSY_NODE_DERIVED_COPIES_H

#include "node/common.h"

/* Handles the erasures that have arrived or finished since the last call, also in an earlier
 * process. Call it between the writer's transactions. A failure raises an alarm. */
void msy_derived_sweep(meshsync_node *node);
/* Returns the failure of the last sweep of a space, if it had one, and otherwise finishes the
 * scrub. Returns E_BUSY if an open snapshot delays that. */
meshsync_status msy_derived_check(meshsync_space *space, meshsync_error *error);
/* Gets the name of a store that a repair set aside, or "". Such a store cannot be redacted, and may
 * be the only copy of other data. */
meshsync_status msy_derived_find_damaged(const meshsync_node *node,
                                         char name[MESHSYNC_NAME_BYTES_MAX + 1],
                                         meshsync_error *error);
/* Removes the copies of a whole space. Unless `is_final`, only caches go. */
meshsync_status msy_derived_remove_space(meshsync_space *space, bool is_final,
                                         meshsync_error *error);

#endif
