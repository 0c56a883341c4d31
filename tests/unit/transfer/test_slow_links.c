/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the round trips and bytes of fetches on distant, slow, dropping and metered links. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuzz/transfer_net.h"

enum { TRIP_MS = 600 };
static uint8_t *data;

/* Node 0 has a content, and node `links` is at the other end of a chain. */
static struct msy_content_root chain(unsigned links, size_t size)
{
    tnet_start(links + 1, 1);
    tnet.latency_ms = TRIP_MS / 2;
    for (unsigned i = 0; i < links; i++) {
        tnet_connect(i, i + 1);
        msy_transfer_summarize(tnet.nodes[i].transfer, TNET_SPACE,
                               &(struct msy_transfer_summary){.wants_all = i == 0});
    }
    tnet_run(TRIP_MS);
    data = tnet_random(size);
    return tnet_add(0, data, size);
}

static void read_range(unsigned node, struct msy_content_root root, uint64_t first, uint64_t count)
{
    tnet_request(node, (struct msy_transfer_fetch){.root = root, .first = first, .count = count});
}

static void a_small_read_takes_one_round_trip_for_each_link(void **state)
{
    (void)state;
    for (unsigned links = 1; links <= 4; links++) {
        struct msy_content_root root = chain(links, 100000);
        read_range(links, root, 0, 0);
        assert_int_equal(tnet_until(&tnet.nodes[links].completed, 1, 60000) / TRIP_MS, links);
        assert_int_equal(tnet_present(links, &root, data), root.size);
        tnet_stop();
    }
}

static void ranges_take_one_round_trip_for_each_link_even_without_lists(void **state)
{
    (void)state;
    for (unsigned links = 1; links <= 2; links++) {
        struct msy_content_root root = chain(links, 24 * MIB);
        const uint64_t starts[] = {root.size - 8, 5, MIB, MIB + 90000};
        const uint32_t *ended = &tnet.nodes[links].ended;
        assert_int_equal(root.levels, 2);
        for (unsigned i = 0; i < 4; i++) {
            read_range(links, root, starts[i], 200000);
            assert_int_equal(tnet_until(ended, i + 1, 60000) / TRIP_MS, links);
        }
        for (uint64_t i = 0; i < 10; i++) {
            read_range(links, root, (3 + 2 * i) * MIB, 1000);
        }
        assert_in_range(tnet_until(ended, 5, 60000) / TRIP_MS, links, links + 1);
        const uint64_t present = tnet_present(links, &root, data);
        assert_in_range(present, 500000, 2 * MIB);
        assert_in_range(tnet_bytes(), 1, links * (present + 50000));
        tnet_run(3000);
        assert_true(tnet_is_idle());
        tnet_stop();
    }
}

static void a_hub_keeps_a_distant_link_full(void **state)
{
    (void)state;
    for (unsigned hub_wants = 0; hub_wants < 2; hub_wants++) {
        struct msy_content_root root = chain(2, 32 * MIB);
        tnet.nodes[0].bytes_per_ms = tnet.nodes[1].bytes_per_ms = 1250;
        tnet_fetch(2 - hub_wants, &root, NULL);
        tnet_fetch(2, &root, NULL);
        assert_in_range(tnet_until(&tnet.nodes[2].completed, 1, 90000), 1,
                        root.size / 1250 + (hub_wants ? 8000 : 3000));
        tnet_stop();
    }
}

static void a_fetch_sees_the_bytes_that_arrive_at_its_hub(void **state)
{
    (void)state;
    struct msy_content_root root = chain(3, 600000);
    struct msy_content_root behind = tnet_add(0, tnet_random(5000), 5000);
    tnet.nodes[0].bytes_per_ms = 6;
    read_range(3, root, 0, 0);
    read_range(3, behind, 0, 0);
    for (uint64_t i = 0, moved_us = 0; i < 6; i++) {
        struct msy_transfer_progress progress;
        tnet_run(15000);
        assert_true(
            msy_transfer_progress(tnet.nodes[3].transfer, TNET_SPACE, behind.id, &progress));
        assert_int_equal(progress.reason, MSY_TRANSFER_PROCEEDING);
        assert_true(progress.moved_us > moved_us);
        moved_us = progress.moved_us;
    }
    tnet.nodes[0].bytes_per_ms = 0;
    tnet_run(40000);
    assert_int_not_equal(tnet_reason(3, &root), MSY_TRANSFER_PROCEEDING);
    tnet_stop();
}

