/* SPDX-License-Identifier: Apache-2.0 */
/* Removes what compaction no longer needs: whole changes, the dead ops of other changes, and empty
 * leaves. Nothing is removed that a signed snapshot or a tag pins (log/pins.h). */
#ifndef MSY_REPLICA_COMPACT_DISCARD_H
#define MSY_REPLICA_COMPACT_DISCARD_H

#include "replica/compact_step.h"

/* Sets *passed if the watermarks of all data collections in the change have passed it. With `own`,
 * the advancing watermark is taken to have passed it. */
meshsync_status msy_compact_passed(const struct msy_compact_step *at,
                                   const struct msy_liveness_entry *target, bool own, bool *passed);
/* Sets *owns if the advancing watermark is responsible for the ops of `collection`. */
meshsync_status msy_compact_owns(const struct msy_compact_step *at, uint32_t collection,
                                 bool *owns);
/* Discards a change that has only dead ops, or queues it for trimming if it has few other ops.
 * `own` is as above. `target` is invalid afterwards. */
meshsync_status msy_compact_reclaim(struct msy_compact_step *at, struct msy_liveness_entry *target,
                                    bool own);
/* Deletes a stub of release 0.2, with its index row. */
meshsync_status msy_compact_drop_stub(struct msy_compact_step *at, uint64_t lsn,
                                      const struct msy_record *record);
/* Deletes the leaf at a key of the STATE table if it is empty and its history is not needed.
 * `watermark` is that of its collection. Sets *later if only a write to an ancestor prevents it. */
meshsync_status msy_compact_drop_leaf(struct msy_compact_step *at, meshsync_bytes key,
                                      uint64_t watermark, bool *later);
/* Trims queued changes until the step ends. Sets *more if the queue is not empty. */
meshsync_status msy_compact_trim_some(struct msy_compact_step *at, bool *more,
                                      meshsync_error *error);

#endif
