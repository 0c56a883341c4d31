/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the compaction API: how much history can be discarded, which devices block the rest, and
 * which requests are rejected.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

enum { WRITES = 50, DAY_MS = 24 * 60 * 60 * 1000 };

struct one {
    char folder[API_PATH_BYTES_MAX];
    meshsync_node *node;
    meshsync_space *space;
};

static int one_open(void **state)
{
    static struct one one;
    api_folder(one.folder);
    one.node = api_open(one.folder);
    one.space = api_space(one.node);
    *state = &one;
    return 0;
}

static int one_close(void **state)
{
    struct one *one = *state;
    assert_int_equal(meshsync_node_close(one->node), MESHSYNC_OK);
    api_remove(one->folder);
    return 0;
}

/* One key, written over and over. */
static void write_over(meshsync_space *space, int times)
{
    char value[16];
    for (int i = 0; i < times; i++) {
        (void)snprintf(value, sizeof value, "%d", i);
        api_put(space, "k", value);
    }
}

static meshsync_compact_report compact(meshsync_space *space, uint64_t keep_ms, int32_t dry_run)
{
    const meshsync_compact_options options = {
        .size = sizeof options, .keep_ms = keep_ms, .dry_run = dry_run};
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    API_OK(meshsync_space_compact(space, &options, &report, &error));
    return report;
}

/* What "r" has at "k" at a version. */
static void expect_at(meshsync_space *space, const char *version, const char *value)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const meshsync_bytes part = meshsync_bytes_of("k");
    const meshsync_path path = {&part, 1};
    API_OK(meshsync_snapshot_open_at(space, version, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
    assert_int_equal(entry.value.bytes.len, strlen(value));
    assert_memory_equal(entry.value.bytes.data, value, strlen(value));
    meshsync_snapshot_close(snapshot);
}

static void version_now(meshsync_space *space, char *version)
{
    meshsync_error error = {0};
    meshsync_token token;
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, version);
}

static void expect_sound(meshsync_space *space)
{
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    API_OK(meshsync_space_verify(space, &report, &error));
}

static void pause_ms(long ms)
{
    const struct timespec pause = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    (void)nanosleep(&pause, NULL);
}

static void test_a_dry_run_says_what_holds(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    write_over(one->space, WRITES);
    meshsync_compact_report report = compact(one->space, 0, 1);
    assert_true(report.looked_at >= WRITES);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
    assert_int_equal(report.changes, 0);
    assert_int_equal(report.readable_ms, 0);

    report = compact(one->space, DAY_MS, 1); /* All was written today. */
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_HISTORY);
    assert_int_equal(report.looked_at, 0);
    assert_true(report.held_ms > 0);

    API_OK(meshsync_tag_create(one->space, "v1", NULL, NULL, NULL, &error));
    write_over(one->space, WRITES);
    report = compact(one->space, 0, 1);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
    assert_true(report.looked_at >= 2 * WRITES);
}

/* What lives is as before, what was written over is gone, and a tag reads as it did. */
static void test_forgets_what_was_written_over(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    char value[64];
    write_over(one->space, 2 * WRITES);
    API_OK(meshsync_tag_create(one->space, "v1", NULL, NULL, NULL, &error));
    api_put(one->space, "k", "last");
    meshsync_digest before = {.size = sizeof before};
    meshsync_digest after = {.size = sizeof after};
    API_OK(meshsync_space_digest(one->space, &before, &error));

    meshsync_compact_report report = compact(one->space, 0, 0);
    assert_in_range(report.changes, 2 * WRITES - 5, 2 * WRITES);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
    assert_true(report.readable_ms > 0);
    meshsync_space_info info = {.size = sizeof info};
    API_OK(meshsync_space_get_info(one->space, &info, &error));
    assert_int_equal(info.readable_ms, report.readable_ms);
    assert_int_equal(compact(one->space, 0, 0).changes, 0);

    API_OK(meshsync_space_digest(one->space, &after, &error));
    assert_memory_equal(before.digest, after.digest, sizeof after.digest);
    assert_int_equal(before.entries, after.entries);
    api_get(one->space, "k", value);
    assert_string_equal(value, "last");
    expect_at(one->space, "v1", "99");
    expect_sound(one->space);
    api_put(one->space, "k", "later");
    expect_at(one->space, "v1", "99");
    expect_sound(one->space);
}

/* Versions of the time that is kept can all be read. */
static void test_keeps_a_span_of_history(void **state)
{
    struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    write_over(one->space, WRITES);
    pause_ms(1200);
    write_over(one->space, 5);
    version_now(one->space, version);
    write_over(one->space, WRITES);
    const meshsync_compact_report report = compact(one->space, 1000, 0);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_HISTORY);
    assert_in_range(report.changes, WRITES - 5, WRITES);
    expect_at(one->space, version, "4");
    expect_sound(one->space);
}

