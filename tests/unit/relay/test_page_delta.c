/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that pages with deltas are small and expand exactly, and that bad deltas are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "relay/page_delta.h"

static const uint8_t zeros[64];
static struct msy_alloc alloc;
static struct msy_buf page, packed, expanded;

static int set_up(void **state)
{
    (void)state;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&page, &alloc, MSY_MAILBOX_MESSAGE_BYTES_MAX);
    packed = expanded = page;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    msy_buf_fini(&page);
    msy_buf_fini(&packed);
    msy_buf_fini(&expanded);
    return 0;
}

static void fill_page(void)
{
    uint8_t bytes[1000];
    for (uint32_t seq = 1; seq <= 200; seq++) {
        const bool large = seq % 50 == 0;
        const size_t len = large ? 0 : 900 + seq * 37 % 100;
        for (size_t i = 0; i < len; i++) {
            bytes[i] = (uint8_t)(i >= 20 && i < 890 ? i : i + seq);
        }
        const struct msy_mailbox_item item = {
            {seq, 7}, seq % 41 == 0, zeros, large ? 1u << 20 : len, {bytes, len}};
        msy_mailbox_item_put(&page, &item);
    }
}

static void similar_items_shrink_and_expand(void **state)
{
    (void)state;
    fill_page();
    const meshsync_bytes sent = msy_page_delta_pack(msy_buf_bytes(&page), &packed);
    assert_true(sent.len < page.len / 4);
    assert_int_equal(msy_page_delta_expand(sent, &expanded), MESHSYNC_OK);
    assert_true(msy_bytes_equal(msy_buf_bytes(&expanded), msy_buf_bytes(&page)));
}

static void a_page_cannot_expand_beyond_the_limit(void **state)
{
    (void)state;
    fill_page();
    expanded.max = page.len - 1;
    const meshsync_bytes sent = msy_page_delta_pack(msy_buf_bytes(&page), &packed);
    assert_int_equal(msy_page_delta_expand(sent, &expanded), MESHSYNC_E_PROTOCOL);
}

static void a_page_is_sent_whole_without_room_to_pack_it(void **state)
{
    (void)state;
    fill_page();
    packed.max = 3000;
    assert_ptr_equal(msy_page_delta_pack(msy_buf_bytes(&page), &packed).data, page.data);
}

static void a_range_must_lie_within_both_items(void **state)
{
    /* seq, mark, size, kind, offset, length. Only the first is valid before two literal bytes. */
    static const uint64_t heads[][6] = {{2, 0, 5, 2, 1, 3},          {2, 0, 6, 2, 1, 4},
                                        {2, 0, 2, 2, 0, 3},          {2, 0, 6, 2, 1, 3},
                                        {2, 0, 4, 3, 1, 3},          {2, 0, 5, 2, UINT64_MAX, 3},
                                        {2, 0, 1, 2, 1, UINT64_MAX}, {2, 0, 1u << 20, 2, 0, 4}};
    const struct msy_mailbox_item first = {{1, 0}, false, zeros, 4, msy_bytes("abcd", 4)};
    (void)state;
    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        msy_buf_reset(&page);
        msy_buf_reset(&expanded);
        msy_mailbox_item_put(&page, &first);
        msy_mailbox_numbers_put(&page, heads[i], sizeof *heads);
        (void)msy_buf_append(&page, zeros, MESHSYNC_NODE_ID_BYTES);
        (void)msy_buf_append(&page, "XY", 2);
        assert_int_equal(msy_page_delta_expand(msy_buf_bytes(&page), &expanded),
                         i == 0 ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL);
        assert_true(i > 0 || memcmp(expanded.data + expanded.len - 5, "XbcdY", 5) == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(similar_items_shrink_and_expand, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_page_cannot_expand_beyond_the_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_page_is_sent_whole_without_room_to_pack_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_range_must_lie_within_both_items, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
