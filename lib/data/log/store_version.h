/* SPDX-License-Identifier: Apache-2.0 */
/* Records which releases can read the store. A new store has format MSY_SCHEMA_VERSION, which
 * earlier releases can read. When the store first uses one of the features below, its format
 * becomes MSY_SCHEMA_VERSION_MAX. */
#ifndef MSY_LOG_STORE_VERSION_H
#define MSY_LOG_STORE_VERSION_H

#include "store/store.h"

/* Bits of the MSY_META_NEEDS row. A library refuses to open a store with an unknown bit. */
enum msy_need {
    MSY_NEED_SPACE = 0, /* The store has a version 2 space. This raises the format version but sets
                           no bit. */
    MSY_NEED_COMPACTED = MSY_META_NEEDS_COMPACTED, /* Some changes were compacted to stubs. */
    MSY_NEED_EXCLUDED = MSY_META_NEEDS_EXCLUDED,   /* Some changes are unauthorized. */
    MSY_NEED_TRIMMED = 16,                         /* Compaction removed ops from some changes. */
    MSY_NEED_WATERMARKS = 32,                      /* Collections have their own watermarks. */
    MSY_NEED_TOTALS = 64,                          /* Some space hashes counter totals instead of
                                                      increments. */
    MSY_NEED_SNAPSHOTS = 128,                      /* Some space holds a signed snapshot. */
    MSY_NEED_LABELS = 512,                         /* Some space requires a label. */
    MSY_NEED_BULK_ROWS = 1024,                     /* Leaves refer to short rows in the log. */
    MSY_NEED_STORAGE = 2048,                       /* Some space has the local rows of a storage. */
    MSY_NEED_ALL = MSY_NEED_COMPACTED | MSY_NEED_EXCLUDED | MSY_NEED_TRIMMED | MSY_NEED_WATERMARKS |
                   MSY_NEED_TOTALS | MSY_NEED_SNAPSHOTS | MSY_NEED_LABELS | MSY_NEED_BULK_ROWS |
                   MSY_NEED_STORAGE
};

/* Records that, from this commit on, only a library with the given feature can read the store. txn
 * must be a write transaction. Costs two reads if the feature is already recorded. */
meshsync_status msy_log_need(struct msy_store_txn *txn, enum msy_need need);
/* False if the store certainly lacks the feature. */
bool msy_log_has_need(struct msy_store_txn *txn, enum msy_need need);
/* Withdraws a feature, once nothing depends on it. */
meshsync_status msy_log_drop_need(struct msy_store_txn *txn, enum msy_need need);
/* Checks that this library can read the store, and fills in `error` if it cannot. Returns
 * E_NOT_FOUND if the store has no format record yet, E_STORE_VERSION if it is too new, or
 * E_STORE_CORRUPT. */
meshsync_status msy_log_check_format(struct msy_store_txn *txn, meshsync_error *error);
/* Gets the format version of a store that msy_log_check_format() accepted. */
meshsync_status msy_log_format(struct msy_store_txn *txn, uint32_t *format);

#endif
