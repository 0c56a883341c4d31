/* SPDX-License-Identifier: Apache-2.0 */
/* The local row that records a possible gap in a space's history (docs/internals/catching-up.md).
 * It is keyed by the space's id, so it outlasts an erased copy. */
#ifndef MSY_LOG_HISTORY_GAP_H
#define MSY_LOG_HISTORY_GAP_H

#include <meshsync/catch_up.h>

#include "log/schema.h"

enum {
    MSY_GAP_HEARD_MAX = 64, /* If more members have a gap at once, one must assume its end. */
    MSY_GAP_DEVICE_BYTES = 8
};

enum msy_gap_flag {
    MSY_GAP_HAS_DATA = 1,
    MSY_GAP_MAILBOX_LOST = 2, /* The mailbox was empty, so this node may have filled it itself. */
    MSY_GAP_BEHIND = 4,       /* Changes were lost, so the known members may not be all. */
    MSY_GAP_MAILBOX_READ = 8,
    MSY_GAP_BY_STORAGE = 16 /* Qualifies the route "relay", as release 0.4 rejects a new one. */
};

/* The stored bytes. The row ends after the used part of `heard`. */
struct msy_history_gap {
    uint8_t cause; /* enum meshsync_gap */
    uint8_t route; /* enum meshsync_route. NONE while the gap is open. */
    uint8_t flags;
    uint8_t heard_count;
    uint8_t since_ms[8];
    uint8_t heard[MSY_GAP_HEARD_MAX][MSY_GAP_DEVICE_BYTES]; /* Members that have reported. */
};

enum msy_gap_source {
    MSY_SOURCE_COMPLETE = 0,
    MSY_SOURCE_INCOMPLETE = 1, /* A member with an open gap, or an empty mailbox. */
    /* A bundle that may be older than the gap, or a mailbox without news from another member. */
    MSY_SOURCE_UNDATED = 2,
    MSY_SOURCE_AHEAD = 3 /* The opposite report: the source has changes that this node lacks. */
};

/* States that this node has everything that a source had. */
struct msy_gap_report {
    uint8_t route;  /* enum meshsync_route */
    uint8_t source; /* enum msy_gap_source */
    uint8_t device[MSY_GAP_DEVICE_BYTES];
};

static inline bool msy_gap_is_open(const struct msy_history_gap *gap)
{
    return gap->cause != MESHSYNC_GAP_NONE && gap->route == MESHSYNC_ROUTE_NONE;
}

/* Whether the node may have lost changes of its own, which any member could hold. */
static inline bool msy_gap_is_loss(const struct msy_history_gap *gap)
{
    return gap->cause > MESHSYNC_GAP_JOINED;
}

/* A missing row is no gap, and a malformed one is an open gap. */
meshsync_status msy_gap_read(struct msy_store_txn *txn, const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                             struct msy_history_gap *gap);
meshsync_status msy_gap_write(struct msy_store_txn *txn, const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                              const struct msy_history_gap *gap);

/* The LSNs of the changes whose redactions await their proof (state/redaction_proof.h). */
struct msy_unproven {
    uint32_t space;       /* The copy to which the LSNs belong. */
    uint64_t first, last; /* `first` is 0 if there are none. */
};

#define MSY_UNPROVEN_MESSAGE                                                                       \
    "values arrived as erased without their erasure: sync directly with another member, or "       \
    "apply as trusted a full bundle of one"

/* A malformed row covers the whole log, and belongs to no copy. */
meshsync_status msy_unproven_read(struct msy_store_txn *txn,
                                  const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                                  struct msy_unproven *range);
meshsync_status msy_unproven_write(struct msy_store_txn *txn,
                                   const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                                   const struct msy_unproven *range);
/* Returns E_BUSY if the redacted change at `lsn` must not leave this node yet. */
meshsync_status msy_unproven_check(struct msy_store_txn *txn,
                                   const uint8_t id[MESHSYNC_SPACE_ID_BYTES], uint64_t lsn);

/* A storage counts like a mailbox. */
static inline bool msy_gap_is_relayed(const struct msy_gap_report *report)
{
    return report->route == MESHSYNC_ROUTE_RELAY || report->route == MESHSYNC_ROUTE_STORAGE;
}

#endif
