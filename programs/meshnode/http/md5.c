/* SPDX-License-Identifier: Apache-2.0 */
/* Computes MD5, which libsodium lacks. */
#include "http/md5.h"

#include <string.h>

/* The integer part of 2^32 * |sin(i + 1)|. */
static const uint32_t md5_sines[64] = {
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391};

static void md5_compress(uint32_t words[4], const uint8_t *block)
{
    static const uint8_t turns[4][4] = {
        {7, 12, 17, 22}, {5, 9, 14, 20}, {4, 11, 16, 23}, {6, 10, 15, 21}};
    static const uint8_t firsts[4] = {0, 1, 5, 0};
    static const uint8_t strides[4] = {1, 5, 3, 7};
    uint32_t a = words[0];
    uint32_t b = words[1];
    uint32_t c = words[2];
    uint32_t d = words[3];
#pragma GCC unroll 64
    for (size_t i = 0; i < 64; i++) {
        const size_t round = i / 16;
        const uint8_t *at = block + 4 * ((firsts[round] + strides[round] * i) % 16);
        const uint32_t input =
            at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
        const uint32_t mixes[4] = {d ^ (b & (c ^ d)), c ^ (d & (b ^ c)), b ^ c ^ d, c ^ (b | ~d)};
        const uint32_t sum = a + md5_sines[i] + input + mixes[round];
        const unsigned turn = turns[round][i % 4];
        a = d;
        d = c;
        c = b;
        b += sum << turn | sum >> (32 - turn);
    }
    words[0] += a;
    words[1] += b;
    words[2] += c;
    words[3] += d;
}

void md5_init(struct md5 *md5)
{
    *md5 = (struct md5){.words = {0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476}};
}

void md5_add(struct md5 *md5, const uint8_t *data, size_t len)
{
    while (len > 0) {
        const size_t used = md5->bytes % MD5_BLOCK_BYTES;
        const size_t taken = len < MD5_BLOCK_BYTES - used ? len : MD5_BLOCK_BYTES - used;
        if (taken < MD5_BLOCK_BYTES) {
            memcpy(md5->block + used, data, taken);
        }
        if (used + taken == MD5_BLOCK_BYTES) {
            md5_compress(md5->words, used == 0 ? data : md5->block);
        }
        md5->bytes += taken;
        data += taken;
        len -= taken;
    }
}

void md5_finish(struct md5 *md5, uint8_t digest[MD5_BYTES])
{
    static const uint8_t padding[MD5_BLOCK_BYTES] = {0x80};
    uint8_t bits[8];
    for (size_t i = 0; i < sizeof bits; i++) {
        bits[i] = (uint8_t)(md5->bytes * 8 >> 8 * i);
    }
    md5_add(md5, padding, MD5_BLOCK_BYTES - (md5->bytes + sizeof bits) % MD5_BLOCK_BYTES);
    md5_add(md5, bits, sizeof bits);
    for (size_t i = 0; i < MD5_BYTES; i++) {
        digest[i] = (uint8_t)(md5->words[i / 4] >> 8 * (i % 4));
    }
}
