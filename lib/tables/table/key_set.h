/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the keys of a load and where each first appeared, in at most 40 bytes per key. A key of
 * more than 16 bytes is represented by its 128-bit BLAKE2b hash. */
#ifndef MSY_TABLE_KEY_SET_H
#define MSY_TABLE_KEY_SET_H

#include "base/buf.h"

/* Start with all zeros, except for `alloc` and a random `seed`. */
struct msy_key_set {
    struct msy_alloc *alloc;
    uint8_t seed[16];
    struct msy_key_entry *entries;
    uint32_t count, cap;
    uint32_t *slots; /* Positions in `entries` plus 1, or 0. */
    size_t slots_count;
};

void msy_key_set_fini(struct msy_key_set *set);
/* Adds a key with its position, which has at most 48 bits. If the set has the key already, returns
 * E_EXISTS and sets *position to the stored one, even with `replace`. May return E_NO_MEMORY. */
meshsync_status msy_key_set_add(struct msy_key_set *set, meshsync_bytes key, uint64_t *position,
                                bool replace);
/* Gets the position of a key. Returns false if the set lacks it. */
bool msy_key_set_find(const struct msy_key_set *set, meshsync_bytes key, uint64_t *position);
/* Marks a key. Returns false if the set lacks it, or it was marked before. */
bool msy_key_set_mark(struct msy_key_set *set, meshsync_bytes key);

#endif
