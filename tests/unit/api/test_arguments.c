/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that an inapplicable argument is either rejected before anything changes or logs one
 * warning.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_error error;
static char warning[512];
static int warnings;
static meshsync_bytes parts[2];

static void on_log(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    if (strcmp(component, "api") == 0 && level == MESHSYNC_LOG_WARN) {
        (void)snprintf(warning, sizeof warning, "%s", message);
        warnings += 1;
    }
}

static void assert_warned(const char *words)
{
    assert_int_equal(warnings, 1);
    assert_non_null(strstr(warning, words));
    warnings = 0;
}

static meshsync_options logging_options(void)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    options.store_map_bytes = api_options(folder).store_map_bytes;
    options.log = on_log;
    return options;
}

static int setup(void **state)
{
    (void)state;
    api_folder(folder);
    const meshsync_options options = logging_options();
    API_OK(meshsync_node_open(&options, &node, &error));
    space = api_space(node);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    const int unexpected = warnings;
    warnings = 0;
    assert_int_equal(unexpected, 0);
    return 0;
}

static uint64_t changes(void)
{
    meshsync_digest digest = {.size = sizeof digest};
    API_OK(meshsync_space_digest(space, &digest, &error));
    return digest.changes;
}

static void test_options_that_a_reader_ignores(void **state)
{
    static const char *const ignored[][2] = {{"store_bytes_max", "1MiB"},
                                             {"keepalive_ms", "500"},
                                             {"retry_ms_max", "500"},
                                             {"clock_ahead_ms_max", "5"},
                                             {"create", "2"},
                                             {"compression", "4"},
                                             {"send_bytes_per_s", "1MiB"},
                                             {"send_peer_bytes_per_s", "1MiB"},
                                             {"send_burst_bytes", "1MiB"},
                                             {"send_day_bytes", "1MiB"},
                                             {"send_hours", "1"},
                                             {"metered", "1"},
                                             {"syncs_per_day", "24"},
                                             {"exchange", "2"},
                                             {"remember", "0"},
                                             {"history_ms", "5000"}};
    meshsync_options plain = logging_options();
    meshsync_node *reader = NULL;
    (void)state;
    plain.mode = MESHSYNC_MODE_READ;
    for (size_t i = 0; i < sizeof ignored / sizeof ignored[0]; i++) {
        meshsync_options options = plain;
        API_OK(meshsync_options_set(&options, ignored[i][0], ignored[i][1], &error));
        API_OK(meshsync_node_open(&options, &reader, &error));
        assert_warned("MESHSYNC_MODE_READ");
        assert_int_equal(meshsync_node_close(reader), MESHSYNC_OK);
    }
    API_OK(meshsync_node_open(&plain, &reader, &error));
    assert_int_equal(warnings, 0);
    API_OK(meshsync_node_meter(reader, MESHSYNC_METERED_NOTES, &error));
    assert_warned("MESHSYNC_MODE_READ");
    assert_int_equal(meshsync_node_close(reader), MESHSYNC_OK);
}

static void test_a_burst_needs_a_rate(void **state)
{
    meshsync_options options = logging_options();
    (void)state;
    options.send_burst_bytes = 4096;
    for (uint64_t rate = 0; rate <= 1 << 20; rate += 1 << 20) {
        options.send_peer_bytes_per_s = rate;
        assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
        API_OK(meshsync_node_open(&options, &node, &error));
        if (rate == 0) {
            assert_warned("send_burst_bytes");
        }
    }
}

static void test_spaces_and_collections(void **state)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .compactable = 1};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_space *other = NULL;
    (void)state;
    API_OK(meshsync_space_create_with(node, "old", &plan, NULL, &other, &error));
    assert_warned("compactable");
    API_OK(meshsync_collection_create(space, "n", MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX, NULL, 3,
                                      &error));
    assert_warned("merge_version");
    API_OK(meshsync_space_invite(space, 0, ticket, &error));
    assert_int_equal(warnings, 0);
    const uint64_t before = changes();
    const meshsync_invite in_seconds = {.size = sizeof in_seconds, .expires_ms = 4000000000};
    assert_int_equal(meshsync_space_invite(space, 3600000, ticket, &error), MESHSYNC_E_INVALID);
    assert_non_null(strstr(error.message, "not a duration"));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_invite_create(space, &in_seconds, ticket, &error));
    assert_int_equal(changes(), before);
}

static void test_a_guard_percentage_needs_a_key_count(void **state)
{
    meshsync_policy policy = {.size = sizeof policy, .guard_percent = 20, .ttl_ms = 5000};
    const uint64_t before = changes();
    (void)state;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_policy(space, "r", &policy, &error));
    assert_int_equal(changes(), before);
    policy.guard_keys = 5;
    API_OK(meshsync_collection_set_policy(space, "r", &policy, &error));
    policy.guard_keys = 0;
    policy.guard_percent = 10; /* This would have removed the guard instead of tightening it. */
    API_FAILS(MESHSYNC_E_INVALID, meshsync_collection_set_policy(space, "r", &policy, &error));
    API_OK(meshsync_collection_get_policy(space, "r", &policy, &error));
    assert_int_equal(policy.guard_keys, 5);
    policy.guard_keys = 0;
    API_OK(meshsync_collection_set_policy(space, "r", &policy, &error));
}

