/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the values of a column, and keeps its index sorted. A batch of changes moves each entry of
 * the index at most once. */
#include "ml/query/column.h"

#include <sodium.h>
#include <stdlib.h>

meshsync_status msy_column_grow(struct msy_column *column, meshsync_error *error)
{
    const meshsync_status status =
        msy_ml_reserve(&column->blocks, &column->blocks_cap, column->blocks_count + 1,
                       sizeof *column->blocks, error);
    uint8_t *block = status == MESHSYNC_OK ? calloc(MSY_BLOCK_ROWS, column->stride) : NULL;
    if (block == NULL) {
        return msy_ml_no_memory(error);
    }
    column->blocks[column->blocks_count++] = block;
    column->bytes += MSY_BLOCK_ROWS * column->stride;
    return MESHSYNC_OK;
}

void msy_column_clear(struct msy_column *column)
{
    for (uint32_t i = 0; column->length == 0 && i < column->blocks_count * MSY_BLOCK_ROWS; i++) {
        msy_term_free(msy_column_at(column, i), &column->bytes);
    }
    for (size_t i = 0; i < column->blocks_count; i++) {
        sodium_memzero(column->blocks[i], MSY_BLOCK_ROWS * column->stride);
        free(column->blocks[i]);
    }
    free(column->blocks);
    free(column->order);
    column->blocks = NULL;
    column->order = NULL;
    column->blocks_count = column->blocks_cap = column->order_count = column->order_cap = 0;
    column->named = column->unfit = 0;
    column->bytes = 0;
}

static bool column_before(const struct msy_column *column, uint32_t entry,
                          const struct msy_term *term, uint32_t slot)
{
    const int order = msy_term_compare(msy_column_at(column, entry), term);
    return order != 0 ? order < 0 : entry < slot;
}

static size_t column_search(const struct msy_column *column, const struct msy_term *term,
                            uint32_t slot, size_t low, size_t high)
{
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (column_before(column, column->order[middle], term, slot)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

size_t msy_column_rank(const struct msy_column *column, const struct msy_term *term, uint32_t slot)
{
    return column_search(column, term, slot, 0, column->order_count);
}

/* A merge sort that takes linear time on sorted input, such as the keys of a scan. */
static void column_sort(const struct msy_column *column, uint32_t *slots, size_t count,
                        uint32_t *spare)
{
    const size_t half = count / 2;
    if (half == 0) {
        return;
    }
    column_sort(column, slots, half, spare);
    column_sort(column, slots + half, count - half, spare);
    if (column_before(column, slots[half - 1], msy_column_at(column, slots[half]), slots[half])) {
        return;
    }
    memcpy(spare, slots, half * sizeof *slots);
    for (size_t left = 0, right = half, to = 0; left < half; to++) {
        const bool second =
            right < count &&
            column_before(column, slots[right], msy_column_at(column, spare[left]), spare[left]);
        slots[to] = second ? slots[right++] : spare[left++];
    }
}

meshsync_status msy_column_insert(struct msy_column *column, uint32_t *slots, size_t count,
                                  meshsync_error *error)
{
    size_t end = column->order_count;
    const meshsync_status status =
        msy_ml_reserve(&column->order, &column->order_cap, end + count + 1, sizeof *slots, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    column_sort(column, slots, count, slots + count);
    for (size_t i = count; i > 0; i--) {
        const uint32_t slot = slots[i - 1];
        const size_t at = column_search(column, msy_column_at(column, slot), slot, 0, end);
        memmove(column->order + at + i, column->order + at, (end - at) * sizeof *slots);
        column->order[at + i - 1] = slot;
        end = at;
    }
    column->order_count += count;
    return MESHSYNC_OK;
}

void msy_column_remove(struct msy_column *column, uint32_t *slots, size_t count)
{
    const size_t end = column->order_count;
    column_sort(column, slots, count, slots + count);
    for (size_t i = 0, from = 0; i <= count; i++) {
        const size_t at = i == count ? end
                                     : column_search(column, msy_column_at(column, slots[i]),
                                                     slots[i], from, end);
        if (i > 0) {
            memmove(column->order + from - i, column->order + from, (at - from) * sizeof *slots);
        }
        from = at + 1;
    }
    column->order_count -= count;
}
