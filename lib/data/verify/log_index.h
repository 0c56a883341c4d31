/* SPDX-License-Identifier: Apache-2.0 */
/* An in-memory index of the log records of each space. Without it, verifying all spaces would read
 * the whole log once per space. */
#ifndef MSY_VERIFY_LOG_INDEX_H
#define MSY_VERIFY_LOG_INDEX_H

#include "store/store.h"

struct msy_log_index_entry {
    uint64_t lsn;
    uint32_t space;
};

struct msy_log_index {
    struct msy_log_index_entry *steps; /* Owned; sorted by space, then LSN. */
    uint32_t count, cap;
    bool known; /* True if the index is valid. Otherwise every record must be examined. */
};

/* Builds the index in one scan of the log. If a record is damaged, its space is unknown and the
 * index stays invalid. */
meshsync_status msy_log_index_read(struct msy_log_index *log_index, struct msy_alloc *alloc,
                                   struct msy_store_txn *txn);
void msy_log_index_fini(struct msy_log_index *log_index, struct msy_alloc *alloc);
/* Returns the first LSN >= lsn that may belong to the space, or UINT64_MAX if there is none.
 * Returns lsn itself if the index is NULL or invalid. */
uint64_t msy_log_index_from(const struct msy_log_index *log_index, uint32_t space, uint64_t lsn);

#endif
