/* SPDX-License-Identifier: Apache-2.0 */
/* Determines how much of a space's log this node may compact (log/compact_progress.h), and what
 * blocks further compaction. These functions only read a store transaction. */
#ifndef MSY_STATE_COMPACT_SAFE_LIMIT_H
#define MSY_STATE_COMPACT_SAFE_LIMIT_H

#include <meshsync/compact.h>

#include "state/compact_stability.h"

/* A peer that has been offline this long no longer blocks compaction, however little it lacks. On
 * reconnecting, such a peer installs a signed snapshot. */
#define MSY_LIMIT_PEER_OFFLINE_MS (UINT64_C(14) * 24 * 60 * 60 * 1000)

/* A connected peer blocks compaction until it lacks this much and more than the image. A small
 * image must not make every peer that lags for a moment install a snapshot. */
#define MSY_LIMIT_PEER_LAG_BYTES (UINT64_C(16) << 20)

struct msy_limit;

struct msy_limit_params {
    uint64_t now_ms;     /* Unix time. */
    uint64_t keep_ms;    /* Retention period; 0 keeps no history. */
    uint32_t collection; /* The collection to compact (log/compact_collections.h). */
    /* Returns the number of changes that a connected peer lacks, or UINT64_MAX if the peer is not
     * connected. May be NULL. */
    uint64_t (*lag)(void *user, const uint8_t device[MESHSYNC_NODE_ID_BYTES]);
    void *user;
    const struct msy_perms *perms; /* Permissions of a version 2 space; NULL for version 1. */
    /* If not NULL, an earlier result of msy_limit_retained(), which the limit does not exceed. */
    const struct msy_limit *before;
};

struct msy_limit {
    uint64_t lsn;     /* Changes before this LSN may be compacted. */
    int32_t held_by;  /* enum meshsync_held_by: the reason why later changes must stay. */
    uint64_t held_ms; /* As in meshsync_compact_report. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* Computes the compaction limit from the retention period. This function and the next set
 * an error message on every failure. */
meshsync_status msy_limit_retained(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                   uint32_t space, const struct msy_limit_params *params,
                                   struct msy_limit *keep, meshsync_error *error);
/* Lowers the limit in *keep to the first change that a peer still needs. */
meshsync_status msy_limit_to_peers(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                   uint32_t space, const struct msy_limit_params *params,
                                   struct msy_limit *keep, meshsync_error *error);
/* Gets the Unix time in ms from which this node can read past versions of the space, or 0 if it can
 * read all of them. */
meshsync_status msy_limit_horizon_ms(struct msy_store_txn *txn, uint32_t space, uint64_t *ms);
/* Counts the space's changes in [from, until), excluding stubs. */
meshsync_status msy_limit_count_changes(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                                        uint64_t until, uint64_t *count);

#endif
