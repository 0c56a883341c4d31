/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Only one thread at a time may use a transaction, snapshot, feed or queue. Each call takes the
 * object and gives it back at its end. A call from another thread meanwhile is refused, so that it
 * cannot damage the object.
 */
#ifndef MSY_NODE_EXCLUSIVE_H
#define MSY_NODE_EXCLUSIVE_H

#include <stdatomic.h>
#include <stdbool.h>

#include "base/error.h"

struct msy_exclusive {
    atomic_bool taken; /* False in zeroed memory. */
};

/* E_STATE when another call is using the object. */
static inline meshsync_status msy_exclusive_take(struct msy_exclusive *exclusive, const char *what,
                                                 meshsync_error *error)
{
    return !atomic_exchange_explicit(&exclusive->taken, true, memory_order_acquire)
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_STATE,
                          "the %s is in use by another call: one thread at a time", what);
}

static inline void msy_exclusive_give(struct msy_exclusive *exclusive)
{
    atomic_store_explicit(&exclusive->taken, false, memory_order_release);
}

#endif
