/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which short payloads are stored only in the log: the table rows of large changes. A leaf
 * may hold such a bulk row in either form (docs/internals/storage.md#bulk-rows). */
#ifndef MSY_LEAF_BULK_ROWS_H
#define MSY_LEAF_BULK_ROWS_H

#include "leaf/leaf.h"
#include "log/log.h"
#include "wire/change.h"

/* True for a table row in a large change, if it is short enough to copy. */
bool msy_is_bulk_row(const struct msy_change *change, meshsync_bytes payload);
/* False if no leaf can refer to a bulk row of this change. */
bool msy_bulk_in_use(struct msy_store_txn *txn, const struct msy_change *change);

/* True if a leaf refers to this payload instead of copying it. `bulk` includes bulk rows. */
static inline bool msy_stays_in_log(const struct msy_change *change, meshsync_bytes payload,
                                    bool bulk)
{
    return payload.len > MSY_LEAF_INLINE_BYTES_MAX || (bulk && msy_is_bulk_row(change, payload));
}

/* Makes an entry refer to its payload, which lies within `change`. */
static inline void msy_entry_refer(struct msy_leaf_entry *entry, meshsync_bytes change,
                                   meshsync_bytes payload)
{
    entry->payload_at = (uint32_t)(payload.data - change.data);
    entry->payload_crc = msy_crc32c(0, payload.data, payload.len);
    entry->payload = msy_bytes(NULL, 0);
}

/* Call before applying the ops from `first` up to `end`. Sets *bulk if they include bulk rows to
 * which leaves may refer, and then records that for msy_bulk_in_use(). */
meshsync_status msy_bulk_begin(struct msy_store_txn *txn, const struct msy_change *change,
                               uint32_t first, uint32_t end, bool *bulk);
/* Rewrites the leaves that copy bulk rows as references. It takes many transactions, each of which
 * leaves a valid store. Nothing else may write meanwhile. */
meshsync_status msy_bulk_upgrade(struct msy_alloc *alloc, struct msy_store *store);

#endif
