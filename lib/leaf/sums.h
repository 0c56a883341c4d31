/* SPDX-License-Identifier: Apache-2.0 */
/* The stored sums over a collection's live dots (docs/internals/storage.md). They take 2 KiB, and
 * writing them would cost each commit a page. So a commit that changes few dots only adds notes to
 * a small row beside the sums. */
#ifndef MSY_LEAF_SUMS_H
#define MSY_LEAF_SUMS_H

#include "leaf/leaf.h"
#include "log/log.h"
#include "secure/crypto.h"

/* Notes beside the sums: key 32, nonce 12, u8 1 added or 0 removed. */
enum { MSY_SUMS_NOTE_BYTES = 45, MSY_SUMS_NOTES_MAX = 8 };

/* Where digests have totals, a counter is one element of the sums, whatever was added to it. This
 * gets its key from the leaf at a state key. Its nonce is zeros, unlike that of any dot. */
void msy_sums_counter_key(meshsync_bytes state, const struct msy_leaf *leaf, uint8_t key[32]);
/* Adds the element of that leaf's counter to a sum. */
void msy_sums_add_counter(struct msy_lthash *sum, meshsync_bytes state,
                          const struct msy_leaf *leaf);

/* Gets the number of live dots and of notes; zeros for a new collection. */
meshsync_status msy_sums_count(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               uint64_t *entries, uint32_t *notes_count);
/* Reads the sums and adds the notes. E_NOT_FOUND, with zeros, for a new collection. */
meshsync_status msy_sums_read(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                              uint64_t *entries, struct msy_lthash *sum);
/* Writes complete sums and removes all notes. */
meshsync_status msy_sums_write(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               uint64_t entries, const struct msy_lthash *sum);
/* Adds notes. The caller has checked that there is room. */
meshsync_status msy_sums_note(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                              uint64_t entries, meshsync_bytes notes);

#endif
