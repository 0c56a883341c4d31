/* SPDX-License-Identifier: Apache-2.0 */
/* Computes BLAKE2b for four messages at once, one in each 64-bit lane of an AVX2 register. Every
 * node computes four short hashes for each op, and a long one for each chunk of a file. Computing
 * them one at a time would leave most of the processor idle. The results equal those of
 * msy_hash(). Chunks get eight lanes where AVX-512 is fast. One or two are hashed by rows.
 *
 * This is our own code because libsodium hashes only one buffer at a time, which is several times
 * slower. The hash is unkeyed: every keyed hash and key derivation uses libsodium. */
#include <string.h>

#include "secure/hash_kernels.h"

#if defined(__x86_64__)
#include <immintrin.h>

enum { LANES_ROUNDS = 12, LANES_SIGMAS = 10, LANES_WORDS = 16, LANES_BLOCK_BYTES = 128 };
enum { LANES_PARAMETERS = 0x01010000 ^ MSY_HASH_BYTES }; /* No key, and a 32-byte digest. */
enum { LANES_WIDE = 8 };                                 /* Lanes of an AVX-512 register. */
enum { LANES_BATCH = 64 };                               /* Messages, with one bit each. */
#define LANES_TARGET __attribute__((target("avx2")))
#define LANES_INLINE LANES_TARGET __attribute__((always_inline)) static inline

/* The IV and the message schedule, from RFC 7693, sections 2.6 and 2.7. */
static const uint64_t lanes_iv[8] = {UINT64_C(0x6A09E667F3BCC908), UINT64_C(0xBB67AE8584CAA73B),
                                     UINT64_C(0x3C6EF372FE94F82B), UINT64_C(0xA54FF53A5F1D36F1),
                                     UINT64_C(0x510E527FADE682D1), UINT64_C(0x9B05688C2B3E6C1F),
                                     UINT64_C(0x1F83D9ABFB41BD6B), UINT64_C(0x5BE0CD19137E2179)};
static const uint8_t lanes_sigma[LANES_SIGMAS][LANES_WORDS] = {
    {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15},
    {14, 10, 4, 8, 9, 15, 13, 6, 1, 12, 0, 2, 11, 7, 5, 3},
    {11, 8, 12, 0, 5, 2, 15, 13, 10, 14, 3, 6, 7, 1, 9, 4},
    {7, 9, 3, 1, 13, 12, 11, 14, 2, 6, 5, 10, 4, 0, 15, 8},
    {9, 0, 5, 7, 2, 4, 10, 15, 14, 1, 11, 12, 6, 8, 3, 13},
    {2, 12, 6, 10, 0, 11, 8, 3, 4, 13, 7, 5, 15, 14, 1, 9},
    {12, 5, 1, 15, 14, 13, 4, 10, 0, 7, 6, 3, 9, 2, 8, 11},
    {13, 11, 7, 14, 12, 1, 3, 9, 5, 0, 15, 4, 8, 6, 2, 10},
    {6, 15, 14, 9, 11, 3, 0, 8, 12, 2, 13, 7, 1, 4, 10, 5},
    {10, 2, 8, 4, 7, 6, 1, 5, 15, 11, 9, 14, 3, 12, 13, 0}};
/* The words that the eight mixes of a round take. */
static const size_t lanes_places[8][4] = {{0, 4, 8, 12},  {1, 5, 9, 13},  {2, 6, 10, 14},
                                          {3, 7, 11, 15}, {0, 5, 10, 15}, {1, 6, 11, 12},
                                          {2, 7, 8, 13},  {3, 4, 9, 14}};

LANES_TARGET static inline __m256i lanes_rotate_24(__m256i x)
{
    return _mm256_shuffle_epi8(x, _mm256_setr_epi8(3, 4, 5, 6, 7, 0, 1, 2, 11, 12, 13, 14, 15, 8, 9,
                                                   10, 3, 4, 5, 6, 7, 0, 1, 2, 11, 12, 13, 14, 15,
                                                   8, 9, 10));
}

