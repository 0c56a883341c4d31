/* SPDX-License-Identifier: Apache-2.0 */
/* Expands LtHash elements with ChaCha20 (RFC 8439) and adds them to a sum. Each group of eight
 * blocks is computed at once, one in each 32-bit lane of an AVX2 register. The elements are summed
 * in that layout, so only their total is transposed. The result equals that of msy_stream()
 * followed by the addition.
 *
 * This is our own code because no library offers LtHash, and every op pays for it. ChaCha20 serves
 * as a hash here: it encrypts nothing, and is given no encryption key. */
#include <string.h>

#include "secure/hash_kernels.h"

#if defined(__x86_64__)
#include <immintrin.h>

enum { CHACHA_WORDS = 16, CHACHA_BLOCK_BYTES = 64, CHACHA_LANES = 8, CHACHA_DOUBLE_ROUNDS = 10 };
enum { CHACHA_COUNTER = 12, CHACHA_GROUPS = MSY_LTHASH_BYTES / CHACHA_BLOCK_BYTES / CHACHA_LANES };
#define CHACHA_INLINE __attribute__((target("avx2"), always_inline)) static inline
/* The rounds use only local arrays at fixed indexes. Sanitizers would make them 20 to 200 times
 * slower. */
#define CHACHA_UNCHECKED __attribute__((no_sanitize("address", "thread", "undefined")))

/* Byte shuffles that rotate each word by 16 and by 8 bits. */
static const __m256i chacha_masks[2] = {
    {0x0504070601000302, 0x0d0c0f0e09080b0a, 0x0504070601000302, 0x0d0c0f0e09080b0a},
    {0x0605040702010003, 0x0e0d0c0f0a09080b, 0x0605040702010003, 0x0e0d0c0f0a09080b}};

/* Computes one half of each quarter round whose bit is set in `which`. `slant` is 0 for columns and
 * 1 for diagonals. The quarter rounds advance together, so that the processor overlaps them. The
 * assembler statements fix that order, and keep the masks out of the registers. */
CHACHA_UNCHECKED CHACHA_INLINE void chacha_half_round(__m256i *x, unsigned which, size_t slant,
                                                      size_t half)
{
    const int bits = half == 0 ? 12 : 7;
#pragma GCC unroll 12
    for (size_t step = 0; step < 12; step++) {
        const size_t i = step % 4;
        __m256i *b = &x[4 + (i + slant) % 4];
        __m256i *c = &x[8 + (i + 2 * slant) % 4];
        __m256i *d = &x[12 + (i + 3 * slant) % 4];
        if ((which >> i & 1) == 0) {
            continue;
        }
        if (step < 4) {
            x[i] = _mm256_add_epi32(x[i], *b);
            *d = _mm256_xor_si256(*d, x[i]);
            __asm__ volatile("vpshufb %1, %0, %0" : "+x"(*d) : "m"(chacha_masks[half]));
        } else if (step < 8) {
            *c = _mm256_add_epi32(*c, *d);
            *b = _mm256_xor_si256(*b, *c);
        } else {
            *b = _mm256_or_si256(_mm256_slli_epi32(*b, bits), _mm256_srli_epi32(*b, 32 - bits));
            __asm__ volatile("" : "+x"(*b));
        }
    }
}

CHACHA_UNCHECKED CHACHA_INLINE void chacha_quarter_rounds(__m256i *x, unsigned which, size_t slant)
{
    chacha_half_round(x, which, slant, 0);
    chacha_half_round(x, which, slant, 1);
}

/* The state and one temporary need 17 registers, so words 8 and 10 take turns in `parked`. Left to
 * choose, compilers move many words in and out in each round. */
CHACHA_UNCHECKED CHACHA_INLINE void chacha_round(__m256i *x, __m256i parked[2], size_t slant)
{
    chacha_half_round(x, 0xb, slant, 0);
    chacha_half_round(x, 0x1, slant, 1);
    parked[slant] = x[8 + 2 * slant];
    __asm__ volatile("" : "+m"(parked[0]), "+m"(parked[1]));
    x[10 - 2 * slant] = parked[1 - slant];
    chacha_half_round(x, 0x4, slant, 0);
    chacha_half_round(x, 0xe, slant, 1);
}

/* Adds one group to its total. `shared` is `start` after the first round of the last three
 * columns. */
CHACHA_UNCHECKED __attribute__((target("avx2"), noinline)) static void
chacha_group(__m256i *total, const __m256i *start, const __m256i *shared)
{
    __m256i x[CHACHA_WORDS];
    __m256i parked[2] = {{0}};
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        x[i] = shared[i];
    }
    chacha_quarter_rounds(x, 0x1, 0);
    parked[0] = x[8];
    chacha_round(x, parked, 1);
#pragma GCC unroll 9
    for (size_t round = 1; round < CHACHA_DOUBLE_ROUNDS; round++) {
        chacha_round(x, parked, 0);
        chacha_round(x, parked, 1);
    }
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        const __m256i word = _mm256_add_epi32(i == 10 ? parked[1] : x[i], start[i]);
        total[i] = _mm256_add_epi16(total[i], word);
    }
}

/* The same with AVX-512, which can rotate words and has registers for the whole state. Its wider
 * registers stay unused: some processors would slow down the application's threads by a quarter. */
