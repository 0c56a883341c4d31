/* SPDX-License-Identifier: Apache-2.0 */
/* Sources of randomness. Keys, nonces and tags come from an entropy source, which is the operating
 * system in production and the seed in a simulation. Jitter and random samples come from a
 * pseudorandom number generator (PRNG) that is seeded from the entropy source. */
#ifndef MSY_BASE_ENTROPY_H
#define MSY_BASE_ENTROPY_H

#include <stddef.h>
#include <stdint.h>

struct msy_entropy {
    void (*fill)(void *user, void *out, size_t n);
    void *user;
};

struct msy_prng {
    uint64_t state[4]; /* xoshiro256** */
};

void msy_prng_init(struct msy_prng *prng, uint64_t seed);
uint64_t msy_prng_next(struct msy_prng *prng);
/* Returns a uniformly distributed number in [0, bound). bound must be positive. */
uint64_t msy_prng_below(struct msy_prng *prng, uint64_t bound);
void msy_prng_fill(struct msy_prng *prng, void *out, size_t n);
/* Wraps a PRNG as an entropy source, for simulations and tests. */
struct msy_entropy msy_prng_entropy(struct msy_prng *prng);

#endif
