/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pins the tags whose history is about to go, has the others fetched, and releases deleted ones
 * (docs/internals/pinned-tags.md). A tag whose history stays is not pinned, and costs nothing.
 *
 *     FREE ---> COMPUTING, PROVING or WANTED        any state ---> RELEASING ---> FREE
 *     COMPUTING, PROVING ---> HELD or WANTED
 *     WANTED <---> MISSING, and both ---> HELD
 */
#ifndef MSY_REPLICA_TAG_PIN_H
#define MSY_REPLICA_TAG_PIN_H

#include "replica/machine.h"

/* Call this for a change with control ops, so that only its own tags need a review. */
void msy_tags_note(struct msy_replica *replica, struct msy_space_state *space,
                   const struct msy_change *change);
/* Looks for new and deleted tags. Call at the end of a batch. */
meshsync_status msy_tags_pass(struct msy_replica *replica, bool ticks);
/* The step function of MSY_JOB_TAGS. */
meshsync_status msy_tags_work(struct msy_replica *replica, const struct msy_replica_event *event,
                              bool *more);
/* Handles a TAG event. */
meshsync_status msy_tags_event(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event);
/* Prepares for moving a watermark to *end, which it may lower. Sets *later if compaction must not
 * do anything in this step. */
meshsync_status msy_tags_before_compaction(struct msy_replica *replica,
                                           struct msy_space_state *space,
                                           const struct msy_replica_event *event, uint64_t *end,
                                           bool *later);
/* These two functions do a little of the work before and after the log is redacted for the erasures
 * up to `lsn`. They return E_END once none is left. */
meshsync_status msy_tags_before_erasure(struct msy_replica *replica, struct msy_space_state *space,
                                        uint64_t lsn);
meshsync_status msy_tags_after_erasure(struct msy_replica *replica, struct msy_space_state *space,
                                       uint64_t lsn);
/* Does a little of pinning, in a hidden copy, the tags that the copy `old` can read. Returns E_END
 * once all are pinned. */
meshsync_status msy_tags_carry_over(struct msy_replica *replica, uint32_t old,
                                    struct msy_space_state *copy);
void msy_tags_close(struct msy_replica *replica);

#endif
