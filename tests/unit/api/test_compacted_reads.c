/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a request for compacted history fails with an error that gives the remedy, and never
 * returns a partial result.
 */
#include "unit/api/api_kit.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

enum { VERSION_BYTES = 2 * MESHSYNC_TOKEN_BYTES_MAX };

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

static void version_now(meshsync_space *space, char version[VERSION_BYTES])
{
    meshsync_error error = {0};
    meshsync_token token;
    API_OK(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, version);
}

/* Forgets all that may go. Returns from when on versions can be read. */
static uint64_t forget(meshsync_space *space)
{
    meshsync_error error = {0};
    meshsync_compact_report report = {.size = sizeof report};
    API_OK(meshsync_space_compact(space, NULL, &report, &error));
    assert_true(report.changes > 0);
    return report.readable_ms;
}

static void erase(meshsync_space *space, const char *key)
{
    meshsync_error error = {0};
    API_OK(meshsync_delete(space, "r", meshsync_bytes_of(key), NULL, &error));
}

static void expect_at(meshsync_space *space, const char *version, const char *key,
                      const char *value)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    API_OK(meshsync_snapshot_open_at(space, version, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
    assert_int_equal(entry.value.bytes.len, strlen(value));
    assert_memory_equal(entry.value.bytes.data, value, strlen(value));
    meshsync_snapshot_close(snapshot);
}

static void test_versions(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_diff *diff = NULL;
    char old[VERSION_BYTES];
    char since[32] = "";
    api_put(one->space, "k", "1");
    api_put(one->space, "k", "2");
    version_now(one->space, old);
    api_put(one->space, "k", "3");
    expect_at(one->space, old, "k", "2");
    forget(one->space);

    API_FAILS(MESHSYNC_E_FORGOTTEN, meshsync_snapshot_open_at(one->space, old, &snapshot, &error));
    API_FAILS(MESHSYNC_E_FORGOTTEN, meshsync_diff_open(one->space, old, NULL, NULL, &diff, &error));
    API_FAILS(MESHSYNC_E_FORGOTTEN, meshsync_tag_create(one->space, "t", old, NULL, NULL, &error));
    assert_int_equal(meshsync_snapshot_open_at(one->space, "2020-01-01", &snapshot, &error),
                     MESHSYNC_E_FORGOTTEN);
    /* The time that the words name is a version that can be read. */
    const char *named = strstr(error.message, "only from ");
    assert_non_null(named);
    assert_int_equal(sscanf(named, "only from %31s", since), 1);
    expect_at(one->space, since, "k", "3");
}

/* What a tag names stays, also what was deleted since, and can be proved. */
static void test_tags_keep_what_they_name(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_tag_report report = {.size = sizeof report};
    for (int i = 0; i < 20; i++) {
        char value[8];
        (void)snprintf(value, sizeof value, "%d", i);
        api_put(one->space, "k", value);
        api_put(one->space, "gone", value);
        if (i == 9) {
            API_OK(meshsync_tag_create(one->space, "v1", NULL, NULL, NULL, &error));
        }
    }
    erase(one->space, "gone");
    forget(one->space);
    expect_at(one->space, "v1", "k", "9");
    expect_at(one->space, "v1", "gone", "9");
    API_OK(meshsync_tag_check(one->space, "v1", &report, &error));
    assert_memory_equal(report.digest, report.expected, sizeof report.digest);
    /* The tag was pinned, so it kept no change from being discarded. */
    meshsync_compact_report compacted = {.size = sizeof compacted};
    meshsync_snapshot *snapshot = NULL;
    API_OK(meshsync_tag_delete(one->space, "v1", NULL, &error));
    API_OK(meshsync_space_compact(one->space, NULL, &compacted, &error));
    assert_int_equal(compacted.changes, 2); /* Its record, and the last snapshot's tip. */
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_snapshot_open_at(one->space, "v1", &snapshot, &error));
    api_put(one->space, "k", "last");
}

