/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a trimmed change keeps the root and op hashes of the full change, however it was
 * trimmed. The removed data must be absent, and any alteration of the rest must be detected. With
 * --write, it regenerates tests/vectors/trimmed.json for the independent reader.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <jansson.h>

#include <meshsync/meshsync.h>

#include "base/entropy.h"
#include "base/path_encoding.h"
#include "log/schema.h"
#include "secure/crypto.h"
#include "wire/change_trim.h"
#include "wire/msgpack_check.h"

#define VECTORS_FILE "tests/vectors/trimmed.json"

enum { ROUNDS = 150, OPS_DRAWN_MAX = 300, VALUE_BYTES = 16 };

static const uint8_t secret[MSY_CHANGE_SECRET_BYTES] = {'t', 'h', 'e', ' ', 's', 'e', 'c', 'r',
                                                        'e', 't', ' ', 'o', 'f', ' ', 'i', 't'};
static struct msy_alloc alloc;
static struct msy_prng prng;
static struct msy_change_builder builder;
static struct msy_change full, trimmed;
static struct msy_buf hashes, again, bytes[2];
static uint8_t hash[MSY_CHANGE_HASH_BYTES];
static uint8_t forms[MSY_CHANGE_OPS_MAX];
static uint32_t turn;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&prng, bound);
}

static void sign(void *user, meshsync_bytes message, uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES])
{
    static const uint8_t seed[MSY_SIGN_SEED_BYTES] = {7};
    (void)user;
    msy_sign(signature, message, seed);
}

/* Values that differ, in drawn collections of those that are named, with drawn kills. */
static void build(uint32_t count, const char *const *names, uint32_t names_count, size_t padding)
{
    static struct msy_change_header header;
    static uint8_t payload[256];
    const struct msy_change_seal seal = {
        .secret = secret, .hasher = &msy_hasher_default, .sign = sign};
    const struct msy_built built = {.change = &full, .hashes = &hashes, .hash = hash};
    msy_builder_reset(&builder);
    for (uint32_t i = 0; i < count; i++) {
        uint8_t path[32];
        size_t len = 0;
        uint32_t index = 0;
        payload[0] = 0xc4;
        payload[1] = (uint8_t)(VALUE_BYTES + padding);
        (void)snprintf((char *)payload + 2, VALUE_BYTES + 1, "value %010u", i);
        assert_true(msy_path_append(path, &len, sizeof path, msy_bytes(payload + 13, 5)));
        for (uint32_t k = padding == 0 ? draw(3) * draw(4) : 0; k > 0; k--) {
            const struct msy_ref ref = {.seq = 1 + draw(200), .hash_prefix = 5};
            msy_builder_kill(&builder, &ref, draw(1000));
        }
        if (i > 0 && padding == 0 && draw(8) == 0) {
            msy_builder_kill_own(&builder, draw(i));
        }
        assert_int_equal(msy_builder_op(&builder, msy_key_name(names[draw(names_count)]),
                                        MSY_OP_VALUE, msy_bytes(path, len),
                                        msy_bytes(payload, 2 + VALUE_BYTES + padding), &index),
                         MESHSYNC_OK);
    }
    header = (struct msy_change_header){.seq = 2, .hlc = 1 << 20};
    msy_buf_reset(&hashes);
    assert_int_equal(msy_builder_finish(&builder, &header, &seal, &built, NULL), MESHSYNC_OK);
    assert_int_equal(msy_change_parse(&trimmed, full.bytes, NULL), MESHSYNC_OK);
    memset(forms, MSY_OP_INTACT, count);
}

/* Trims what is left once more, as forms says. */
static struct msy_buf *trim(void)
{
    struct msy_buf *out = &bytes[turn++ % 2];
    msy_buf_reset(out);
    assert_int_equal(msy_change_trim(&msy_hasher_default, &trimmed, forms, out), MESHSYNC_OK);
    return out;
}

static bool is_it(meshsync_bytes change)
{
    return msy_change_parse(&trimmed, change, NULL) == MESHSYNC_OK &&
           msy_change_check(&msy_hasher_default, &trimmed, hash, &again) == MESHSYNC_OK;
}

static bool holds(meshsync_bytes change, meshsync_bytes part)
{
    return memmem(change.data, change.len, part.data, part.len) != NULL;
}

static void check_ops(void)
{
    for (uint32_t i = 0; i < full.ops_count; i++) {
        const struct msy_op *op = &trimmed.ops[i];
        const size_t at = (size_t)i * MSY_CHANGE_HASH_BYTES;
        assert_int_equal(op->form, forms[i]);
        assert_int_equal(op->collection, full.ops[i].collection);
        assert_int_equal(holds(trimmed.bytes, full.ops[i].payload), forms[i] == MSY_OP_INTACT);
        assert_int_equal(op->kind, forms[i] == MSY_OP_INTACT ? MSY_OP_VALUE : MSY_OP_ERASE);
        if (forms[i] != MSY_OP_DROPPED) {
            assert_memory_equal(again.data + at, hashes.data + at, MSY_CHANGE_HASH_BYTES);
            assert_true(msy_bytes_equal(op->path, full.ops[i].path));
        }
    }
}

static void draw_forms(uint32_t blank_percent, uint32_t gone_percent)
{
    for (uint32_t i = 0; i < full.ops_count; i++) {
        const uint8_t form = draw(100) < gone_percent    ? MSY_OP_DROPPED
                             : draw(100) < blank_percent ? MSY_OP_REDACTED
                                                         : MSY_OP_INTACT;
        forms[i] = form > forms[i] ? form : forms[i];
    }
}

