/* SPDX-License-Identifier: Apache-2.0 */
/* Tests fetching from direct peers, in virtual time: batches, ranges, priorities and budgets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fuzz/transfer_net.h"

static uint8_t *data;

/* Starts connected nodes, of which the first has a random content. */
static struct msy_content_root start(unsigned nodes, size_t size)
{
    tnet_start(nodes, 1);
    tnet_connect_all();
    data = tnet_random(size);
    return tnet_add(0, data, size);
}

static void contents_of_every_shape_arrive_with_little_overhead(void **state)
{
    (void)state;
    static const size_t sizes[] = {129, 32768, 32769, 65537, 300000, MIB, MIB + 1, 24 * MIB};
    start(2, 24 * MIB);
    for (uint32_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        struct msy_content_root root = tnet_add(0, data, sizes[i]);
        uint64_t before = tnet_bytes();
        tnet_run(100);
        tnet_fetch(1, &root, NULL);
        assert_in_range(tnet_until(&tnet.nodes[1].completed, i + 1, 9000), 1,
                        (sizes[i] <= MIB ? 15 : 50) + sizes[i] / TNET_BYTES_PER_MS);
        assert_int_equal(tnet_present(1, &root, data), sizes[i]);
        assert_in_range(tnet_bytes() - before, sizes[i], sizes[i] + sizes[i] / 500 + 400);
    }
    assert_true(tnet_is_idle());
    tnet_stop();
}

static void thousands_of_small_contents_take_one_round_trip(void **state)
{
    (void)state;
    start(2, 8 * KIB);
    tnet.latency_ms = 500;
    for (size_t i = 0; i < 4096; i++) {
        struct msy_content_root root = tnet_add(0, data + i, 500);
        tnet_fetch(1, &root, NULL);
    }
    assert_in_range(tnet_until(&tnet.nodes[1].completed, 4096, 9000), 1000, 1300);
    assert_int_equal(tnet.nodes[1].to[0].messages[0], 1);
    tnet_stop();
}

static void a_node_with_little_memory_fetches_less_at_once(void **state)
{
    (void)state;
    start(2, 8 * KIB);
    uint32_t count = 0;
    tnet.nodes[1].alloc.bytes_max = 4 * MIB;
    for (; msy_transfer_room(tnet.nodes[1].transfer, MSY_TRANSFER_NORMAL) > 0; count++) {
        struct msy_content_root root = tnet_add(0, data + count, 500);
        tnet_fetch(1, &root, NULL);
    }
    tnet_run(1000);
    assert_true(count > 100 && tnet.nodes[1].completed == count);
    tnet_stop();
}

static void a_repeated_chunk_is_sent_once(void **state)
{
    (void)state;
    start(2, 12 * MIB);
    memset(data + 1000, 0, 6 * MIB);
    memset(data + 6 * MIB, 7, 6 * MIB);
    struct msy_content_root root = tnet_add(0, data, 12 * MIB);
    tnet_fetch(1, &root, NULL);
    tnet_run(100);
    assert_int_equal(tnet_present(1, &root, data), root.size);
    assert_in_range(tnet_bytes(), 1000, 3000);
    tnet_stop();
}

static void a_range_fetches_only_its_chunks_and_is_served_to_others(void **state)
{
    (void)state;
    struct msy_content_root root = start(3, 8 * MIB);
    struct msy_transfer_fetch range = {.root = root, .first = 5 * MIB, .count = 100};
    tnet_request(1, range);
    assert_in_range(tnet_until(&tnet.nodes[1].ended, 1, 9000), 1, 60);
    assert_in_range(tnet_present(1, &root, data), 100, MSY_CHUNK_BYTES_MAX);
    tnet_crash(0, 0);
    tnet_fetch(2, &root, NULL);
    tnet_run(300);
    assert_int_equal(tnet_present(2, &root, data), tnet_present(1, &root, data));
    assert_int_equal(tnet_reason(2, &root), MSY_TRANSFER_NO_SOURCE);
    assert_true(tnet_is_idle());
    tnet_stop();
}

