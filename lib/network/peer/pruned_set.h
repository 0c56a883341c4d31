/* SPDX-License-Identifier: Apache-2.0 */
/* The set of pruned devices of a channel. A peer prunes a device by sending PRUNE. That device's
 * changes are then announced to the peer instead of pushed ("lazy push"). */
#ifndef MSY_PEER_PRUNED_SET_H
#define MSY_PEER_PRUNED_SET_H

#include "wire/message.h"

struct msy_mesh;

/* A device whose changes are not pushed, and the time when it was last added to the set. */
struct msy_pruned {
    uint8_t device[MSY_DEVICE_BYTES];
    uint64_t at_ms;
};
struct msy_pruned_set {
    struct msy_pruned *items; /* Owned, sorted by device. */
    uint32_t count;
    uint32_t cap;
};

bool msy_pruned_has(const struct msy_pruned_set *set, const uint8_t device[MSY_DEVICE_BYTES],
                    uint64_t *at_ms);
/* Adds a device, or updates its time. Does nothing if the set is full or memory runs out, which is
 * safe because pruning is only an optimization. */
void msy_pruned_add(struct msy_mesh *mesh, struct msy_pruned_set *set,
                    const uint8_t device[MSY_DEVICE_BYTES]);
void msy_pruned_drop(struct msy_pruned_set *set, const uint8_t device[MSY_DEVICE_BYTES]);
void msy_pruned_fini(struct msy_mesh *mesh, struct msy_pruned_set *set);

#endif