static void test_the_root_stays(void **state)
{
    static const char *const names[] = {"a", "b", "c"};
    (void)state;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        bool erased = false;
        build(1 + draw(1 + draw(OPS_DRAWN_MAX)), names, 1 + draw(2) * draw(3), 0);
        for (uint32_t step = 0; step < 3; step++) {
            draw_forms(draw(2) * draw(20), draw(3) == 0 ? draw(2) : draw(101));
            erased = erased || memchr(forms, MSY_OP_REDACTED, full.ops_count) != NULL;
            assert_true(is_it(msy_buf_bytes(trim())));
            assert_int_equal(msy_msgpack_check(trimmed.body_bytes), trimmed.body_bytes.len);
            assert_int_equal(holds(trimmed.bytes, msy_bytes(secret, sizeof secret)), !erased);
            assert_int_equal(msy_change_form_of(trimmed.body_bytes),
                             memchr(forms, MSY_OP_DROPPED, full.ops_count) != NULL
                                 ? MSY_FORM_PARTIAL
                                 : MSY_FORM_REDACTED);
            check_ops();
        }
    }
}

/* A byte for each op that is gone, and hashes by the logarithm. */
static void test_one_op_of_many_is_small(void **state)
{
    static const char *const names[] = {"a"};
    (void)state;
    build(1024, names, 1, 100);
    memset(forms, MSY_OP_DROPPED, full.ops_count);
    forms[700] = MSY_OP_INTACT;
    assert_true(is_it(msy_buf_bytes(trim())));
    assert_int_equal(trimmed.subtrees.len, 10 * MSY_CHANGE_HASH_BYTES);
    assert_in_range(trimmed.bytes.len, 1024, 1024 + 800);
}

static void test_the_largest_change_can_be_erased_in(void **state)
{
    static const char *const names[] = {"a"};
    (void)state;
    build(MSY_CHANGE_OPS_MAX, names, 1, 110);
    forms[5] = MSY_OP_REDACTED;
    assert_true(is_it(msy_buf_bytes(trim())));
    assert_true(trimmed.bytes.len > MSY_CHANGE_FULL_BYTES_MAX);
}

static void test_control_records_are_never_trimmed(void **state)
{
    static const char *const names[] = {""};
    (void)state;
    for (uint8_t form = MSY_OP_REDACTED; form <= MSY_OP_DROPPED; form++) {
        build(2, names, 1, 0);
        forms[1] = form;
        assert_false(is_it(msy_buf_bytes(trim())));
    }
}

static void test_damage_is_refused(void **state)
{
    static const char *const names[] = {"a", "b"};
    (void)state;
    for (uint32_t blank_percent = 0; blank_percent <= 50; blank_percent += 50) {
        build(12, names, 2, 0);
        draw_forms(blank_percent, 50);
        struct msy_buf *out = trim();
        for (size_t at = 0; at < out->len; at++) {
            const uint8_t bit = (uint8_t)(1U << (at % 8));
            out->data[at] ^= bit;
            assert_false(is_it(msy_buf_bytes(out)));
            out->data[at] ^= bit;
            assert_false(is_it(msy_bytes(out->data, at)));
        }
        assert_true(is_it(msy_buf_bytes(out)));
    }
}

static json_t *vectors_make(void)
{
    static const char *const names[] = {"a", "b"};
    static const char *const steps[] = {"ops are gone", "and values are blank", "more are gone"};
    static char text[2 * 4096 + 1];
    json_t *all = json_array();
    msy_prng_init(&prng, 2);
    build(21, names, 2, 0);
    for (uint32_t step = 0; step < 3; step++) {
        draw_forms(step == 1 ? 40 : 0, step == 1 ? 0 : 50);
        assert_true(is_it(msy_buf_bytes(trim())) && 2 * trimmed.bytes.len < sizeof text);
        meshsync_hex_format(trimmed.bytes.data, trimmed.bytes.len, text);
        json_array_append_new(all, json_pack("{s:s,s:s}", "name", steps[step], "change", text));
    }
    return json_pack("{s:s,s:o}", "format", "docs/format.md, trimmed changes", "changes", all);
}

static void test_same_bytes(void **state)
{
    json_t *kept = json_load_file(VECTORS_FILE, 0, NULL);
    json_t *made = vectors_make();
    (void)state;
    assert_true(kept != NULL && json_equal(kept, made));
    json_decref(made);
    json_decref(kept);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_the_root_stays),
                                       cmocka_unit_test(test_one_op_of_many_is_small),
                                       cmocka_unit_test(test_the_largest_change_can_be_erased_in),
                                       cmocka_unit_test(test_control_records_are_never_trimmed),
                                       cmocka_unit_test(test_damage_is_refused),
                                       cmocka_unit_test(test_same_bytes)};
    struct msy_buf *buffers[] = {&hashes, &again, &bytes[0], &bytes[1]};
    int failed = msy_crypto_init() == MESHSYNC_OK ? 0 : 1;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_prng_init(&prng, 1);
    msy_builder_init(&builder, &alloc);
    msy_change_init(&full, &alloc);
    msy_change_init(&trimmed, &alloc);
    for (size_t i = 0; i < 4; i++) {
        msy_buf_init(buffers[i], &alloc, MSY_CHANGE_BYTES_MAX);
    }
    if (argc == 2 && strcmp(argv[1], "--write") == 0) {
        json_t *made = vectors_make();
        failed += json_dump_file(made, VECTORS_FILE, JSON_INDENT(1) | JSON_PRESERVE_ORDER) != 0;
        json_decref(made);
    } else {
        failed += cmocka_run_group_tests(tests, NULL, NULL);
    }
    for (size_t i = 0; i < 4; i++) {
        msy_buf_fini(buffers[i]);
    }
    msy_change_fini(&trimmed);
    msy_change_fini(&full);
    msy_builder_fini(&builder);
    return failed;
}
