/* SPDX-License-Identifier: Apache-2.0 */
/* The arithmetic of federated tasks: clipping, masks, noise and privacy accounting. A vector has
 * one word per parameter and one for the count. Words are little-endian, and wrap around. */
#ifndef MSY_ML_FEDERATED_MECHANISM_H
#define MSY_ML_FEDERATED_MECHANISM_H

#include <endian.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

__extension__ typedef unsigned __int128 msy_fed_wide;

enum {
    MSY_FED_SCALE = 1 << 30, /* The integer that stands for a task's clip. */
    MSY_FED_ONE = 1 << 28,   /* The count of one row. */
    MSY_FED_SEED_BYTES = 32
};
/* Keeps the sampler within 128 bits, and the noise of all aggregators far within 62. */
#define MSY_FED_SIGMA_MAX (UINT64_C(1) << 48)

static inline void msy_fed_add(uint64_t *word, uint64_t term)
{
    *word = htole64(le64toh(*word) + term);
}

/* Converts a finite row to integers whose L2 norm is at most MSY_FED_SCALE. Returns the row's
 * own norm, which may be infinite. */
double msy_fed_clip(const double *row, size_t size, double clip, int32_t *out);
/* Adds the ChaCha20 stream of a seed. */
void msy_fed_mask(uint64_t *vector, size_t words, const uint8_t seed[MSY_FED_SEED_BYTES]);
/* Adds discrete Gaussian noise. The seed must be fresh and secret. */
void msy_fed_noise(uint64_t *vector, size_t words, uint64_t sigma,
                   const uint8_t seed[MSY_FED_SEED_BYTES]);

/* A cost is the rho of zero-concentrated differential privacy, in units of 2^-50. */
#define MSY_FED_COST_MAX (UINT64_C(1) << 62)
#define MSY_FED_PRIVACY_RANGE "epsilon must be from 0.001 to 1000, and delta from 1e-30 to 0.1"

bool msy_fed_privacy_valid(double epsilon, double delta);
/* The cost of one round, rounded up, and at most MSY_FED_COST_MAX. */
uint64_t msy_fed_cost(uint64_t sigma);
double msy_fed_epsilon(uint64_t cost, double delta);
/* The largest cost that is (epsilon, delta)-private. */
uint64_t msy_fed_allowance(double epsilon, double delta);
/* The smallest sigma whose round has at most this cost, or 0 if there is none. */
uint64_t msy_fed_sigma(uint64_t cost);

#endif
