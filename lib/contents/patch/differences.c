/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Codes the differences between two arrays of words, grouped by the exponent of the source word.
 *
 * An update moves all weights by similar amounts. Counted in units of the last place, a small
 * weight therefore moves far and a large one rarely at all. Within one group the differences are
 * alike, so an entropy coder needs about half the bits that it would need for all of them together.
 *
 * There are two ways to a word's *rank*, its position within its group. Sorting all words works
 * everywhere. Where few words change, vector instructions count a group's words several times
 * faster.
 */
#include "patch/differences.h"

#include "patch/word_layout.h"

#ifdef __x86_64__
#include <immintrin.h>
#endif

enum {
    DIFF_GROUPS = MSY_DIFFERENCE_GROUPS,
    DIFF_TILE = MSY_DIFFERENCE_TILE_WORDS,
    DIFF_FRAME_TOKENS_MIN = 400, /* Fewer tokens do not pay for a Huffman table of their own. */
    DIFF_SPARSE_RATIO = 12,      /* Sorting is faster if more than one word in this many changes. */
    DIFF_HEAD_BYTES_MAX = 2 + 3 + 3 + 2 * 3
};

/* The whole words of a run of bytes. */
struct diff_words {
    struct msy_differences *work;
    const uint8_t *source, *target;
    size_t count;
    uint32_t shift;
    uint32_t first[DIFF_GROUPS + 1]; /* The start of each group in `sorted`. */
};

/* Numbers. 0 to 7 are their own tokens. Each later octave has four tokens, and raw low bits. */

struct diff_output {
    uint8_t *gaps, *values, *bits;
    uint64_t pending;
    uint32_t pending_count;
};

MSY_WORD_INLINE uint8_t diff_put(struct diff_output *out, uint32_t number)
{
    const uint32_t low = 29 - (uint32_t)__builtin_clz(number | 4);
    out->pending |= (uint64_t)(number & ((UINT32_C(1) << low) - 1)) << out->pending_count;
    out->pending_count += low;
    const uint64_t stored = htole64(out->pending);
    memcpy(out->bits, &stored, sizeof stored);
    out->bits += out->pending_count / 8;
    out->pending >>= out->pending_count & ~7u;
    out->pending_count %= 8;
    return (uint8_t)(4 * low + (number >> low));
}

struct diff_input {
    const uint8_t *gaps, *gaps_end, *values, *values_end;
    const uint8_t *bits; /* Followed by eight zeros. */
    size_t bit, bits_count;
    uint32_t next_group;
};

MSY_WORD_INLINE uint32_t diff_get(struct diff_input *in, uint32_t token)
{
    const uint32_t low = (token < 4 ? 0 : token / 4 - 1) & 31;
    uint64_t stored = 0;
    memcpy(&stored, in->bits + (in->bit < in->bits_count ? in->bit : in->bits_count) / 8, 8);
    const uint32_t bits = (uint32_t)(le64toh(stored) >> in->bit % 8);
    in->bit += low;
    return (token - 4 * low) << low | (bits & ((UINT32_C(1) << low) - 1));
}

MSY_WORD_INLINE uint32_t diff_zigzag(uint32_t difference, size_t width)
{
    const uint32_t sign = 0 - (difference >> (8 * width - 1) & 1);
    return (difference << 1 ^ sign) & UINT32_MAX >> (32 - 8 * width);
}

/* A sparse group lists no unchanged word, so its values start at one. */
MSY_WORD_INLINE uint32_t diff_get_value(struct diff_input *in, bool is_dense)
{
    const uint32_t zigzag = diff_get(in, *in->values++) + !is_dense;
    return zigzag >> 1 ^ (0 - (zigzag & 1));
}

struct diff_group {
    uint32_t number, count;
    bool is_dense; /* It has a value for every word, and no gaps. */
};

/* Reads the head of a group, and checks that its tokens are there. */
MSY_WORD_INLINE bool diff_get_group(struct diff_input *in, struct diff_group *group)
{
    if (in->gaps_end - in->gaps < 2) {
        return false;
    }
    const uint64_t number = (uint64_t)in->next_group + diff_get(in, *in->gaps++);
    const uint32_t head = diff_get(in, *in->gaps++);
    *group = (struct diff_group){(uint32_t)number, head / 2, head % 2 == 1};
    in->next_group = group->number + 1;
    return number < DIFF_GROUPS && group->count <= (size_t)(in->values_end - in->values) &&
           (group->is_dense || group->count <= (size_t)(in->gaps_end - in->gaps));
}