LANES_TARGET static inline __m256i lanes_rotate_16(__m256i x)
{
    return _mm256_shuffle_epi8(x, _mm256_setr_epi8(2, 3, 4, 5, 6, 7, 0, 1, 10, 11, 12, 13, 14, 15,
                                                   8, 9, 2, 3, 4, 5, 6, 7, 0, 1, 10, 11, 12, 13, 14,
                                                   15, 8, 9));
}

/* The compiler makes one instruction of this if it may use AVX-512. */
LANES_INLINE __m256i lanes_rotate(__m256i x, int bits)
{
    typedef uint64_t words __attribute__((vector_size(sizeof x)));
    return (__m256i)((words)x >> bits | (words)x << (64 - bits));
}

/* The mixing function G of RFC 7693, on the words of `v` at these four indexes. */
LANES_INLINE void lanes_mix(__m256i *v, const size_t at[4], __m256i x, __m256i y, bool rotates)
{
    __m256i *a = &v[at[0]];
    __m256i *b = &v[at[1]];
    __m256i *c = &v[at[2]];
    __m256i *d = &v[at[3]];
    *a = _mm256_add_epi64(_mm256_add_epi64(*a, x), *b);
    *d = _mm256_xor_si256(*d, *a);
    *d = rotates ? lanes_rotate(*d, 32) : _mm256_shuffle_epi32(*d, 0xB1);
    *c = _mm256_add_epi64(*c, *d);
    *b = _mm256_xor_si256(*b, *c);
    *b = rotates ? lanes_rotate(*b, 24) : lanes_rotate_24(*b);
    *a = _mm256_add_epi64(_mm256_add_epi64(*a, y), *b);
    *d = _mm256_xor_si256(*d, *a);
    *d = rotates ? lanes_rotate(*d, 16) : lanes_rotate_16(*d);
    *c = _mm256_add_epi64(*c, *d);
    *b = _mm256_xor_si256(*b, *c);
    *b = rotates ? lanes_rotate(*b, 63)
                 : _mm256_or_si256(_mm256_srli_epi64(*b, 63), _mm256_add_epi64(*b, *b));
}

/* Transposes four rows of four words. */
LANES_TARGET static inline void lanes_transpose(__m256i rows[4])
{
    __m256i low = _mm256_unpacklo_epi64(rows[0], rows[1]);
    __m256i high = _mm256_unpackhi_epi64(rows[0], rows[1]);
    __m256i low_2 = _mm256_unpacklo_epi64(rows[2], rows[3]);
    __m256i high_2 = _mm256_unpackhi_epi64(rows[2], rows[3]);
    rows[0] = _mm256_permute2x128_si256(low, low_2, 0x20);
    rows[1] = _mm256_permute2x128_si256(high, high_2, 0x20);
    rows[2] = _mm256_permute2x128_si256(low, low_2, 0x31);
    rows[3] = _mm256_permute2x128_si256(high, high_2, 0x31);
}

/* The state of four or eight hashes. Word i of lane k is at [i][k]. */
struct lanes {
    uint64_t state[8][LANES_WIDE];
    uint64_t hashed[LANES_WIDE]; /* Bytes up to the end of the current block. */
    uint64_t last[LANES_WIDE];   /* All ones if the current block is the last. */
    const uint8_t *block[LANES_WIDE];
};

LANES_TARGET static inline __m256i lanes_load(const void *words)
{
    return _mm256_loadu_si256(words);
}

/* Loads the block of each lane that is `skip` bytes after its current one. */
LANES_INLINE void lanes_load_blocks(__m256i m[LANES_WORDS], const struct lanes *lanes, size_t skip)
{
#pragma GCC unroll 4
    for (size_t i = 0; i < LANES_WORDS; i += 4) {
#pragma GCC unroll 4
        for (size_t k = 0; k < MSY_SHORTS; k++) {
            m[i + k] = lanes_load(lanes->block[k] + skip + 8 * i);
        }
        lanes_transpose(m + i);
    }
}

LANES_INLINE void lanes_round(__m256i v[16], const __m256i m[LANES_WORDS],
                              const uint8_t s[LANES_WORDS], bool rotates)
{
#pragma GCC unroll 8
    for (size_t i = 0; i < 8; i++) {
        lanes_mix(v, lanes_places[i], m[s[2 * i]], m[s[2 * i + 1]], rotates);
    }
}

