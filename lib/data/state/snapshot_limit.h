/* SPDX-License-Identifier: Apache-2.0 */
/* Finds how much of a space's log the signed snapshots that this node holds cover. */
#ifndef MSY_STATE_SNAPSHOT_LIMIT_H
#define MSY_STATE_SNAPSHOT_LIMIT_H

#include "log/log.h"

/* Gets the LSN of the space's first change that no held snapshot covers. The result is 1 if none is
 * held. If they cover every change, it is the LSN after the last change of the log. */
meshsync_status msy_seal_limit(struct msy_store_txn *txn, struct msy_alloc *alloc, uint32_t space,
                               uint64_t *lsn);
/* Raises `vector` to the cuts of the held snapshots. */
meshsync_status msy_seal_raise(struct msy_store_txn *txn, uint32_t space,
                               struct msy_vector *vector);

struct msy_seal_slots {
    uint32_t held;        /* Number of held snapshots. */
    uint64_t image_bytes; /* Total size of their images. */
    uint32_t building;    /* The slot of a snapshot that is being computed, or 0. */
    uint32_t releasing;   /* A slot of any kind that is being deleted, or 0. */
};
meshsync_status msy_seal_slots(struct msy_store_txn *txn, uint32_t space,
                               struct msy_seal_slots *slots);
/* Estimates the size of the rows that stay whatever is deleted: those of epochs, counters and
 * collections, permanent records, and excluded changes and tags. Reads the largest held image. */
meshsync_status msy_seal_permanent_bytes(struct msy_store_txn *txn, uint32_t space,
                                         uint64_t *bytes);
/* Sets *contained if a held snapshot, other than the one in slot `except`, contains `cert`. */
meshsync_status msy_seal_contained(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_cert *cert, uint32_t except, bool *contained);
/* Like msy_pins_next_slot(), for the held snapshots that another held snapshot contains. */
meshsync_status msy_seal_next_replaced(struct msy_pins *pins, struct msy_slot *slot);

#endif
