/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the bytes, in both directions, that a new version costs when its base is known. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "fuzz/transfer_net.h"

static uint8_t *old, *edited;
static struct msy_content_root base;

static void start(size_t size)
{
    tnet_start(2, 2);
    tnet_connect(0, 1);
    old = tnet_random(size);
    edited = tnet_random(2 * size);
}

static void share_base(size_t size)
{
    base = tnet_add(0, old, size);
    tnet_add(1, old, size);
}

static uint64_t cost(size_t size)
{
    struct msy_content_root root = tnet_add(0, edited, size);
    uint64_t before = tnet_bytes();
    tnet_fetch(1, &root, &base);
    tnet_until(&tnet.nodes[1].completed, tnet.nodes[1].completed + 1, 9000);
    assert_int_equal(tnet_present(1, &root, edited), size);
    assert_int_equal(msy_cstore_remove(tnet.nodes[0].store, &root), MESHSYNC_OK);
    return tnet_bytes() - before;
}

/* Replaces `removed` bytes with `added` random ones, at `first` and after every `stride`. */
static uint64_t edit_cost(size_t first, size_t stride, size_t removed, size_t added)
{
    size_t from = 0, size = 0;
    for (size_t at = first; at + removed <= base.size; at += stride) {
        memcpy(edited + size, old + from, at - from);
        size += at - from;
        msy_prng_fill(&tnet.prng, edited + size, added);
        size += added;
        from = at + removed;
    }
    memcpy(edited + size, old + from, base.size - from);
    return cost(size + base.size - from);
}

static void a_small_edit_costs_a_few_kilobytes_at_any_size(void **state)
{
    (void)state;
    static const size_t sizes[] = {20000, 120000, MIB, 40 * MIB};
    static const size_t limits[] = {1000, 1800, 2500, 14000};
    for (size_t i = 0; i < 4; i++) {
        start(sizes[i]);
        share_base(sizes[i]);
        assert_in_range(edit_cost(sizes[i] / 2, sizes[i], 2, 5), 1, limits[i]);
        tnet_stop();
    }
}

static void insertions_deletions_and_moves_cost_their_new_bytes(void **state)
{
    (void)state;
    const size_t size = 6 * MIB, once = 2 * size;
    start(size);
    share_base(size);
    assert_in_range(edit_cost(MIB, once, 0, 2680000), 2680000, 2720000);
    assert_in_range(edit_cost(MIB, once, 3 * MIB, 0), 1, 9000);
    assert_in_range(edit_cost(0, once, 0, 100), 1, 9000);
    assert_in_range(edit_cost(size, once, 0, 100), 1, 9000);
    assert_in_range(edit_cost(2 * MIB, once, 4 * MIB, 0), 1, 9000);
    memcpy(edited, old + size / 2, size / 2);
    memcpy(edited + size / 2, old, size / 2);
    assert_in_range(cost(size), 1, 16000);
    tnet_stop();
}

static void edits_in_every_chunk_are_still_found(void **state)
{
    (void)state;
    start(6 * MIB);
    share_base(6 * MIB);
    assert_in_range(edit_cost(100, 200000, 10, 20), 1, 32 * 1500);
    assert_in_range(edit_cost(100, 30000, 0, 3000), 1, 210 * (3000 + 800));
    assert_in_range(edit_cost(100, 30000, 3000, 0), 1, 210 * 700);
    assert_in_range(edit_cost(100, 500, 1, 1), 1, 6 * MIB / 8);
    tnet_stop();
}

static size_t put_header(uint8_t *file, size_t lead, size_t size)
{
    memset(file, 0, 8);
    int len = snprintf((char *)file + 8, 250,
                       "{\"head\":{\"dtype\":\"U8\",\"shape\":[%zu],\"data_offsets\":[0,%zu]},"
                       "\"w\":{\"dtype\":\"F32\",\"shape\":[%zu],\"data_offsets\":[%zu,%zu]}}",
                       lead, lead, size / 4, lead, lead + size);
    file[0] = (uint8_t)len;
    return 8 + (size_t)len + lead;
}

static void shifted_tensors_are_sent_as_differences_even_on_a_fast_link(void **state)
{
    (void)state;
    const size_t size = 4 * MIB;
    start(size + 1000);
    size_t from = put_header(old, 1, size), to = put_header(edited, 6152, size);
    for (size_t i = 0; i < size; i += 4) {
        memcpy(edited + to + i + 1, old + from + i + 1, 3);
    }
    share_base(from + size);
    tnet.nodes[0].bytes_per_ms = 1000000;
    assert_in_range(cost(to + size), size / 4, size / 3);
    tnet_stop();
}

static void a_base_that_only_one_side_has_does_no_harm(void **state)
{
    (void)state;
    for (unsigned holder = 0; holder < 2; holder++) {
        start(2 * MIB);
        base = tnet_add(holder, old, 2 * MIB);
        assert_in_range(edit_cost(MIB, 2 * MIB, 1, 1), 1, holder == 1 ? 8000 : 2 * MIB + 8000);
        tnet_stop();
    }
}

static void a_damaged_base_is_not_blamed_on_the_peer(void **state)
{
    (void)state;
    start(20000);
    base = tnet_add(0, old, 20000);
    assert_int_equal(
        msy_cstore_write(tnet.nodes[1].store, &base, 0, msy_bytes(edited, 20000), 1, NULL),
        MESHSYNC_OK);
    assert_in_range(edit_cost(100, 500, 1, 1), 20000, 24000);
    assert_int_equal(tnet.nodes[1].to[0].messages[MSY_CONTENT_CORRUPT - MSY_CONTENT_GET], 0);
    tnet_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_edit_costs_a_few_kilobytes_at_any_size),
        cmocka_unit_test(insertions_deletions_and_moves_cost_their_new_bytes),
        cmocka_unit_test(edits_in_every_chunk_are_still_found),
        cmocka_unit_test(shifted_tensors_are_sent_as_differences_even_on_a_fast_link),
        cmocka_unit_test(a_base_that_only_one_side_has_does_no_harm),
        cmocka_unit_test(a_damaged_base_is_not_blamed_on_the_peer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
