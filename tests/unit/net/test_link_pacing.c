/* SPDX-License-Identifier: Apache-2.0 */
/* Tests on a modelled link that pacing drains its own queue, and yields little to other delays. */
#include "unit/api/api_kit.h"

#include "net/link_pacing.h"

enum { RUN_MS = 20000, QUEUE_MS = 50 };

struct path {
    uint64_t bytes_per_ms, rtt_us, foreign_us, jitter_us;
    struct msy_pacing pacing;
    struct msy_pacing_sample sample;
    uint64_t queue_bytes, used_percent, mean_queue_us;
};

/* Without a limit, the sender keeps the queue full. */
static void run(struct path *path)
{
    struct msy_pacing_sample *sample = &path->sample;
    const uint64_t before = sample->acked_bytes, full = QUEUE_MS * path->bytes_per_ms;
    uint64_t total_us = 0, random = 1;
    for (int i = 0; i < RUN_MS; i++) {
        uint64_t queue = path->queue_bytes + path->pacing.limit / 1000;
        queue = path->pacing.limit == 0 || queue > full ? full : queue;
        const uint64_t sent = queue < path->bytes_per_ms ? queue : path->bytes_per_ms;
        const uint64_t queue_us = (queue - sent) * 1000 / path->bytes_per_ms;
        random = random * 48271 % 2147483647;
        path->queue_bytes = queue - sent;
        total_us += queue_us;
        sample->acked_bytes += sent;
        sample->rtt_min_us = path->rtt_us;
        sample->rtt_us =
            path->rtt_us + queue_us + path->foreign_us + random % (path->jitter_us + 1);
        path->pacing.was_full = true;
        if (++sample->now_ms >= path->pacing.next_ms) {
            msy_pacing_adjust(&path->pacing, sample);
        }
    }
    path->used_percent = (sample->acked_bytes - before) * 100 / RUN_MS / path->bytes_per_ms;
    path->mean_queue_us = total_us / RUN_MS;
}

static void test_the_queue_drains_as_the_capacity_changes(void **state)
{
    const uint64_t capacities[] = {12500, 2500, 30000};
    (void)state;
    for (uint64_t rtt_us = 200; rtt_us <= 20000; rtt_us *= 10) {
        struct path path = {.rtt_us = rtt_us};
        for (size_t i = 0; i < 3; i++) {
            path.bytes_per_ms = capacities[i];
            run(&path);
            assert_in_range(path.used_percent, 80, 100);
            run(&path);
            assert_in_range(path.used_percent, 92, 100);
            assert_in_range(path.mean_queue_us, 0, 2000);
        }
    }
}

static void test_other_delays_cost_little_throughput(void **state)
{
    (void)state;
    for (uint64_t us = 500; us < 200000; us += us / 4) {
        struct path busy = {.bytes_per_ms = 12500, .rtt_us = 2000, .foreign_us = us};
        struct path radio = {.bytes_per_ms = 12500, .rtt_us = 2000, .jitter_us = us};
        run(&busy);
        run(&radio);
        assert_in_range(busy.used_percent, 90, 100);
        assert_in_range(radio.used_percent, 85, 100);
    }
}

static void test_an_overstated_rate_is_corrected(void **state)
{
    struct path path = {.bytes_per_ms = 12500, .rtt_us = 20000, .pacing.rate = 20000000};
    (void)state;
    run(&path);
    assert_in_range(path.mean_queue_us, 0, 4000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_queue_drains_as_the_capacity_changes),
        cmocka_unit_test(test_other_delays_cost_little_throughput),
        cmocka_unit_test(test_an_overstated_rate_is_corrected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
