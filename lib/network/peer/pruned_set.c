/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded set of pruned devices (devices whose changes are not pushed), stored as a sorted
 * array. */
#include "peer/pruned_set.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/machine.h"

/* Maximum number of devices per channel whose changes are only announced, not pushed. */
#define MSY_PRUNED_MAX 1024u

/* Returns the index of the first entry that is not less than device. */
static uint32_t lazy_lower(const struct msy_pruned_set *set, const uint8_t device[MSY_DEVICE_BYTES])
{
    uint32_t low = 0;
    uint32_t high = set->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (memcmp(set->items[middle].device, device, MSY_DEVICE_BYTES) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool lazy_at(const struct msy_pruned_set *set, uint32_t at,
                    const uint8_t device[MSY_DEVICE_BYTES])
{
    return at < set->count && memcmp(set->items[at].device, device, MSY_DEVICE_BYTES) == 0;
}

bool msy_pruned_has(const struct msy_pruned_set *set, const uint8_t device[MSY_DEVICE_BYTES],
                    uint64_t *at_ms)
{
    uint32_t at = lazy_lower(set, device);
    if (!lazy_at(set, at, device)) {
        return false;
    }
    if (at_ms != NULL) {
        *at_ms = set->items[at].at_ms;
    }
    return true;
}

void msy_pruned_add(struct msy_mesh *mesh, struct msy_pruned_set *set,
                    const uint8_t device[MSY_DEVICE_BYTES])
{
    uint32_t at = lazy_lower(set, device);
    if (lazy_at(set, at, device)) {
        set->items[at].at_ms = mesh->now_ms;
        return;
    }
    if (set->count >= MSY_PRUNED_MAX ||
        !msy_array_grow(mesh->alloc, &set->items, &set->cap, set->count + 1, sizeof *set->items)) {
        return;
    }
    memmove(&set->items[at + 1], &set->items[at], (set->count - at) * sizeof *set->items);
    memcpy(set->items[at].device, device, MSY_DEVICE_BYTES);
    set->items[at].at_ms = mesh->now_ms;
    set->count += 1;
}

void msy_pruned_drop(struct msy_pruned_set *set, const uint8_t device[MSY_DEVICE_BYTES])
{
    uint32_t at = lazy_lower(set, device);
    if (lazy_at(set, at, device)) {
        set->count -= 1;
        memmove(&set->items[at], &set->items[at + 1], (set->count - at) * sizeof *set->items);
    }
}

void msy_pruned_fini(struct msy_mesh *mesh, struct msy_pruned_set *set)
{
    msy_free(mesh->alloc, set->items, set->cap * sizeof *set->items);
    memset(set, 0, sizeof *set);
}