/* The compression function F of RFC 7693, for the blocks `skip` bytes after the current ones. */
LANES_INLINE void lanes_compress_with(struct lanes *lanes, size_t skip, bool rotates)
{
    __m256i v[16];
#pragma GCC unroll 8
    for (size_t i = 0; i < 8; i++) {
        v[i] = lanes_load(lanes->state[i]);
        v[i + 8] = _mm256_set1_epi64x((int64_t)lanes_iv[i]);
    }
    v[12] = _mm256_xor_si256(
        v[12], _mm256_add_epi64(lanes_load(lanes->hashed), _mm256_set1_epi64x((int64_t)skip)));
    v[14] = _mm256_xor_si256(v[14], lanes_load(lanes->last));
    __m256i m[LANES_WORDS];
    lanes_load_blocks(m, lanes, skip);
#pragma GCC unroll 12
    for (size_t round = 0; round < LANES_ROUNDS; round++) {
        lanes_round(v, m, lanes_sigma[round % LANES_SIGMAS], rotates);
    }
#pragma GCC unroll 8
    for (size_t i = 0; i < 8; i++) {
        _mm256_storeu_si256(
            (void *)lanes->state[i],
            _mm256_xor_si256(lanes_load(lanes->state[i]), _mm256_xor_si256(v[i], v[i + 8])));
    }
}

LANES_TARGET static void lanes_compress(struct lanes *lanes, size_t skip)
{
    lanes_compress_with(lanes, skip, false);
}

/* AVX-512 can rotate words, and has registers for the whole state. */
__attribute__((target("avx512vl"))) static void lanes_compress_rotating(struct lanes *lanes,
                                                                        size_t skip)
{
    lanes_compress_with(lanes, skip, true);
}

/* Sanitizers would make the following code 15 times slower. */
#define LANES_UNCHECKED __attribute__((no_sanitize("address", "thread", "undefined")))

/* Eight lanes. */
#define WIDE_TARGET LANES_UNCHECKED __attribute__((target("avx512f")))
#define WIDE_INLINE WIDE_TARGET __attribute__((always_inline)) static inline
typedef uint64_t wide_words __attribute__((vector_size(8 * LANES_WIDE)));

WIDE_INLINE wide_words wide_load(const void *words)
{
    wide_words loaded;
    __builtin_memcpy(&loaded, words, sizeof loaded);
    return loaded;
}

/* Half of the mixing function G. */
WIDE_INLINE void wide_mix(wide_words *v, const size_t at[4], wide_words x, int first, int second)
{
    v[at[0]] += x + v[at[1]];
    const wide_words d = v[at[3]] ^ v[at[0]];
    v[at[3]] = d >> first | d << (64 - first);
    v[at[2]] += v[at[3]];
    const wide_words b = v[at[1]] ^ v[at[2]];
    v[at[1]] = b >> second | b << (64 - second);
}

/* Loads eight words of each lane. Three perfect shuffles transpose them. */
WIDE_INLINE void wide_load_words(wide_words m[LANES_WIDE], const struct lanes *lanes, size_t skip)
{
    const wide_words low = {0, 8, 1, 9, 2, 10, 3, 11};
#pragma GCC unroll 8
    for (size_t k = 0; k < LANES_WIDE; k++) {
        m[k] = wide_load(lanes->block[k] + skip);
    }
#pragma GCC unroll 3
    for (size_t pass = 0; pass < 3; pass++) {
        const wide_words before[LANES_WIDE] = {m[0], m[1], m[2], m[3], m[4], m[5], m[6], m[7]};
#pragma GCC unroll 8
        for (size_t k = 0; k < LANES_WIDE; k++) {
            m[k] = (wide_words)_mm512_permutex2var_epi64(
                (__m512i)before[k / 2], (__m512i)(low + k % 2 * 4), (__m512i)before[k / 2 + 4]);
        }
    }
}