/* Ranks by sorting. */

MSY_WORD_INLINE void diff_group_tile(const uint8_t *restrict source, size_t count, size_t width,
                                     uint32_t shift, uint8_t *restrict groups)
{
    for (size_t i = 0; i < count; i++) {
        groups[i] = msy_word_group(msy_word_get(source, i, width), width, shift);
    }
}

/* At -O2, the compiler vectorizes only loops with a constant count. */
MSY_WORD_INLINE void diff_group_words(const struct diff_words *words, size_t width)
{
    uint8_t *groups = words->work->groups;
    const size_t whole = words->count - words->count % DIFF_TILE;
    for (size_t at = 0; at < whole; at += DIFF_TILE) {
        diff_group_tile(words->source + at * width, DIFF_TILE, width, words->shift, groups + at);
    }
    memset(groups + whole, 0, DIFF_TILE);
    diff_group_tile(words->source + whole * width, words->count - whole, width, words->shift,
                    groups + whole);
}

static void diff_count_groups(struct diff_words *words)
{
    /* Neighbours often share a group. With separate counters, they do not wait for each other. */
    uint32_t(*counts)[DIFF_GROUPS] = words->work->counts;
    const uint8_t *groups = words->work->groups;
    const size_t count = words->count;
    size_t i = 0;
    memset(counts, 0, sizeof words->work->counts);
    for (; i + 4 <= count; i += 4) {
        counts[0][groups[i]]++;
        counts[1][groups[i + 1]]++;
        counts[2][groups[i + 2]]++;
        counts[3][groups[i + 3]]++;
    }
    for (; i < count; i++) {
        counts[0][groups[i]]++;
    }
    words->first[0] = 0;
    for (size_t g = 0; g < DIFF_GROUPS; g++) {
        words->first[g + 1] =
            words->first[g] + counts[0][g] + counts[1][g] + counts[2][g] + counts[3][g];
    }
}

MSY_WORD_INLINE void diff_sort(struct diff_words *words, size_t width)
{
    const uint8_t *groups = words->work->groups, *source = words->source, *target = words->target;
    uint8_t *sorted = words->work->sorted;
    uint32_t *next = words->work->counts[0];
    diff_group_words(words, width);
    diff_count_groups(words);
    memcpy(next, words->first, DIFF_GROUPS * sizeof *next);
#pragma GCC unroll 4
    for (size_t i = 0, count = words->count; i < count; i++) {
        msy_word_put(sorted, next[groups[i]]++, width,
                     msy_word_get(target, i, width) - msy_word_get(source, i, width));
    }
}

MSY_WORD_INLINE bool diff_apply_sorting(struct diff_words *words, size_t width,
                                        struct diff_input *input, uint8_t *bytes)
{
    const uint8_t *groups = words->work->groups;
    uint8_t *sorted = words->work->sorted;
    struct diff_input in = *input; /* A local copy stays in registers. */
    struct diff_group group;
    uint32_t *next = words->work->counts[0];
    diff_group_words(words, width);
    diff_count_groups(words);
    memset(sorted, 0, words->count * width);
    while (in.gaps < in.gaps_end) {
        if (!diff_get_group(&in, &group)) {
            return false;
        }
        const uint64_t end = words->first[group.number + 1];
        uint64_t at = words->first[group.number];
        for (uint32_t k = 0; k < group.count; k++, at++) {
            at += group.is_dense ? 0 : diff_get(&in, *in.gaps++);
            if (at >= end) {
                return false;
            }
            msy_word_put(sorted, (size_t)at, width, diff_get_value(&in, group.is_dense));
        }
    }
    memcpy(next, words->first, DIFF_GROUPS * sizeof *next);
#pragma GCC unroll 4
    for (size_t i = 0, count = words->count; i < count; i++) {
        msy_word_put(bytes, i, width,
                     msy_word_get(bytes, i, width) +
                         msy_word_get(sorted, next[groups[i]]++, width));
    }
    *input = in;
    return true;
}

