/* SPDX-License-Identifier: Apache-2.0 */
/* Tests transfers among many nodes, in virtual time: swarms, hubs, cycles and random faults. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuzz/transfer_net.h"
#include "tries.h"

static void twenty_nodes_share_the_work_of_one_seed(void **state)
{
    (void)state;
    const size_t size = 24 * MIB;
    tnet_start(21, 1);
    tnet_connect_all();
    uint8_t *data = tnet_random(size);
    struct msy_content_root root = tnet_add(0, data, size);
    uint64_t ms = 0;
    for (unsigned i = 1; i <= 20; i++) {
        tnet_fetch(i, &root, NULL);
    }
    for (unsigned i = 1; i <= 20; i++) {
        ms += tnet_until(&tnet.nodes[i].completed, 1, 60000);
    }
    print_message("%.2f copy times\n", (double)ms * TNET_BYTES_PER_MS / (double)size);
    assert_in_range(ms, 1, size / TNET_BYTES_PER_MS * 14 / 10);
    assert_in_range(tnet_bytes(), 20 * size, 21 * size);
    assert_int_equal(tnet_present(20, &root, data), size);
    tnet_stop();
}

static void nodes_also_share_the_work_of_many_contents(void **state)
{
    (void)state;
    const struct msy_transfer_summary summary = {8, 16 * MIB, true, false, false};
    uint64_t ms = 0;
    tnet_start(7, 1);
    tnet_connect_all();
    for (unsigned content = 0; content < 8; content++) {
        struct msy_content_root root = tnet_add(0, tnet_random(2 * MIB), 2 * MIB);
        for (unsigned i = 1; i < 7; i++) {
            msy_transfer_summarize(tnet.nodes[i].transfer, TNET_SPACE, &summary);
            tnet_fetch(i, &root, NULL);
        }
    }
    for (unsigned i = 1; i < 7; i++) {
        ms += tnet_until(&tnet.nodes[i].completed, 8, 60000);
    }
    assert_in_range(ms, 1, 16 * MIB / TNET_BYTES_PER_MS * 15 / 10);
    tnet_stop();
}

/* All nodes but the seed fetch the same contents. Returns the time, in tenths of a copy time. */
static uint64_t spread_small_contents(uint32_t count, size_t size)
{
    const uint64_t start_ms = tnet.now_ms;
    for (uint32_t left = 1, added = 0; left > 0; tnet_run(20)) {
        for (; tnet.now_ms > start_ms && added < count; added++) {
            struct msy_content_root root = tnet_add(0, tnet_random(size), size);
            for (unsigned i = 1; i < tnet.count; i++) {
                tnet_fetch(i, &root, NULL);
            }
        }
        left = 0;
        for (unsigned i = 0; i < tnet.count; i++) {
            uint32_t missing = i == 0 ? 0 : count - tnet.nodes[i].completed;
            const struct msy_transfer_summary summary = {missing, missing * size, true, false,
                                                         false};
            msy_transfer_summarize(tnet.nodes[i].transfer, TNET_SPACE, &summary);
            left += missing;
        }
        assert_in_range(tnet.now_ms - start_ms, 0, 60000);
    }
    const uint64_t tenths =
        (tnet.now_ms - start_ms) * tnet.nodes[0].bytes_per_ms * 10 / (count * size);
    print_message("%.1f copy times\n", (double)tenths / 10);
    tnet_stop();
    return tenths;
}

static void nodes_divide_small_contents_and_outlast_useless_rivals(void **state)
{
    (void)state;
    tnet_start(9, 1);
    tnet_connect_all();
    assert_in_range(spread_small_contents(1000, 16 * KIB), 10, 16);
    /* Node 2 is slow, refuses, or depends on node 1. */
    for (unsigned flaw = 0; flaw < 3; flaw++) {
        tnet_start(3, 1);
        tnet_connect_all();
        tnet.nodes[2].bytes_per_ms /= flaw == 0 ? 50 : 1;
        tnet.nodes[2].forwards = flaw != 1;
        if (flaw == 2) {
            tnet_disconnect(0, 2);
        }
        assert_in_range(spread_small_contents(500, 16 * KIB), 10, 35);
    }
}

static void chain(unsigned count)
{
    tnet_start(count, 1);
    for (unsigned i = 1; i < count; i++) {
        tnet_connect(i - 1, i);
    }
}

static void three_hubs_pass_chunks_on_as_they_arrive(void **state)
{
    (void)state;
    chain(6);
    uint8_t *data = tnet_random(8 * MIB);
    struct msy_content_root root = tnet_add(0, data, 8 * MIB);
    tnet_fetch(5, &root, NULL);
    tnet_run(500);
    assert_int_equal(tnet_reason(5, &root), MSY_TRANSFER_NO_SOURCE);
    tnet_fetch(4, &root, NULL);
    assert_in_range(tnet_until(&tnet.nodes[5].completed, 1, 9000), 1,
                    2 * root.size / TNET_BYTES_PER_MS);
    assert_int_equal(tnet_present(5, &root, data), root.size);
    tnet_stop();
}

