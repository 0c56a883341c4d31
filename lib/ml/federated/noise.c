/* SPDX-License-Identifier: Apache-2.0 */
/* The exact sampler of Canonne, Kamath and Steinke, "The Discrete Gaussian for Differential
 * Privacy". It uses no floating point, whose rounding would leak. Each loop ends after a few steps
 * on average, and runs long enough to overflow with a probability below e^-30000. */
#include <sodium.h>

#include "ml/federated/mechanism.h"

struct noise_source {
    const uint8_t *seed;
    uint64_t blocks;
    size_t left;
    uint8_t block[2048];
};

static inline uint8_t noise_byte(struct noise_source *source)
{
    if (source->left == 0) {
        const uint64_t nonce = htole64(source->blocks++);
        (void)crypto_stream_chacha20(source->block, sizeof source->block, (const uint8_t *)&nonce,
                                     source->seed);
        source->left = sizeof source->block;
    }
    return source->block[--source->left];
}

static uint64_t noise_below(struct noise_source *source, uint64_t limit)
{
    const uint64_t mask = UINT64_MAX >> __builtin_clzll(limit);
    uint64_t value = 0;
    do {
        for (uint64_t rest = mask; rest != 0; rest >>= 8) {
            value = value << 8 | noise_byte(source);
        }
        value &= mask;
    } while (value >= limit);
    return value;
}

/* True with probability n/d. It draws base-256 digits of a uniform number until they decide. */
static inline bool noise_ratio(struct noise_source *source, msy_fed_wide n, msy_fed_wide d)
{
    while (n < d) {
        const msy_fed_wide drawn = d * noise_byte(source);
        if (drawn >= n << 8) {
            return false;
        }
        n = (n << 8) - drawn;
    }
    return true;
}

/* True with probability exp(-n/d), for n <= d. */
static inline bool noise_exp(struct noise_source *source, msy_fed_wide n, msy_fed_wide d)
{
    uint64_t k = 1;
    while (noise_ratio(source, n, d * k)) {
        k++;
    }
    return k % 2 == 1;
}

/* True with probability exp(-(magnitude - sigma)^2 / (2 sigma^2)). */
static bool noise_accept(struct noise_source *source, uint64_t magnitude, uint64_t sigma)
{
    const uint64_t gap = magnitude > sigma ? magnitude - sigma : sigma - magnitude;
    const msy_fed_wide d = (msy_fed_wide)2 * sigma * sigma;
    msy_fed_wide n = (msy_fed_wide)gap * gap;
    for (; n > d; n -= d) {
        if (!noise_exp(source, 1, 1)) {
            return false;
        }
    }
    return noise_exp(source, n, d);
}

/* Rejection sampling from the discrete Laplace distribution of scale sigma. */
static uint64_t noise_sample(struct noise_source *source, uint64_t sigma)
{
    for (;;) {
        uint64_t magnitude = noise_below(source, sigma);
        if (!noise_exp(source, magnitude, sigma)) {
            continue;
        }
        while (noise_exp(source, 1, 1)) {
            magnitude += sigma;
        }
        const bool negative = (noise_byte(source) & 1) != 0;
        if ((magnitude != 0 || !negative) && noise_accept(source, magnitude, sigma)) {
            return negative ? 0 - magnitude : magnitude;
        }
    }
}

void msy_fed_noise(uint64_t *vector, size_t words, uint64_t sigma,
                   const uint8_t seed[MSY_FED_SEED_BYTES])
{
    struct noise_source source = {.seed = seed};
    for (size_t i = 0; i < words; i++) {
        msy_fed_add(&vector[i], noise_sample(&source, sigma));
    }
    sodium_memzero(&source, sizeof source);
}
