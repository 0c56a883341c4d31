/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a leaf keeps its dots sorted, handles increments and resets without loss, survives a
 * round trip through the store, and is never decoded from corrupt bytes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/entropy.h"
#include "leaf/leaf.h"

static const uint8_t leaf_key[] = "key";
static const uint8_t leaf_payload[] = {0xa3, 'a', 'b', 'c'};

static meshsync_bytes key_bytes(void)
{
    return (meshsync_bytes){leaf_key, sizeof leaf_key};
}

static struct msy_leaf_entry entry_of(uint64_t lsn, uint32_t index)
{
    struct msy_leaf_entry entry = {.lsn = lsn,
                                   .index = index,
                                   .kind = 1,
                                   .payload = {leaf_payload, sizeof leaf_payload},
                                   .payload_len = sizeof leaf_payload};
    memset(entry.op_hash, (int)lsn, sizeof entry.op_hash);
    return entry;
}

static void fill(struct msy_leaf *leaf)
{
    struct msy_leaf_entry entry = entry_of(9, 2);
    struct msy_leaf_reset reset = {.seq = 3, .plus = 5, .minus = 1};
    leaf->last_lsn = 77;
    assert_int_equal(msy_leaf_add(leaf, &entry), MESHSYNC_OK);
    entry = entry_of(4, 1);
    assert_int_equal(msy_leaf_add(leaf, &entry), MESHSYNC_OK);
    entry = entry_of(9, 0);
    entry.payload = (meshsync_bytes){NULL, 0};
    entry.payload_len = 5000;
    entry.payload_at = 123;
    entry.payload_crc = 456;
    assert_int_equal(msy_leaf_add(leaf, &entry), MESHSYNC_OK);
    msy_leaf_add_delta(leaf, 10);
    msy_leaf_add_delta(leaf, -3);
    assert_int_equal(msy_leaf_add_reset(leaf, &reset), MESHSYNC_OK);
}

static void test_order_and_removal(void **state)
{
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    fill(&leaf);
    assert_int_equal(leaf.entries_count, 3);
    assert_int_equal(leaf.entries[0].lsn, 4);
    assert_int_equal(leaf.entries[1].index, 0);
    assert_int_equal(leaf.entries[2].index, 2);
    assert_int_equal(msy_leaf_find(&leaf, 9, 2), 2);
    assert_int_equal(msy_leaf_find(&leaf, 9, 1), -1);
    msy_leaf_remove(&leaf, 1);
    assert_int_equal(msy_leaf_find(&leaf, 9, 0), -1);
    assert_int_equal(msy_leaf_find(&leaf, 9, 2), 1);
    msy_leaf_fini(&leaf);
}

static void test_stored_and_read_again(void **state)
{
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    struct msy_leaf again;
    struct msy_buf bytes;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    msy_leaf_init(&again, &alloc);
    msy_buf_init(&bytes, &alloc, 1 << 20);
    fill(&leaf);
    assert_int_equal(msy_leaf_write(&leaf, key_bytes(), &bytes), MESHSYNC_OK);
    assert_int_equal(msy_leaf_read(&again, key_bytes(), msy_buf_bytes(&bytes)), MESHSYNC_OK);
    assert_int_equal(again.last_lsn, 77);
    assert_int_equal(again.entries_count, 3);
    assert_null(again.entries[1].payload.data);
    assert_int_equal(again.entries[1].payload_len, 5000);
    assert_int_equal(again.entries[1].payload_at, 123);
    assert_int_equal(again.entries[1].payload_crc, 456);
    assert_memory_equal(again.entries[2].payload.data, leaf_payload, sizeof leaf_payload);
    assert_int_equal(again.resets_count, 1);
    assert_int_equal(msy_leaf_sum(&again), 10 - 3 - (5 - 1));
    /* Any damage, and another key, is noticed. */
    for (size_t at = 0; at < bytes.len; at++) {
        bytes.data[at] ^= 0x10;
        assert_int_equal(msy_leaf_read(&again, key_bytes(), msy_buf_bytes(&bytes)),
                         MESHSYNC_E_STORE_CORRUPT);
        bytes.data[at] ^= 0x10;
    }
    for (size_t len = 0; len < bytes.len; len++) {
        assert_int_equal(msy_leaf_read(&again, key_bytes(), (meshsync_bytes){bytes.data, len}),
                         MESHSYNC_E_STORE_CORRUPT);
    }
    assert_int_equal(
        msy_leaf_read(&again, (meshsync_bytes){leaf_payload, 4}, msy_buf_bytes(&bytes)),
        MESHSYNC_E_STORE_CORRUPT);
    msy_buf_fini(&bytes);
    msy_leaf_fini(&again);
    msy_leaf_fini(&leaf);
}