static void a_reader_overtakes_requests_that_are_already_open(void **state)
{
    (void)state;
    struct msy_content_root root = start(2, 8 * MIB);
    uint8_t byte = 0;
    tnet_fetch(1, &root, NULL);
    tnet_run(100);
    tnet_request(1, (struct msy_transfer_fetch){.root = root, .first = 7 * MIB, .count = 1});
    tnet_run(110);
    assert_int_equal(msy_cstore_read_raw(tnet.nodes[1].store, &root, 7 * MIB, &byte, 1),
                     MESHSYNC_OK);
    assert_in_range(tnet_until(&tnet.nodes[1].completed, 1, 9000), 1, 700);
    assert_in_range(tnet_bytes(), root.size, root.size + 32 * KIB);
    tnet_stop();
}

static void urgent_and_small_contents_do_not_wait_for_large_ones(void **state)
{
    (void)state;
    struct msy_content_root large = start(2, 8 * MIB);
    struct msy_content_root urgent = tnet_add(0, data + 1, 2 * MIB);
    struct msy_content_root small = tnet_add(0, data, 5000);
    tnet_fetch(1, &large, NULL);
    tnet_run(100);
    tnet_fetch(1, &small, NULL);
    tnet_run(60);
    assert_int_equal(tnet_present(1, &small, data), small.size);
    tnet_request(1, (struct msy_transfer_fetch){.root = urgent, .priority = MSY_TRANSFER_CRITICAL});
    tnet_run(330);
    assert_int_equal(tnet_present(1, &urgent, data + 1), urgent.size);
    tnet_stop();
}

static void outbound_contents_share_a_sync_although_a_caller_waits(void **state)
{
    (void)state;
    for (int is_outbound = 0; is_outbound <= 1; is_outbound++) {
        const struct msy_content_root large = start(2, 8 * MIB);
        const struct msy_content_root small = tnet_add(0, data, 20 * KIB);
        const uint32_t flags = is_outbound ? MSY_CSTORE_OUTBOUND : 0;
        assert_int_equal(msy_cstore_set_flags(tnet.nodes[1].store, &small, flags, 0), MESHSYNC_OK);
        tnet_request(1,
                     (struct msy_transfer_fetch){.root = small, .priority = MSY_TRANSFER_WAITED});
        tnet_fetch(1, &large, NULL);
        tnet_run(150);
        assert_int_equal(tnet_present(1, &small, data), small.size);
        assert_int_equal(tnet.nodes[1].completed, !is_outbound);
        tnet_run(200);
        assert_int_equal(tnet.nodes[1].completed, 1);
        tnet_stop();
    }
}

static void an_idle_sender_keeps_no_buffers_of_messages(void **state)
{
    (void)state;
    const struct msy_content_root root = start(2, 24 * MIB);
    const struct msy_content_root first = tnet_add(0, data, 2 * MIB);
    tnet.nodes[0].bytes_per_ms = 200000;
    tnet_fetch(1, &first, NULL);
    tnet_run(1000);
    const size_t idle_bytes = tnet.nodes[0].alloc.bytes_used;
    tnet_fetch(1, &root, NULL);
    tnet_run(2000);
    assert_int_equal(tnet_present(1, &root, data), root.size);
    assert_in_range(tnet.nodes[0].alloc.bytes_used, 0, idle_bytes + 100 * KIB);
    tnet_stop();
}

static void a_slow_link_has_a_short_queue(void **state)
{
    (void)state;
    struct msy_content_root large = start(2, 2 * MIB);
    struct msy_content_root small = tnet_add(0, data, 1000);
    tnet.nodes[0].bytes_per_ms = 20;
    tnet_fetch(1, &large, NULL);
    tnet_run(20000);
    tnet_request(1, (struct msy_transfer_fetch){.root = small});
    assert_in_range(tnet_until(&tnet.nodes[1].completed, 1, 90000), 1, 2000);
    tnet_stop();
}

static void short_sessions_add_up(void **state)
{
    (void)state;
    for (size_t size = MIB; size <= 2 * MIB; size += MIB) {
        struct msy_content_root root = start(2, size);
        tnet_fetch(1, &root, NULL);
        for (int i = 0; i < 20; i++) {
            tnet_run(60);
            tnet_disconnect(0, 1);
            tnet_connect(0, 1);
        }
        assert_int_equal(tnet_present(1, &root, data), size);
        tnet_stop();
    }
}