CHACHA_UNCHECKED __attribute__((target("avx512vl"), noinline)) static void
chacha_group_rotating(__m256i *total, const __m256i *start, const __m256i *shared)
{
    __m256i x[CHACHA_WORDS];
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        x[i] = shared[i];
    }
#pragma GCC unroll 80
    for (size_t step = 0; step < (size_t)8 * CHACHA_DOUBLE_ROUNDS; step++) {
        const size_t slant = step / 4 % 2;
        __m256i *a = &x[step % 4];
        __m256i *b = &x[4 + (step + slant) % 4];
        __m256i *c = &x[8 + (step + 2 * slant) % 4];
        __m256i *d = &x[12 + (step + 3 * slant) % 4];
        if (step == 0 || step >= 4) {
            *a = _mm256_add_epi32(*a, *b);
            *d = _mm256_rol_epi32(_mm256_xor_si256(*d, *a), 16);
            *c = _mm256_add_epi32(*c, *d);
            *b = _mm256_rol_epi32(_mm256_xor_si256(*b, *c), 12);
            *a = _mm256_add_epi32(*a, *b);
            *d = _mm256_rol_epi32(_mm256_xor_si256(*d, *a), 8);
            *c = _mm256_add_epi32(*c, *d);
            *b = _mm256_rol_epi32(_mm256_xor_si256(*b, *c), 7);
        }
    }
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        total[i] = _mm256_add_epi16(total[i], _mm256_add_epi32(x[i], start[i]));
    }
}

CHACHA_INLINE void chacha_element(__m256i totals[CHACHA_GROUPS][CHACHA_WORDS],
                                  const struct msy_lthash_element *element, bool rotates)
{
    int32_t words[CHACHA_WORDS] = {0x61707865, 0x3320646e, 0x79622d32, 0x6b206574};
    __m256i start[CHACHA_WORDS];
    __m256i shared[CHACHA_WORDS];
    memcpy(words + 4, element->key, sizeof element->key);
    memcpy(words + 13, element->nonce, sizeof element->nonce);
#pragma GCC unroll 16
    for (size_t i = 0; i < CHACHA_WORDS; i++) {
        shared[i] = start[i] = _mm256_set1_epi32(words[i]);
    }
    /* Only the first column has the block counter. */
    chacha_quarter_rounds(shared, 0xe, 0);
#pragma GCC unroll 4
    for (int group = 0; group < CHACHA_GROUPS; group++) {
        shared[CHACHA_COUNTER] = start[CHACHA_COUNTER] = _mm256_add_epi32(
            _mm256_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7), _mm256_set1_epi32(group * CHACHA_LANES));
        if (rotates) {
            chacha_group_rotating(totals[group], start, shared);
        } else {
            chacha_group(totals[group], start, shared);
        }
    }
}

/* Transposes the four words in each half of four registers. */
CHACHA_INLINE void chacha_transpose(const __m256i *x, __m256i out[4])
{
    const __m256i a = x[0], b = x[1], c = x[2], d = x[3];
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
CHACHA_INLINE void chacha_add_half(uint8_t *sums, const __m256i *x, __m256i sign)
{
    __m256i low[4];
    __m256i high[4];
    chacha_transpose(x, low);
    chacha_transpose(x + 4, high);
#pragma GCC unroll 4
    for (size_t i = 0; i < 4; i++) {
        chacha_add(sums + i * CHACHA_BLOCK_BYTES, _mm256_permute2x128_si256(low[i], high[i], 0x20),
                   sign);
        chacha_add(sums + (i + 4) * CHACHA_BLOCK_BYTES,
                   _mm256_permute2x128_si256(low[i], high[i], 0x31), sign);
    }
}

__attribute__((target("avx2"))) static void chacha_sum(uint8_t *sums,
                                                       const struct msy_lthash_element *elements,
                                                       size_t count, int16_t factor, bool rotates)
{
    const __m256i sign = _mm256_set1_epi16(factor);
    __m256i totals[CHACHA_GROUPS][CHACHA_WORDS];
    memset(totals, 0, sizeof totals);
    for (size_t i = 0; i < count; i++) {
        chacha_element(totals, &elements[i], rotates);
    }
    for (size_t group = 0; group < CHACHA_GROUPS; group++) {
        uint8_t *blocks = sums + group * CHACHA_LANES * CHACHA_BLOCK_BYTES;
        chacha_add_half(blocks, totals[group], sign);
        chacha_add_half(blocks + CHACHA_BLOCK_BYTES / 2, totals[group] + 8, sign);
    }
}
#endif

void msy_lthash_update_with(enum msy_hash_kernel kernel, struct msy_lthash *sum,
                            const struct msy_lthash_element *elements, size_t count, int16_t factor)
{
    uint8_t stream[MSY_LTHASH_BYTES];
    uint8_t *restrict sums = sum->sums;
#if defined(__x86_64__)
    if (count > 0 && kernel != MSY_KERNEL_LIBSODIUM) {
        chacha_sum(sums, elements, count, factor, kernel >= MSY_KERNEL_AVX512_NARROW);
        return;
    }
#else
    (void)kernel;
#endif
    for (size_t k = 0; k < count; k++) {
        msy_stream(stream, sizeof stream, elements[k].key, elements[k].nonce);
        for (size_t i = 0; i < LTHASH_SUMS; i++) {
            unsigned term = (unsigned)factor * lthash_load(stream + 2 * i);
            lthash_store(sums + 2 * i, (uint16_t)(lthash_load(sums + 2 * i) + term));
        }
    }
}
