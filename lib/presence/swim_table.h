/* SPDX-License-Identifier: Apache-2.0 */
/* What swim.c knows of devices: found by device, and in the order of changes. */
#ifndef MSY_PRESENCE_SWIM_TABLE_H
#define MSY_PRESENCE_SWIM_TABLE_H

#include "presence/swim.h"

/* Index of the first whose device is not less. */
uint32_t msy_swim_lower(const struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES]);
/* NULL: not known. */
struct msy_swim_member *msy_swim_get(const struct msy_swim *swim,
                                     const uint8_t device[MSY_DEVICE_BYTES]);
/* Is it known as dead, or to have left? */
bool msy_swim_is_gone(const struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES]);
/* By the first bytes of its key. */
struct msy_swim_member *msy_swim_by_prefix(const struct msy_swim *swim,
                                           const uint8_t prefix[MSY_SIGHT_DEVICE_BYTES]);
/* A new one, alive, without an incarnation; NULL: no memory, or no room. */
struct msy_swim_member *msy_swim_add(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES]);
/* It is not watched, and not ourselves. */
void msy_swim_forget(struct msy_swim *swim, uint32_t at);
/* Its word changed: it is told to all peers but from, who told it; NULL: nobody did. */
void msy_swim_changed(struct msy_swim *swim, struct msy_swim_member *member,
                      const struct msy_swim_peer *from);
/* The bit of a peer in told_by; beyond the first 64 peers 0: they may hear a thing twice. */
static inline uint64_t msy_swim_bit(const struct msy_swim_peer *peer)
{
    return peer != NULL && peer->slot < 64 ? UINT64_C(1) << peer->slot : 0;
}
/* How words about device name an accuser: only nodes that know the accuser can tell which it is. */
void msy_swim_accuser(const uint8_t accuser[MSY_DEVICE_BYTES],
                      const uint8_t device[MSY_DEVICE_BYTES], uint8_t name[MSY_WORD_ACCUSER_BYTES]);
/* False: the accuser is named already, or enough others are. */
bool msy_swim_name(struct msy_swim_member *member, const uint8_t name[MSY_WORD_ACCUSER_BYTES]);
static inline uint32_t msy_swim_bin(const uint8_t device[MSY_DEVICE_BYTES])
{
    return device[0] / (256 / MSY_TALLY_BINS);
}

#endif