/* A leaf that has read before reads one entry in a shorter way, when its numbers are short: both
 * ways must say the same. */
static void check_both_ways(struct msy_alloc *alloc, struct msy_buf *bytes, uint64_t number,
                            size_t payload_len)
{
    static const uint8_t payload[200];
    struct msy_leaf written;
    struct msy_leaf read;
    struct msy_leaf_entry entry = entry_of(number, (uint32_t)number);
    entry.payload = (meshsync_bytes){payload, payload_len};
    entry.payload_len = (uint32_t)payload_len;
    msy_leaf_init(&written, alloc);
    msy_leaf_init(&read, alloc);
    written.last_lsn = number;
    assert_int_equal(msy_leaf_add(&written, &entry), MESHSYNC_OK);
    msy_buf_reset(bytes);
    assert_int_equal(msy_leaf_write(&written, key_bytes(), bytes), MESHSYNC_OK);
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(msy_leaf_read(&read, key_bytes(), msy_buf_bytes(bytes)), MESHSYNC_OK);
        assert_int_equal(read.last_lsn, number);
        assert_int_equal(read.entries_count, 1);
        assert_int_equal(read.entries[0].lsn, number);
        assert_int_equal(read.entries[0].index, (uint32_t)number);
        assert_int_equal(read.entries[0].kind, 1);
        assert_memory_equal(read.entries[0].op_hash, entry.op_hash, sizeof entry.op_hash);
        assert_int_equal(read.entries[0].payload_len, payload_len);
        assert_int_equal(read.entries[0].payload.len, payload_len);
        assert_ptr_equal(read.entries[0].payload.data, bytes->data + bytes->len - payload_len);
    }
    msy_leaf_fini(&read);
    msy_leaf_fini(&written);
}

static void test_one_entry_of_any_size(void **state)
{
    static const size_t lens[] = {0, 1, 2, 3, 4, 63, 64, 200};
    /* A leaf whose last change is 1 in two bytes, which is no form of it. */
    uint8_t longer[] = {0, 0, 0, 0, 1, 0x81, 0, 1, 1, 0, 1, 0, 0, 0, 0, 0,
                        0, 0, 0, 0, 0, 0,    0, 0, 0, 0, 0, 9, 0, 0, 0, 0};
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    struct msy_buf bytes;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&bytes, &alloc, 1 << 20);
    for (unsigned shift = 0; shift < 64; shift++) {
        for (size_t i = 0; i < sizeof lens / sizeof lens[0]; i++) {
            check_both_ways(&alloc, &bytes, UINT64_C(1) << shift, lens[i]);
            check_both_ways(&alloc, &bytes, (UINT64_C(1) << shift) - 1, lens[i]);
        }
    }
    msy_leaf_init(&leaf, &alloc);
    fill(&leaf);
    msy_put_be32(longer, msy_crc32c(msy_crc32c(0, leaf_key, sizeof leaf_key), longer + 4,
                                    sizeof longer - 4));
    assert_int_equal(msy_leaf_read(&leaf, key_bytes(), (meshsync_bytes){longer, sizeof longer}),
                     MESHSYNC_E_STORE_CORRUPT);
    longer[5] = 0x80 | 1;
    longer[6] = 1; /* 129 is written so. */
    msy_put_be32(longer, msy_crc32c(msy_crc32c(0, leaf_key, sizeof leaf_key), longer + 4,
                                    sizeof longer - 4));
    assert_int_equal(msy_leaf_read(&leaf, key_bytes(), (meshsync_bytes){longer, sizeof longer}),
                     MESHSYNC_OK);
    assert_int_equal(leaf.last_lsn, 129);
    msy_leaf_fini(&leaf);
    msy_buf_fini(&bytes);
}