WIDE_TARGET static void wide_compress(struct lanes *lanes, size_t skip)
{
    wide_words v[16];
    wide_words m[LANES_WORDS];
#pragma GCC unroll 8
    for (size_t i = 0; i < 8; i++) {
        v[i] = wide_load(lanes->state[i]);
        v[i + 8] = (wide_words){0} + lanes_iv[i];
    }
    v[12] ^= wide_load(lanes->hashed) + skip;
    v[14] ^= wide_load(lanes->last);
    wide_load_words(m, lanes, skip);
    wide_load_words(m + LANES_WIDE, lanes, skip + sizeof *m);
#pragma GCC unroll 96
    for (size_t i = 0; i < (size_t)8 * LANES_ROUNDS; i++) {
        const uint8_t *sigma = lanes_sigma[i / 8 % LANES_SIGMAS] + i % 8 * 2;
        wide_mix(v, lanes_places[i % 8], m[sigma[0]], 32, 24);
        wide_mix(v, lanes_places[i % 8], m[sigma[1]], 16, 63);
    }
#pragma GCC unroll 8
    for (size_t i = 0; i < 8; i++) {
        const wide_words sum = wide_load(lanes->state[i]) ^ v[i] ^ v[i + 8];
        __builtin_memcpy(lanes->state[i], &sum, sizeof sum);
    }
}

/* With at most two busy lanes, a register holds a row of one hash instead. The steps of a hash wait
 * for each other, so the processor has time for the second one. */

/* The words of the block that the four mixes of a step take, starting with the mix `first`. */
LANES_UNCHECKED LANES_INLINE __m256i rows_words(const uint8_t *block, const uint8_t *sigma,
                                                size_t first)
{
    __m256i words[4];
#pragma GCC unroll 4
    for (size_t i = 0; i < 4; i++) {
        int64_t word;
        memcpy(&word, block + (size_t)8 * sigma[2 * ((first + i) % 4)], sizeof word);
        words[i] = _mm256_set1_epi64x(word);
    }
    return _mm256_blend_epi32(_mm256_blend_epi32(words[0], words[1], 0x0c),
                              _mm256_blend_epi32(words[2], words[3], 0xc0), 0xf0);
}

/* Mixes the columns or the diagonals, and aligns the others. The second row, which is finished
 * last, stays in place. */
LANES_UNCHECKED LANES_INLINE void rows_step(__m256i v[4], const uint8_t *block, size_t step,
                                            bool rotates)
{
    static const size_t places[4] = {0, 1, 2, 3};
    const bool is_diagonal = step % 2 == 1;
    const uint8_t *sigma = lanes_sigma[step / 2 % LANES_SIGMAS] + (is_diagonal ? 8 : 0);
    const size_t first = is_diagonal ? 3 : 0;
    lanes_mix(v, places, rows_words(block, sigma, first), rows_words(block, sigma + 1, first),
              rotates);
    v[0] =
        is_diagonal ? _mm256_permute4x64_epi64(v[0], 0x39) : _mm256_permute4x64_epi64(v[0], 0x93);
    v[2] =
        is_diagonal ? _mm256_permute4x64_epi64(v[2], 0x93) : _mm256_permute4x64_epi64(v[2], 0x39);
    v[3] = _mm256_permute4x64_epi64(v[3], 0x4e);
}

