/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When this node looks at which change for values that are due: a queue on disk, of all spaces, in
 * the order of time. It only says when to look. What is due, the values say themselves.
 */
#ifndef MSY_LOG_TTL_QUEUE_H
#define MSY_LOG_TTL_QUEUE_H

#include "store/store.h"

struct msy_due {
    uint64_t at_ms; /* Unix time. */
    uint64_t lsn;
};

/* From its first call on msy_store_timed() is true. */
meshsync_status msy_due_add(struct msy_store_txn *txn, struct msy_due due);
/* The earliest one. E_END. */
meshsync_status msy_due_first(struct msy_store_txn *txn, struct msy_due *due);
meshsync_status msy_due_drop(struct msy_store_txn *txn, struct msy_due due);

#endif
