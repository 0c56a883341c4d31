/* SPDX-License-Identifier: Apache-2.0 */
/* A persistent queue of changes whose values may have expired. The queue is ordered by time and
 * shared by all spaces. An entry only schedules a check; each value carries its own expiry time. */
#ifndef MSY_LOG_TTL_QUEUE_H
#define MSY_LOG_TTL_QUEUE_H

#include "store/store.h"

struct msy_ttl_entry {
    uint64_t at_ms; /* Unix time at which to look for expired values in the change. */
    uint64_t lsn;
};

/* Adds an entry. msy_store_timed() is true after the first call. */
meshsync_status msy_ttl_queue_add(struct msy_store_txn *txn, struct msy_ttl_entry entry);
/* Gets the earliest entry. Returns E_END if the queue is empty. */
meshsync_status msy_ttl_queue_first(struct msy_store_txn *txn, struct msy_ttl_entry *entry);
meshsync_status msy_ttl_queue_drop(struct msy_store_txn *txn, struct msy_ttl_entry entry);

#endif
