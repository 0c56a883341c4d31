/* SPDX-License-Identifier: Apache-2.0 */
/* Combines two trimmed forms of one change. Concurrent signed snapshots can each keep different ops
 * of a change, and a node that holds both needs all of those ops. */
#ifndef MSY_WIRE_CHANGE_MERGE_H
#define MSY_WIRE_CHANGE_MERGE_H

#include "wire/change.h"

/* True if `other` has an op that was dropped from `change`. */
bool msy_change_adds_ops(const struct msy_change *change, const struct msy_change *other);
/* Appends a form of the change that has the ops of `first`, and those of `second` that `first`
 * lacks. Both must have the same header, and their ops must match its Merkle root. */
meshsync_status msy_change_merge(const struct msy_hasher *hasher, const struct msy_change *first,
                                 const struct msy_change *second, struct msy_buf *out);

#endif
