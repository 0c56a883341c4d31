/* SPDX-License-Identifier: Apache-2.0 */
/* A metered node times its sync rounds by its backlog and keeps to its budget, and a node reports
 * its rates and unusual activity. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>
#include <meshsync/sim.h>

#define OK(call) assert_int_equal((call), MESHSYNC_OK)

enum { HUB, VAN, MINUTE_MS = 60000, PER_DAY = 48 };

static int begin(void **state)
{
    const meshsync_sim_collection notes = {"notes", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_sim *sim = NULL;
    meshsync_sim_options_init(&options, sizeof options);
    options.nodes_count = 2;
    OK(meshsync_sim_new(&options, &sim, NULL));
    OK(meshsync_sim_begin(sim, &notes, 1, NULL));
    OK(meshsync_sim_meter(sim, VAN, MESHSYNC_METERED_NOTES, 0));
    OK(meshsync_sim_sample(sim, VAN, PER_DAY, 0));
    *state = sim;
    return 0;
}

static int end(void **state)
{
    meshsync_sim_free(*state);
    return 0;
}

static meshsync_node *van(meshsync_sim *sim)
{
    meshsync_node *node = NULL;
    OK(meshsync_sim_node(sim, VAN, &node, NULL));
    return node;
}

static meshsync_outlook after(meshsync_sim *sim, uint64_t minutes)
{
    meshsync_outlook outlook = {.size = sizeof outlook};
    OK(meshsync_sim_run_for(sim, minutes * MINUTE_MS));
    OK(meshsync_node_outlook(van(sim), &outlook, NULL));
    return outlook;
}

static void put(meshsync_sim *sim, uint32_t node, int count)
{
    const meshsync_value value = meshsync_value_string("a value");
    for (int i = 0; i < count; i++) {
        OK(meshsync_sim_put(sim, node, "notes", "key", &value));
        OK(meshsync_sim_run_for(sim, 50));
    }
}

static void an_idle_node_never_syncs(void **state)
{
    meshsync_sim *sim = *state;
    assert_true(isnan(after(sim, 1).trends[MESHSYNC_SERIES_CHANGES_IN].week_mean));
    const meshsync_outlook idle = after(sim, 13 * 60);
    assert_int_equal(idle.timed_syncs, 0);
    assert_int_equal(idle.syncs_available, PER_DAY / 2);
    put(sim, HUB, 1);
    assert_int_equal(after(sim, 1).backlog_changes, 0);
    assert_int_equal(after(sim, 60).timed_syncs, 1);
    assert_int_equal(meshsync_sim_sample(sim, VAN, 3, 0), MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_sim_sample(sim, VAN, 1441, 0), MESHSYNC_E_INVALID);
}

static void a_burst_syncs_early(void **state)
{
    meshsync_sim *sim = *state;
    for (int i = 0; i < 60; i++) {
        put(sim, VAN, 1);
        (void)after(sim, 5);
    }
    for (uint32_t writer = HUB; writer <= VAN; writer++) {
        for (int i = 0; after(sim, 1).backlog_changes > 0; i++) {
            assert_true(i < 12 * 60);
        }
        put(sim, writer, 1);
        assert_int_equal(after(sim, 10).backlog_changes, 1);
        assert_int_equal(after(sim, 0).caught_up_ms, MESHSYNC_OUTLOOK_NEVER);
        put(sim, writer, writer == HUB ? 100 : 300);
        assert_int_equal(after(sim, 5).backlog_changes, 0);
    }
}

static void restarts_and_clock_jumps_create_no_tokens(void **state)
{
    meshsync_sim *sim = *state;
    put(sim, VAN, 1);
    assert_int_equal(after(sim, 1).timed_syncs, 1);
    put(sim, VAN, 100);
    for (int i = 0; i < 4; i++) {
        const int64_t jump_ms = (int64_t)MINUTE_MS * 60 * 24 * 30;
        OK(meshsync_sim_crash(sim, VAN, i < 2 ? MESHSYNC_SIM_KILL : MESHSYNC_SIM_POWER));
        OK(meshsync_sim_clock_jump(sim, VAN, i % 2 == 0 ? jump_ms : -jump_ms));
        OK(meshsync_sim_restart(sim, VAN, NULL));
        (void)after(sim, 1);
        OK(meshsync_sim_clock_jump(sim, VAN, i % 2 == 0 ? -jump_ms : jump_ms));
        const meshsync_outlook outlook = after(sim, 5);
        assert_int_equal(outlook.timed_syncs + outlook.syncs_available, 0);
        assert_true(outlook.backlog_changes >= 100);
    }
    assert_int_equal(after(sim, 12).backlog_changes, 0); /* The runs add up to an interval. */
}

