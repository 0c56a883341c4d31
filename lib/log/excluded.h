/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks excluded changes, which stay in the log but have no effect because their authors were not
 * authorized to make them.
 *
 * Also records the features that a library needs to read the store. A store has format
 * MSY_SCHEMA_VERSION, which earlier releases can read, until it first uses such a feature. It then
 * gets format MSY_SCHEMA_VERSION_MAX.
 */
#ifndef MSY_LOG_EXCLUDED_H
#define MSY_LOG_EXCLUDED_H

#include <stdbool.h>

#include "store/store.h"

/* Bits of the MSY_META_NEEDS row. A library refuses to open a store with an unknown bit. */
enum msy_need {
    MSY_NEED_SPACE = 0, /* Raises only the format: the store has a version 2 space. */
    MSY_NEED_COMPACTED = MSY_META_NEEDS_COMPACTED, /* Some changes were compacted to stubs. */
    MSY_NEED_EXCLUDED = MSY_META_NEEDS_EXCLUDED,   /* Some changes are excluded. */
    MSY_NEED_TRIMMED = 16,                         /* Some changes are trimmed. */
    MSY_NEED_WATERMARKS = 32,                      /* Collections have their own watermarks. */
    MSY_NEED_TOTALS = 64,                          /* Some space's digests cover counter totals. */
    MSY_NEED_ALL = MSY_NEED_COMPACTED | MSY_NEED_EXCLUDED | MSY_NEED_TRIMMED | MSY_NEED_WATERMARKS |
                   MSY_NEED_TOTALS
};

/* Records, in a write transaction, that reading the store requires a feature from this commit on.
 * Costs two reads if the feature is already recorded. */
meshsync_status msy_log_need(struct msy_store_txn *txn, enum msy_need need);
/* Checks that this library can read the store, and fills in `error` if it cannot. Returns
 * E_NOT_FOUND if the store has no format record yet, E_STORE_VERSION if it is too new, or
 * E_STORE_CORRUPT. */
meshsync_status msy_log_check_format(struct msy_store_txn *txn, meshsync_error *error);
/* Gets the format version of a store that msy_log_check_format() accepted. */
meshsync_status msy_log_format(struct msy_store_txn *txn, uint32_t *format);

/* Checks whether the change at an LSN is authorized. Costs one comparison in a store without
 * excluded changes. *authorized is true on failure. */
meshsync_status msy_history_authorized(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       bool *authorized);
meshsync_status msy_history_hole(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);
/* Invalidation mark: records that changes which feeds may already have delivered were excluded or
 * reinstated. */
struct msy_invalidation {
    uint64_t at;   /* Increases with each mark; at least the last LSN that feeds could have read. */
    uint64_t from; /* LSN of the earliest change that any mark has affected. */
};
/* Reads the invalidation mark. marked->at is 0 if there is none. Costs almost nothing in a store
 * without excluded or compacted changes. */
meshsync_status msy_history_invalidation(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_invalidation *marked);
/* Updates the invalidation mark. `from` is the LSN of the first affected change, and `last` is the
 * current last LSN of the log. */
meshsync_status msy_excluded_invalidate(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                        uint64_t last);
/* Records whether a change is authorized. Only replica/access_exclude.c may call this, because the
 * state must be updated to match. */
meshsync_status msy_excluded_mark(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  bool authorized);

#endif
