/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The erasures of a space (docs/guides/erasure.md). All write a record at one path, so they are its
 * history. Each gets a flag in the log when this node has carried it out, in their order.
 */
#ifndef MSY_STATE_ERASED_H
#define MSY_STATE_ERASED_H

#include "leaf/path_history.h"
#include "leaf/request.h"

/* Makes a request an erasure of all that its intents MSY_INTENT_CLEAR cover. */
meshsync_status msy_erased_add(struct msy_request *request);

/* The LSN of the erasure that came last; 0: there is none. */
meshsync_status msy_erased_newest(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, uint64_t *lsn);

/* Goes back through the erasures, from the newest. */
struct msy_erased {
    struct msy_back back;
    uint64_t next;                  /* LSN; 0: there are no more. */
    struct msy_back_change *change; /* The one at hand; lent until back is used again. */
    bool done;
};
/* msy_erased_fini() follows in any case. */
meshsync_status msy_erased_init(struct msy_erased *erased, struct msy_alloc *alloc,
                                struct msy_store_txn *txn, uint32_t space);
void msy_erased_fini(struct msy_erased *erased);
/* E_END. */
meshsync_status msy_erased_next(struct msy_erased *erased);

/* Names the last one that was carried out here; seq 0: none was. */
meshsync_status msy_erased_last(struct msy_store_txn *txn, struct msy_alloc *alloc, uint32_t space,
                                struct msy_tip *tip);

#endif
