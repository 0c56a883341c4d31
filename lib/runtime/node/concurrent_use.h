/* SPDX-License-Identifier: Apache-2.0 */
/* Detects concurrent use of a transaction, snapshot, feed or queue, which only one thread at a time
 * may use. Each call acquires the object and releases it before returning. A concurrent call fails
 * instead of corrupting the object. */
#ifndef MSY_NODE_CONCURRENT_USE_H
#define MSY_NODE_CONCURRENT_USE_H

#include <stdatomic.h>
#include <stdbool.h>

#include "base/error.h"

struct msy_exclusive {
    atomic_bool taken; /* True while a call is using the object. Zeroed memory is a valid initial
                          state. */
};

/* Acquires the object. Returns E_STATE if another call is using it. */
static inline meshsync_status msy_exclusive_acquire(struct msy_exclusive *exclusive,
                                                    const char *what, meshsync_error *error)
{
    return !atomic_exchange_explicit(&exclusive->taken, true, memory_order_acquire)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_STATE,
                          "the %s is in use by another call: one thread at a time", what);
}

static inline void msy_exclusive_release(struct msy_exclusive *exclusive)
{
    atomic_store_explicit(&exclusive->taken, false, memory_order_release);
}

#endif
