/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts the rows of a load by key, and then by their position in the input. The sort is an in-place
 * radix sort on the first eight bytes that the keys do not all share. */
#include <stdlib.h>

#include "table/load.h"

enum { SORT_BUCKETS = 256, SORT_INSERTION_ROWS_MAX = 24 };

static int sort_order(const void *a, const void *b)
{
    const struct msy_load_row *left = (const struct msy_load_row *)a;
    const struct msy_load_row *right = (const struct msy_load_row *)b;
    if (left->order != right->order) {
        return left->order < right->order ? -1 : 1;
    }
    const int order = msy_bytes_compare(msy_load_key(left), msy_load_key(right));
    return order != 0 ? order : (left->row > right->row) - (left->row < right->row);
}

static void sort_by_insertion(struct msy_load_row *rows, uint32_t count)
{
    for (uint32_t i = 1; i < count; i++) {
        const struct msy_load_row row = rows[i];
        uint32_t at = i;
        for (; at > 0 && row.order <= rows[at - 1].order && sort_order(&row, &rows[at - 1]) < 0;
             at--) {
            rows[at] = rows[at - 1];
        }
        rows[at] = row;
    }
}

/* Orders the rows by one byte of `order`. */
__attribute__((noinline)) static void sort_by_byte(struct msy_load_row *rows, uint32_t count,
                                                   int shift)
{
    uint32_t next[SORT_BUCKETS];
    uint32_t end[SORT_BUCKETS] = {0};
    uint32_t high = 0;
    uint32_t low = SORT_BUCKETS;
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t byte = (uint8_t)(rows[i].order >> shift);
        end[byte]++;
        low = byte < low ? byte : low;
        high = byte > high ? byte : high;
    }
    for (uint32_t bucket = low, sum = 0; bucket <= high; bucket++) {
        next[bucket] = sum;
        sum += end[bucket];
        end[bucket] = sum;
    }
    for (uint32_t bucket = low; bucket < high; bucket++) {
        /* Each swap puts one row in its place. Not following that row's replacement at once lets
         * the processor overlap the swaps. */
        while (next[bucket] < end[bucket]) {
            for (uint32_t at = next[bucket]; at < end[bucket]; at++) {
                const struct msy_load_row row = rows[at];
                const uint32_t to = next[(uint8_t)(row.order >> shift)]++;
                rows[at] = rows[to];
                rows[to] = row;
            }
        }
    }
}

/* NOLINTNEXTLINE(misc-no-recursion): each level takes one of the eight bytes of `order`. */
static void sort_rows(struct msy_load_row *rows, uint32_t count, int shift)
{
    if (count <= SORT_INSERTION_ROWS_MAX) {
        sort_by_insertion(rows, count);
        return;
    }
    if (shift < 0) {
        qsort(rows, count, sizeof *rows, sort_order);
        return;
    }
    sort_by_byte(rows, count, shift);
    for (uint32_t from = 0, to = 1; from < count; from = to++) {
        while (to < count && rows[to].order >> shift == rows[from].order >> shift) {
            to++;
        }
        sort_rows(rows + from, to - from, shift - 8);
    }
}

void msy_load_sort(struct msy_load_row *rows, uint32_t count)
{
    size_t common = rows->key_len;
    bool sorted = true;
    for (uint32_t i = 1; i < count && common > 0; i++) {
        size_t same = 0;
        while (same < common && same < rows[i].key_len && rows[i].key[same] == rows->key[same]) {
            same++;
        }
        common = same;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint64_t order = 0;
        for (size_t at = common; at < common + sizeof order; at++) {
            order = order << 8 | (at < rows[i].key_len ? rows[i].key[at] : 0u);
        }
        rows[i].order = order;
        sorted = sorted && (i == 0 || sort_order(&rows[i - 1], &rows[i]) < 0);
    }
    if (!sorted) {
        sort_rows(rows, count, 56);
    }
}
