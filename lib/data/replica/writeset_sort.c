/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts leaves with a radix sort on the first bytes in which their keys differ, and then with a
 * merge sort where those bytes are equal. */
#include "replica/writeset_sort.h"

/* Four bytes tell most keys of a batch apart. Fewer leaves do not repay a pass over 256 counts. */
enum { WRITESET_RADIX_BYTES = 4, WRITESET_RADIX_LEAVES_MIN = 128 };

/* Sets the word of each rank. Short keys are padded with zeros. */
static void writeset_rank(struct msy_ws_rank *ranks, size_t count)
{
    const uint8_t *first = ranks[0].leaf->key;
    size_t shared = ranks[0].leaf->key_len;
    for (size_t i = 1; i < count; i++) {
        const struct msy_ws_leaf *leaf = ranks[i].leaf;
        while (shared > leaf->key_len || memcmp(leaf->key, first, shared) != 0) {
            shared--;
        }
    }
    for (size_t i = 0; i < count; i++) {
        const uint8_t *bytes = ranks[i].leaf->key + shared;
        const size_t left = ranks[i].leaf->key_len - shared;
        uint8_t padded[8] = {0};
        ranks[i].word = msy_get_be64(left >= sizeof padded ? bytes : memcpy(padded, bytes, left));
    }
}

/* Merges two adjacent runs. The choice is arithmetic, since no processor could predict it. */
static void writeset_merge(const struct msy_ws_rank *left, const struct msy_ws_rank *middle,
                           const struct msy_ws_rank *end, struct msy_ws_rank *to)
{
    const struct msy_ws_rank *right = middle;
    while (left < middle && right < end) {
        size_t side = right->word < left->word;
        if (right->word == left->word) {
            side = msy_bytes_compare(msy_bytes(right->leaf->key, right->leaf->key_len),
                                     msy_bytes(left->leaf->key, left->leaf->key_len)) < 0;
        }
        *to++ = left[(size_t)(right - left) & (0 - side)];
        right += side;
        left += 1 - side;
    }
    while (left < middle) {
        *to++ = *left++;
    }
    while (right < end) {
        *to++ = *right++;
    }
}

/* Sorts `ranks` in place. `to` is scratch space of the same size. */
static void writeset_merge_sort(struct msy_ws_rank *ranks, struct msy_ws_rank *to, size_t count)
{
    struct msy_ws_rank *from = ranks;
    for (size_t run = 1; run < count; run *= 2) {
        struct msy_ws_rank *merged = to;
        for (size_t at = 0; at < count; at += 2 * run) {
            const size_t middle = at + run < count ? at + run : count;
            const size_t end = middle + run < count ? middle + run : count;
            writeset_merge(from + at, from + middle, from + end, to + at);
        }
        to = from;
        from = merged;
    }
    if (from != ranks) {
        memcpy(ranks, from, count * sizeof *ranks);
    }
}

/* Returns a mask of the first bytes in which the words differ. */
static uint64_t writeset_radix_mask(const struct msy_ws_rank *ranks, size_t count)
{
    uint64_t differing = 0;
    uint64_t mask = 0;
    for (size_t i = 1; i < count; i++) {
        differing |= ranks[i].word ^ ranks[0].word;
    }
    for (int i = 0; i < WRITESET_RADIX_BYTES && differing != 0; i++) {
        mask |= UINT64_C(0xff) << (56 - __builtin_clzll(differing) / 8 * 8);
        differing &= ~mask;
    }
    return mask;
}

/* A stable sort by one byte of the words. */
static void writeset_distribute(const struct msy_ws_rank *from, struct msy_ws_rank *to,
                                size_t count, unsigned shift)
{
    uint32_t ends[UINT8_MAX + 1] = {0};
    for (size_t i = 0; i < count; i++) {
        ends[(uint8_t)(from[i].word >> shift)]++;
    }
    for (size_t i = 1; i <= UINT8_MAX; i++) {
        ends[i] += ends[i - 1];
    }
    while (count-- > 0) {
        to[--ends[(uint8_t)(from[count].word >> shift)]] = from[count];
    }
}

struct msy_ws_rank *msy_writeset_sort(struct msy_ws_rank *from, size_t count)
{
    struct msy_ws_rank *to = from + count;
    writeset_rank(from, count);
    const uint64_t mask = count >= WRITESET_RADIX_LEAVES_MIN ? writeset_radix_mask(from, count) : 0;
    for (unsigned shift = 0; shift < 64; shift += 8) {
        if ((mask >> shift & 1) != 0) {
            struct msy_ws_rank *distributed = to;
            writeset_distribute(from, to, count, shift);
            to = from;
            from = distributed;
        }
    }
    for (size_t first = 0, end = 1; first < count; first = end++) {
        while (end < count && ((from[end].word ^ from[first].word) & mask) == 0) {
            end++;
        }
        if (end - first > 1) {
            writeset_merge_sort(from + first, to, end - first);
        }
    }
    return from;
}
