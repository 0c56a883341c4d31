/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the store which leaves the write set will read next. */
#ifndef MSY_REPLICA_LEAF_PREFETCH_H
#define MSY_REPLICA_LEAF_PREFETCH_H

#include "replica/writeset.h"
#include "store/prefetch.h"

/* Takes up to MSY_STORE_PREFETCH_KEYS_MAX paths of one collection. A wrong hint only costs time. */
void msy_writeset_prefetch(struct msy_writeset *set, uint32_t space, uint32_t collection,
                           const meshsync_bytes *paths, size_t count);

#endif
