/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the index of column names, with open addressing. */
#include "table/name_index.h"

enum { INDEX_SLOTS_MIN = 16 };

struct msy_name_slot {
    meshsync_bytes name;
    uint32_t hash; /* 0 in an empty slot. */
    uint32_t position;
};

/* FNV-1a. The number of columns is limited, so names that collide on purpose cost little. */
static uint32_t index_hash(meshsync_bytes name)
{
    uint32_t hash = 2166136261u;
    for (size_t i = 0; i < name.len; i++) {
        hash = (hash ^ name.data[i]) * 16777619u;
    }
    return (hash ^ hash >> 15) | 0x80000000u;
}

/* Returns the slot that holds the name, or the empty slot where it belongs. */
static struct msy_name_slot *index_slot(const struct msy_name_index *index, meshsync_bytes name,
                                        uint32_t hash)
{
    for (uint32_t at = hash;; at++) {
        struct msy_name_slot *slot = &index->slots[at & (index->cap - 1)];
        if (slot->hash == 0 || (slot->hash == hash && msy_bytes_equal(slot->name, name))) {
            return slot;
        }
    }
}

void msy_name_index_fini(struct msy_name_index *index, struct msy_alloc *alloc)
{
    msy_free(alloc, index->slots, index->cap * sizeof *index->slots);
    *index = (struct msy_name_index){0};
}

uint32_t msy_name_index_find(const struct msy_name_index *index, meshsync_bytes name)
{
    if (index->count == 0) {
        return MSY_NAME_ABSENT;
    }
    const struct msy_name_slot *slot = index_slot(index, name, index_hash(name));
    return slot->hash == 0 ? MSY_NAME_ABSENT : slot->position;
}

static bool index_grow(struct msy_name_index *index, struct msy_alloc *alloc)
{
    struct msy_name_index grown = {.cap = index->cap == 0 ? INDEX_SLOTS_MIN : 2 * index->cap,
                                   .count = index->count};
    grown.slots = grown.cap == 0 ? NULL : msy_new_array(alloc, grown.cap, sizeof *grown.slots);
    if (grown.slots == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < index->cap; i++) {
        const struct msy_name_slot *slot = &index->slots[i];
        if (slot->hash != 0) {
            *index_slot(&grown, slot->name, slot->hash) = *slot;
        }
    }
    msy_name_index_fini(index, alloc);
    *index = grown;
    return true;
}

meshsync_status msy_name_index_add(struct msy_name_index *index, struct msy_alloc *alloc,
                                   meshsync_bytes name, uint32_t position)
{
    if (index->count >= index->cap / 2 && !index_grow(index, alloc)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    uint32_t hash = index_hash(name);
    struct msy_name_slot *slot = index_slot(index, name, hash);
    if (slot->hash != 0) {
        return MESHSYNC_E_EXISTS;
    }
    *slot = (struct msy_name_slot){name, hash, position};
    index->count += 1;
    return MESHSYNC_OK;
}
