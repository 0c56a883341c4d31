/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a step of a resumable job ends. */
#ifndef MSY_REPLICA_STEP_LIMIT_H
#define MSY_REPLICA_STEP_LIMIT_H

#include "replica/replica.h"

/* Jobs keep pointers into the store throughout a step. In an encrypted store, they therefore end
 * the step instead of releasing pages. Without a limiter, a step never ends early. */
static inline bool msy_step_enough(struct msy_replica_limiter *limiter,
                                   const struct msy_store_txn *txn)
{
    return limiter != NULL &&
           (limiter->enough(limiter) || msy_store_check_pins(txn, NULL) != MESHSYNC_OK);
}

#endif