static void no_token_is_spent_without_a_peer_or_metering(void **state)
{
    meshsync_sim *sim = *state;
    OK(meshsync_sim_crash(sim, HUB, MESHSYNC_SIM_KILL));
    (void)after(sim, 1);
    put(sim, VAN, 50);
    assert_int_equal(after(sim, 60).backlog_changes, MESHSYNC_OUTLOOK_UNKNOWN);
    OK(meshsync_sim_meter(sim, VAN, MESHSYNC_METERED_NOT, 0));
    OK(meshsync_sim_restart(sim, HUB, NULL));
    assert_int_equal(after(sim, 5).backlog_changes, 0);
    assert_int_equal(after(sim, 0).timed_syncs, 0);
}

static void a_budget_spreads_a_backlog_over_rounds(void **state)
{
    meshsync_sim *sim = *state;
    OK(meshsync_sim_sample(sim, VAN, 1440, 1000));
    put(sim, VAN, 150);
    assert_in_range(after(sim, 1).backlog_changes, 1, 149);
    assert_int_equal(after(sim, 60).backlog_changes, 0);
    assert_in_range(after(sim, 0).timed_syncs, 3, 62);
}

static int events(meshsync_queue *queue, const char *start)
{
    meshsync_event event;
    int count = 0;
    while (meshsync_queue_next(queue, 0, &event, NULL) == MESHSYNC_OK) {
        count += event.type == MESHSYNC_EVENT_UNUSUAL &&
                 strncmp((const char *)event.value.bytes.data, start, strlen(start)) == 0;
    }
    return count;
}

static void unusual_activity_is_reported_once(void **state)
{
    meshsync_sim *sim = *state;
    meshsync_queue *queue = NULL;
    OK(meshsync_queue_open(van(sim), NULL, NULL, &queue, NULL));
    (void)after(sim, 61);
    put(sim, VAN, 10);
    (void)after(sim, 24 * 60);
    put(sim, VAN, 10);
    (void)after(sim, 70);
    assert_int_equal(events(queue, "changes_local"), 0);
    put(sim, VAN, 60);
    const meshsync_trend trend = after(sim, 5).trends[MESHSYNC_SERIES_CHANGES_LOCAL];
    assert_int_equal(events(queue, "changes_local 12/min, weekly range 0 to 2.00"), 1);
    assert_float_equal(trend.hour_mean, 1, 0.05);
    put(sim, VAN, 120);
    const uint64_t sampled_ms = after(sim, 5).sampled_ms;
    assert_int_equal(events(queue, "changes_local"), 0);

    OK(meshsync_sim_crash(sim, VAN, MESHSYNC_SIM_KILL));
    OK(meshsync_sim_run_for(sim, 70 * MINUTE_MS));
    OK(meshsync_sim_restart(sim, VAN, NULL));
    const meshsync_outlook later = after(sim, 1);
    assert_int_equal(later.sampled_ms, sampled_ms);
    assert_true(isnan(later.trends[MESHSYNC_SERIES_CHANGES_LOCAL].hour_mean));
    assert_int_equal(later.trends[MESHSYNC_SERIES_CHANGES_LOCAL].unusual_since_ms,
                     trend.unusual_since_ms);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)
    const struct CMUnitTest tests[] = {
        CASE(an_idle_node_never_syncs),
        CASE(a_burst_syncs_early),
        CASE(restarts_and_clock_jumps_create_no_tokens),
        CASE(no_token_is_spent_without_a_peer_or_metering),
        CASE(a_budget_spreads_a_backlog_over_rounds),
        CASE(unusual_activity_is_reported_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