/* Compresses `bytes` of the `count` lanes in `busy`, from their current blocks on. */
LANES_UNCHECKED LANES_INLINE void rows_compress_with(struct lanes *lanes, const size_t *busy,
                                                     size_t count, size_t bytes, bool rotates)
{
    uint64_t state[2][8];
    for (size_t i = 0; i < 8 * count; i++) {
        state[i / 8][i % 8] = lanes->state[i % 8][busy[i / 8]];
    }
    for (size_t skip = 0; skip < bytes; skip += LANES_BLOCK_BYTES) {
        __m256i v[2][4];
#pragma GCC unroll 2
        for (size_t k = 0; k < count; k++) {
            v[k][0] = lanes_load(state[k]);
            v[k][1] = lanes_load(state[k] + 4);
            v[k][2] = lanes_load(lanes_iv);
            v[k][3] = _mm256_xor_si256(lanes_load(lanes_iv + 4),
                                       _mm256_setr_epi64x((int64_t)(lanes->hashed[busy[k]] + skip),
                                                          0, (int64_t)lanes->last[busy[k]], 0));
        }
#pragma GCC unroll 24
        for (size_t step = 0; step < (size_t)2 * LANES_ROUNDS; step++) {
#pragma GCC unroll 2
            for (size_t k = 0; k < count; k++) {
                const uint8_t *block = lanes->block[busy[k]] + skip;
                __asm__("" : "+r"(block) : "r"(step)); /* Loading again is cheaper than spilling. */
                rows_step(v[k], block, step, rotates);
            }
        }
#pragma GCC unroll 4
        for (size_t i = 0; i < 2 * count; i++) {
            uint64_t *row = state[i / 2] + 4 * (i % 2);
            const __m256i sum = _mm256_xor_si256(v[i / 2][i % 2], v[i / 2][i % 2 + 2]);
            _mm256_storeu_si256((void *)row, _mm256_xor_si256(lanes_load(row), sum));
        }
    }
    for (size_t i = 0; i < 8 * count; i++) {
        lanes->state[i % 8][busy[i / 8]] = state[i / 8][i % 8];
    }
}

LANES_UNCHECKED LANES_TARGET static void rows_compress(struct lanes *lanes, const size_t *busy,
                                                       size_t count, size_t bytes)
{
    if (count == 1) {
        rows_compress_with(lanes, busy, 1, bytes, false);
    } else {
        rows_compress_with(lanes, busy, 2, bytes, false);
    }
}

LANES_UNCHECKED __attribute__((target("avx512vl"))) static void
rows_compress_rotating(struct lanes *lanes, const size_t *busy, size_t count, size_t bytes)
{
    if (count == 1) {
        rows_compress_with(lanes, busy, 1, bytes, true);
    } else {
        rows_compress_with(lanes, busy, 2, bytes, true);
    }
}

static void lanes_start(struct lanes *lanes, size_t k)
{
    for (size_t i = 0; i < 8; i++) {
        lanes->state[i][k] = lanes_iv[i];
    }
    lanes->state[0][k] ^= LANES_PARAMETERS;
    lanes->hashed[k] = 0;
    lanes->last[k] = 0;
}

/* Selects the next block of a lane's message. The last block is padded in `tail`. */
static inline void lanes_advance(struct lanes *lanes, size_t k, meshsync_bytes message,
                                 uint8_t *tail)
{
    const size_t left = message.len - lanes->hashed[k];
    if (left > LANES_BLOCK_BYTES) {
        lanes->block[k] = message.data + lanes->hashed[k];
        lanes->hashed[k] += LANES_BLOCK_BYTES;
        return;
    }
    memset(tail, 0, LANES_BLOCK_BYTES);
    if (left > 0) {
        memcpy(tail, message.data + lanes->hashed[k], left);
    }
    lanes->block[k] = tail;
    lanes->hashed[k] = message.len;
    lanes->last[k] = UINT64_MAX;
}

/* Takes the longest message whose bit is not set in *taken. Returns `count` if there is none. */
static size_t lanes_take(const meshsync_bytes *messages, size_t count, uint64_t *taken)
{
    size_t longest = count;
    for (size_t i = 0; i < count; i++) {
        if ((*taken >> i & 1) == 0 &&
            (longest == count || messages[i].len > messages[longest].len)) {
            longest = i;
        }
    }
    *taken |= longest < count ? UINT64_C(1) << longest : 0;
    return longest;
}

static size_t lanes_width(enum msy_hash_kernel kernel)
{
    return kernel == MSY_KERNEL_AVX512_WIDE ? LANES_WIDE : MSY_SHORTS;
}

