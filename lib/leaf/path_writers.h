/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the previous write to a path when compaction has broken the path's history.
 *
 * The log links each op to the previous write to its path. A stub has no such link
 * (log/compact_watermark.h), and neither has an op that was applied after the path's empty leaf was
 * removed. The changes before such a break can still matter: they may hold a concurrent value that
 * was still live, or a CLEAR of a whole set or map.
 *
 * Only a few historical reads need these changes, so nothing is stored on disk. The first lookup
 * reads all full changes before the watermark once and indexes their ops, at 8 bytes each.
 */
#ifndef MSY_LEAF_PATH_WRITERS_H
#define MSY_LEAF_PATH_WRITERS_H

#include "log/log.h"

/* Maximum number of ops in the index. If there are more, the index covers one partition of the
 * paths, and the log is read again for each other partition. */
enum { MSY_WRITERS_OPS_MAX = 8 << 20 };

struct msy_writers {
    struct msy_alloc *alloc;
    uint64_t *ops; /* Owned, ascending. Each item holds bits of the path's hash, then the LSN. */
    uint32_t ops_count, ops_cap, ops_max;
    uint64_t horizon;     /* The index covers the log before this LSN; 0 if it is not built. */
    bool dead_too;        /* The index includes dead ops. */
    uint32_t part, parts; /* Indexed partition: hash % parts == part. parts is a power of two. */
};

void msy_writers_init(struct msy_writers *writers, struct msy_alloc *alloc);
void msy_writers_fini(struct msy_writers *writers);

/* The path to look up. */
struct msy_writers_query {
    struct msy_store_txn *txn;
    uint32_t space;
    meshsync_bytes collection; /* Collection name. */
    meshsync_bytes path;
    bool dead_too; /* Include ops that are marked dead. */
};
/* Sets *before to the last full change before lsn that wrote the path, or to 0 if there is none.
 * After a hash collision the result may be a change that wrote another path. */
meshsync_status msy_writers_before(struct msy_writers *writers, const struct msy_writers_query *of,
                                   uint64_t lsn, uint64_t *before);

#endif
