/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests collections with different retention periods: which history stays readable after
 * compaction, which requests are rejected, and what feeds report.
 */
#include "unit/api/api_kit.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { ROUNDS = 6, HOUR_MS = 3600000 };

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static const char *const names[] = {"audit", "week", "samples", "r"};
static char versions[ROUNDS][2 * MESHSYNC_TOKEN_BYTES_MAX];
static char times[ROUNDS][32];

static void keep(const char *collection, uint64_t history_ms)
{
    const meshsync_policy policy = {.size = sizeof policy, .history_ms = history_ms};
    meshsync_error error = {0};
    API_OK(meshsync_collection_set_policy(space, collection, &policy, &error));
}

static uint64_t now_ms(void)
{
    struct timespec now;
    assert_int_equal(clock_gettime(CLOCK_REALTIME, &now), 0);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Each round writes its number over the key "k" of each collection. */
static void write_round(int64_t round)
{
    const meshsync_value value = meshsync_value_int(round);
    meshsync_error error = {0};
    meshsync_token token;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        API_OK(meshsync_put(space, names[i], meshsync_bytes_of("k"), &value, &token, &error));
    }
    meshsync_token_format(&token, versions[round]);
    const uint64_t ms = now_ms() + 1;
    (void)snprintf(times[round], sizeof times[round], "time:%llu", (unsigned long long)ms);
    while (now_ms() <= ms) {
        api_let_on();
    }
}

static int setup(void **state)
{
    meshsync_error error = {0};
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    for (size_t i = 0; i < 3; i++) {
        API_OK(meshsync_collection_create(space, names[i], MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                          NULL, 0, &error));
    }
    keep("audit", MESHSYNC_HISTORY_ALL);
    keep("week", HOUR_MS);
    keep("samples", MESHSYNC_HISTORY_LIVE);
    for (int64_t round = 0; round < ROUNDS; round++) {
        write_round(round);
    }
    return 0;
}