static void a_fetch_resumes_after_a_crash(void **state)
{
    (void)state;
    struct msy_content_root root = start(2, 8 * MIB);
    tnet.nodes[0].bytes_per_ms = 500;
    tnet_fetch(1, &root, NULL);
    tnet_run(12000);
    tnet_crash(1, 0);
    tnet_connect(0, 1);
    tnet_fetch(1, &root, NULL);
    tnet_run(12000);
    assert_int_equal(tnet_present(1, &root, data), root.size);
    assert_in_range(tnet_bytes(), root.size, root.size + 2 * MIB);
    tnet_stop();
}

static void several_sources_add_their_bandwidth(void **state)
{
    (void)state;
    struct msy_content_root root = start(4, 16 * MIB);
    struct msy_transfer_progress progress;
    tnet_add(1, data, root.size);
    tnet_add(2, data, root.size);
    tnet_fetch(3, &root, NULL);
    tnet_run(520);
    assert_true(msy_transfer_progress(tnet.nodes[3].transfer, TNET_SPACE, root.id, &progress));
    assert_int_equal(progress.sources, 3);
    assert_int_equal(progress.stored_bytes, tnet_present(3, &root, data));
    assert_in_range(progress.bytes_per_s, 20000000, 30000000);
    assert_in_range(tnet_until(&tnet.nodes[3].completed, 1, 9000), 1, 150);
    assert_in_range(tnet_bytes(), root.size, root.size + 64 * KIB);
    tnet_stop();
}

static void small_contents_are_spread_over_the_peers_that_have_everything(void **state)
{
    (void)state;
    start(3, 100000);
    for (unsigned i = 0; i < 2; i++) {
        msy_transfer_summarize(tnet.nodes[i].transfer, TNET_SPACE,
                               &(struct msy_transfer_summary){.wants_all = true});
    }
    tnet_run(10);
    for (size_t i = 0; i < 400; i++) {
        struct msy_content_root root = tnet_add(0, data + i, 90000);
        tnet_add(1, data + i, 90000);
        tnet_fetch(2, &root, NULL);
    }
    assert_in_range(tnet_until(&tnet.nodes[2].completed, 400, 9000), 1800, 2000);
    tnet_stop();
}

static void a_slow_or_silent_source_does_not_hold_up_a_fetch(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        struct msy_content_root root = start(3, i < 2 ? 100000 : 4 * MIB);
        tnet_add(1, data, root.size);
        tnet.nodes[0].bytes_per_ms = i % 2;
        tnet_request(2, (struct msy_transfer_fetch){
                            .root = root, .priority = MSY_TRANSFER_NORMAL, .has_sender = true});
        assert_in_range(tnet_until(&tnet.nodes[2].completed, 1, 90000), 1, 3000);
        tnet_stop();
    }
}

static void a_stalled_fetch_says_why_and_resumes_at_once(void **state)
{
    (void)state;
    for (size_t size = 5000; size < 4 * MIB; size *= 300) {
        tnet_start(2, 1);
        struct msy_content_root root = tnet_store(0, tnet_random(size), size);
        tnet_use(1, &root);
        tnet_fetch(1, &root, NULL);
        tnet_run(1);
        assert_int_equal(tnet_reason(1, &root), MSY_TRANSFER_NO_PEER);
        tnet_budget(0, 0, 0);
        tnet_connect(0, 1);
        tnet_run(50);
        assert_int_equal(tnet_reason(1, &root), MSY_TRANSFER_PEER_PAUSED);
        tnet_budget(0, UINT64_MAX, UINT64_MAX);
        tnet_run(80);
        assert_string_equal(msy_transfer_reason_text(tnet_reason(1, NULL)),
                            "no connected peer has this file");
        assert_true(tnet_is_idle());
        tnet_use(0, &root);
        assert_in_range(tnet_until(&tnet.nodes[1].completed, 1, 9000), 1,
                        50 + size / TNET_BYTES_PER_MS);
        tnet_stop();
    }
}