/* Compresses the next block of each lane, and further ones until a lane is at its last block. */
static void lanes_run(struct lanes *lanes, enum msy_hash_kernel kernel,
                      const meshsync_bytes *const own[LANES_WIDE],
                      uint8_t tails[LANES_WIDE][LANES_BLOCK_BYTES])
{
    const size_t width = lanes_width(kernel);
    const bool rotates = kernel >= MSY_KERNEL_AVX512_NARROW;
    void (*const compress)(struct lanes *, size_t) = width == LANES_WIDE ? wide_compress
                                                     : rotates           ? lanes_compress_rotating
                                                                         : lanes_compress;
    size_t busy[LANES_WIDE] = {0};
    size_t count = 0;
    size_t least = SIZE_MAX;
    for (size_t k = 0; k < width; k++) {
        if (own[k] != NULL) {
            lanes_advance(lanes, k, *own[k], tails[k]);
            const size_t left = own[k]->len - lanes->hashed[k];
            least = left < least ? left : least;
            busy[count++] = k;
        }
    }
    for (size_t k = 0; k < width; k++) {
        lanes->block[k] = own[k] != NULL ? lanes->block[k] : lanes->block[busy[0]];
    }
    const size_t skip = least > 0 ? (least - 1) / LANES_BLOCK_BYTES * LANES_BLOCK_BYTES : 0;
    if (count <= 2) {
        (rotates ? rows_compress_rotating : rows_compress)(lanes, busy, count,
                                                           skip + LANES_BLOCK_BYTES);
    } else {
        for (size_t at = 0; at <= skip; at += LANES_BLOCK_BYTES) {
            compress(lanes, at);
        }
    }
    for (size_t k = 0; k < width; k++) {
        lanes->hashed[k] += skip;
    }
}

/* A lane takes another message when its own ends. Short ones go last, so the lanes end together. */
static void lanes_hash_many(enum msy_hash_kernel kernel, const meshsync_bytes *messages,
                            size_t count, uint8_t (*hashes)[MSY_HASH_BYTES])
{
    const size_t width = lanes_width(kernel);
    struct lanes lanes;
    uint64_t taken = 0;
    uint8_t tails[LANES_WIDE][LANES_BLOCK_BYTES] = {{0}};
    size_t current[LANES_WIDE]; /* Index of each lane's message. From `count` on, it is idle. */
    for (size_t k = 0; k < width; k++) {
        lanes_start(&lanes, k);
        current[k] = lanes_take(messages, count, &taken);
    }
    for (size_t done = 0; done < count;) {
        const meshsync_bytes *own[LANES_WIDE];
        for (size_t k = 0; k < width; k++) {
            own[k] = current[k] < count ? &messages[current[k]] : NULL;
        }
        lanes_run(&lanes, kernel, own, tails);
        for (size_t k = 0; k < width; k++) {
            if (lanes.last[k] == 0) {
                continue;
            }
            for (size_t i = 0; i < MSY_HASH_BYTES / 8; i++) {
                memcpy(hashes[current[k]] + 8 * i, &lanes.state[i][k], 8);
            }
            lanes_start(&lanes, k);
            current[k] = lanes_take(messages, count, &taken);
            done++;
        }
    }
}

/* Zeroes a block from offset `len` on, without a branch. */
LANES_TARGET static inline void lanes_pad(uint8_t *block, size_t len)
{
    static const int64_t masks[2 * LANES_WORDS] = {-1, -1, -1, -1, -1, -1, -1, -1,
                                                   -1, -1, -1, -1, -1, -1, -1, -1};
    const uint8_t *mask = (const uint8_t *)masks + LANES_BLOCK_BYTES - len;
#pragma GCC unroll 4
    for (size_t i = 0; i < LANES_BLOCK_BYTES; i += sizeof(__m256i)) {
        _mm256_storeu_si256((void *)(block + i),
                            _mm256_and_si256(lanes_load(block + i), lanes_load(mask + i)));
    }
}

/* Selects the block at offset `at` of a lane's message. A lane that has ended repeats a block. */
LANES_TARGET static inline void lanes_select(struct lanes *lanes, size_t k,
                                             struct msy_short *message, size_t at, size_t longest)
{
    const bool last = longest <= LANES_BLOCK_BYTES || message->len <= at + LANES_BLOCK_BYTES;
    lanes->hashed[k] = last ? message->len : at + LANES_BLOCK_BYTES;
    lanes->block[k] = last || at == 0 ? message->bytes : message->rest + (at - LANES_BLOCK_BYTES);
    lanes->last[k] = 0;
    if (last && (at == 0 || message->len > at)) {
        if (at > 0) {
            memcpy(message->bytes, message->rest + (at - LANES_BLOCK_BYTES), message->len - at);
        }
        lanes_pad(message->bytes, message->len - at);
        lanes->last[k] = UINT64_MAX;
    }
}