/* Gets a bit for each word of a tile that is not zero. */
MSY_WORD_INLINE uint64_t diff_nonzero(const uint8_t *tile, size_t count, size_t width)
{
    uint64_t mask = 0;
    size_t i = 0;
#ifdef __x86_64__
    for (; i + 16 <= count; i += 16) {
        const __m128i *at = (const void *)(tile + i * width);
        __m128i bytes = _mm_loadu_si128(at);
        /* Signed saturation keeps a word that is not zero from becoming zero. */
        if (width == 2) {
            bytes = _mm_packs_epi16(bytes, _mm_loadu_si128(at + 1));
        } else if (width == 4) {
            bytes =
                _mm_packs_epi16(_mm_packs_epi32(bytes, _mm_loadu_si128(at + 1)),
                                _mm_packs_epi32(_mm_loadu_si128(at + 2), _mm_loadu_si128(at + 3)));
        }
        const int zeros = _mm_movemask_epi8(_mm_cmpeq_epi8(bytes, _mm_setzero_si128()));
        mask |= (uint64_t)(zeros ^ 0xffff) << i;
    }
#endif
    for (; i < count; i++) {
        mask |= (uint64_t)(msy_word_get(tile, i, width) != 0) << i;
    }
    return mask;
}

/* Ranks by counting. */

#ifdef __x86_64__
#define DIFF_VECTORS __attribute__((target("avx2,bmi,bmi2,popcnt")))

bool msy_differences_have_vectors(void)
{
    return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("bmi2");
}

/* Gets a bit for each word of a tile that is in the group. */
DIFF_VECTORS MSY_WORD_INLINE uint64_t diff_members(const uint8_t *tile, __m256i group)
{
    const __m256i *at = (const void *)tile;
    const int low = _mm256_movemask_epi8(_mm256_cmpeq_epi8(_mm256_loadu_si256(at), group));
    const int high = _mm256_movemask_epi8(_mm256_cmpeq_epi8(_mm256_loadu_si256(at + 1), group));
    return (uint64_t)(uint32_t)high << 32 | (uint32_t)low;
}

MSY_WORD_INLINE uint64_t diff_changed_tile(const uint8_t *source, const uint8_t *target,
                                           size_t count, size_t width)
{
    uint8_t tile[DIFF_TILE * 4];
    for (size_t i = 0; i < count * width; i++) {
        tile[i] = source[i] ^ target[i];
    }
    return diff_nonzero(tile, count, width);
}

/* Marks the changed words and their groups. Returns false as soon as they are too many. */
DIFF_VECTORS MSY_WORD_INLINE bool diff_find_changes(const struct diff_words *words, size_t width,
                                                    bool has_changes[DIFF_GROUPS])
{
    size_t left = words->count / DIFF_SPARSE_RATIO;
    for (size_t at = 0; at < words->count; at += DIFF_TILE) {
        const uint8_t *source = words->source + at * width, *target = words->target + at * width;
        uint64_t mask = words->count - at >= DIFF_TILE
                            ? diff_changed_tile(source, target, DIFF_TILE, width)
                            : diff_changed_tile(source, target, words->count - at, width);
        const size_t count = (size_t)__builtin_popcountll(mask);
        if (count > left) {
            return false;
        }
        left -= count;
        words->work->changed[at / DIFF_TILE] = mask;
        for (; mask != 0; mask &= mask - 1) {
            const uint32_t word = msy_word_get(source, (size_t)__builtin_ctzll(mask), width);
            has_changes[msy_word_group(word, width, words->shift)] = true;
        }
    }
    return true;
}

/* Like diff_sort(), but leaves out the groups without changes. Returns false if many words have
 * changed. */
