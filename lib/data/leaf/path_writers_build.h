/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the index of leaf/path_writers.h at once, or in slices of one transaction each. */
#ifndef MSY_LEAF_PATH_WRITERS_BUILD_H
#define MSY_LEAF_PATH_WRITERS_BUILD_H

#include "leaf/path_writers.h"

enum { MSY_WRITERS_LSN_BITS = 38 };
#define MSY_WRITERS_LSN_MASK ((UINT64_C(1) << MSY_WRITERS_LSN_BITS) - 1)

/* The progress of a build. It starts as zeros. */
struct msy_writers_build {
    uint64_t left;   /* The budget, in small changes. */
    uint64_t lsn;    /* The next change to read. */
    uint32_t op;     /* Its next op. */
    uint64_t sifted; /* The steps of the sort so far. */
};

uint32_t msy_writers_hash(meshsync_bytes collection, meshsync_bytes path);
bool msy_writers_in_partition(const struct msy_writers *writers, uint32_t hash);
/* Appends the ops before the LSN `past`, unsorted. If they are too many, keeps the partition of the
 * hash `wanted`. Returns E_BUSY if it needs a new budget. */
meshsync_status msy_writers_read(struct msy_writers *writers, const struct msy_writers_query *of,
                                 uint64_t past, uint32_t wanted, struct msy_writers_build *build);

/* If there has been no lookup yet, makes the first return E_BUSY instead of building the index. */
void msy_writers_defer(struct msy_writers *writers);
/* Returns true from that E_BUSY until the index is complete. No lookup may run meanwhile. */
bool msy_writers_pending(const struct msy_writers *writers);
/* Continues the build, and returns E_BUSY if it needs a new budget. The watermark must not move. */
meshsync_status msy_writers_build_some(struct msy_writers *writers, struct msy_store_txn *txn,
                                       uint32_t space, struct msy_writers_build *build);

#endif