static void a_hub_fetches_a_range_once_for_all_requesters(void **state)
{
    (void)state;
    tnet_start(5, 1);
    uint8_t *data = tnet_random(4 * MIB);
    struct msy_content_root root = tnet_add(0, data, 4 * MIB);
    tnet_connect(0, 1);
    for (unsigned i = 2; i < 5; i++) {
        tnet_connect(1, i);
        tnet_request(i, (struct msy_transfer_fetch){.root = root, .first = MIB, .count = MIB});
    }
    tnet_run(600);
    for (unsigned i = 2; i < 5; i++) {
        assert_in_range(tnet_present(i, &root, data), MIB, MIB + 2 * MSY_CHUNK_BYTES_MAX);
    }
    assert_in_range(tnet.nodes[0].to[1].bytes, MIB, MIB + 2 * MSY_CHUNK_BYTES_MAX);
    tnet_stop();
}

static void a_hub_forwards_small_contents_in_batches_if_it_may(void **state)
{
    (void)state;
    for (unsigned may = 0; may < 2; may++) {
        chain(3);
        tnet.nodes[1].forwards = may != 0;
        for (size_t i = 0; i < 1000; i++) {
            struct msy_content_root root = tnet_add(0, tnet_random(200), 200);
            tnet_fetch(2, &root, NULL);
        }
        tnet_run(150);
        assert_int_equal(tnet.nodes[2].completed, may * 1000);
        tnet_stop();
    }
}

static void a_cycle_gives_up_when_its_source_leaves_and_resumes_when_it_returns(void **state)
{
    (void)state;
    for (unsigned first = 1; first <= 4; first++) {
        chain(5);
        tnet_connect(4, 1);
        uint8_t *data = tnet_random(3 * MIB);
        struct msy_content_root root = tnet_add(0, data, 3 * MIB);
        for (unsigned i = first; i < 5; i++) {
            tnet_fetch(i, &root, NULL);
        }
        tnet_run(200);
        tnet_disconnect(0, 1);
        tnet_run(3000);
        assert_int_equal(tnet_reason(4, &root), MSY_TRANSFER_NO_SOURCE);
        assert_true(tnet_is_idle());
        tnet_connect(0, 2);
        assert_in_range(tnet_until(&tnet.nodes[4].completed, 1, 9000), 1, 1000);
        tnet_stop();
    }
}

static void a_futile_search_of_a_full_mesh_ends_quickly(void **state)
{
    (void)state;
    struct msy_content_root root = {.size = 5 * MIB, .levels = 1};
    tnet_start(20, 1);
    tnet_connect_all();
    for (unsigned i = 0; i < 20; i++) {
        tnet_use(i, &root);
    }
    tnet_fetch(0, &root, NULL);
    tnet_run(400);
    assert_int_equal(tnet_reason(0, &root), MSY_TRANSFER_NO_SOURCE);
    assert_true(tnet_is_idle());
    assert_in_range(tnet_bytes(), 1, 20 * 19 * 1000);
    tnet_stop();
}

enum { NODES = 5, CONTENTS = 5 };
struct schedule {
    uint8_t *data[CONTENTS];
    struct msy_content_root roots[CONTENTS];
    bool wanted[NODES][CONTENTS];
    const struct msy_content_root *bases[NODES]; /* NULL for a random one each time. */
};

static unsigned below(uint64_t bound)
{
    return (unsigned)msy_prng_below(&tnet.prng, bound);
}

static void random_step(struct schedule *schedule, bool fails_memory)
{
    const unsigned node = below(NODES), other = below(NODES), content = below(CONTENTS);
    const struct msy_content_root *root = &schedule->roots[content];
    struct msy_transfer_fetch range = {.root = *root, .first = below(root->size)};
    switch (below(16)) {
    case 0: tnet_disconnect(node, other); break;
    case 1:
        tnet_crash(node, 0);
        memset(schedule->wanted[node], 0, sizeof schedule->wanted[node]);
        break;
    case 2:
        msy_transfer_cancel(tnet.nodes[node].transfer, TNET_SPACE, root->id);
        schedule->wanted[node][content] = false;
        break;
    case 3: msy_transfer_cancel_waited(tnet.nodes[node].transfer, TNET_SPACE, root->id); break;
    case 4: tnet_budget(node, other * (100 * KIB), content * (100 * KIB)); break;
    case 5: tnet.nodes[node].bytes_per_ms = UINT64_C(1000) * other * other; break;
    case 6: tnet.nodes[node].alloc.fail_at = fails_memory ? below(30) : 0; break;
    case 7:
        range.count = 1 + below(MIB);
        tnet_request(node, range);
        break;
    case 8:
    case 9:
    case 10:
        tnet_fetch(node, root,
                   schedule->bases[node] != NULL ? schedule->bases[node]
                                                 : &schedule->roots[below(CONTENTS)]);
        schedule->wanted[node][content] = true;
        break;
    case 11:
    case 12: tnet_connect(node, other); break;
    default: tnet_run(below(below(20) == 0 ? 50000 : 40)); break;
    }
}