static void unavailable_contents_make_room_and_are_recalled(void **state)
{
    (void)state;
    struct msy_content_root root = start(2, 5000);
    struct msy_transfer_fetch fetch = {.root.size = 1000, .priority = MSY_TRANSFER_NORMAL};
    do {
        msy_prng_fill(&tnet.prng, fetch.root.id, sizeof fetch.root.id);
    } while (msy_transfer_fetch(tnet.nodes[1].transfer, TNET_SPACE, &fetch) == MESHSYNC_OK);
    assert_int_equal(msy_transfer_room(tnet.nodes[1].transfer, MSY_TRANSFER_NORMAL), 0);
    tnet_request(1, (struct msy_transfer_fetch){.root = fetch.root});
    tnet_run(500);
    assert_in_range(tnet.nodes[1].evicted, 4096, MSY_TRANSFER_FETCHES_MAX);
    assert_int_equal(tnet_reason(1, &fetch.root), MSY_TRANSFER_NO_SOURCE);
    tnet_fetch(1, &root, NULL);
    assert_in_range(tnet_until(&tnet.nodes[1].completed, 1, 9000), 1, 15);
    assert_int_equal(tnet.nodes[1].retries, 0);
    msy_transfer_gained(tnet.nodes[0].transfer, TNET_SPACE);
    assert_in_range(tnet_until(&tnet.nodes[1].retries, 1, 9000), 1, 15);
    tnet_stop();
}

static void a_metered_node_spends_its_budget_on_small_contents_first(void **state)
{
    (void)state;
    struct msy_content_root large = start(2, 4 * MIB);
    struct msy_content_root small = tnet_add(0, data, 300000);
    tnet_budget(1, 0, 0);
    tnet_fetch(1, &large, NULL);
    tnet_fetch(1, &small, NULL);
    assert_true(tnet_is_idle());
    tnet_budget(1, MIB, 0);
    tnet_run(1000);
    assert_int_equal(tnet_present(1, &small, data), small.size);
    assert_in_range(tnet_bytes(), MIB - MSY_CHUNK_BYTES_MAX, MIB);
    assert_int_equal(tnet_reason(1, &large), MSY_TRANSFER_METERED);
    assert_true(tnet_is_idle());
    tnet_request(1, (struct msy_transfer_fetch){.root = large});
    assert_in_range(tnet_until(&tnet.nodes[1].completed, 2, 9000), 1, 450);
    tnet_stop();
}

static void a_budget_counts_compressed_bytes(void **state)
{
    (void)state;
    start(2, 4 * MIB);
    for (size_t i = 0; i < 4 * MIB; i += 1024) {
        memset(data + i, 0, 900);
    }
    struct msy_content_root root = tnet_add(0, data, 4 * MIB);
    tnet_budget(1, MIB, 0);
    tnet_fetch(1, &root, NULL);
    assert_in_range(tnet_until(&tnet.nodes[1].completed, 1, 9000), 1, 300);
    tnet_stop();
}

static uint64_t bytes_sent_at(uint64_t achieved_mb_per_s, uint64_t link_mb_per_s, uint32_t rivals)
{
    start(2, 16 * MIB);
    for (size_t i = 0; i < 16 * MIB; i += 1024) {
        memset(data + i, 0, 512);
    }
    const struct msy_content_root root = tnet_add(0, data, 16 * MIB);
    tnet.latency_ms = 1;
    tnet.nodes[0].bytes_per_ms = 1000 * achieved_mb_per_s;
    tnet.rivals = rivals;
    tnet.nodes[0].link_bytes_per_s = 1000000 * link_mb_per_s;
    tnet_fetch(1, &root, NULL);
    (void)tnet_until(&tnet.nodes[1].completed, 1, 9000);
    assert_int_equal(tnet_present(1, &root, data), 16 * MIB);
    const uint64_t bytes = tnet_bytes();
    tnet_stop();
    return bytes;
}

static void a_busy_host_does_not_compress_for_a_fast_link(void **state)
{
    (void)state;
    assert_in_range(bytes_sent_at(25, 1000, 3), 12 * MIB, 17 * MIB);
    assert_in_range(bytes_sent_at(60, 60, 3), 8 * MIB, 10 * MIB);
    assert_in_range(bytes_sent_at(25, 1000, 0), 8 * MIB, 9 * MIB); /* A forwarded port. */
}

