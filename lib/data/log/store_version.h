/* SPDX-License-Identifier: Apache-2.0 */
/* Records which releases can read the store. Opening a store for writing closes it to all releases
 * before 0.6, so writers use the current format without asking. */
#ifndef MSY_LOG_STORE_VERSION_H
#define MSY_LOG_STORE_VERSION_H

#include "store/store.h"

/* Bits of the MSY_META_NEEDS row. A library refuses to open a store with an unknown bit. */
enum msy_need {
    MSY_NEED_COMPACTED = MSY_META_NEEDS_COMPACTED, /* Some changes were compacted to stubs. */
    MSY_NEED_EXCLUDED = MSY_META_NEEDS_EXCLUDED,   /* Some changes are unauthorized. */
    MSY_NEED_BULK_ROWS = 1024,                     /* Leaves refer to short rows in the log. */
    MSY_NEED_RELEASE_0_6 = 4096,                   /* Release 0.6 or later has written here. */
    /* Releases 0.2 to 0.5 set these to keep their predecessors out. Stores still have them. */
    MSY_NEED_RETIRED = 16 | 32 | 64 | 128 | 512 | 2048,
    MSY_NEED_ALL = MSY_NEED_COMPACTED | MSY_NEED_EXCLUDED | MSY_NEED_BULK_ROWS |
                   MSY_NEED_RELEASE_0_6 | MSY_NEED_RETIRED
};

/* Records that, from this commit on, only a library with the given feature can read the store. txn
 * must be a write transaction. Costs two reads if the feature is already recorded. */
meshsync_status msy_log_need(struct msy_store_txn *txn, enum msy_need need);
/* Gets the bits, which are 0 if the store has no such row. */
meshsync_status msy_log_needs(struct msy_store_txn *txn, uint32_t *needs);
/* False if the store certainly lacks the feature. */
bool msy_log_has_need(struct msy_store_txn *txn, enum msy_need need);
/* Checks that this library can read the store, and fills in `error` if it cannot. Returns
 * E_NOT_FOUND if the store has no format record yet, E_STORE_VERSION if it is too new, or
 * E_STORE_CORRUPT. */
meshsync_status msy_log_check_format(struct msy_store_txn *txn, meshsync_error *error);
/* Gets the format version of a store that msy_log_check_format() accepted. */
meshsync_status msy_log_format(struct msy_store_txn *txn, uint32_t *format);

#endif
