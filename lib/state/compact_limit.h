/* SPDX-License-Identifier: Apache-2.0 */
/* How much of a space's log a node may forget (log/compact_watermark.h), and who or what needs the
 * rest. Pure functions of a store transaction. */
#ifndef MSY_STATE_COMPACT_LIMIT_H
#define MSY_STATE_COMPACT_LIMIT_H

#include <meshsync/compact.h>

#include "state/compact_checkpoint.h"

/* A peer that was not here for so long holds nothing any more: it gets names instead of what was
 * forgotten, and what lives. */
#define MSY_KEEP_PEER_MS (UINT64_C(14) * 24 * 60 * 60 * 1000)

struct msy_keep_wish {
    uint64_t now_ms;     /* Unix time. */
    uint64_t keep_ms;    /* History to keep; 0: none. */
    uint32_t collection; /* Whose floor is to move (log/compact_collections.h). */
    /* How many changes a peer lacks that is in session, UINT64_MAX when it is not. May be NULL. */
    uint64_t (*lag)(void *user, const uint8_t device[MESHSYNC_NODE_ID_BYTES]);
    void *user;
    const struct msy_judge *judge; /* Of a space of version 2; NULL: it has version 1. */
};

struct msy_keep {
    uint64_t lsn;     /* Changes before it may be forgotten. */
    int32_t held_by;  /* enum meshsync_held_by: why none after it may be. */
    uint64_t held_ms; /* As in meshsync_compact_report. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
};

/* E_STORE_CORRUPT and others, with words. */
meshsync_status msy_keep_limit(struct msy_store_txn *txn, struct msy_alloc *alloc, uint32_t space,
                               const struct msy_keep_wish *wish, struct msy_keep *keep,
                               meshsync_error *error);
/* In a space of version 2, lowers that limit to what is final once this device has signed. */
meshsync_status msy_keep_final(const struct msy_checkpoints *in, const struct msy_judge *judge,
                               const uint8_t self[MESHSYNC_NODE_ID_BYTES], struct msy_keep *keep);
/* From which Unix ms on versions of the space can be read here; 0: all can. */
meshsync_status msy_keep_since(struct msy_store_txn *txn, uint32_t space, uint64_t *ms);
/* How many changes of the space the log has from one LSN up to before another, names left out. */
meshsync_status msy_keep_count(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                               uint64_t until, uint64_t *count);

#endif
