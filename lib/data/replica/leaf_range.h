/* SPDX-License-Identifier: Apache-2.0 */
/* Iterates over the leaves at and below a path. */
#ifndef MSY_REPLICA_LEAF_RANGE_H
#define MSY_REPLICA_LEAF_RANGE_H

#include "replica/machine.h"

typedef meshsync_status (*msy_range_fn)(void *user, meshsync_bytes key, struct msy_leaf *leaf,
                                        bool *changed);
/* Visits the leaf with this state key. Returns E_NOT_FOUND if there is none. */
meshsync_status msy_range_visit(struct msy_replica *replica, meshsync_bytes key, msy_range_fn visit,
                                void *user);
/* Visits every nonempty leaf at and below `path` in key order, and saves the leaves that the
 * visitor changes. */
meshsync_status msy_range_each(struct msy_replica *replica, uint32_t space, uint32_t collection,
                               meshsync_bytes path, msy_range_fn visit, void *user);

/* The progress of visiting a range in several calls. */
struct msy_range_slice {
    uint32_t left;                  /* Leaves that may still be visited. The caller sets it. */
    size_t len;                     /* Of `key`, or 0 unless the visit is paused. */
    uint8_t key[MSY_KEY_BYTES_MAX]; /* The next leaf. */
};
static inline bool msy_range_is_paused(const struct msy_range_slice *slice)
{
    return slice != NULL && slice->len > 0;
}
/* Like msy_range_each(), for the keys that start with `prefix`. Unless `slice` is NULL, it resumes
 * there, and pauses when no leaves are left. */
meshsync_status msy_range_some(struct msy_replica *replica, meshsync_bytes prefix,
                               struct msy_range_slice *slice, msy_range_fn visit, void *user);

#endif
