/* SPDX-License-Identifier: Apache-2.0 */
/* libsodium's ChaCha20 stops at AVX2, and is then the largest cost of a file transfer. Where
 * AVX-512 is fast, long messages get their key stream here, sixteen blocks at once. The tag and
 * all other messages come from libsodium, and the results equal its own. */
#include "secure/chacha_poly.h"

#include <sodium.h>
#include <string.h>

#if defined(__x86_64__)
#include <immintrin.h>

enum { STREAM_WORDS = 16, STREAM_LANES = 16, STREAM_BLOCK_BYTES = 64, STREAM_DOUBLE_ROUNDS = 10 };
enum { STREAM_COUNTER = 12, STREAM_GROUP_BYTES = STREAM_LANES * STREAM_BLOCK_BYTES };
#define STREAM_TARGET __attribute__((target("avx512f")))
/* These use only local arrays at fixed indexes, and sanitizers would make them very slow. */
#define STREAM_UNCHECKED __attribute__((no_sanitize("address", "thread", "undefined")))
#define STREAM_INLINE STREAM_UNCHECKED STREAM_TARGET __attribute__((always_inline)) static inline

/* Older processors with AVX-512 lower their clock for it, which slows down other threads. */
static bool stream_is_faster(size_t len)
{
    return len >= STREAM_GROUP_BYTES && __builtin_cpu_supports("avx512vbmi2");
}

STREAM_INLINE void stream_double_round(__m512i *x)
{
#pragma GCC unroll 8
    for (size_t step = 0; step < 8; step++) {
        const size_t slant = step / 4; /* 0 for columns, and 1 for diagonals. */
        __m512i *a = &x[step % 4];
        __m512i *b = &x[4 + (step + slant) % 4];
        __m512i *c = &x[8 + (step + 2 * slant) % 4];
        __m512i *d = &x[12 + (step + 3 * slant) % 4];
        *a = _mm512_add_epi32(*a, *b);
        *d = _mm512_rol_epi32(_mm512_xor_si512(*d, *a), 16);
        *c = _mm512_add_epi32(*c, *d);
        *b = _mm512_rol_epi32(_mm512_xor_si512(*b, *c), 12);
        *a = _mm512_add_epi32(*a, *b);
        *d = _mm512_rol_epi32(_mm512_xor_si512(*d, *a), 8);
        *c = _mm512_add_epi32(*c, *d);
        *b = _mm512_rol_epi32(_mm512_xor_si512(*b, *c), 7);
    }
}

/* Interleaves the words of register i and register i + 8. Doing so four times transposes them. */
STREAM_INLINE void stream_interleave(__m512i *x)
{
    const __m512i low = _mm512_setr_epi32(0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23);
    const __m512i high = _mm512_add_epi32(low, _mm512_set1_epi32(8));
    __m512i mixed[STREAM_WORDS];
#pragma GCC unroll 8
    for (size_t i = 0; i < STREAM_WORDS / 2; i++) {
        mixed[2 * i] = _mm512_permutex2var_epi32(x[i], low, x[i + 8]);
        mixed[2 * i + 1] = _mm512_permutex2var_epi32(x[i], high, x[i + 8]);
    }
#pragma GCC unroll 16
    for (size_t i = 0; i < STREAM_WORDS; i++) {
        x[i] = mixed[i];
    }
}

STREAM_INLINE __m512i stream_word(const uint32_t *state, size_t i)
{
    const __m512i lanes = _mm512_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
    const __m512i word = _mm512_set1_epi32((int32_t)state[i]);
    return i == STREAM_COUNTER ? _mm512_add_epi32(word, lanes) : word;
}

/* Applies the sixteen blocks that start at the counter of `state`. */
STREAM_UNCHECKED STREAM_TARGET __attribute__((noinline)) static void
stream_group(uint8_t *out, const uint8_t *in, const uint32_t *state)
{
    __m512i x[STREAM_WORDS];
#pragma GCC unroll 16
    for (size_t i = 0; i < STREAM_WORDS; i++) {
        x[i] = stream_word(state, i);
    }
    for (size_t round = 0; round < STREAM_DOUBLE_ROUNDS; round++) {
        stream_double_round(x);
    }
    __asm__("" : "+r"(state)); /* Reloading the key keeps copies of it off the stack. */
#pragma GCC unroll 16
    for (size_t i = 0; i < STREAM_WORDS; i++) {
        x[i] = _mm512_add_epi32(x[i], stream_word(state, i));
    }
#pragma GCC unroll 4
    for (size_t i = 0; i < 4; i++) {
        stream_interleave(x);
    }
#pragma GCC unroll 16
    for (size_t i = 0; i < STREAM_LANES; i++) {
        const size_t at = i * STREAM_BLOCK_BYTES;
        _mm512_storeu_si512(out + at, _mm512_xor_si512(x[i], _mm512_loadu_si512(in + at)));
    }
}

