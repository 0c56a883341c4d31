/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that the parser's fast path for puts accepts and reads exactly what the general path does.
 * The first op of a collection takes the general path, so each op is parsed first and second. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "secure/crypto.h"
#include "wire/change.h"

static const uint8_t plain_put[] = {0x95, 0, 1, 0xc4, 3, 'k', 0, 1, 0xc4, 2, 'a', 'b', 0x90};
static struct msy_alloc alloc;
static meshsync_bytes before_ops; /* A change up to its list of ops. */

static void sign_zeros(void *user, meshsync_bytes message,
                       uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES])
{
    (void)user, (void)message;
    memset(signature, 0, MSY_CHANGE_SIGNATURE_BYTES);
}

/* Parses a change that ends with `op`, in memory of its exact size. Returns the op's fields packed
 * in a number, or -1 if the change is refused. */
static int64_t parse_last(meshsync_bytes op, size_t index)
{
    static struct msy_change change;
    const size_t at = before_ops.len + 1 + index * sizeof plain_put;
    uint8_t *bytes = msy_new(&alloc, at + op.len);
    int64_t fields = -1;
    assert_non_null(bytes);
    memcpy(bytes, before_ops.data, before_ops.len);
    bytes[before_ops.len] = (uint8_t)(0x91 + index);
    memcpy(bytes + before_ops.len + 1, plain_put, index * sizeof plain_put);
    memcpy(bytes + at, op.data, op.len);
    msy_change_init(&change, &alloc);
    if (msy_change_parse(&change, msy_bytes(bytes, at + op.len), NULL) == MESHSYNC_OK) {
        const struct msy_op *last = &change.ops[index];
        const size_t each[] = {last->collection,
                               last->kind,
                               last->kills_count,
                               last->path.len,
                               last->payload.len,
                               (size_t)(last->path.data - bytes) - at,
                               (size_t)(last->payload.data - bytes) - at};
        fields = 0;
        for (size_t i = 0; i < sizeof each / sizeof *each; i++) {
            fields = fields * 256 + (int64_t)each[i];
        }
    }
    msy_change_fini(&change);
    msy_free(&alloc, bytes, at + op.len);
    return fields;
}

/* Tries every truncation, and every value of every byte. */
static void check_variants(const uint8_t *op, size_t len)
{
    uint8_t variant[32];
    assert_true(parse_last(msy_bytes(op, len), 1) >= 0);
    for (size_t at = 0; at < len; at++) {
        assert_true(parse_last(msy_bytes(op, at), 1) < 0);
        memcpy(variant, op, len);
        for (unsigned byte = 0; byte <= UINT8_MAX; byte++) {
            variant[at] = (uint8_t)byte;
            assert_true(parse_last(msy_bytes(variant, len), 0) ==
                        parse_last(msy_bytes(variant, len), 1));
        }
    }
}

static void both_paths_agree(void **state)
{
    static const uint8_t overwrite[] = {0x95, 0, 1, 0xc4, 3, 'k', 0, 1, 0xa1, 'a', 0x92, 1, 9};
    static const uint8_t nested[] = {0x95, 0, 1, 0xc4, 4, 0, 0xff, 0, 1, 0x91, 0xcc, 0x80, 0x90};
    static const uint8_t secret[MSY_CHANGE_SECRET_BYTES];
    static struct msy_change_header header = {.seq = 2};
    static struct msy_change change;
    const struct msy_change_seal seal = {
        .secret = secret, .hasher = &msy_hasher_default, .sign = sign_zeros};
    struct msy_change_builder builder;
    struct msy_buf hashes;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    const struct msy_built built = {&change, &hashes, hash};
    uint32_t index = 0;
    (void)state;
    assert_int_equal(msy_crypto_init(), MESHSYNC_OK);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_change_init(&change, &alloc);
    msy_builder_init(&builder, &alloc);
    msy_buf_init(&hashes, &alloc, sizeof hash);
    msy_builder_kill(&builder, &(struct msy_ref){.seq = 1}, 9);
    (void)msy_builder_op(&builder, msy_key_name("c"), MSY_OP_VALUE, msy_bytes(overwrite + 5, 3),
                         msy_bytes(overwrite + 8, 2), &index);
    assert_int_equal(msy_builder_finish(&builder, &header, &seal, &built, NULL), MESHSYNC_OK);
    before_ops = msy_bytes(builder.out.data, builder.out.len - sizeof overwrite - 1);
    check_variants(plain_put, sizeof plain_put);
    check_variants(overwrite, sizeof overwrite);
    check_variants(nested, sizeof nested);
    msy_buf_fini(&hashes);
    msy_builder_fini(&builder);
    msy_change_fini(&change);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(both_paths_agree)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
