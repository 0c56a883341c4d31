/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who wrote a path where its history is broken. The log keeps for each op who wrote the path
 * before, and a change of which only the name is left says that no more (log/compact_watermark.h);
 * nor does one that found the path's emptied leaf gone. Behind that may stand a value that still
 * lived then, when it was written at the same time elsewhere, or the removal of a whole set or map.
 *
 * Only readers of the past need that, and few of them. So nothing is kept on disk for it: the first
 * who asks reads all whole changes from before the floor once, and lists their ops, at 8 bytes
 * each.
 */
#ifndef MSY_LEAF_PATH_WRITERS_H
#define MSY_LEAF_PATH_WRITERS_H

#include "log/log.h"

/* Ops in memory at once. Of more only a part is listed, and the log is read again for another. */
enum { MSY_REMAINS_OPS_MAX = 8 << 20 };

struct msy_remains {
    struct msy_alloc *alloc;
    uint64_t *ops; /* Owned: some bits of the path's hash, then the LSN; ascending. */
    uint32_t ops_count, ops_cap, ops_max;
    uint64_t past;        /* All before it was read; 0: nothing was. */
    bool dead_too;        /* As it was asked for then. */
    uint32_t part, parts; /* Only every parts-th hash is listed; a power of two. */
};

void msy_remains_init(struct msy_remains *remains, struct msy_alloc *alloc);
void msy_remains_fini(struct msy_remains *remains);

/* A path, and who wants to know. */
struct msy_remains_of {
    struct msy_store_txn *txn;
    uint32_t space;
    meshsync_bytes collection; /* Name. */
    meshsync_bytes path;
    bool dead_too; /* Else values that are noted as dead are left out. */
};
/* The last whole change before an LSN that wrote a path, or perhaps another one; 0: none. */
meshsync_status msy_remains_before(struct msy_remains *remains, const struct msy_remains_of *of,
                                   uint64_t lsn, uint64_t *before);

#endif