/* Applies the key stream from block 1. Block 0 is the key of the tag. */
static void stream_apply(uint8_t *out, meshsync_bytes in, const uint8_t *nonce, const uint8_t *key)
{
    uint32_t state[STREAM_WORDS] = {0x61707865, 0x3320646e, 0x79622d32, 0x6b206574};
    size_t at = 0;
    memcpy(state + 4, key, crypto_stream_chacha20_ietf_KEYBYTES);
    state[STREAM_COUNTER] = 1;
    memcpy(state + STREAM_COUNTER + 1, nonce, crypto_stream_chacha20_ietf_NONCEBYTES);
    for (; in.len - at >= STREAM_GROUP_BYTES; at += STREAM_GROUP_BYTES) {
        stream_group(out + at, in.data + at, state);
        state[STREAM_COUNTER] += STREAM_LANES;
    }
    (void)crypto_stream_chacha20_ietf_xor_ic(out + at, in.data + at, in.len - at, nonce,
                                             state[STREAM_COUNTER], key);
    sodium_memzero(state, sizeof state);
}

/* Computes the tag of RFC 8439, section 2.8. */
static void stream_tag(uint8_t *tag, meshsync_bytes ciphertext, meshsync_bytes context,
                       const uint8_t *nonce, const uint8_t *key)
{
    static const uint8_t padding[16];
    const meshsync_bytes parts[] = {context, ciphertext};
    const uint64_t lengths[] = {context.len, ciphertext.len};
    uint8_t tag_key[crypto_onetimeauth_poly1305_KEYBYTES];
    crypto_onetimeauth_poly1305_state state;
    (void)crypto_stream_chacha20_ietf(tag_key, sizeof tag_key, nonce, key);
    (void)crypto_onetimeauth_poly1305_init(&state, tag_key);
    for (size_t i = 0; i < 2; i++) {
        if (parts[i].len > 0) {
            (void)crypto_onetimeauth_poly1305_update(&state, parts[i].data, parts[i].len);
            (void)crypto_onetimeauth_poly1305_update(&state, padding,
                                                     (16 - parts[i].len % 16) % 16);
        }
    }
    (void)crypto_onetimeauth_poly1305_update(&state, (const uint8_t *)lengths, sizeof lengths);
    (void)crypto_onetimeauth_poly1305_final(&state, tag);
    sodium_memzero(tag_key, sizeof tag_key);
    sodium_memzero(&state, sizeof state);
}
#endif

void msy_chacha_poly_seal(uint8_t *out, meshsync_bytes plain, meshsync_bytes context,
                          const uint8_t nonce[12], const uint8_t key[32])
{
#if defined(__x86_64__)
    if (stream_is_faster(plain.len)) {
        stream_apply(out, plain, nonce, key);
        stream_tag(out + plain.len, (meshsync_bytes){out, plain.len}, context, nonce, key);
        return;
    }
#endif
    (void)crypto_aead_chacha20poly1305_ietf_encrypt(out, NULL, plain.data, plain.len, context.data,
                                                    context.len, NULL, nonce, key);
}

bool msy_chacha_poly_open(uint8_t *out, meshsync_bytes sealed, meshsync_bytes context,
                          const uint8_t nonce[12], const uint8_t key[32])
{
#if defined(__x86_64__)
    if (stream_is_faster(sealed.len)) {
        const meshsync_bytes ciphertext = {sealed.data, sealed.len - MSY_CHACHA_POLY_TAG_BYTES};
        uint8_t tag[MSY_CHACHA_POLY_TAG_BYTES];
        stream_tag(tag, ciphertext, context, nonce, key);
        const bool authentic = crypto_verify_16(tag, sealed.data + ciphertext.len) == 0;
        sodium_memzero(tag, sizeof tag);
        if (authentic) {
            stream_apply(out, ciphertext, nonce, key);
        }
        return authentic;
    }
#endif
    return crypto_aead_chacha20poly1305_ietf_decrypt(out, NULL, NULL, sealed.data, sealed.len,
                                                     context.data, context.len, nonce, key) == 0;
}
