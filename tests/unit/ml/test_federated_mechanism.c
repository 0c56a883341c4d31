/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the noise has its exact distribution, that no row exceeds the sensitivity, and that
 * costs are rounded up. */
#include "unit/api/api_kit.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>

#include "ml/federated/format.h"

enum { SAMPLES = 200000 };
static const uint8_t seed[MSY_FED_SEED_BYTES] = {31};

static uint64_t *draw(uint64_t sigma)
{
    uint64_t *samples = calloc(SAMPLES, sizeof *samples);
    assert_non_null(samples);
    msy_fed_noise(samples, SAMPLES, sigma, seed);
    return samples;
}

static int bin_of(int64_t value, int edge)
{
    return edge + (value < -edge ? -edge : value > edge ? edge : (int)value);
}

/* Compares with exp(-x^2 / 2 sigma^2), in 8 sigma + 1 bins. */
static double chi_square(int sigma)
{
    uint64_t *samples = draw((uint64_t)sigma);
    double found[25] = {0}, weights[25] = {0}, total = 0, chi = 0;
    for (size_t i = 0; i < SAMPLES; i++) {
        found[bin_of((int64_t)le64toh(samples[i]), 4 * sigma)] += 1;
    }
    for (int x = -100; x <= 100; x++) {
        const double weight = exp(-x * x / (2.0 * sigma * sigma));
        weights[bin_of(x, 4 * sigma)] += weight;
        total += weight;
    }
    for (int i = 0; i <= 8 * sigma; i++) {
        const double expected = SAMPLES * weights[i] / total;
        chi += pow(found[i] - expected, 2) / expected;
    }
    free(samples);
    return chi;
}

static void small_noise_passes_a_chi_square_test(void **state)
{
    (void)state;
    assert_true(chi_square(1) < 26.1); /* The 99.9% quantiles for 8 and 24 degrees of freedom. */
    assert_true(chi_square(3) < 51.2);
}

static void the_largest_noise_has_normal_moments_and_random_low_bits(void **state)
{
    (void)state;
    uint64_t *samples = draw(MSY_FED_SIGMA_MAX);
    double mean = 0, variance = 0, kurtosis = 0, odd = 0;
    for (size_t i = 0; i < SAMPLES; i++) {
        const double x = (double)(int64_t)le64toh(samples[i]) / (double)MSY_FED_SIGMA_MAX;
        mean += x / SAMPLES;
        variance += x * x / SAMPLES;
        kurtosis += x * x * x * x / SAMPLES;
        odd += (double)(le64toh(samples[i]) & 1) / SAMPLES;
    }
    assert_true(fabs(mean) < 0.01 && fabs(variance - 1) < 0.013);
    assert_true(fabs(kurtosis - 3) < 0.09 && fabs(odd - 0.5) < 0.005);
    free(samples);
}

static void check_row(const double *row, size_t size, double clip, bool reaches_clip)
{
    int32_t out[64];
    uint64_t squares = 0;
    (void)msy_fed_clip(row, size, clip, out);
    for (size_t i = 0; i < size; i++) {
        squares += (uint64_t)((int64_t)out[i] * out[i]);
        assert_true(squares <= UINT64_C(1) << 60);
        assert_true(out[i] == 0 || (out[i] < 0) == (row[i] < 0));
    }
    assert_true(!reaches_clip || (double)squares > 0x1p60 * (1 - 1e-7));
}

static void no_row_exceeds_the_sensitivity(void **state)
{
    (void)state;
    static const double clips[] = {1e-30, 0.1, 1, 3, 1e30};
    double row[64];
    for (size_t n = 0; n < (size_t)5 * 64; n++) {
        const double clip = clips[n % 5];
        const size_t size = n / 5 + 1;
        const double edge = clip / sqrt((double)size);
        const double values[] = {0,    DBL_TRUE_MIN, DBL_MIN, edge,   nextafter(edge, DBL_MAX),
                                 clip, 1e154,        1e200,   DBL_MAX};
        for (size_t k = 0; k < sizeof values / sizeof values[0]; k++) {
            for (size_t i = 0; i < size; i++) {
                row[i] = i % 2 == 0 ? values[k] : -values[k];
            }
            check_row(row, size, clip, k >= 3);
        }
    }
    /* Its norm rounds to exactly 1, so only the check in integers notices the second value. */
    check_row((const double[]){1, 0x1p-29}, 2, 1, true);
}

static void a_mask_is_one_unbroken_stream(void **state)
{
    (void)state;
    static uint64_t mask[2500], stream[2500];
    const uint8_t nonce[8] = {0};
    msy_fed_mask(mask, 2500, seed);
    assert_int_equal(crypto_stream_chacha20((uint8_t *)stream, sizeof stream, nonce, seed), 0);
    assert_memory_equal(mask, stream, sizeof mask);
}

static void sigma_is_the_smallest_that_fits(void **state)
{
    (void)state;
    assert_int_equal(msy_fed_cost(MSY_FED_SCALE), UINT64_C(17) << 45);
    assert_int_equal(msy_fed_cost(UINT64_C(3) << 30), (UINT64_C(17) << 45) / 9 + 1);
    assert_int_equal(msy_fed_cost(1), MSY_FED_COST_MAX);
    assert_int_equal(msy_fed_sigma(0), 0);
    for (int power = -3; power <= 3; power++) {
        const uint64_t allowance = msy_fed_allowance(pow(10, power), 1e-6);
        const uint64_t sigma = msy_fed_sigma(allowance / 30);
        assert_true(30 * msy_fed_cost(sigma) <= allowance &&
                    30 * msy_fed_cost(sigma - 1) > allowance);
        assert_true(msy_fed_epsilon(allowance, 1e-6) <= pow(10, power));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(small_noise_passes_a_chi_square_test),
        cmocka_unit_test(the_largest_noise_has_normal_moments_and_random_low_bits),
        cmocka_unit_test(no_row_exceeds_the_sensitivity),
        cmocka_unit_test(a_mask_is_one_unbroken_stream),
        cmocka_unit_test(sigma_is_the_smallest_that_fits),
    };
    return sodium_init() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