/* Connects the nodes in a line at least, and repeats only fetches whose failure was reported. */
static void heal(const struct schedule *schedule)
{
    for (unsigned i = 0; i < NODES; i++) {
        tnet.nodes[i].alloc.fail_at = 0;
        tnet.nodes[i].bytes_per_ms = TNET_BYTES_PER_MS;
        tnet_budget(i, UINT64_MAX, UINT64_MAX);
    }
    tnet_run(2);
    for (unsigned i = 0; i < NODES; i++) {
        tnet_connect(i, i > 0 ? i - 1 : 0);
        for (unsigned c = 0; c < CONTENTS; c++) {
            if (tnet.nodes[i].failed > 0 && schedule->wanted[i][c]) {
                tnet_fetch(i, &schedule->roots[c], NULL);
            }
        }
    }
}

/* One node gets the large versions, and most get a base. With some seeds, one has no LINKS. */
static void offer_patches(struct schedule *schedule)
{
    const unsigned without = below(2 * NODES), sender = below(NODES);
    for (unsigned c = 2; c < CONTENTS; c++) {
        tnet_add(sender, schedule->data[c], schedule->roots[c].size);
    }
    for (unsigned i = 0; i < NODES; i++) {
        const unsigned base = 2 + below(2);
        tnet.nodes[i].has_links = i != without;
        if (below(4) > 0) {
            tnet_add(i, schedule->data[base], schedule->roots[base].size);
            schedule->bases[i] = &schedule->roots[base];
        }
    }
}

static void run_schedule(uint64_t seed, bool has_patches)
{
    static const size_t sizes[CONTENTS] = {5000, 100000, 400000, 1100000, 1300000};
    struct schedule schedule = {0};
    const bool fails_memory = seed % 2 == 1;
    tnet_start(NODES, seed);
    for (unsigned i = 0; i < seed % (NODES + 2) && i < NODES; i++) {
        msy_transfer_summarize(tnet.nodes[i].transfer, TNET_SPACE,
                               &(struct msy_transfer_summary){0});
    }
    for (unsigned c = 0; c < CONTENTS; c++) {
        schedule.data[c] = tnet_random(sizes[c]);
        if (c > 0) {
            memcpy(schedule.data[c] + below(1000), schedule.data[c - 1], sizes[c - 1]);
        }
        schedule.roots[c] = tnet_add(below(NODES), schedule.data[c], sizes[c]);
    }
    if (has_patches) {
        offer_patches(&schedule);
    }
    for (unsigned steps = 10 + below(150); steps > 0; steps--) {
        random_step(&schedule, fails_memory);
    }
    heal(&schedule);
    tnet_run(10000);
    for (unsigned i = 0; i < NODES * CONTENTS; i++) {
        const unsigned node = i / CONTENTS, c = i % CONTENTS;
        uint64_t present = tnet_present(node, &schedule.roots[c], schedule.data[c]);
        if ((schedule.wanted[node][c] && present < sizes[c]) ||
            (!fails_memory && tnet.nodes[node].closes + tnet.nodes[node].failed > 0)) {
            fail_msg("seed %llu: node %u, content %u", (unsigned long long)seed, node, c);
        }
    }
    assert_true(tnet_is_idle());
    tnet_stop();
}

static void every_fetch_completes_once_the_faults_end(void **state)
{
    (void)state;
    uint64_t count = number_of("MESHSYNC_SCHEDULES", 10000) / 100;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        run_schedule(number_of("MESHSYNC_SEED", 1) + i, false);
    }
}

static void every_fetch_completes_with_patches_too(void **state)
{
    (void)state;
    uint64_t count = number_of("MESHSYNC_SCHEDULES", 10000) / 1000;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        run_schedule(number_of("MESHSYNC_SEED", 1) + i, true);
    }
}

/* Each hub waits for the other, and one holds a request of which it has offered a part. */
static void a_held_request_does_not_keep_a_cycle_alive(void **state)
{
    (void)state;
    run_schedule(20260304, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(twenty_nodes_share_the_work_of_one_seed),
        cmocka_unit_test(nodes_also_share_the_work_of_many_contents),
        cmocka_unit_test(nodes_divide_small_contents_and_outlast_useless_rivals),
        cmocka_unit_test(three_hubs_pass_chunks_on_as_they_arrive),
        cmocka_unit_test(a_hub_fetches_a_range_once_for_all_requesters),
        cmocka_unit_test(a_hub_forwards_small_contents_in_batches_if_it_may),
        cmocka_unit_test(a_cycle_gives_up_when_its_source_leaves_and_resumes_when_it_returns),
        cmocka_unit_test(a_futile_search_of_a_full_mesh_ends_quickly),
        cmocka_unit_test(every_fetch_completes_once_the_faults_end),
        cmocka_unit_test(every_fetch_completes_with_patches_too),
        cmocka_unit_test(a_held_request_does_not_keep_a_cycle_alive),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
