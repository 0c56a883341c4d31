/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the set of hashes with open addressing. */
#include "import_export/hash_set.h"

#include <stdlib.h>

enum { HASH_SET_SLOTS_MIN = 256 };

/* Returns the slot that holds the hash, or the empty slot where it belongs. */
static uint64_t *hash_set_slot(const struct hash_set *set, uint64_t hash)
{
    size_t at = (size_t)hash & (set->cap - 1);
    while (set->slots[at] != 0 && set->slots[at] != hash) {
        at = (at + 1) & (set->cap - 1);
    }
    return &set->slots[at];
}

static bool hash_set_grow(struct hash_set *set)
{
    struct hash_set grown = {.count = set->count,
                             .cap = set->cap == 0 ? HASH_SET_SLOTS_MIN : set->cap * 2};
    grown.slots = calloc(grown.cap, sizeof *grown.slots);
    if (grown.slots == NULL) {
        return false;
    }
    for (size_t i = 0; i < set->cap; i++) {
        if (set->slots[i] != 0) {
            *hash_set_slot(&grown, set->slots[i]) = set->slots[i];
        }
    }
    free(set->slots);
    *set = grown;
    return true;
}

bool hash_set_has(const struct hash_set *set, uint64_t hash)
{
    return set->cap > 0 && *hash_set_slot(set, hash) != 0;
}

bool hash_set_add(struct hash_set *set, uint64_t hash, bool *before)
{
    if (3 * (set->count + 1) > 2 * set->cap && !hash_set_grow(set)) {
        return false;
    }
    uint64_t *slot = hash_set_slot(set, hash);
    *before = *slot != 0;
    set->count += *before ? 0 : 1;
    *slot = hash;
    return true;
}