static meshsync_txn *begin_with_ttl(uint64_t ttl_ms)
{
    meshsync_txn *txn = NULL;
    const meshsync_path path = api_path(parts, "k", NULL);
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_set_ttl(txn, ttl_ms, &error));
    API_OK(meshsync_txn_add(txn, "c", &path, 1, &error));
    API_OK(meshsync_txn_set_add(txn, "t", parts[0], parts[0], &error));
    return txn;
}

static void test_a_time_to_live_needs_a_value(void **state)
{
    const uint64_t before = changes();
    (void)state;
    API_FAILS(MESHSYNC_E_TYPE, meshsync_txn_commit(begin_with_ttl(60000), NULL, NULL, &error));
    assert_int_equal(changes(), before);
    API_OK(meshsync_txn_commit(begin_with_ttl(MESHSYNC_TTL_NONE), NULL, NULL, &error));
    assert_int_equal(warnings, 0);
    for (int i = 0; i < 3; i++) {
        meshsync_txn *txn = begin_with_ttl(60000);
        api_put_in(txn, "k", "v");
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
    assert_warned("do not expire");
}

static void test_parts_of_a_write_that_are_not_used(void **state)
{
    const meshsync_path path = api_path(parts, "k", NULL);
    const meshsync_value untyped = {.integer = 5};
    const meshsync_condition no_kind = {.context = meshsync_bytes_of("seen")};
    const meshsync_commit_options options = {.size = sizeof options, .timeout_ms = 5};
    meshsync_txn *txn = NULL;
    (void)state;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_put(txn, "r", &path, &untyped, NULL, &error));
    assert_warned("set its type");
    API_OK(meshsync_txn_delete(txn, "r", &path, &no_kind, &error));
    assert_warned("context");
    API_OK(meshsync_txn_set_due(txn, 1900000000, &error));
    assert_warned("milliseconds");
    API_OK(meshsync_txn_commit(txn, &options, NULL, &error));
    assert_warned("timeout_ms");
}

static void test_feed_options(void **state)
{
    meshsync_feed_options options = {.size = sizeof options, .from_now = 1, .log = 1};
    meshsync_feed *feed = NULL;
    meshsync_queue *queue = NULL;
    (void)state;
    API_OK(meshsync_queue_open(node, NULL, &options, &queue, &error));
    API_OK(meshsync_queue_open(node, space, &options, &queue, &error));
    assert_int_equal(warnings, 0);
    API_OK(meshsync_feed_open(space, &options, &feed, &error));
    assert_warned("except in a queue");
    options.collection = "r";
    API_OK(meshsync_queue_open(node, NULL, &options, &queue, &error));
    assert_warned("without a space");
    API_OK(meshsync_space_cursor(space, &options.from, &error));
    API_OK(meshsync_queue_open(node, space, &options, &queue, &error));
    assert_warned("from_now");
}

static void test_a_result_without_a_size_is_refused_first(void **state)
{
    const meshsync_path path = api_path(parts, "k", NULL);
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = "r", .paths = &path, .paths_count = 1};
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const meshsync_undo_selection selection = {.size = sizeof selection, .to = version};
    meshsync_token token;
    meshsync_undo_report undone = {.size = 0};
    meshsync_erase_report erased = {.size = 1};
    meshsync_sync_report synced = {.size = 0};
    meshsync_history_change change = {.size = 0};
    meshsync_difference difference = {.size = 0};
    meshsync_history *history = NULL;
    meshsync_diff *diff = NULL;
    (void)state;
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, version);
    api_put(space, "k", "v");
    const uint64_t before = changes();
    API_FAILS(MESHSYNC_E_INVALID, meshsync_undo(space, &selection, &undone, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_erase(space, &erasure, &erased, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_node_sync(node, 0, 0, &synced, &error));
    assert_int_equal(changes(), before);

    API_OK(meshsync_history_open(space, "r", &path, &history, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_history_next(history, &change, &error));
    change.size = sizeof change;
    API_OK(meshsync_history_next(history, &change, &error));
    API_OK(meshsync_diff_open(space, version, NULL, NULL, &diff, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_diff_next(diff, &difference, &error));
    difference.size = sizeof difference;
    API_OK(meshsync_diff_next(diff, &difference, &error));
}

static void test_a_refused_join_keeps_no_address(void **state)
{
    char far_folder[API_PATH_BYTES_MAX];
    char file[API_PATH_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_space *joined = NULL;
    (void)state;
    api_folder(far_folder);
    meshsync_node *far = api_open(far_folder);
    API_OK(meshsync_node_start(far, &error));
    API_OK(meshsync_node_listen(far, "127.0.0.1:0", address, &error));
    API_OK(meshsync_space_invite(api_space(far), 0, text, &error));
    assert_int_equal(meshsync_node_close(far), MESHSYNC_OK);
    api_remove(far_folder);

    /* Both spaces are named "s". */
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_space_join(node, text, NULL, &joined, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    node = NULL;
    api_join(file, folder, "addresses.txt");
    FILE *addresses = fopen(file, "r");
    while (addresses != NULL && fgets(text, sizeof text, addresses) != NULL) {
        assert_null(strstr(text, address));
    }
    assert_true(addresses == NULL || fclose(addresses) == 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_options_that_a_reader_ignores),
        TEST(test_a_burst_needs_a_rate),
        TEST(test_spaces_and_collections),
        TEST(test_a_guard_percentage_needs_a_key_count),
        TEST(test_a_time_to_live_needs_a_value),
        TEST(test_parts_of_a_write_that_are_not_used),
        TEST(test_feed_options),
        TEST(test_a_result_without_a_size_is_refused_first),
        TEST(test_a_refused_join_keeps_no_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
