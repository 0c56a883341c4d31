/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the encryption of records with libsodium's, and checks that altered records are refused
 * without being decrypted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>
#include <sodium.h>

#include "secure/chacha_poly.h"
#include "secure/crypto.h"

enum { TAG = MSY_CHACHA_POLY_TAG_BYTES, LONGEST = 65535, SHIFTS = 64, GUARD = 0xa5 };

static struct {
    uint8_t key[32], nonce[12], context[70], plain[SHIFTS + LONGEST];
} input;
static uint8_t expected[LONGEST + TAG], sealed[SHIFTS + LONGEST + TAG + 1], opened[LONGEST + TAG];

/* Each length gets its own key, nonce, associated data and alignment. */
static void compare(size_t len)
{
    const uint8_t seed[randombytes_SEEDBYTES] = {(uint8_t)len, (uint8_t)(len >> 8)};
    randombytes_buf_deterministic(&input, sizeof input - LONGEST + len, seed);
    const meshsync_bytes plain = {input.plain + len % 61, len};
    const meshsync_bytes context = {len % 71 > 0 ? input.context : NULL, len % 71};
    uint8_t *out = sealed + len % 59;
    assert_int_equal(crypto_aead_chacha20poly1305_ietf_encrypt(expected, NULL, plain.data, len,
                                                               context.data, context.len, NULL,
                                                               input.nonce, input.key),
                     0);
    out[len + TAG] = opened[len] = GUARD;
    msy_chacha_poly_seal(out, plain, context, input.nonce, input.key);
    assert_memory_equal(out, expected, len + TAG);
    assert_true(msy_chacha_poly_open(opened, (meshsync_bytes){out, len + TAG}, context, input.nonce,
                                     input.key));
    assert_memory_equal(opened, plain.data, len);
    assert_int_equal(out[len + TAG], GUARD);
    assert_int_equal(opened[len], GUARD);
}

static void records_of_all_lengths_equal_those_of_libsodium(void **state)
{
    (void)state;
    for (size_t len = 0; len <= LONGEST; len += len < 4200 || len > LONGEST - 200 ? 1 : 127) {
        compare(len);
    }
}

static void refused(meshsync_bytes record, meshsync_bytes context)
{
    memset(opened, 0, record.len);
    assert_false(msy_chacha_poly_open(opened, record, context, input.nonce, input.key));
    assert_true(sodium_is_zero(opened, record.len));
}

static void an_altered_record_is_refused_and_not_decrypted(void **state)
{
    const meshsync_bytes plain = {input.plain, 2100}, context = {input.context, 21};
    const meshsync_bytes record = {sealed, plain.len + TAG};
    const struct {
        uint8_t *data;
        size_t len;
    } parts[] = {{sealed, record.len},
                 {input.context, context.len},
                 {input.nonce, sizeof input.nonce},
                 {input.key, sizeof input.key}};
    (void)state;
    msy_chacha_poly_seal(sealed, plain, context, input.nonce, input.key);
    for (size_t part = 0; part < sizeof parts / sizeof *parts; part++) {
        for (size_t i = 0; i < parts[part].len; i++) {
            parts[part].data[i] ^= (uint8_t)(1U << i % 8);
            refused(record, context);
            parts[part].data[i] ^= (uint8_t)(1U << i % 8);
        }
    }
    for (size_t len = 0; len < record.len; len++) {
        refused((meshsync_bytes){sealed, len}, context);
    }
    assert_true(msy_chacha_poly_open(opened, record, context, input.nonce, input.key));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_of_all_lengths_equal_those_of_libsodium),
        cmocka_unit_test(an_altered_record_is_refused_and_not_decrypted),
    };
    return msy_crypto_init() != MESHSYNC_OK || cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
