/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the previous write to a path when compaction has broken the path's history.
 *
 * The log normally links each op to the previous write to its path. Compaction breaks these links
 * in two ways. First, it discards changes, and with them their links
 * (log/compact_progress.h). Second, it deletes empty leaves, so the next write to the same path
 * finds no predecessor. The changes before a broken link can still matter. They can hold a
 * concurrent value, or a CLEAR op for a whole set or map.
 *
 * Only a few historical reads need such changes, so no index is stored on disk. Instead, the first
 * lookup builds an index in memory, at 8 bytes per op. It does so by reading all remaining changes
 * before the compaction watermark.
 */
#ifndef MSY_LEAF_PATH_WRITERS_H
#define MSY_LEAF_PATH_WRITERS_H

#include "log/log.h"

/* Maximum number of ops in the index. If there are more ops, the paths are partitioned by hash and
 * only one partition is indexed. Looking up a path in another partition then rereads the log. */
enum { MSY_WRITERS_OPS_MAX = 8 << 20 };

struct msy_writers {
    struct msy_alloc *alloc;
    uint64_t *ops; /* Owned, ascending. Each item holds bits of the path's hash, then the LSN. */
    uint32_t ops_count, ops_cap, ops_max;
    uint64_t horizon;     /* The index covers the log before this LSN; 0 if it is not built. */
    bool dead_too;        /* True if the index includes ops that were superseded by a compacted
                             change. */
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
    bool dead_too; /* True to also find ops that were superseded by a compacted change. */
};
/* Sets *before to the LSN of the last change that wrote the path before lsn, or to 0 if there is
 * none. If two paths have the same hash, the result can be a change that wrote
 * the other path. */
meshsync_status msy_writers_before(struct msy_writers *writers, const struct msy_writers_query *of,
                                   uint64_t lsn, uint64_t *before);

#endif
