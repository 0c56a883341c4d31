/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where the records of each space are in the log: who looks at all spaces one after the other would
 * read the whole log for each without it.
 */
#ifndef MSY_VERIFY_LOG_INDEX_H
#define MSY_VERIFY_LOG_INDEX_H

#include "store/store.h"

struct msy_trail_step {
    uint64_t lsn;
    uint32_t space;
};

struct msy_trail {
    struct msy_trail_step *steps; /* Owned, by space and LSN. */
    uint32_t count, cap;
    bool known; /* Else every record is to be looked at. */
};

/* Reads the log once. It stays unknown when a record is damaged: whose it is nobody can say. */
meshsync_status msy_trail_read(struct msy_trail *trail, struct msy_alloc *alloc,
                               struct msy_store_txn *txn);
void msy_trail_fini(struct msy_trail *trail, struct msy_alloc *alloc);
/* The first LSN >= lsn that may be of the space; UINT64_MAX: none. trail NULL: unknown. */
uint64_t msy_trail_from(const struct msy_trail *trail, uint32_t space, uint64_t lsn);

#endif
