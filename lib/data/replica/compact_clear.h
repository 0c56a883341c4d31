/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records the effect of CLEAR ops as dead marks, so that their changes can be discarded.
 *
 * A CLEAR op does not list the ops that it supersedes, and after compaction the history of a path
 * no longer leads to all of them. The watermark therefore only adds the op to an index by path. The
 * sweep then looks up every remaining op in that index, and finally marks the CLEAR op itself dead.
 */
#ifndef MSY_REPLICA_COMPACT_CLEAR_H
#define MSY_REPLICA_COMPACT_CLEAR_H

#include "replica/compact_step.h"

/* Adds op `index` of the current change to the index, unless it is listed or marked dead. */
meshsync_status msy_compact_clear_add(struct msy_compact_step *at, uint32_t collection,
                                      uint32_t index);
/* Sets *cleared if an indexed op supersedes op `index` of the current change. */
meshsync_status msy_compact_clear_covers(struct msy_compact_step *at, uint32_t collection,
                                         uint32_t index, bool *cleared);
/* Sets *any unless the index is empty. */
meshsync_status msy_compact_clear_any(struct msy_compact_step *at, bool *any);
/* Removes one op from the index and returns its position. Returns E_END if the index is empty. */
meshsync_status msy_compact_clear_take(struct msy_compact_step *at, uint64_t *lsn, uint32_t *index);

#endif
