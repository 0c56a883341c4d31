/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records from when a TTL that this node has not yet received would count for its own values. That
 * timestamp is the value's origin. It is that of the value's commit, unless a span of ops states
 * another one. An origin counts only inside the run of its collection, so the values of other nodes
 * and of earlier releases have none.
 */
#ifndef MSY_LEAF_TTL_ORIGIN_H
#define MSY_LEAF_TTL_ORIGIN_H

#include "leaf/commit_request.h"
#include "store/store.h"

#define MSY_RUN_OPEN UINT64_MAX

struct msy_origin_run {
    uint64_t first_hlc;
    uint64_t last_hlc; /* MSY_RUN_OPEN until a TTL arrives. 0 if there is no run. */
    uint32_t queued;   /* The copy of the space whose changes were queued, or 0 before a TTL. */
};

meshsync_status msy_origin_run_get(struct msy_store_txn *txn, uint32_t space,
                                   meshsync_bytes collection, struct msy_origin_run *run);
/* Deletes the row if `run` is NULL. */
meshsync_status msy_origin_run_put(struct msy_store_txn *txn, uint32_t space,
                                   meshsync_bytes collection, const struct msy_origin_run *run);

static inline bool msy_origin_run_has(const struct msy_origin_run *run, uint64_t origin)
{
    return origin != MSY_ORIGIN_NEVER && origin >= run->first_hlc && origin <= run->last_hlc;
}

/* Returns the origin of a value that is made from two others. */
static inline uint64_t msy_origin_later(uint64_t a, uint64_t b)
{
    return a == MSY_ORIGIN_NEVER || b == MSY_ORIGIN_NEVER ? MSY_ORIGIN_NEVER : a > b ? a : b;
}

/* Records the origin of the ops from `first` to before `end` of the change at `lsn`. */
meshsync_status msy_origin_span_put(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    uint32_t first, uint32_t end, uint64_t origin);
/* Copies the spans of a change to another copy of its space. */
meshsync_status msy_origin_spans_copy(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      uint32_t to_space, uint64_t to_lsn);
meshsync_status msy_origin_spans_drop(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);

/* The change that was looked at last. Initialize with zeros. */
struct msy_origin_change {
    uint64_t lsn;
    uint64_t hlc; /* MSY_ORIGIN_NEVER unless this store committed it. */
};

/* Gets the origin of op `index` of the change at `lsn`. */
meshsync_status msy_origin_of(struct msy_store_txn *txn, uint32_t space,
                              struct msy_origin_change *cache, uint64_t lsn, uint32_t index,
                              uint64_t *origin);

#endif
