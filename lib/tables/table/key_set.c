/* SPDX-License-Identifier: Apache-2.0 */
/* A hash set of keys, with linear probing. */
#include "table/key_set.h"

#include "base/dynamic_array.h"
#include "secure/crypto.h"

enum { SET_ID_BYTES = 16, SET_POSITION_BYTES = 6, SET_SLOTS_MIN = 1024, SET_KEYS_MAX = INT32_MAX };

struct msy_key_entry {
    uint8_t id[SET_ID_BYTES + 1]; /* The key or its hash, and then its length, at most 17. */
    uint8_t position[SET_POSITION_BYTES];
    bool marked;
};

void msy_key_set_fini(struct msy_key_set *set)
{
    msy_free(set->alloc, set->entries, set->cap * sizeof *set->entries);
    msy_free(set->alloc, set->slots, set->slots_count * sizeof *set->slots);
}

/* Returns the slot that has this entry's key, or else the empty slot where it belongs. */
static uint32_t *set_slot(const struct msy_key_set *set, const struct msy_key_entry *entry)
{
    size_t at = (size_t)msy_hash_short(set->seed, msy_bytes(entry->id, sizeof entry->id));
    for (;; at++) {
        uint32_t *slot = &set->slots[at & (set->slots_count - 1)];
        if (*slot == 0 || memcmp(set->entries[*slot - 1].id, entry->id, sizeof entry->id) == 0) {
            return slot;
        }
    }
}

static bool set_grow(struct msy_key_set *set)
{
    const size_t count = set->slots_count > 0 ? 2 * set->slots_count : SET_SLOTS_MIN;
    uint32_t *slots = (uint32_t *)msy_new_array(set->alloc, count, sizeof *slots);
    if (slots == NULL) {
        return false;
    }
    msy_free(set->alloc, set->slots, set->slots_count * sizeof *slots);
    set->slots = slots;
    set->slots_count = count;
    for (uint32_t i = 0; i < set->count; i++) {
        *set_slot(set, &set->entries[i]) = i + 1;
    }
    return true;
}

static struct msy_key_entry set_entry(meshsync_bytes key)
{
    struct msy_key_entry entry = {.id = {0}};
    if (key.len > SET_ID_BYTES) {
        msy_hash(entry.id, SET_ID_BYTES, &key, 1);
    } else if (key.len > 0) {
        memcpy(entry.id, key.data, key.len);
    }
    entry.id[SET_ID_BYTES] = (uint8_t)(key.len > SET_ID_BYTES ? SET_ID_BYTES + 1 : key.len);
    return entry;
}

static uint64_t set_position(const struct msy_key_entry *entry)
{
    uint8_t number[sizeof(uint64_t)] = {0};
    memcpy(number + 2, entry->position, SET_POSITION_BYTES);
    return msy_get_be64(number);
}

bool msy_key_set_find(const struct msy_key_set *set, meshsync_bytes key, uint64_t *position)
{
    const struct msy_key_entry entry = set_entry(key);
    const uint32_t slot = set->count > 0 ? *set_slot(set, &entry) : 0;
    *position = slot != 0 ? set_position(&set->entries[slot - 1]) : 0;
    return slot != 0;
}

bool msy_key_set_mark(struct msy_key_set *set, meshsync_bytes key)
{
    const struct msy_key_entry entry = set_entry(key);
    const uint32_t slot = set->count > 0 ? *set_slot(set, &entry) : 0;
    if (slot == 0 || set->entries[slot - 1].marked) {
        return false;
    }
    set->entries[slot - 1].marked = true;
    return true;
}

meshsync_status msy_key_set_add(struct msy_key_set *set, meshsync_bytes key, uint64_t *position,
                                bool replace)
{
    struct msy_key_entry entry = set_entry(key);
    uint8_t number[sizeof *position] = {0};
    if (set->count == SET_KEYS_MAX || (set->count >= set->slots_count / 2 && !set_grow(set)) ||
        !msy_array_grow(set->alloc, &set->entries, &set->cap, set->count + 1, sizeof entry)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    uint32_t *slot = set_slot(set, &entry);
    msy_put_be64(number, *position);
    memcpy(entry.position, number + 2, SET_POSITION_BYTES);
    if (*slot != 0) {
        *position = set_position(&set->entries[*slot - 1]);
        if (replace) {
            memcpy(set->entries[*slot - 1].position, entry.position, SET_POSITION_BYTES);
        }
        return MESHSYNC_E_EXISTS;
    }
    set->entries[set->count] = entry;
    *slot = ++set->count;
    return MESHSYNC_OK;
}
