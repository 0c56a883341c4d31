/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Long work in steps of the writer, while others commit: erasing a space, forgetting old changes.
 *
 * Other commits wait for each step. So a step works on rows for half as long as the rest of the
 * step takes, which is mostly its commit. While others commit, a rest follows that is many times as
 * long as the step; where their commits follow each other closely, so long that less than one in a
 * hundred meets a step. When nobody has committed for a while, steps are longer, because each has
 * its price.
 *
 * Forgetting must be faster than writing, or the store grows all the same. So a rest ends when
 * others have written half as many ops as the step passed, and then the next step is longer.
 */
#ifndef MSY_NODE_STEPS_H
#define MSY_NODE_STEPS_H

#include "node/common.h"

struct msy_steps {
    struct msy_replica_brake brake; /* First. For the event of each step. */
    meshsync_node *node;            /* Lent. */
    uint64_t rows_us;               /* How long the next step works on rows. */
    uint64_t from_us;               /* When it began to; 0: not yet. */
    uint64_t start_us;              /* When the step was asked for. */
    uint64_t changes;               /* Made by others until the last step, */
    uint64_t alone_us;              /* and since when it is so many. */
};

/* A rest so far, and the step before it. */
struct msy_rest {
    uint64_t step_us;
    uint64_t step_ops; /* 0: the work does not grow with what others write. */
    uint64_t us;
    uint64_t changes, ops; /* Of others. */
};

enum msy_rest_state { MSY_REST_GOES_ON, MSY_REST_OVER, MSY_REST_BEHIND };

enum msy_rest_state msy_rest_state(const struct msy_rest *rest);

void msy_steps_init(struct msy_steps *steps, meshsync_node *node);
void msy_steps_begin(struct msy_steps *steps);
/* Plans the next step, and rests if others commit. ops: as step_ops above. */
void msy_steps_end(struct msy_steps *steps, uint64_t ops);

#endif
