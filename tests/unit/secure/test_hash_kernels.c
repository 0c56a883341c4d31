/* SPDX-License-Identifier: Apache-2.0 */
/* Forces each kernel of the vector hashing, and compares its results with libsodium's. A kernel
 * that this processor cannot run is reported by name as a skipped test. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <sodium.h>

#include "secure/hash_kernels.h"

enum { BLOCK_BYTES = 128, MESSAGES_MAX = 140, LONGEST = 70000, ELEMENTS_MAX = 40 };

static uint8_t noise[MESSAGES_MAX + LONGEST];

static void assert_blake2b(const uint8_t *found, meshsync_bytes message)
{
    uint8_t wanted[MSY_HASH_BYTES];
    assert_int_equal(crypto_generichash(wanted, sizeof wanted, message.data, message.len, NULL, 0),
                     0);
    assert_memory_equal(found, wanted, sizeof wanted);
}

/* Message k has `len + k * step` bytes, and its own alignment. */
static void compare_many(enum msy_hash_kernel kernel, size_t count, size_t len, size_t step)
{
    meshsync_bytes messages[MESSAGES_MAX];
    uint8_t hashes[MESSAGES_MAX][MSY_HASH_BYTES] = {{0}};
    for (size_t k = 0; k < count; k++) {
        messages[k] = (meshsync_bytes){noise + k, (len + k * step) % LONGEST};
    }
    msy_hash_many_with(kernel, messages, count, hashes);
    for (size_t k = 0; k < count; k++) {
        assert_blake2b(hashes[k], messages[k]);
    }
}

/* One or two busy lanes have code of their own, and more messages than lanes reuse the lanes. */
static void compare_chunks(enum msy_hash_kernel kernel)
{
    for (size_t count = 1; count <= 9; count++) {
        for (size_t len = 0; len <= 3 * BLOCK_BYTES + 1; len++) {
            compare_many(kernel, count, len, 0);
            compare_many(kernel, count, len, 93);
        }
        compare_many(kernel, count, 65536, 9973);
    }
    for (size_t count = 10; count <= MESSAGES_MAX; count++) {
        compare_many(kernel, count, count, 7);
    }
}

static void compare_short_messages(enum msy_hash_kernel kernel)
{
    enum { LEN_MAX = 4 * BLOCK_BYTES + 1 };
    for (size_t run = 0; run < 2 * MSY_SHORTS * LEN_MAX; run++) {
        const size_t used = 1 + run / LEN_MAX % MSY_SHORTS;
        const size_t step = run < MSY_SHORTS * LEN_MAX ? 1 : 93;
        struct msy_short four[MSY_SHORTS] = {{.len = 0}};
        uint8_t hashes[MSY_SHORTS][MSY_HASH_BYTES] = {{0}};
        for (size_t k = 0; k < used; k++) {
            four[k] = (struct msy_short){.rest = noise + k + MSY_SHORT_BYTES_MAX,
                                         .len = (run + step * k) % LEN_MAX,
                                         .hash = hashes[k]};
            memcpy(four[k].bytes, noise + k, MSY_SHORT_BYTES_MAX);
        }
        msy_hash_four_with(kernel, four);
        for (size_t k = 0; k < used; k++) {
            assert_blake2b(hashes[k], (meshsync_bytes){noise + k, (run + step * k) % LEN_MAX});
        }
    }
}

static void add_element(struct msy_lthash *sum, const struct msy_lthash_element *element,
                        int factor)
{
    uint8_t stream[MSY_LTHASH_BYTES];
    assert_int_equal(
        crypto_stream_chacha20_ietf(stream, sizeof stream, element->nonce, element->key), 0);
    for (size_t i = 0; i < MSY_LTHASH_BYTES; i += 2) {
        const uint16_t word = (uint16_t)(sum->sums[i] + 256 * sum->sums[i + 1] +
                                         factor * (stream[i] + 256 * stream[i + 1]));
        sum->sums[i] = (uint8_t)word;
        sum->sums[i + 1] = (uint8_t)(word >> 8);
    }
}

static void compare_digests(enum msy_hash_kernel kernel)
{
    struct msy_lthash found = {{0}};
    struct msy_lthash wanted = {{0}};
    for (size_t count = 0; count <= ELEMENTS_MAX; count++) {
        struct msy_lthash_element elements[ELEMENTS_MAX];
        const int16_t factor = count % 2 == 0 ? 1 : -1;
        memcpy(elements, noise + count, sizeof elements);
        for (size_t k = 0; k < count; k++) {
            add_element(&wanted, &elements[k], factor);
        }
        msy_lthash_update_with(kernel, &found, elements, count, factor);
        assert_memory_equal(&found, &wanted, sizeof found);
    }
}

static void compare(enum msy_hash_kernel kernel)
{
    if (kernel > msy_hash_kernel_best()) {
        print_message("this processor cannot run the kernel, so it was not compared\n");
        skip();
    }
    compare_chunks(kernel);
    compare_short_messages(kernel);
    compare_digests(kernel);
}

static void the_portable_code_equals_libsodium(void **state)
{
    (void)state;
    compare(MSY_KERNEL_LIBSODIUM);
}

static void the_avx2_kernel_equals_libsodium(void **state)
{
    (void)state;
    compare(MSY_KERNEL_AVX2);
}

static void the_narrow_avx512_kernel_equals_libsodium(void **state)
{
    (void)state;
    compare(MSY_KERNEL_AVX512_NARROW);
}

static void the_wide_avx512_kernel_equals_libsodium(void **state)
{
    (void)state;
    compare(MSY_KERNEL_AVX512_WIDE);
}

static int start(void **state)
{
    static const uint8_t seed[randombytes_SEEDBYTES] = {1};
    (void)state;
    if (msy_crypto_init() != MESHSYNC_OK) {
        return -1;
    }
    randombytes_buf_deterministic(noise, sizeof noise, seed);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_portable_code_equals_libsodium),
        cmocka_unit_test(the_avx2_kernel_equals_libsodium),
        cmocka_unit_test(the_narrow_avx512_kernel_equals_libsodium),
        cmocka_unit_test(the_wide_avx512_kernel_equals_libsodium),
    };
    return cmocka_run_group_tests(tests, start, NULL);
}
