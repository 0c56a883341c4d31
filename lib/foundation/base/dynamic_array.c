/* SPDX-License-Identifier: Apache-2.0 */
/* Grows dynamic arrays, and moves their items for insertion and removal. */
#include "base/dynamic_array.h"

#include <string.h>

enum { ARRAY_FIRST_BYTES = 128 }; /* Initial size. It is small because most arrays stay short. */

bool msy_array_realloc(struct msy_alloc *alloc, void *array, uint32_t *cap, uint32_t count,
                       size_t item_bytes)
{
    void *items = NULL;
    uint64_t grown_cap = *cap == 0 ? 2 : *cap;
    while (grown_cap < count || grown_cap * item_bytes < ARRAY_FIRST_BYTES) {
        grown_cap *= 2;
    }
    if (grown_cap > UINT32_MAX) {
        return false;
    }
    memcpy(&items, array, sizeof items); /* Use memcpy(), because the caller's pointer is not a void
                                            pointer. */
    items = msy_resize(alloc, items, *cap * item_bytes, grown_cap * item_bytes);
    if (items == NULL) {
        return false;
    }
    memcpy(array, &items, sizeof items);
    *cap = (uint32_t)grown_cap;
    return true;
}

void msy_array_open_gap(void *items, uint32_t count, uint32_t at, size_t item_bytes)
{
    uint8_t *gap = (uint8_t *)items + at * item_bytes;
    memmove(gap + item_bytes, gap, (count - at) * item_bytes);
}

void msy_array_close_gap(void *items, uint32_t count, uint32_t at, size_t item_bytes)
{
    uint8_t *gap = (uint8_t *)items + at * item_bytes;
    memmove(gap, gap + item_bytes, (count - at - 1) * item_bytes);
}