LANES_INLINE void lanes_hash_blocks(struct msy_short four[MSY_SHORTS], size_t longest)
{
    struct lanes lanes;
#pragma GCC unroll 8
    for (size_t i = 0; i < 8; i++) {
        const uint64_t word = lanes_iv[i] ^ (i == 0 ? LANES_PARAMETERS : 0);
        _mm256_storeu_si256((void *)lanes.state[i], _mm256_set1_epi64x((int64_t)word));
    }
    for (size_t at = 0; at == 0 || at < longest; at += LANES_BLOCK_BYTES) {
#pragma GCC unroll 4
        for (size_t k = 0; k < MSY_SHORTS; k++) {
            lanes_select(&lanes, k, &four[k], at, longest);
        }
        lanes_compress(&lanes, 0);
        __m256i hashes[] = {lanes_load(lanes.state[0]), lanes_load(lanes.state[1]),
                            lanes_load(lanes.state[2]), lanes_load(lanes.state[3])};
        lanes_transpose(hashes);
#pragma GCC unroll 4
        for (size_t k = 0; k < MSY_SHORTS; k++) {
            if (lanes.last[k] != 0 && four[k].hash != NULL) {
                _mm256_storeu_si256((void *)four[k].hash, hashes[k]);
            }
        }
    }
}

LANES_TARGET static void lanes_hash(struct msy_short four[MSY_SHORTS], size_t longest)
{
    if (longest <= LANES_BLOCK_BYTES) { /* The usual case gets a copy without the loop. */
        lanes_hash_blocks(four, LANES_BLOCK_BYTES);
    } else {
        lanes_hash_blocks(four, longest);
    }
}
#endif

void msy_hash_four_with(enum msy_hash_kernel kernel, struct msy_short four[MSY_SHORTS])
{
#if defined(__x86_64__)
    size_t longest = 0;
    size_t total = 0;
#pragma GCC unroll 4
    for (size_t k = 0; k < MSY_SHORTS; k++) {
        longest = four[k].len > longest ? four[k].len : longest;
        total += four[k].len + (four[k].hash != NULL ? LANES_BLOCK_BYTES : 0);
    }
    /* Four lanes take nearly twice as long as one hash, however many of them are busy. */
    if (2 * total >= 3 * (longest + LANES_BLOCK_BYTES) && kernel != MSY_KERNEL_LIBSODIUM) {
        lanes_hash(four, longest);
        return;
    }
#else
    (void)kernel;
#endif
    for (size_t k = 0; k < MSY_SHORTS; k++) {
        const size_t first = four[k].len < MSY_SHORT_BYTES_MAX ? four[k].len : MSY_SHORT_BYTES_MAX;
        if (four[k].hash != NULL) {
            const meshsync_bytes parts[] = {{four[k].bytes, first},
                                            {four[k].rest, four[k].len - first}};
            msy_hash(four[k].hash, MSY_SHORT_HASH_BYTES, parts, four[k].len > first ? 2 : 1);
        }
    }
}

void msy_hash_many_with(enum msy_hash_kernel kernel, const meshsync_bytes *messages, size_t count,
                        uint8_t (*hashes)[MSY_HASH_BYTES])
{
#if defined(__x86_64__)
    if (kernel != MSY_KERNEL_LIBSODIUM) {
        for (size_t at = 0; at < count; at += LANES_BATCH) {
            lanes_hash_many(kernel, messages + at,
                            count - at < LANES_BATCH ? count - at : LANES_BATCH, hashes + at);
        }
        return;
    }
#else
    (void)kernel;
#endif
    for (size_t i = 0; i < count; i++) {
        msy_hash(hashes[i], MSY_HASH_BYTES, &messages[i], 1);
    }
}
