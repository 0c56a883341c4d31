/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Growing and sorted arrays. Whoever owns an array keeps the pointer, the count of items, and the
 * cap, which is how many items have room. item_bytes is the size of one item.
 */
#ifndef MSY_BASE_ARRAY_H
#define MSY_BASE_ARRAY_H

#include <stdbool.h>

#include "base/alloc.h"

/* msy_array_grow() for an array that is full. */
bool msy_array_more(struct msy_alloc *alloc, void *array, uint32_t *cap, uint32_t count,
                    size_t item_bytes);

/*
 * Makes room for count items. `array` is the address of the pointer to the items, which may move.
 * New items are not zeroed. False: no memory, and the array is as before.
 */
static inline bool msy_array_grow(struct msy_alloc *alloc, void *array, uint32_t *cap,
                                  uint32_t count, size_t item_bytes)
{
    return count <= *cap || msy_array_more(alloc, array, cap, count, item_bytes);
}

/* Opens a gap for one item at index `at`, for which there must be room. The caller raises the
 * count. */
void msy_array_open(void *items, uint32_t count, uint32_t at, size_t item_bytes);
/* Closes the gap that removing the item at index `at` leaves. The caller lowers the count. */
void msy_array_close(void *items, uint32_t count, uint32_t at, size_t item_bytes);

/* Below 0: the item stands before the key; 0: it is the one; above 0: it stands behind. */
typedef int (*msy_array_order_fn)(const void *item, const void *key);

/*
 * Searches a sorted array for a key. *at: the index of the first item that does not stand before
 * the key, which is where the key belongs. Inline, so that no search pays for a call of `order`.
 */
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
