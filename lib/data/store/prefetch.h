/* SPDX-License-Identifier: Apache-2.0 */
/* Lets reads wait for memory or for the disk together, instead of one after another. */
#ifndef MSY_STORE_PREFETCH_H
#define MSY_STORE_PREFETCH_H

#include "store/store.h"

/* The pages of more keys would push each other out of the first-level cache. */
enum { MSY_STORE_PREFETCH_KEYS_MAX = 16 };

/* Hints that the next lookups in STATE are for these keys, in this order. A wrong hint only costs
 * time. Keys beyond MSY_STORE_PREFETCH_KEYS_MAX are ignored, and none is kept. */
void msy_store_prefetch_keys(struct msy_store_txn *txn, const meshsync_bytes *keys, size_t count);

#endif
