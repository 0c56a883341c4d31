/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where the names of forgotten changes are: those of 32 LSNs in a row lie together in a row of the
 * table NAMES, since a row of its own for each would take twice the room. Whoever reads the log by
 * msy_history_record() and its like gets them as records, and need not know.
 */
#ifndef MSY_LOG_COMPACT_STUBS_H
#define MSY_LOG_COMPACT_STUBS_H

#include "log/schema.h"

/* The name in a record of a forgotten change. */
void msy_record_name(const struct msy_record *record, struct msy_tip *tip);
/* Reads a name as a record of the log. E_NOT_FOUND. */
meshsync_status msy_called_get(struct msy_store_txn *txn, uint64_t lsn, struct msy_record *record);
/* Finds the first LSN from *lsn on, and before `until`, that has a name. E_END. */
meshsync_status msy_called_next(struct msy_store_txn *txn, uint64_t *lsn, uint64_t until);
/* Finds the last LSN that has a name; 0: none has. */
meshsync_status msy_called_last(struct msy_store_txn *txn, uint64_t *lsn);
/* Writes a name, in place of another one with this LSN if there is one. Where the others of its row
 * cannot be read: E_STORE_CORRUPT, or, when `anyway`, they are damaged records from then on. */
meshsync_status msy_called_put(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               const struct msy_tip *tip, uint32_t flags, bool anyway);
/* Removes a name. E_NOT_FOUND. */
meshsync_status msy_called_del(struct msy_store_txn *txn, uint64_t lsn);

#endif