DIFF_VECTORS MSY_WORD_INLINE bool diff_sort_sparse(struct diff_words *words, size_t width)
{
    struct msy_differences *work = words->work;
    const size_t count = words->count, tiles = (count + DIFF_TILE - 1) / DIFF_TILE;
    bool has_changes[DIFF_GROUPS] = {false};
    size_t rank = 0;
    if (!diff_find_changes(words, width, has_changes)) {
        return false;
    }
    diff_group_words(words, width);
    memset(work->sorted, 0, count * width);
    for (size_t g = 0; g < DIFF_GROUPS; g++) {
        const __m256i group = _mm256_set1_epi8((char)g);
        words->first[g] = (uint32_t)rank;
        if (!has_changes[g]) {
            continue;
        }
        for (size_t tile = 0; tile < tiles; tile++) {
            const uint64_t members = diff_members(work->groups + tile * DIFF_TILE, group);
            for (uint64_t hits = members & work->changed[tile]; hits != 0; hits &= hits - 1) {
                const size_t i = tile * DIFF_TILE + (size_t)__builtin_ctzll(hits);
                const size_t before = (size_t)__builtin_popcountll(members & (hits - 1) & ~hits);
                msy_word_put(work->sorted, rank + before, width,
                             msy_word_get(words->target, i, width) -
                                 msy_word_get(words->source, i, width));
            }
            rank += (size_t)__builtin_popcountll(members);
        }
        rank -= g == 0 ? tiles * DIFF_TILE - count : 0; /* The padding of the last tile. */
    }
    words->first[DIFF_GROUPS] = (uint32_t)rank;
    return true;
}

DIFF_VECTORS MSY_WORD_INLINE bool diff_apply_sparse(const struct diff_words *words, size_t width,
                                                    struct diff_input *input, uint8_t *bytes)
{
    const uint8_t *groups = words->work->groups;
    const size_t count = words->count;
    struct diff_input in = *input;
    struct diff_group group;
    diff_group_words(words, width);
    while (in.gaps < in.gaps_end) {
        if (!diff_get_group(&in, &group)) {
            return false;
        }
        const __m256i number = _mm256_set1_epi8((char)group.number);
        uint64_t members = diff_members(groups, number); /* Those after the last change. */
        size_t tile = 0;
        for (uint32_t k = 0; k < group.count; k++) {
            uint32_t gap = group.is_dense ? 0 : diff_get(&in, *in.gaps++);
            while (gap >= (uint32_t)__builtin_popcountll(members) && tile + DIFF_TILE < count) {
                gap -= (uint32_t)__builtin_popcountll(members);
                tile += DIFF_TILE;
                members = diff_members(groups + tile, number);
            }
            const uint64_t bit = gap < DIFF_TILE ? _pdep_u64(UINT64_C(1) << gap, members) : 0;
            const size_t i = bit == 0 ? count : tile + (size_t)__builtin_ctzll(bit);
            if (i >= count) {
                return false;
            }
            members &= ~(bit | (bit - 1));
            msy_word_put(bytes, i, width,
                         msy_word_get(bytes, i, width) + diff_get_value(&in, group.is_dense));
        }
    }
    *input = in;
    return true;
}

DIFF_VECTORS static bool diff_sort_counting(struct diff_words *words, size_t width)
{
    return width == 1   ? diff_sort_sparse(words, 1)
           : width == 2 ? diff_sort_sparse(words, 2)
                        : diff_sort_sparse(words, 4);
}

DIFF_VECTORS static bool diff_apply_counting(const struct diff_words *words, size_t width,
                                             struct diff_input *in, uint8_t *bytes)
{
    return width == 1   ? diff_apply_sparse(words, 1, in, bytes)
           : width == 2 ? diff_apply_sparse(words, 2, in, bytes)
                        : diff_apply_sparse(words, 4, in, bytes);
}
#else
bool msy_differences_have_vectors(void)
{
    return false;
}
#endif

/* Encoding. */

/* Marks the changed words of a sorted group, and returns their number. */
MSY_WORD_INLINE uint32_t diff_mark(const uint8_t *sorted, size_t size, size_t width,
                                   uint64_t *changed)
{
    uint32_t count = 0;
    for (size_t at = 0; at < size; at += DIFF_TILE) {
        const uint64_t mask =
            diff_nonzero(sorted + at * width, size - at < DIFF_TILE ? size - at : DIFF_TILE, width);
        changed[at / DIFF_TILE] = mask;
        count += (uint32_t)__builtin_popcountll(mask);
    }
    return count;
}