static int teardown(void **state)
{
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    (void)state;
    API_OK(meshsync_space_verify(space, &report, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

static meshsync_compact_report compact(uint64_t keep_ms)
{
    const meshsync_compact_options options = {.size = sizeof options, .keep_ms = keep_ms};
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    API_OK(meshsync_space_compact(space, &options, &report, &error));
    return report;
}

/* The number at a version; -1: that is forgotten. */
static int64_t read_at(const char *version, const char *collection)
{
    const meshsync_bytes key = meshsync_bytes_of("k");
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open_at(space, version, &snapshot, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, collection, &(meshsync_path){&key, 1}, &entry, &error);
    }
    const int64_t number = status == MESHSYNC_OK ? entry.value.integer : -1;
    meshsync_snapshot_close(snapshot);
    assert_true(status == MESHSYNC_OK ||
                (status == MESHSYNC_E_FORGOTTEN && strstr(error.message, "history only from")));
    return number;
}

static void check_history(const char *collection, bool kept)
{
    for (int64_t round = 0; round < ROUNDS; round++) {
        const int64_t wanted = kept || round == ROUNDS - 1 ? round : -1;
        assert_int_equal(read_at(versions[round], collection), wanted);
        assert_int_equal(read_at(times[round], collection), wanted);
    }
}

static void each_collection_keeps_what_its_policy_says(void **state)
{
    (void)state;
    const meshsync_compact_report report = compact(0);
    assert_int_equal(report.changes, 2 * (ROUNDS - 1));
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_HISTORY);
    assert_string_equal(report.name, "audit");
    check_history("audit", true);
    check_history("week", true);
    check_history("samples", false);
    check_history("r", false);
}

static void a_node_may_keep_more(void **state)
{
    (void)state;
    assert_int_equal(compact(HOUR_MS).changes, 0);
    check_history("samples", true);
}

static void a_floor_catches_up_when_its_policy_changes(void **state)
{
    (void)state;
    (void)compact(0);
    keep("audit", 0);
    assert_int_equal(compact(0).changes, ROUNDS); /* The old values and the old policy. */
    assert_int_equal(read_at(versions[0], "audit"), -1);
    check_history("week", true);
    keep("week", MESHSYNC_HISTORY_LIVE);
    const meshsync_compact_report report = compact(0);
    assert_int_equal(report.changes, ROUNDS);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
}

static void a_commit_stays_for_the_collection_that_keeps_most(void **state)
{
    const meshsync_bytes key = meshsync_bytes_of("k");
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    (void)state;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_delete(txn, "audit", &(meshsync_path){&key, 1}, NULL, &error));
    API_OK(meshsync_txn_delete(txn, "samples", &(meshsync_path){&key, 1}, NULL, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    api_put(space, "last", "change");
    assert_int_equal(compact(0).changes, 2 * (ROUNDS - 1) + 1);
    assert_int_equal(read_at(versions[ROUNDS - 1], "audit"), ROUNDS - 1);
    keep("audit", 0);
    assert_int_equal(compact(0).changes, ROUNDS + 2); /* With the old policy. */
}

static void what_needs_all_collections_is_refused(void **state)
{
    meshsync_diff_options options = {.size = sizeof options};
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = versions[1]};
    meshsync_error error = {0};
    meshsync_diff *diff = NULL;
    meshsync_difference entry = {.size = sizeof entry};
    (void)state;
    (void)compact(0);
    API_FAILS(MESHSYNC_E_FORGOTTEN,
              meshsync_tag_create(space, "v", versions[1], NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_FORGOTTEN, meshsync_undo(space, &selection, NULL, &error));
    API_FAILS(MESHSYNC_E_FORGOTTEN,
              meshsync_diff_open(space, versions[1], versions[3], &options, &diff, &error));
    options.collection = "samples";
    API_FAILS(MESHSYNC_E_FORGOTTEN,
              meshsync_diff_open(space, versions[1], versions[3], &options, &diff, &error));
    options.collection = "audit";
    API_OK(meshsync_diff_open(space, versions[1], versions[3], &options, &diff, &error));
    API_OK(meshsync_diff_next(diff, &entry, &error));
    assert_true(entry.before.integer == 1 && entry.after.integer == 3);
    assert_int_equal(meshsync_diff_next(diff, &entry, &error), MESHSYNC_E_END);
    meshsync_diff_close(diff);
}

static bool is_told_to_read_again(meshsync_feed *feed)
{
    meshsync_event event = {.size = sizeof event};
    bool told = false;
    while (meshsync_feed_next(feed, 0, &event, NULL) == MESHSYNC_OK) {
        told = told || event.type == MESHSYNC_EVENT_OVERFLOW;
    }
    meshsync_feed_close(feed);
    return told;
}

/* The floor of the space stays where it is meanwhile. */
static void a_feed_is_told_when_a_lower_floor_overtakes_it(void **state)
{
    meshsync_error error = {0};
    meshsync_feed *feed = NULL;
    meshsync_event event = {.size = sizeof event};
    (void)state;
    (void)compact(0);
    API_OK(meshsync_feed_open(space, NULL, &feed, &error));
    assert_false(is_told_to_read_again(feed));
    API_OK(meshsync_feed_open(space, NULL, &feed, &error));
    API_OK(meshsync_feed_next(feed, 0, &event, &error));
    keep("week", MESHSYNC_HISTORY_LIVE);
    assert_true(compact(0).changes > 0);
    assert_true(is_told_to_read_again(feed));
}

static void an_earlier_program_leaves_the_history_alone(void **state)
{
    meshsync_policy policy = {.size = offsetof(meshsync_policy, history_ms), .guard_keys = 5};
    meshsync_error error = {0};
    (void)state;
    API_OK(meshsync_collection_set_policy(space, "week", &policy, &error));
    policy.size = sizeof policy;
    API_OK(meshsync_collection_get_policy(space, "week", &policy, &error));
    assert_true(policy.guard_keys == 5 && policy.history_ms == HOUR_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_collection_keeps_what_its_policy_says, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_node_may_keep_more, setup, teardown),
        cmocka_unit_test_setup_teardown(a_floor_catches_up_when_its_policy_changes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_commit_stays_for_the_collection_that_keeps_most, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(what_needs_all_collections_is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(a_feed_is_told_when_a_lower_floor_overtakes_it, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(an_earlier_program_leaves_the_history_alone, setup,
                                        teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
