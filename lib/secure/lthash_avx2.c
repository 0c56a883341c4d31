/* SPDX-License-Identifier: Apache-2.0 */
/* Expands an LtHash element with ChaCha20 (RFC 8439) and adds it to a sum in one pass. Each group
 * of eight blocks is computed at once, one in each 32-bit lane of an AVX2 register. The result
 * equals that of msy_stream() followed by the addition. */
#include <string.h>

#include "secure/crypto.h"

#if defined(__x86_64__)
#include <immintrin.h>

enum { CHACHA_WORDS = 16, CHACHA_BLOCK_BYTES = 64, CHACHA_LANES = 8, CHACHA_DOUBLE_ROUNDS = 10 };
enum { CHACHA_COUNTER = 12, CHACHA_GROUPS = MSY_LTHASH_BYTES / CHACHA_BLOCK_BYTES / CHACHA_LANES };
#define CHACHA_INLINE __attribute__((target("avx2"), always_inline)) static inline

CHACHA_INLINE __m256i chacha_rotate(__m256i x, int bits)
{
    return _mm256_or_si256(_mm256_slli_epi32(x, bits), _mm256_srli_epi32(x, 32 - bits));
}

CHACHA_INLINE void chacha_quarter_round(__m256i *x, size_t i, size_t j, size_t k, size_t l)
{
    const __m256i by_16 = _mm256_setr_epi8(2, 3, 0, 1, 6, 7, 4, 5, 10, 11, 8, 9, 14, 15, 12, 13, 2,
                                           3, 0, 1, 6, 7, 4, 5, 10, 11, 8, 9, 14, 15, 12, 13);
    const __m256i by_8 = _mm256_setr_epi8(3, 0, 1, 2, 7, 4, 5, 6, 11, 8, 9, 10, 15, 12, 13, 14, 3,
                                          0, 1, 2, 7, 4, 5, 6, 11, 8, 9, 10, 15, 12, 13, 14);
    const __m256i a = _mm256_add_epi32(x[i], x[j]);
    const __m256i d = _mm256_shuffle_epi8(_mm256_xor_si256(x[l], a), by_16);
    const __m256i c = _mm256_add_epi32(x[k], d);
    const __m256i b = chacha_rotate(_mm256_xor_si256(x[j], c), 12);
    x[i] = _mm256_add_epi32(a, b);
    x[l] = _mm256_shuffle_epi8(_mm256_xor_si256(d, x[i]), by_8);
    x[k] = _mm256_add_epi32(c, x[l]);
    x[j] = chacha_rotate(_mm256_xor_si256(b, x[k]), 7);
}

/* Computes two rounds, of which `from` already has the last `done` columns. */
CHACHA_INLINE void chacha_double_round(__m256i *to, const __m256i *from, size_t done)
{
    __m256i x[CHACHA_WORDS];
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        x[i] = from[i];
    }
#pragma GCC unroll 4
    for (size_t i = 0; i < 4 - done; i++) {
        chacha_quarter_round(x, i, 4 + i, 8 + i, 12 + i);
    }
#pragma GCC unroll 4
    for (size_t i = 0; i < 4; i++) {
        chacha_quarter_round(x, i, 4 + (i + 1) % 4, 8 + (i + 2) % 4, 12 + (i + 3) % 4);
    }
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        to[i] = x[i];
    }
}

/* Transposes the four words in each half of four registers. */
CHACHA_INLINE void chacha_transpose(const __m256i *x, const __m256i *start, __m256i out[4])
{
    const __m256i a = _mm256_add_epi32(x[0], start[0]);
    const __m256i b = _mm256_add_epi32(x[1], start[1]);
    const __m256i c = _mm256_add_epi32(x[2], start[2]);
    const __m256i d = _mm256_add_epi32(x[3], start[3]);
    out[0] = _mm256_unpacklo_epi64(_mm256_unpacklo_epi32(a, b), _mm256_unpacklo_epi32(c, d));
    out[1] = _mm256_unpackhi_epi64(_mm256_unpacklo_epi32(a, b), _mm256_unpacklo_epi32(c, d));
    out[2] = _mm256_unpacklo_epi64(_mm256_unpackhi_epi32(a, b), _mm256_unpackhi_epi32(c, d));
    out[3] = _mm256_unpackhi_epi64(_mm256_unpackhi_epi32(a, b), _mm256_unpackhi_epi32(c, d));
}

