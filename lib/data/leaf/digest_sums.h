/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores each collection's sum, which is the LtHash (an additive hash) of its live dots. Digests
 * are computed from these sums (docs/internals/storage.md). A sum takes 2 KiB, so rewriting it
 * would add a page write to every commit. A commit that affects few dots therefore appends deltas
 * to a small separate row instead.
 */
#ifndef MSY_LEAF_DIGEST_SUMS_H
#define MSY_LEAF_DIGEST_SUMS_H

#include "leaf/leaf.h"
#include "log/log.h"
#include "secure/crypto.h"

/* Format of a delta: 32-byte key, 12-byte nonce, then u8 1 (added) or 0 (removed). */
enum { MSY_SUMS_DELTA_BYTES = 45, MSY_SUMS_DELTAS_MAX = 8 };

/* Computes the LtHash key for a counter from its leaf and its state key. Used in spaces that hash a
 * counter's totals as one LtHash element, instead of hashing every increment. A counter's element
 * has an all-zero nonce, so it cannot collide with the element of a dot. */
void msy_sums_counter_key(meshsync_bytes state, const struct msy_leaf *leaf, uint8_t key[32]);
/* Adds the totals of the leaf's counter to an LtHash sum. */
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
/* Appends deltas to a collection's pending deltas. The caller must ensure that at most
 * MSY_SUMS_DELTAS_MAX are then pending. */
meshsync_status msy_sums_add_deltas(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    uint64_t entries, meshsync_bytes deltas);

#endif
