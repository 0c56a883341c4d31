/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that holder queries count each other member once, through hubs and at a bounded cost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuzz/transfer_net.h"

static struct msy_content_root root;
static const struct msy_transfer_holders *const holders = &tnet.nodes[0].holders;

/* All nodes have the content. Those with a bit in `keepers` keep it. */
static void start(unsigned nodes, uint32_t keepers)
{
    tnet_start(nodes, 1);
    const uint8_t *data = tnet_random(500);
    for (unsigned i = 0; i < nodes; i++) {
        root = tnet_add(i, data, 500);
        tnet.nodes[i].retains = tnet.nodes[i].takes_over = (keepers >> i & 1) != 0;
    }
}

static void connect_in_line(void)
{
    for (unsigned i = 1; i < tnet.count; i++) {
        tnet_connect(i - 1, i);
    }
}

static uint64_t await_answer(void)
{
    const uint32_t answers = tnet.nodes[0].answers + 1;
    const uint64_t ms = tnet_until(&tnet.nodes[0].answers, answers, 20000);
    assert_int_equal(tnet.nodes[0].answers, answers);
    return ms;
}

static uint32_t kept(uint32_t wanted)
{
    tnet_query(0, &root, MSY_TRANSFER_KEEPS, wanted);
    await_answer();
    return holders->retaining;
}

static void only_distinct_devices_that_are_still_connected_count(void **state)
{
    (void)state;
    start(6, 0x3c);
    tnet.nodes[3].device = 2;
    tnet.nodes[5].is_deaf = true;
    for (unsigned i = 1; i < 6; i++) {
        tnet.nodes[i].retains = false;
        tnet_connect(0, i);
    }
    tnet_query(0, &root, MSY_TRANSFER_TAKES_OVER, 3);
    tnet_run(100);
    tnet_disconnect(0, 4);
    assert_in_range(await_answer(), 4800, 5000);
    assert_true(holders->token == 7 && holders->count == 2 && holders->retaining == 1);
    assert_int_equal(holders->devices[0][0], 2);
    tnet_disconnect(0, 5);
    assert_true(kept(0) == 0 && holders->count == 2);
    tnet_stop();
}

static void a_query_passes_three_hubs_and_omits_revoked_devices(void **state)
{
    (void)state;
    start(6, 0x35);
    connect_in_line();
    assert_int_equal(kept(1), 1);
    assert_int_equal(tnet.nodes[2].to[3].bytes, 0);
    assert_int_equal(kept(3), 2);
    assert_true(kept(0) == 2 && holders->count == 4);
    tnet.nodes[0].revoked = 1 << 2;
    assert_true(kept(1) == 1 && holders->devices[0][0] == 4);
    tnet.nodes[4].retains = false;
    assert_int_equal(kept(1), 0);
    assert_true(tnet_is_idle());
    tnet_stop();
}

static void cycles_repeat_neither_holders_nor_queries(void **state)
{
    (void)state;
    enum { NODES = 12 };
    start(NODES, UINT32_MAX);
    tnet_connect_all();
    for (unsigned i = 3; i < NODES; i++) {
        tnet_disconnect(0, i);
    }
    assert_int_equal(kept(NODES), NODES - 1);
    assert_int_equal(kept(0), NODES - 1);
    for (unsigned i = 0; i < NODES * NODES; i++) {
        assert_in_range(tnet.nodes[i / NODES].to[i % NODES].messages[0], 0, 4);
    }
    assert_true(tnet_is_idle());
    tnet_stop();
}

static void mute_devices_hide_no_others_and_a_lost_asker_leaves_nothing(void **state)
{
    (void)state;
    start(5, 1 << 3);
    connect_in_line();
    tnet_connect(4, 0);
    tnet_connect(4, 1);
    tnet.nodes[4].is_deaf = true;
    assert_int_equal(kept(1), 1);
    tnet_query(0, &root, MSY_TRANSFER_KEEPS, 0);
    tnet_run(100);
    tnet_disconnect(0, 1);
    await_answer();
    assert_int_equal(holders->count, 0);
    tnet_stop();
}

static void a_hub_paces_fruitless_queries_until_it_has_news(void **state)
{
    (void)state;
    struct msy_transfer_peer hub;
    start(3, 0);
    msy_transfer_summarize(tnet.nodes[1].transfer, TNET_SPACE, &(struct msy_transfer_summary){0});
    connect_in_line();
    for (unsigned i = 1; i <= 8192; i++) {
        tnet_query(0, &root, MSY_TRANSFER_TAKES_OVER, 1);
        (void)tnet_until(&tnet.nodes[0].answers, i - i % 256, 9000);
    }
    assert_in_range(tnet.nodes[1].to[2].bytes, 1, tnet.nodes[0].to[1].bytes / 10);
    tnet.nodes[2].retains = true;
    msy_transfer_summarize(tnet.nodes[2].transfer, TNET_SPACE, &(struct msy_transfer_summary){0});
    tnet_run(600);
    assert_true(msy_transfer_peer(tnet.nodes[0].transfer, TNET_SPACE, 0, &hub));
    assert_true(hub.distant_news == 1 && kept(1) == 1 && tnet_is_idle());
    tnet_stop();
}

static void a_query_without_an_asker_is_a_violation(void **state)
{
    (void)state;
    uint8_t get[2 + sizeof root.id + 2] = {0, 0x20 | MSY_GET_TAKE_OVER};
    start(3, 7);
    connect_in_line();
    memcpy(get + 2, root.id, sizeof root.id);
    tnet.nodes[0].is_deaf = true;
    tnet_inject(0, 1, MSY_CONTENT_GET, msy_bytes(get, sizeof get));
    tnet_run(100);
    assert_int_equal(tnet.nodes[1].closes, 1);
    tnet_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_distinct_devices_that_are_still_connected_count),
        cmocka_unit_test(a_query_passes_three_hubs_and_omits_revoked_devices),
        cmocka_unit_test(cycles_repeat_neither_holders_nor_queries),
        cmocka_unit_test(mute_devices_hide_no_others_and_a_lost_asker_leaves_nothing),
        cmocka_unit_test(a_hub_paces_fruitless_queries_until_it_has_news),
        cmocka_unit_test(a_query_without_an_asker_is_a_violation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
