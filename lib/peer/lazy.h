/* SPDX-License-Identifier: Apache-2.0 */
/* Devices whose changes one side asked the other not to push. */
#ifndef MSY_PEER_LAZY_H
#define MSY_PEER_LAZY_H

#include "wire/message.h"

struct msy_mesh;

/* A set of devices with the time of their entry, bounded. */
struct msy_lazy {
    uint8_t device[MSY_DEVICE_BYTES];
    uint64_t at_ms;
};
struct msy_lazy_set {
    struct msy_lazy *items; /* Owned, ascending by device. */
    uint32_t count;
    uint32_t cap;
};

bool msy_lazy_has(const struct msy_lazy_set *set, const uint8_t device[MSY_DEVICE_BYTES],
                  uint64_t *at_ms);
/* Without memory, or over the bound, the set stays as it was: laziness is only a saving. */
void msy_lazy_add(struct msy_mesh *mesh, struct msy_lazy_set *set,
                  const uint8_t device[MSY_DEVICE_BYTES]);
void msy_lazy_drop(struct msy_lazy_set *set, const uint8_t device[MSY_DEVICE_BYTES]);
void msy_lazy_fini(struct msy_mesh *mesh, struct msy_lazy_set *set);

#endif