/* A counter in one leaf: what a reset saw is taken off, what it did not stays;
 * of several resets the one that saw most counts, in any order. */
static void test_resets(void **state)
{
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    struct msy_leaf_reset saw_five = {.seq = 1, .plus = 5};
    struct msy_leaf_reset saw_six = {.seq = 2, .plus = 6};
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    assert_true(msy_leaf_empty(&leaf));
    msy_leaf_add_delta(&leaf, 5);
    assert_false(msy_leaf_empty(&leaf));
    assert_int_equal(msy_leaf_add_reset(&leaf, &saw_five), MESHSYNC_OK);
    assert_int_equal(msy_leaf_sum(&leaf), 0);
    assert_true(msy_leaf_empty(&leaf));
    msy_leaf_add_delta(&leaf, 1);
    assert_int_equal(msy_leaf_sum(&leaf), 1);
    assert_int_equal(msy_leaf_add_reset(&leaf, &saw_six), MESHSYNC_OK);
    assert_int_equal(msy_leaf_add_reset(&leaf, &saw_five), MESHSYNC_OK);
    assert_int_equal(leaf.resets_count, 1);
    assert_int_equal(msy_leaf_sum(&leaf), 0);
    msy_leaf_fini(&leaf);
}

static void test_extremes(void **state)
{
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    msy_leaf_add_delta(&leaf, INT64_MIN);
    assert_true(msy_leaf_sum(&leaf) == INT64_MIN);
    msy_leaf_add_delta(&leaf, INT64_MAX);
    assert_int_equal(msy_leaf_sum(&leaf), -1);
    msy_leaf_add_delta(&leaf, 1);
    assert_int_equal(msy_leaf_sum(&leaf), 0);
    msy_leaf_fini(&leaf);
}

static void test_a_short_leaf_with_extreme_fields(void **state)
{
    const struct msy_leaf_entry entry = {.lsn = UINT64_MAX - 1,
                                         .index = 65535,
                                         .kind = 1,
                                         .op_hash = {1, [15] = 2},
                                         .payload_len = 256,
                                         .payload_at = 0xffffff,
                                         .payload_crc = 456};
    struct msy_leaf_entry again = {0};
    struct msy_alloc alloc;
    struct msy_leaf leaf;
    struct msy_buf bytes;
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    msy_buf_init(&bytes, &alloc, 1 << 20);
    assert_int_equal(msy_leaf_add(&leaf, &entry), MESHSYNC_OK);
    for (uint64_t later = 0; later < 2; later++) { /* A later write needs the long form. */
        leaf.last_lsn = entry.lsn + later;
        msy_buf_reset(&bytes);
        assert_int_equal(msy_leaf_write(&leaf, key_bytes(), &bytes), MESHSYNC_OK);
        for (size_t len = 0; len <= bytes.len; len++) {
            assert_int_equal(msy_leaf_read_short(msy_bytes(bytes.data, len), &again),
                             len == bytes.len && later == 0);
        }
        memset(leaf.entries, 0, sizeof entry);
        assert_int_equal(msy_leaf_read(&leaf, key_bytes(), msy_buf_bytes(&bytes)), MESHSYNC_OK);
        assert_int_equal(leaf.last_lsn, entry.lsn + later);
        assert_memory_equal(leaf.entries, &entry, offsetof(struct msy_leaf_entry, payload_crc) + 4);
    }
    msy_buf_fini(&bytes);
    msy_leaf_fini(&leaf);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_order_and_removal),
        cmocka_unit_test(test_stored_and_read_again),
        cmocka_unit_test(test_one_entry_of_any_size),
        cmocka_unit_test(test_resets),
        cmocka_unit_test(test_extremes),
        cmocka_unit_test(test_a_short_leaf_with_extreme_fields),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