CHACHA_INLINE void chacha_add(uint8_t *sums, __m256i stream, __m256i sign)
{
    __m256i *at = (__m256i *)(void *)sums;
    _mm256_storeu_si256(at,
                        _mm256_add_epi16(_mm256_loadu_si256(at), _mm256_sign_epi16(stream, sign)));
}

/* Adds eight words of each of the eight blocks to the sums. */
CHACHA_INLINE void chacha_add_half(uint8_t *sums, const __m256i *x, const __m256i *start,
                                   __m256i sign)
{
    __m256i low[4];
    __m256i high[4];
    chacha_transpose(x, start, low);
    chacha_transpose(x + 4, start + 4, high);
#pragma GCC unroll 4
    for (size_t i = 0; i < 4; i++) {
        chacha_add(sums + i * CHACHA_BLOCK_BYTES, _mm256_permute2x128_si256(low[i], high[i], 0x20),
                   sign);
        chacha_add(sums + (i + 4) * CHACHA_BLOCK_BYTES,
                   _mm256_permute2x128_si256(low[i], high[i], 0x31), sign);
    }
}

/* Returns the block counters of a group. */
CHACHA_INLINE __m256i chacha_counters(size_t group)
{
    return _mm256_add_epi32(_mm256_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7),
                            _mm256_set1_epi32((int)group * CHACHA_LANES));
}

/* The groups take turns after two rounds. Their rounds are independent, so the processor can
 * overlap them, which gains more than keeping one group in registers. */
__attribute__((target("avx2"), noinline)) static void
chacha_rounds(__m256i x[CHACHA_GROUPS][CHACHA_WORDS], const __m256i *start)
{
    __m256i shared[CHACHA_WORDS];
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        shared[i] = start[i];
    }
#pragma GCC unroll 3
    for (size_t i = 1; i < 4; i++) { /* Only the first column has the block counter. */
        chacha_quarter_round(shared, i, 4 + i, 8 + i, 12 + i);
    }
    for (size_t group = 0; group < CHACHA_GROUPS; group++) {
        shared[CHACHA_COUNTER] = chacha_counters(group);
        chacha_double_round(x[group], shared, 3);
    }
    for (size_t round = 1; round < CHACHA_DOUBLE_ROUNDS; round++) {
        for (size_t group = 0; group < CHACHA_GROUPS; group++) {
            chacha_double_round(x[group], x[group], 0);
        }
    }
}

__attribute__((target("avx2"))) static void chacha_sum(uint8_t *sums, const int32_t *words,
                                                       int16_t factor)
{
    const __m256i sign = _mm256_set1_epi16(factor);
    __m256i start[CHACHA_WORDS];
    __m256i x[CHACHA_GROUPS][CHACHA_WORDS];
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        start[i] = _mm256_set1_epi32(words[i]);
    }
    chacha_rounds(x, start);
    for (size_t group = 0; group < CHACHA_GROUPS; group++) {
        uint8_t *blocks = sums + group * CHACHA_LANES * CHACHA_BLOCK_BYTES;
        start[CHACHA_COUNTER] = chacha_counters(group);
        chacha_add_half(blocks, x[group], start, sign);
        chacha_add_half(blocks + CHACHA_BLOCK_BYTES / 2, x[group] + 8, start + 8, sign);
    }
}
#endif

bool msy_lthash_avx2(struct msy_lthash *sum, const uint8_t key[32], const uint8_t nonce[12],
                     int16_t factor)
{
#if defined(__x86_64__)
    if (__builtin_cpu_supports("avx2")) {
        int32_t words[CHACHA_WORDS] = {0x61707865, 0x3320646e, 0x79622d32, 0x6b206574};
        memcpy(words + 4, key, 32);
        memcpy(words + 13, nonce, 12);
        chacha_sum(sum->sums, words, factor);
        return true;
    }
#else
    (void)sum, (void)key, (void)nonce, (void)factor;
#endif
    return false;
}