MSY_WORD_INLINE void diff_put_sparse(struct diff_output *out, const uint8_t *sorted, size_t size,
                                     size_t width, const uint64_t *changed)
{
    size_t next = 0;
    for (size_t at = 0; at < size; at += DIFF_TILE) {
        for (uint64_t mask = changed[at / DIFF_TILE]; mask != 0; mask &= mask - 1) {
            const size_t rank = at + (size_t)__builtin_ctzll(mask);
            const uint32_t value = diff_zigzag(msy_word_get(sorted, rank, width), width) - 1;
            *out->gaps++ = diff_put(out, (uint32_t)(rank - next));
            *out->values++ = diff_put(out, value);
            next = rank + 1;
        }
    }
}

/* Returns the length of the raw bits, in bytes. */
MSY_WORD_INLINE size_t diff_tokenize(struct diff_words *words, size_t width)
{
    struct msy_differences *work = words->work;
    struct diff_output out = {.gaps = work->gaps, .values = work->values, .bits = work->bits};
    bool is_sorted = false;
#ifdef __x86_64__
    is_sorted = work->uses_vectors && diff_sort_counting(words, width);
#endif
    if (!is_sorted) {
        diff_sort(words, width);
    }
    for (uint32_t g = 0, next_group = 0; g < DIFF_GROUPS; g++) {
        const uint8_t *sorted = work->sorted + words->first[g] * width;
        const uint32_t size = words->first[g + 1] - words->first[g];
        const uint32_t count = diff_mark(sorted, size, width, work->changed);
        const bool is_dense = count > size / 2;
        if (count > 0) {
            *out.gaps++ = diff_put(&out, g - next_group);
            *out.gaps++ = diff_put(&out, is_dense ? 2 * size + 1 : 2 * count);
            next_group = g + 1;
        }
        if (is_dense) {
            for (size_t i = 0; i < size; i++) {
                *out.values++ = diff_put(&out, diff_zigzag(msy_word_get(sorted, i, width), width));
            }
        } else {
            diff_put_sparse(&out, sorted, size, width, work->changed);
        }
        work->gap_ends[g] = (uint32_t)(out.gaps - work->gaps);
        work->value_ends[g] = (uint32_t)(out.values - work->values);
    }
    return (size_t)(out.bits - work->bits) + (out.pending_count > 0);
}

/* Gives each large group a frame, and thus a Huffman table. Returns SIZE_MAX beyond `room`. */
static size_t diff_pack(struct msy_zstd *zstd, const uint8_t *tokens,
                        const uint32_t ends[DIFF_GROUPS], uint8_t *out, size_t room)
{
    size_t len = 0;
    for (uint32_t g = 0, done = 0; done < ends[DIFF_GROUPS - 1]; g++) {
        if (ends[g] - done < DIFF_FRAME_TOKENS_MIN && ends[g] < ends[DIFF_GROUPS - 1]) {
            continue;
        }
        const size_t frame = msy_zstd_compress_tokens(
            zstd, msy_bytes(tokens + done, ends[g] - done), out + len, room - len);
        if (frame == 0) {
            return SIZE_MAX;
        }
        len += frame;
        done = ends[g];
    }
    return len;
}

size_t msy_differences_encode(struct msy_differences *work, const uint8_t *source,
                              meshsync_bytes plain, uint8_t *out, size_t room)
{
    const struct msy_word_layout layout = msy_word_layout_guess(msy_bytes(source, plain.len));
    const size_t tail = (plain.len - layout.lead) % layout.width;
    struct diff_words words = {.work = work,
                               .source = source + layout.lead,
                               .target = plain.data + layout.lead,
                               .count = (plain.len - layout.lead) / layout.width,
                               .shift = layout.shift};
    const size_t bits = layout.width == 1   ? diff_tokenize(&words, 1)
                        : layout.width == 2 ? diff_tokenize(&words, 2)
                                            : diff_tokenize(&words, 4);
    if (room < DIFF_HEAD_BYTES_MAX + bits) {
        return 0;
    }
    uint8_t *frames = out + DIFF_HEAD_BYTES_MAX;
    room -= DIFF_HEAD_BYTES_MAX + bits;
    const size_t gaps = diff_pack(work->zstd, work->gaps, work->gap_ends, frames, room);
    if (gaps == SIZE_MAX) {
        return 0;
    }
    const size_t values =
        diff_pack(work->zstd, work->values, work->value_ends, frames + gaps, room - gaps);
    if (values == SIZE_MAX) {
        return 0;
    }
    out[0] = (uint8_t)(layout.lead << 4 | layout.width);
    out[1] = layout.shift;
    memcpy(out + 2, plain.data, layout.lead);
    memcpy(out + 2 + layout.lead, plain.data + plain.len - tail, tail);
    size_t len = 2 + layout.lead + tail;
    len += msy_put_varint(out + len, gaps);
    len += msy_put_varint(out + len, values);
    memmove(out + len, frames, gaps + values);
    memcpy(out + len + gaps + values, work->bits, bits);
    return len + gaps + values + bits;
}