/* A node that joins later gets what lives at tags and since, and says that it has no more. */
static void test_tags_at_newcomers(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char old[VERSION_BYTES];
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_token token;
    meshsync_tag_report report = {.size = sizeof report};
    api_put(one->space, "first", "1");
    API_OK(meshsync_txn_begin(one->space, &txn, &error));
    api_put_in(txn, "stays", "1");
    api_put_in(txn, "gone", "1");
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    version_now(one->space, old);
    erase(one->space, "gone");
    for (int i = 0; i < 10; i++) {
        api_put(one->space, "k", i == 9 ? "tagged" : "before");
    }
    API_OK(meshsync_tag_create(one->space, "v1", NULL, NULL, NULL, &error));
    api_put(one->space, "k", "after");
    forget(one->space);

    api_folder(folder);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_node_start(one->node, &error));
    API_OK(meshsync_node_start(node, &error));
    API_OK(meshsync_node_listen(one->node, "127.0.0.1:0", NULL, &error));
    API_OK(meshsync_space_invite(one->space, 0, ticket, &error));
    API_OK(meshsync_space_join(node, ticket, NULL, &space, &error));
    API_OK(meshsync_space_version(one->space, &token, &error));
    API_OK(meshsync_wait(space, &token, 0, API_WAIT_MS, &error));
    /* The value of which the delete is forgotten goes when it has asked what lives. */
    char text[64] = "1";
    for (int i = 0; i < API_WAIT_MS / 10 && text[0] != '\0'; i++) {
        const struct timespec pause = {.tv_nsec = 10000000};
        (void)nanosleep(&pause, NULL);
        api_get(space, "gone", text);
    }
    assert_string_equal(text, "");
    expect_at(space, "v1", "k", "tagged");
    API_OK(meshsync_tag_check(space, "v1", &report, &error));
    assert_memory_equal(report.digest, report.expected, sizeof report.digest);
    API_FAILS(MESHSYNC_E_FORGOTTEN, meshsync_snapshot_open_at(space, old, &snapshot, &error));
    API_FAILS(MESHSYNC_E_FORGOTTEN,
              meshsync_snapshot_open_at(space, "2020-01-01", &snapshot, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

static void test_undo(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_undo_report report = {.size = sizeof report};
    char mistake[VERSION_BYTES];
    char since[32];
    char text[64];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const struct timespec pause = {.tv_nsec = 5000000};
    api_put(one->space, "k", "good");
    api_put(one->space, "k", "bad");
    version_now(one->space, mistake);
    api_put(one->space, "other", "1");
    const uint64_t readable_ms = forget(one->space);

    /* What "bad" had replaced is gone, so it cannot come back. */
    meshsync_undo_selection selection = {.size = sizeof selection, .commit = mistake};
    API_FAILS(MESHSYNC_E_FORGOTTEN, meshsync_undo(one->space, &selection, &report, &error));
    assert_int_equal(meshsync_node_id(one->node, id), MESHSYNC_OK);
    selection = (meshsync_undo_selection){.size = sizeof selection, .device = id};
    API_FAILS(MESHSYNC_E_FORGOTTEN, meshsync_undo(one->space, &selection, &report, &error));
    api_get(one->space, "k", text);
    assert_string_equal(text, "bad");

    /* What came later can be taken back. */
    (void)nanosleep(&pause, NULL);
    api_put(one->space, "k", "worse");
    (void)snprintf(since, sizeof since, "time:%llu", (unsigned long long)readable_ms + 1);
    selection.since = since;
    API_OK(meshsync_undo(one->space, &selection, &report, &error));
    assert_int_equal(report.restored, 1);
    api_get(one->space, "k", text);
    assert_string_equal(text, "bad");
}

static void test_history(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "k", NULL);
    int count = 0;
    for (int i = 0; i < 10; i++) {
        api_put(one->space, "k", "v");
    }
    forget(one->space);
    api_put(one->space, "k", "w");
    API_OK(meshsync_history_open(one->space, "r", &path, &history, &error));
    while (meshsync_history_next(history, &change, &error) == MESHSYNC_OK) {
        count += 1;
    }
    meshsync_history_close(history);
    assert_int_equal(count, 2);
}

/* What a program has that follows a feed. */
struct copy {
    int puts, deletes, overflows;
    bool gone; /* "gone" was put, and not deleted since. */
};

static void follow(meshsync_space *space, const meshsync_cursor *from, struct copy *copy)
{
    meshsync_error error = {0};
    meshsync_feed *feed = NULL;
    meshsync_event event = {.size = sizeof event};
    meshsync_feed_options options = {.size = sizeof options};
    memset(copy, 0, sizeof *copy);
    if (from != NULL) {
        options.from = *from;
    }
    API_OK(meshsync_feed_open(space, &options, &feed, &error));
    while (meshsync_feed_next(feed, 0, &event, &error) == MESHSYNC_OK) {
        uint8_t key[MESHSYNC_PATH_BYTES_MAX];
        size_t len = 0;
        copy->overflows += event.type == MESHSYNC_EVENT_OVERFLOW;
        if (event.type == MESHSYNC_EVENT_OVERFLOW) {
            continue;
        }
        API_OK(meshsync_entry_part(event.key, 0, key, &len));
        copy->puts += event.type == MESHSYNC_EVENT_PUT;
        copy->deletes += event.type == MESHSYNC_EVENT_DELETE;
        copy->gone =
            len == 4 && memcmp(key, "gone", 4) == 0 ? event.type == MESHSYNC_EVENT_PUT : copy->gone;
    }
    meshsync_feed_close(feed);
}

/* Who had seen what was deleted since is told to read the state again. Who begins sees what lives,
 * and no value of which the delete would never come. */
static void test_feeds(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_cursor before;
    meshsync_cursor after;
    meshsync_txn *txn = NULL;
    struct copy copy;
    api_put(one->space, "first", "1");
    API_OK(meshsync_txn_begin(one->space, &txn, &error));
    api_put_in(txn, "stays", "1");
    api_put_in(txn, "gone", "1");
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    API_OK(meshsync_space_cursor(one->space, &before, &error));
    erase(one->space, "gone");
    api_put(one->space, "last", "1");
    follow(one->space, &before, &copy);
    assert_int_equal(copy.deletes, 1);
    assert_int_equal(copy.overflows, 0);
    forget(one->space);
    API_OK(meshsync_space_cursor(one->space, &after, &error));

    follow(one->space, &before, &copy);
    assert_int_equal(copy.deletes, 0);
    assert_int_equal(copy.puts, 1);
    assert_int_equal(copy.overflows, 1);
    follow(one->space, NULL, &copy);
    assert_int_equal(copy.puts, 3);
    assert_int_equal(copy.overflows, 0);
    assert_false(copy.gone);
    follow(one->space, &after, &copy);
    assert_int_equal(copy.puts + copy.overflows, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_versions, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_tags_keep_what_they_name, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_tags_at_newcomers, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_undo, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_history, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_feeds, one_open, one_close)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
