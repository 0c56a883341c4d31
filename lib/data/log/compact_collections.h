/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Per-collection compaction watermarks. A watermark is the position in the log up to which
 * compaction has advanced. A collection with its own retention policy has its own watermark, and
 * all other collections share one.
 *
 * An op supersedes only ops in its own collection, so the watermarks can advance independently. The
 * watermark of the space (log/compact_progress.h) is the highest of them.
 */
#ifndef MSY_LOG_COMPACT_COLLECTIONS_H
#define MSY_LOG_COMPACT_COLLECTIONS_H

#include "log/compact_progress.h"

/* Special values that can be passed instead of a local collection number. */
#define MSY_WATERMARKS_SHARED                                                                      \
    UINT32_C(0)                                 /* The watermark that collections share by
                                                   default. */
#define MSY_WATERMARKS_HIGHEST UINT32_MAX       /* The highest watermark. */
#define MSY_WATERMARKS_LOWEST (UINT32_MAX - 1U) /* The lowest watermark. */

/* Reads the compaction watermark that applies to a collection. The `dead` field of the result is
 * not meaningful. */
meshsync_status msy_watermarks_read(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    struct msy_watermark *watermark);
/* Checks whether a collection has its own compaction watermark. If `collection` is
 * MSY_WATERMARKS_SHARED, checks whether any collection has its own. */
meshsync_status msy_watermarks_has(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                   bool *has);
/* Finds the next collection that has its own watermark, starting at the number *collection. Returns
 * E_END if there is none. */
meshsync_status msy_watermarks_next(struct msy_store_txn *txn, uint32_t space, uint32_t *collection,
                                    struct msy_watermark *watermark);
/* Gets a number that increases whenever any watermark of the space advances. */
meshsync_status msy_watermarks_progress(struct msy_store_txn *txn, uint32_t space, uint64_t *moves);

/* Gives a collection its own compaction watermark. The new watermark starts at the position of the
 * watermark that the other collections share. */
meshsync_status msy_watermarks_split(struct msy_store_txn *txn, uint32_t space,
                                     uint32_t collection);
/* Advances a collection's own compaction watermark, or the shared watermark. The space's watermark
 * is the highest of all, so it is raised too if necessary. */
meshsync_status msy_watermarks_advance(struct msy_store_txn *txn, uint32_t space,
                                       uint32_t collection, const struct msy_watermark *watermark);
/* Records that data versions before the LSN `past` can no longer be read in any collection. */
meshsync_status msy_watermarks_raise(struct msy_store_txn *txn, uint32_t space, uint64_t past,
                                     uint64_t hlc);

#endif