/* Decoding. */

static bool diff_open(struct msy_differences *work, struct msy_cursor *encoded,
                      struct diff_input *in)
{
    const meshsync_bytes none = {NULL, 0};
    uint64_t gaps = 0, values = 0;
    (void)msy_cursor_varint(encoded, &gaps);
    (void)msy_cursor_varint(encoded, &values);
    const size_t left = msy_cursor_left(encoded);
    if (encoded->failed || gaps > left || values > left - gaps ||
        left - gaps - values > sizeof work->bits - 8) {
        return false;
    }
    const size_t bits = left - (size_t)gaps - (size_t)values;
    const size_t gaps_count = msy_zstd_expand(work->zstd, msy_bytes(encoded->at, (size_t)gaps),
                                              none, work->gaps, sizeof work->gaps);
    const size_t values_count =
        msy_zstd_expand(work->zstd, msy_bytes(encoded->at + gaps, (size_t)values), none,
                        work->values, sizeof work->values);
    if (gaps_count == SIZE_MAX || values_count == SIZE_MAX) {
        return false;
    }
    memcpy(work->bits, encoded->end - bits, bits);
    memset(work->bits + bits, 0, 8);
    *in = (struct diff_input){.gaps = work->gaps,
                              .gaps_end = work->gaps + gaps_count,
                              .values = work->values,
                              .values_end = work->values + values_count,
                              .bits = work->bits,
                              .bits_count = 8 * bits};
    return true;
}

static bool diff_apply(struct diff_words *words, size_t width, struct diff_input *in,
                       uint8_t *bytes)
{
#ifdef __x86_64__
    if (words->work->uses_vectors &&
        (size_t)(in->values_end - in->values) <= words->count / DIFF_SPARSE_RATIO) {
        return diff_apply_counting(words, width, in, bytes);
    }
#endif
    return width == 1   ? diff_apply_sorting(words, 1, in, bytes)
           : width == 2 ? diff_apply_sorting(words, 2, in, bytes)
                        : diff_apply_sorting(words, 4, in, bytes);
}

bool msy_differences_decode(struct msy_differences *work, meshsync_bytes encoded, uint8_t *bytes,
                            size_t len)
{
    struct msy_cursor cursor;
    struct diff_input in;
    if (encoded.len < 2) {
        return false;
    }
    const size_t width = encoded.data[0] & 15u, lead = encoded.data[0] >> 4;
    const uint32_t shift = encoded.data[1];
    if ((width != 1 && width != 2 && width != 4) || lead >= width || lead > len ||
        shift >= 8 * width) {
        return false;
    }
    const size_t tail = (len - lead) % width;
    if (encoded.len < 2 + lead + tail) {
        return false;
    }
    memcpy(bytes, encoded.data + 2, lead);
    memcpy(bytes + len - tail, encoded.data + 2 + lead, tail);
    msy_cursor_init(&cursor, encoded);
    cursor.at += 2 + lead + tail;
    struct diff_words words = {
        .work = work, .source = bytes + lead, .count = (len - lead) / width, .shift = shift};
    if (!diff_open(work, &cursor, &in) || !diff_apply(&words, width, &in, bytes + lead)) {
        return false;
    }
    return in.values == in.values_end && (in.bit + 7) / 8 * 8 == in.bits_count;
}
