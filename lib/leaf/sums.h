/* SPDX-License-Identifier: Apache-2.0 */
/* The stored LtHash sum of each collection's live dots (docs/internals/storage.md). A sum takes 2
 * KiB, so rewriting it would cost every commit a page. A commit that changes few dots instead
 * appends deltas to a small separate row. */
#ifndef MSY_LEAF_SUMS_H
#define MSY_LEAF_SUMS_H

#include "leaf/leaf.h"
#include "log/log.h"
#include "secure/crypto.h"

/* Format of a delta: 32-byte key, 12-byte nonce, then u8 1 (added) or 0 (removed). */
enum { MSY_SUMS_DELTA_BYTES = 45, MSY_SUMS_DELTAS_MAX = 8 };

/* In a space whose digests use counter totals, each counter is one element of the sum, regardless
 * of its number of increments. Computes that element's key from a leaf and its state key. The
 * element's nonce is all zeros, which no dot's nonce is. */
void msy_sums_counter_key(meshsync_bytes state, const struct msy_leaf *leaf, uint8_t key[32]);
/* Adds the element for the leaf's counter to a sum. */
void msy_sums_add_counter(struct msy_lthash *sum, meshsync_bytes state,
                          const struct msy_leaf *leaf);

/* Gets the number of live dots and of pending deltas. Both are 0 for a new collection. */
meshsync_status msy_sums_count(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               uint64_t *entries, uint32_t *deltas_count);
/* Reads the sum and applies the pending deltas. For a new collection, zeroes the outputs and
 * returns E_NOT_FOUND. */
meshsync_status msy_sums_read(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                              uint64_t *entries, struct msy_lthash *sum);
/* Writes a complete sum and removes the pending deltas. */
meshsync_status msy_sums_write(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               uint64_t entries, const struct msy_lthash *sum);
/* Appends deltas. The caller must ensure that the total stays within MSY_SUMS_DELTAS_MAX. */
meshsync_status msy_sums_add_deltas(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    uint64_t entries, meshsync_bytes deltas);

#endif
