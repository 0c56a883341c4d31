/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists the erasures of a space (docs/guides/erasure.md). Every erasure writes a record at the same
 * control path, so the history of that path lists all erasures. This node carries out erasures in
 * log order. When an erasure is finished, the node sets a flag in the erasure's log record.
 */
#ifndef MSY_STATE_ERASURE_LIST_H
#define MSY_STATE_ERASURE_LIST_H

#include "leaf/commit_request.h"
#include "leaf/path_history.h"

/* Marks a request as an erasure. The request's MSY_INTENT_CLEAR intents name the data to erase. */
meshsync_status msy_erased_add(struct msy_request *request);

/* Gets the LSN of the most recent erasure, or 0 if there is none. */
meshsync_status msy_erased_newest(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, uint64_t *lsn);

bool msy_erased_is(const struct msy_pathlog_change *change);
/* Gets the LSN of the erasure before the one in `change`, or 0 if there is none. */
uint64_t msy_erased_before(const struct msy_pathlog_change *change);

/* Iterator over the erasures, newest first. */
struct msy_erased {
    struct msy_pathlog pathlog;
    uint64_t next;                     /* LSN of the next erasure, or 0 at the end. */
    struct msy_pathlog_change *change; /* The current erasure; valid until the next lookup. */
    bool done;
    uint32_t mark;
};
/* Initializes the iterator. The caller must call msy_erased_fini(), even after a failure. */
meshsync_status msy_erased_init(struct msy_erased *erased, struct msy_alloc *alloc,
                                struct msy_store_txn *txn, uint32_t space);
void msy_erased_fini(struct msy_erased *erased);
/* Advances to the next older erasure, and releases what the transaction has read since
 * msy_erased_init(). Returns E_END after the oldest. */
meshsync_status msy_erased_next(struct msy_erased *erased);

/* Sets *has if this node has carried out an erasure at an LSN in [from, end). */
meshsync_status msy_erased_within(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, uint64_t from, uint64_t end, bool *has);

/* Gets a version that changes whenever this node finishes an erasure: the newest finished one, and
 * the last that finished after a newer one. The version is empty if there is none. */
meshsync_status msy_erased_version(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                   uint32_t space, meshsync_token *version);
/* Call before flagging the erasure at an LSN as finished. Records it if a newer one has finished,
 * which happens after a reinstatement. */
meshsync_status msy_erased_note_order(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                      uint32_t space, uint64_t lsn);
/* Deletes that record. `first` is the first number of a space that is being erased. */
meshsync_status msy_erased_drop_order(struct msy_store_txn *txn, uint32_t first);

/* Returns the path of the control record that marks an erasure. */
static inline meshsync_bytes msy_erased_path(void)
{
    return msy_bytes("erased\0\1", 8);
}

#endif
