/* SPDX-License-Identifier: Apache-2.0 */
/* The SWIM member table. Members can be looked up by device key, or visited in the order in which
 * they were last updated. */
#ifndef MSY_PRESENCE_SWIM_TABLE_H
#define MSY_PRESENCE_SWIM_TABLE_H

#include "presence/swim_membership.h"

/* Returns the index of the first member whose key is not less than `device`. */
uint32_t msy_swim_lower(const struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES]);
/* Returns the member entry for `device`, or NULL if the device is unknown. */
struct msy_swim_member *msy_swim_get(const struct msy_swim *swim,
                                     const uint8_t device[MSY_DEVICE_BYTES]);
/* True if the device is reported as dead or as having left. */
bool msy_swim_is_gone(const struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES]);
/* Finds a member by a prefix of its key. Returns NULL if there is none. */
struct msy_swim_member *msy_swim_by_prefix(const struct msy_swim *swim,
                                           const uint8_t prefix[MSY_SIGHT_DEVICE_BYTES]);
/* Adds a member that is alive and has no incarnation yet. Returns NULL if the table is full or
 * memory runs out. */
struct msy_swim_member *msy_swim_add(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES]);
/* Removes the member at index `at`. The member must not be monitored, and must not be this node. */
void msy_swim_remove(struct msy_swim *swim, uint32_t at);
/* Records that a member's entry has changed, so that the entry is gossiped to all peers except
 * `from`. Pass NULL as `from` if the update originated on this node. */
void msy_swim_changed(struct msy_swim *swim, struct msy_swim_member *member,
                      const struct msy_swim_peer *from);
/* Returns a peer's bit in a bit mask of peers. Only the first 64 peers have a bit. Further peers
 * get 0, and may therefore receive redundant updates. */
static inline uint64_t msy_swim_bit(const struct msy_swim_peer *peer)
{
    return peer != NULL && peer->slot < 64 ? UINT64_C(1) << peer->slot : 0;
}
/* Computes the hash by which SWIM updates identify `accuser`, a node that suspects `device`. Only
 * nodes that know the accuser's key can recognize the hash. */
void msy_swim_accuser(const uint8_t accuser[MSY_DEVICE_BYTES],
                      const uint8_t device[MSY_DEVICE_BYTES], uint8_t name[MSY_SWIM_ACCUSER_BYTES]);
/* Adds `name` to the list of nodes that suspect the member. Returns false if the name is already
 * listed or the list is full. */
bool msy_swim_add_accuser(struct msy_swim_member *member,
                          const uint8_t name[MSY_SWIM_ACCUSER_BYTES]);
static inline uint32_t msy_swim_bin(const uint8_t device[MSY_DEVICE_BYTES])
{
    return device[0] / (256 / MSY_TALLY_BINS);
}

#endif
