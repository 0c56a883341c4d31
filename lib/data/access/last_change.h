/* SPDX-License-Identifier: Apache-2.0 */
/* When each device last wrote to a space, and whether it has departed (docs/internals/format.md,
 * "Departures"). Nodes with the same changes get the same answers. Neither affects any rights. */
#ifndef MSY_ACCESS_LAST_CHANGE_H
#define MSY_ACCESS_LAST_CHANGE_H

#include "log/log.h"

enum { MSY_SEEN_DEPARTS = 4 }; /* A flag of a "seen" record, beside enum msy_checkpoint_flag. */

/* A tip of the version vector. A device has several after a restore or a rejoin. */
struct msy_device_tip {
    uint8_t device[32];
    struct msy_tip tip;
};

struct msy_last_changes {
    struct msy_store_txn *txn;
    struct msy_alloc *alloc;
    uint32_t space;
    struct msy_device_tip *tips; /* Sorted by device; owned. */
    uint32_t count;
};

struct msy_last_change {
    const struct msy_device_tip *tips; /* Those of the device; borrowed. */
    uint32_t count;
    uint64_t at_ms; /* By the device's clock, or 0 if unknown. */
    uint64_t lsn;   /* The highest among the tips, or 0. */
    bool departed;
};

/* Indexes the version vector by device. Call msy_last_changes_fini() even after a failure. */
meshsync_status msy_last_changes_init(struct msy_last_changes *all, struct msy_alloc *alloc,
                                      struct msy_store_txn *txn, uint32_t space);
void msy_last_changes_fini(struct msy_last_changes *all);
meshsync_status msy_last_change_of(const struct msy_last_changes *all, const uint8_t device[32],
                                   struct msy_last_change *last);
/* Asks about a single device. That takes one lookup, unless it has announced a departure. */
meshsync_status msy_has_departed(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], bool *departed);

#endif
