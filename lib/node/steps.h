/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Long work in steps of the writer, while others commit: erasing a space, forgetting old changes.
 *
 * Other commits wait for each step. So a step works on rows for half as long as the rest of the
 * step takes, which is mostly its commit. While others commit, a rest follows that is many times as
 * long as the step, so that less than one in a hundred of their commits meets one. When nobody has
 * committed for a while, steps are longer, because each has its price.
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

void msy_steps_init(struct msy_steps *steps, meshsync_node *node);
void msy_steps_begin(struct msy_steps *steps);
/* Plans the next step, and rests if others commit. */
void msy_steps_end(struct msy_steps *steps);

#endif
