/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for dynamic and sorted arrays. The owner of an array stores its pointer, its item count
 * and its capacity (cap, in items). item_bytes is the size of one item. */
#ifndef MSY_BASE_DYNAMIC_ARRAY_H
#define MSY_BASE_DYNAMIC_ARRAY_H

#include <stdbool.h>

#include "base/alloc.h"

/* The slow path of msy_array_grow(), which reallocates the array. */
bool msy_array_realloc(struct msy_alloc *alloc, void *array, uint32_t *cap, uint32_t count,
                       size_t item_bytes);

/* Ensures capacity for count items. `array` is the address of the pointer to the items, which may
 * move. New items are not zeroed. Returns false and leaves the array unchanged if memory runs
 * out. */
static inline bool msy_array_grow(struct msy_alloc *alloc, void *array, uint32_t *cap,
                                  uint32_t count, size_t item_bytes)
{
    return count <= *cap || msy_array_realloc(alloc, array, cap, count, item_bytes);
}

/* Opens a gap for one item at index `at`. The caller ensures the capacity and increments the
 * count. */
void msy_array_open_gap(void *items, uint32_t count, uint32_t at, size_t item_bytes);
/* Removes the item at index `at` by closing the gap. The caller decrements the count. */
void msy_array_close_gap(void *items, uint32_t count, uint32_t at, size_t item_bytes);

/* Returns a negative value if item sorts before key, 0 if it matches, and a positive value
 * otherwise. */
typedef int (*msy_array_order_fn)(const void *item, const void *key);

/* Binary search. Returns true if the key is found. Sets *at to the index of the first item that
 * does not sort before the key, which is the insertion point. Inline, so that the compiler can also
 * inline `order`. */
static inline bool msy_array_find(const void *items, uint32_t count, size_t item_bytes,
                                  const void *key, msy_array_order_fn order, uint32_t *at)
{
    uint32_t low = 0;
    bool found = false;
    for (uint32_t high = count; low < high;) {
        uint32_t middle = low + (high - low) / 2;
        int side = order((const uint8_t *)items + middle * item_bytes, key);
        if (side < 0) {
            low = middle + 1;
        } else {
            high = middle;
            found = side == 0;
        }
    }
    *at = low;
    return found;
}

#endif
