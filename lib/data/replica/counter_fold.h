/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the folded counters of a version 3 space (leaf/folded.h). */
#ifndef MSY_REPLICA_COUNTER_FOLD_H
#define MSY_REPLICA_COUNTER_FOLD_H

#include "replica/machine.h"

/* Encodes the payload of a reset, and makes the op being built supersede the counter's RESET ops.
 * The caller must add the op next. */
meshsync_status msy_fold_reset(struct msy_commit *at, struct msy_leaf *leaf,
                               struct msy_buf *payload);
/* Call once a change of version 3 is in the log. The first upgrade record folds all counters, which
 * reads the whole log. Every upgrade record can change which undos of version 2 take effect. */
meshsync_status msy_fold_upgrade(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change, uint32_t version_before);
/* Derives the counters at which a change has a RESET op. Call once the change is in the log. */
meshsync_status msy_fold_change(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_change *change);
/* Joins a SUM row of an image into its counter. `row` must not point into the store. */
meshsync_status msy_fold_sum(struct msy_replica *replica, struct msy_space_state *space,
                             const struct msy_image_sum *row);

#endif
