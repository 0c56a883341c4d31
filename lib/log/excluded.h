/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes that the log keeps and that do not count: their authors had no right to make them. And
 * what a library must know to read a store: most stores have format MSY_SCHEMA_VERSION, which
 * earlier versions read, too. One gets format MSY_SCHEMA_VERSION_MAX when it first needs it.
 */
#ifndef MSY_LOG_EXCLUDED_H
#define MSY_LOG_EXCLUDED_H

#include <stdbool.h>

#include "store/store.h"

/* Bits of the row MSY_META_NEEDS. A library refuses a store with a bit that it does not know. */
enum msy_need {
    MSY_NEED_SPACE = 0, /* Nothing but the format: the store has a space of version 2. */
    MSY_NEED_FORGOTTEN = MSY_META_NEEDS_FORGOTTEN, /* Of some changes only the name is left. */
    MSY_NEED_HOLES = MSY_META_NEEDS_HOLES,         /* Some changes do not count. */
    MSY_NEED_TRIMMED = 16,                         /* Some changes are trimmed. */
    MSY_NEED_FLOORS = 32,                          /* Collections have floors of their own. */
    MSY_NEED_TOTALS = 64, /* Digests of a space have the totals of its counters. */
    MSY_NEED_ALL =
        MSY_NEED_FORGOTTEN | MSY_NEED_HOLES | MSY_NEED_TRIMMED | MSY_NEED_FLOORS | MSY_NEED_TOTALS
};

/* Notes in a write transaction what a library must know from this commit on. Costs two reads when
 * that was noted before. */
meshsync_status msy_log_need(struct msy_store_txn *txn, enum msy_need need);
/* Checks that this library can read the store, and says why not. E_NOT_FOUND: the store has no
 * format yet. E_STORE_VERSION, E_STORE_CORRUPT. */
meshsync_status msy_log_known(struct msy_store_txn *txn, meshsync_error *error);
/* The format of a store that msy_log_known() accepted. */
meshsync_status msy_log_format(struct msy_store_txn *txn, uint32_t *format);

/* Whether the change at an LSN of the space counts. In a store where all do this is one comparison.
 * On failure *counts is true. */
meshsync_status msy_history_counts(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                   bool *counts);
/* Finds the first change of the space at or after *lsn that does not count. E_END. */
meshsync_status msy_history_hole(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);
/* Changes that feeds may have shown count no longer, or count again. */
struct msy_marked {
    uint64_t at;   /* Greater than at the last time, and than any LSN that feeds had read then. */
    uint64_t from; /* The first of all these changes. */
};
/* at is 0 when there was none. Costs one comparison where all changes count. */
meshsync_status msy_history_marked(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_marked *marked);
/* Adds such changes, of which the first is at from; last: the log's last LSN now. */
meshsync_status msy_holes_shown(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                uint64_t last);
/* Notes whether a change counts. Only replica/access_exclude.c calls this: the state must
 * follow. */
meshsync_status msy_holes_mark(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               bool counts);

#endif