static void a_metered_source_sends_a_content_over_several_rounds(void **state)
{
    (void)state;
    for (size_t size = MIB; size <= 2 * MIB; size += MIB) {
        struct msy_content_root root = start(2, size);
        tnet_fetch(1, &root, NULL);
        for (uint64_t round = 1; tnet.nodes[1].completed == 0; round++) {
            tnet_budget(0, 0, 400000);
            tnet_run(500);
            assert_in_range(round, 1, 8);
            assert_in_range(tnet.nodes[0].to[1].bytes, 1, round * 401000);
            assert_true(tnet_is_idle());
        }
        tnet_stop();
    }
}

static void cancelling_and_a_full_store_stop_the_sender(void **state)
{
    (void)state;
    struct msy_content_root root = start(2, 8 * MIB);
    tnet_request(1, (struct msy_transfer_fetch){.root = root});
    tnet_run(50);
    msy_transfer_cancel_waited(tnet.nodes[1].transfer, TNET_SPACE, root.id);
    tnet_run(1000);
    assert_in_range(tnet_bytes(), 1, MIB);
    tnet_crash(1, 2 * MIB);
    tnet_connect(0, 1);
    tnet_fetch(1, &root, NULL);
    tnet_run(1000);
    assert_int_equal(tnet.nodes[1].error, MESHSYNC_E_STORE_FULL);
    assert_in_range(tnet_bytes(), 1, 4 * MIB);
    assert_true(tnet_is_idle());
    tnet_stop();
}

static void summaries_are_combined_and_the_last_one_arrives(void **state)
{
    (void)state;
    struct msy_transfer_peer peer;
    start(2, 5000);
    for (uint64_t i = 1; i <= 100; i++) {
        msy_transfer_summarize(tnet.nodes[0].transfer, TNET_SPACE,
                               &(struct msy_transfer_summary){i, 2 * i, true, i == 100, i == 100});
        tnet_run(1);
    }
    tnet_run(500);
    assert_true(msy_transfer_peer(tnet.nodes[1].transfer, TNET_SPACE, 0, &peer));
    assert_true(peer.summary.missing_contents == 100 && peer.summary.missing_bytes == 200 &&
                peer.summary.wants_all && peer.summary.lacks_room && peer.summary.is_blocked);
    assert_false(msy_transfer_peer(tnet.nodes[1].transfer, TNET_SPACE, 1, &peer));
    assert_int_equal(tnet.nodes[0].to[1].messages[MSY_CONTENT_SUMMARY - MSY_CONTENT_GET], 2);
    tnet_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(contents_of_every_shape_arrive_with_little_overhead),
        cmocka_unit_test(thousands_of_small_contents_take_one_round_trip),
        cmocka_unit_test(a_node_with_little_memory_fetches_less_at_once),
        cmocka_unit_test(a_repeated_chunk_is_sent_once),
        cmocka_unit_test(a_range_fetches_only_its_chunks_and_is_served_to_others),
        cmocka_unit_test(a_reader_overtakes_requests_that_are_already_open),
        cmocka_unit_test(urgent_and_small_contents_do_not_wait_for_large_ones),
        cmocka_unit_test(outbound_contents_share_a_sync_although_a_caller_waits),
        cmocka_unit_test(an_idle_sender_keeps_no_buffers_of_messages),
        cmocka_unit_test(a_slow_link_has_a_short_queue),
        cmocka_unit_test(short_sessions_add_up),
        cmocka_unit_test(a_fetch_resumes_after_a_crash),
        cmocka_unit_test(several_sources_add_their_bandwidth),
        cmocka_unit_test(small_contents_are_spread_over_the_peers_that_have_everything),
        cmocka_unit_test(a_slow_or_silent_source_does_not_hold_up_a_fetch),
        cmocka_unit_test(a_stalled_fetch_says_why_and_resumes_at_once),
        cmocka_unit_test(unavailable_contents_make_room_and_are_recalled),
        cmocka_unit_test(a_metered_node_spends_its_budget_on_small_contents_first),
        cmocka_unit_test(a_busy_host_does_not_compress_for_a_fast_link),
        cmocka_unit_test(a_budget_counts_compressed_bytes),
        cmocka_unit_test(a_metered_source_sends_a_content_over_several_rounds),
        cmocka_unit_test(cancelling_and_a_full_store_stop_the_sender),
        cmocka_unit_test(summaries_are_combined_and_the_last_one_arrives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
