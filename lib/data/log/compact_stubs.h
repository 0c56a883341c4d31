/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores stubs. A stub is what release 0.2 kept of a compacted change: its actor, sequence number
 * and hash. The stubs of 32 consecutive LSNs share one row of the NAMES table, because a row per
 * stub would take twice the space. msy_history_record() and related functions return stubs as log
 * records, so most readers need not know this layout.
 */
#ifndef MSY_LOG_COMPACT_STUBS_H
#define MSY_LOG_COMPACT_STUBS_H

#include "log/schema.h"

/* Gets the actor, sequence number and hash from the record of a compacted change. */
void msy_record_stub_tip(const struct msy_record *record, struct msy_tip *tip);
/* Reads a stub as a log record. Returns E_NOT_FOUND if the LSN has no stub. */
meshsync_status msy_stubs_get(struct msy_store_txn *txn, uint64_t lsn, struct msy_record *record);
/* Finds the first LSN in [*lsn, until) that has a stub. Returns E_END if there is none. */
meshsync_status msy_stubs_next(struct msy_store_txn *txn, uint64_t *lsn, uint64_t until);
/* Finds the last LSN that has a stub, or 0 if there are no stubs. */
meshsync_status msy_stubs_last(struct msy_store_txn *txn, uint64_t *lsn);
/* Writes a stub, replacing any stub at the same LSN. A corrupt row is replaced, but reads of its
 * other LSNs still fail with E_STORE_CORRUPT. */
meshsync_status msy_stubs_put(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                              const struct msy_tip *tip, uint32_t flags);
/* Deletes a stub. Returns E_NOT_FOUND if the LSN has no stub. */
meshsync_status msy_stubs_del(struct msy_store_txn *txn, uint64_t lsn);

#endif