static void two_slow_sources_send_a_content_about_once(void **state)
{
    (void)state;
    for (size_t size = 900000; size < 3 * MIB; size *= 3) {
        struct msy_content_root root = chain(2, size);
        (void)tnet_store(2, data, size);
        tnet.nodes[0].bytes_per_ms = tnet.nodes[2].bytes_per_ms = 50;
        read_range(1, root, 0, 0);
        (void)tnet_until(&tnet.nodes[1].completed, 1, 100000);
        assert_int_equal(tnet_present(1, &root, data), size);
        assert_in_range(tnet_bytes(), size, size * 5 / 4);
        tnet_stop();
    }
}

static void damage(uint8_t message, uint8_t *body, size_t len)
{
    body[len - 1] ^= message == MSY_CONTENT_PIECE;
}

static void an_interrupted_request_continues_and_is_verified(void **state)
{
    (void)state;
    for (unsigned is_damaged = 0; is_damaged < 2; is_damaged++) {
        struct msy_content_root root = chain(1, 900000);
        tnet.nodes[0].bytes_per_ms = 100;
        tnet.nodes[0].tamper = is_damaged ? damage : NULL;
        tnet_fetch(1, &root, NULL);
        tnet_run(8000);
        tnet_disconnect(0, 1);
        tnet.nodes[0].tamper = NULL;
        tnet_connect(0, 1);
        (void)tnet_until(&tnet.nodes[1].completed, 1, 60000);
        assert_int_equal(tnet_present(1, &root, data), root.size);
        assert_true(is_damaged || tnet_bytes() < root.size * 11 / 10);
        assert_int_equal(tnet.nodes[1].to[0].messages[MSY_CONTENT_CORRUPT - MSY_CONTENT_GET], 0);
        tnet_stop();
    }
}

static void each_round_advances_by_about_its_budget(void **state)
{
    (void)state;
    const uint64_t cases[][2] = {{30000, 8000}, {150000, 20000}, {1200000, 100000}};
    for (unsigned i = 0; i < 6; i++) {
        const uint64_t size = cases[i / 2][0], budget = cases[i / 2][1];
        struct msy_content_root root = chain(1, size);
        tnet.latency_ms = 5;
        tnet_fetch(1, &root, NULL);
        for (uint64_t round = 1; tnet.nodes[1].completed == 0; round++) {
            const uint64_t before = tnet.nodes[0].to[1].bytes;
            tnet_budget(i % 2, budget, budget);
            if (i % 2 == 1 && round % 2 == 0) { /* A repeat, while requests are in flight. */
                tnet_run(1);
                tnet_budget(1, budget, budget);
            }
            tnet_run(2000);
            tnet_budget(i % 2, 0, 0);
            assert_in_range(tnet.nodes[0].to[1].bytes - before, 1, budget + 1000);
            assert_in_range(round, 1, size * 8 / 7 / budget + 1);
        }
        assert_int_equal(tnet_present(1, &root, data), size);
        tnet_stop();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_read_takes_one_round_trip_for_each_link),
        cmocka_unit_test(ranges_take_one_round_trip_for_each_link_even_without_lists),
        cmocka_unit_test(a_hub_keeps_a_distant_link_full),
        cmocka_unit_test(a_fetch_sees_the_bytes_that_arrive_at_its_hub),
        cmocka_unit_test(two_slow_sources_send_a_content_about_once),
        cmocka_unit_test(an_interrupted_request_continues_and_is_verified),
        cmocka_unit_test(each_round_advances_by_about_its_budget),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
