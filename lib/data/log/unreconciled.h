/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The unreconciled mark of a space. Release 0.2 received stubs from peers, and then asked which
 * values the stubbed changes had superseded. A space that still lacks an answer may show deleted
 * values or lack live ones. Installing a signed snapshot removes the mark.
 */
#ifndef MSY_LOG_UNRECONCILED_H
#define MSY_LOG_UNRECONCILED_H

#include "store/store.h"

meshsync_status msy_history_unreconciled(struct msy_store_txn *txn, uint32_t space,
                                         bool *unreconciled);
/* Call this when an access decision changes the authorization of changes from LSN `from` on. Marks
 * the space if it has received stubs that may supersede the values which the decision restores. */
meshsync_status msy_unreconciled_after_decision(struct msy_store_txn *txn, uint32_t space,
                                                uint64_t from);
/* Removes the mark, once this node has declared its own state correct by signing it. */
meshsync_status msy_unreconciled_clear(struct msy_store_txn *txn, uint32_t space);

#endif