/* A started node that has the option does it by itself. */
static void test_a_node_forgets_by_itself(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_options options = api_options(one->folder);
    meshsync_space_info info = {.size = sizeof info};
    write_over(one->space, WRITES);
    assert_int_equal(meshsync_node_close(one->node), MESHSYNC_OK);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_options_set(&options, "history_ms", "10", &error));
    API_OK(meshsync_options_set(&options, "history_ms", "1000", &error));
    API_OK(meshsync_node_open(&options, &one->node, &error));
    API_OK(meshsync_node_start(one->node, &error));
    API_OK(meshsync_space_find(one->node, "s", &one->space, &error));
    for (int i = 0; i < API_WAIT_MS / 10 && info.readable_ms == 0; i++) {
        pause_ms(10);
        API_OK(meshsync_space_get_info(one->space, &info, &error));
    }
    assert_true(info.readable_ms > 0);
    expect_sound(one->space);
}

static void test_what_is_refused(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_compact_options options = {.size = sizeof options, .reserved = 1};
    meshsync_compact_report report = {.size = 0, .changes = 5};
    meshsync_space *second = NULL;
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2};
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    API_FAILS(MESHSYNC_E_INVALID, meshsync_space_compact(NULL, NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_UNSUPPORTED, meshsync_space_compact(one->space, &options, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_space_compact(one->space, NULL, &report, &error));
    assert_int_equal(report.changes, 5);
    API_OK(meshsync_space_create_with(one->node, "ruled", &plan, key, &second, &error));
    API_FAILS(MESHSYNC_E_UNSUPPORTED, meshsync_space_compact(second, NULL, NULL, &error));

    /* A node for reading can only tell. */
    meshsync_options reading = api_options(one->folder);
    meshsync_node *reader = NULL;
    reading.mode = MESHSYNC_MODE_READ;
    API_OK(meshsync_node_open(&reading, &reader, &error));
    API_OK(meshsync_space_find(reader, "s", &second, &error));
    API_FAILS(MESHSYNC_E_READ_ONLY, meshsync_space_compact(second, NULL, NULL, &error));
    assert_true(compact(second, 0, 1).looked_at > 0);
    assert_int_equal(meshsync_node_close(reader), MESHSYNC_OK);
}

/* A peer that was here lately and lacks changes holds them, until it has them. */
static void test_a_peer_that_is_away_holds(void **state)
{
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_error error = {0};
    meshsync_compact_report report;
    meshsync_stats stats = {.size = sizeof stats, .sessions = 1};
    meshsync_token token;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    (void)state;
    api_pair(folders, nodes, spaces);
    assert_int_equal(meshsync_node_id(nodes[1], id), MESHSYNC_OK);
    write_over(spaces[0], WRITES);
    API_OK(meshsync_space_version(spaces[0], &token, &error));
    API_OK(meshsync_wait(spaces[0], &token, 1, API_WAIT_MS, &error));
    assert_int_equal(compact(spaces[0], 0, 1).held_by, MESHSYNC_HELD_BY_NOTHING);

    /* It goes, and more is written. */
    assert_int_equal(meshsync_node_close(nodes[1]), MESHSYNC_OK);
    for (int i = 0; i < API_WAIT_MS / 10 && stats.sessions > 0; i++) {
        pause_ms(10);
        assert_int_equal(meshsync_node_stats(nodes[0], &stats), MESHSYNC_OK);
    }
    assert_int_equal(stats.sessions, 0);
    write_over(spaces[0], WRITES);
    report = compact(spaces[0], 0, 1);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_PEER);
    assert_memory_equal(report.device, id, sizeof id);
    assert_true(report.held_ms > 0);
    assert_int_equal(meshsync_node_close(nodes[0]), MESHSYNC_OK);
    api_remove(folders[0]);
    api_remove(folders[1]);
}

enum field_op { FIELD_PUT, FIELD_ADD, FIELD_DELETE };

static void write_field(meshsync_space *space, const meshsync_path *path, enum field_op op)
{
    const meshsync_value value = meshsync_value_int(1);
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    switch (op) {
    case FIELD_PUT: API_OK(meshsync_txn_put(txn, "m", path, &value, NULL, &error)); break;
    case FIELD_ADD: API_OK(meshsync_txn_add(txn, "m", path, 5, &error)); break;
    case FIELD_DELETE: API_OK(meshsync_txn_delete(txn, "m", path, NULL, &error)); break;
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

/* Deleting a counter reads its path's history, which here leads to a forgotten change. */
static void test_a_field_becomes_a_counter_after_its_values_were_forgotten(void **state)
{
    meshsync_space *space = ((struct one *)*state)->space;
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "k", "field");
    for (int i = 0; i < 4; i++) {
        write_field(space, &path, FIELD_PUT);
    }
    assert_true(compact(space, 0, 0).changes > 0);
    write_field(space, &path, FIELD_ADD);
    write_field(space, &path, FIELD_ADD);
    write_field(space, &path, FIELD_DELETE);
    write_field(space, &path, FIELD_ADD);
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "m", &path, &entry, &error));
    assert_int_equal(entry.value.integer, 5);
    meshsync_snapshot_close(snapshot);
    API_OK(meshsync_space_verify(space, &report, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_dry_run_says_what_holds, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_forgets_what_was_written_over, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_keeps_a_span_of_history, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_a_node_forgets_by_itself, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_what_is_refused, one_open, one_close),
        cmocka_unit_test_setup_teardown(
            test_a_field_becomes_a_counter_after_its_values_were_forgotten, one_open, one_close),
        cmocka_unit_test(test_a_peer_that_is_away_holds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
