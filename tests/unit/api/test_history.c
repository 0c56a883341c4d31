/* SPDX-License-Identifier: Apache-2.0 */
/* Tests commit lineage and the history of a path. */
#include "unit/api/api_kit.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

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

static meshsync_history *history_of(meshsync_space *space, const char *collection, const char *key,
                                    const char *field)
{
    meshsync_error error = {0};
    meshsync_history *history = NULL;
    meshsync_bytes parts[2];
    meshsync_path path = api_path(parts, key, field);
    API_OK(meshsync_history_open(space, collection, &path, &history, &error));
    return history;
}

/* The types of all ops, newest change first, a letter for each and a blank between changes. */
static void tell(meshsync_space *space, const char *collection, const char *key, const char *field,
                 char text[64])
{
    static const char letters[] = "?pdarstco";
    meshsync_error error = {0};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = history_of(space, collection, key, field);
    size_t len = 0;
    meshsync_status status;
    while ((status = meshsync_history_next(history, &change, &error)) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.ops_count && len < 62; i++) {
            text[len++] = letters[change.ops[i].type];
        }
        text[len++] = ' ';
    }
    assert_int_equal(status, MESHSYNC_E_END);
    text[len == 0 ? 0 : len - 1] = '\0';
    meshsync_history_close(history);
}

static void put_with(meshsync_space *space, const char *key, const char *value,
                     const meshsync_lineage *lineage, meshsync_token *token)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    api_put_in(txn, key, value);
    API_OK(meshsync_txn_explain(txn, lineage, &error));
    API_OK(meshsync_txn_commit(txn, NULL, token, &error));
}

static void test_says_why(void **state)
{
    struct one *one = *state;
    static const char *const inputs[] = {"raw/days/monday@AQ", "https://example.org/a"};
    static const meshsync_note notes[] = {{"ticket", "T-7"}, {"by", "Zoë"}, {"x", ""}};
    const meshsync_lineage said = {.size = sizeof said,
                                   .why = "prices were in cents",
                                   .job = "clean",
                                   .run = "2026-07-01",
                                   .inputs = inputs,
                                   .inputs_count = 2,
                                   .notes = notes,
                                   .notes_count = 3};
    meshsync_error error = {0};
    meshsync_token token;
    meshsync_history_change change = {.size = sizeof change};
    api_put(one->space, "a", "first");
    put_with(one->space, "a", "second", &said, &token);
    meshsync_history *history = history_of(one->space, "r", "a", NULL);
    API_OK(meshsync_history_next(history, &change, &error));
    assert_int_equal(change.version.len, token.len);
    assert_memory_equal(change.version.bytes, token.bytes, token.len);
    assert_string_equal(change.lineage->why, said.why);
    assert_string_equal(change.lineage->job, said.job);
    assert_string_equal(change.lineage->run, said.run);
    assert_int_equal(change.lineage->inputs_count, 2);
    assert_string_equal(change.lineage->inputs[0], inputs[0]);
    assert_string_equal(change.lineage->inputs[1], inputs[1]);
    assert_int_equal(change.lineage->notes_count, 3);
    assert_string_equal(change.lineage->notes[0].name, "by"); /* In the order of names. */
    assert_string_equal(change.lineage->notes[0].text, "Zoë");
    assert_string_equal(change.lineage->notes[1].name, "ticket");
    assert_int_equal(change.ops_count, 1);
    assert_int_equal(change.ops[0].type, MESHSYNC_EVENT_PUT);
    assert_memory_equal(change.ops[0].value.bytes.data, "second", 6);
    assert_int_equal(change.local, 1);
    assert_true(change.hlc >> 16 > 1600000000000);
    assert_string_equal(change.device_name, "");
    API_OK(meshsync_history_next(history, &change, &error));
    assert_null(change.lineage->why);
    assert_int_equal(change.lineage->inputs_count, 0);
    assert_int_equal(change.lineage->notes_count, 0);
    assert_memory_equal(change.ops[0].value.bytes.data, "first", 5);
    API_FAILS(MESHSYNC_E_END, meshsync_history_next(history, &change, &error));
    meshsync_history_close(history);
    meshsync_history_close(NULL);
}

static void refuse(meshsync_txn *txn, meshsync_status expected, const meshsync_lineage *lineage,
                   const char *words)
{
    meshsync_error error = {0};
    assert_int_equal(meshsync_txn_explain(txn, lineage, &error), expected);
    if (strstr(error.message, words) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", error.message, words);
    }
}

/* Each bad lineage is refused with words, and the one said before stays out of the commit too. */
static void test_refuses_bad_lineage(void **state)
{
    struct one *one = *state;
    static char large[MESHSYNC_LINEAGE_BYTES_MAX + 2];
    static const char *const empty[] = {""};
    static const char *const missing[] = {NULL};
    static const meshsync_note ours[] = {{"why", "x"}};
    static const meshsync_note twice[] = {{"a", "x"}, {"a", "y"}};
    const char *many[600];
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_lineage bad = {.size = sizeof bad};
    memset(large, 'x', sizeof large - 1);
    for (size_t i = 0; i < 600; i++) {
        many[i] = "an/input";
    }
    API_OK(meshsync_txn_begin(one->space, &txn, &error));
    bad.why = "\xff";
    refuse(txn, MESHSYNC_E_INVALID, &bad, "UTF-8");
    bad.why = large;
    refuse(txn, MESHSYNC_E_LIMIT, &bad, "4096");
    large[MESHSYNC_LINEAGE_BYTES_MAX - 3] = '\0'; /* The text fits, but not with its name. */
    refuse(txn, MESHSYNC_E_LIMIT, &bad, "in total");
    bad.why = NULL;
    bad.inputs_count = 1;
    refuse(txn, MESHSYNC_E_INVALID, &bad, "NULL");
    bad.inputs = empty;
    refuse(txn, MESHSYNC_E_INVALID, &bad, "empty");
    bad.inputs = missing;
    refuse(txn, MESHSYNC_E_INVALID, &bad, "NULL");
    bad.inputs = many;
    bad.inputs_count = 600;
    refuse(txn, MESHSYNC_E_LIMIT, &bad, "fewer");
    bad.inputs_count = SIZE_MAX;
    refuse(txn, MESHSYNC_E_LIMIT, &bad, "do not fit in");
    bad = (meshsync_lineage){.size = sizeof bad, .notes = ours, .notes_count = 1};
    refuse(txn, MESHSYNC_E_INVALID, &bad, "\"why\"");
    bad.notes = twice;
    bad.notes_count = 2;
    refuse(txn, MESHSYNC_E_INVALID, &bad, "two notes");
    bad.size = 0;
    refuse(txn, MESHSYNC_E_INVALID, &bad, "size");
    api_put_in(txn, "a", "b");
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    refuse(txn, MESHSYNC_E_STATE, NULL, "committed");
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = history_of(one->space, "r", "a", NULL);
    API_OK(meshsync_history_next(history, &change, &error));
    assert_null(change.lineage->why);
    assert_int_equal(change.lineage->notes_count, 0);
    meshsync_history_close(history);
}

static void txn_path(meshsync_space *space, const char *key, const char *field, const char *value)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_bytes parts[2];
    meshsync_path path = api_path(parts, key, field);
    API_OK(meshsync_txn_begin(space, &txn, &error));
    if (value != NULL) {
        meshsync_value text = meshsync_value_string(value);
        API_OK(meshsync_txn_put(txn, "m", &path, &text, NULL, &error));
    } else {
        API_OK(meshsync_txn_delete(txn, "m", &path, NULL, &error));
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

/* Every type; deleted paths keep their history, and a field is told when its map goes. */
static void test_every_type(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    char text[64];
    const meshsync_bytes key = meshsync_bytes_of("k");
    tell(one->space, "r", "never written", NULL, text);
    assert_string_equal(text, "");
    api_put(one->space, "k", "1");
    api_put(one->space, "other", "1");
    API_OK(meshsync_delete(one->space, "r", key, NULL, &error));
    api_put(one->space, "k", "2");
    API_OK(meshsync_delete(one->space, "r", key, NULL, &error));
    tell(one->space, "r", "k", NULL, text);
    assert_string_equal(text, "d p d p");
    API_OK(meshsync_add(one->space, "c", key, 3, NULL, &error));
    API_OK(meshsync_delete(one->space, "c", key, NULL, &error));
    API_OK(meshsync_add(one->space, "c", key, -3, NULL, &error));
    tell(one->space, "c", "k", NULL, text);
    assert_string_equal(text, "a r a");
    API_OK(meshsync_set_add(one->space, "t", key, meshsync_bytes_of("x"), NULL, &error));
    API_OK(meshsync_set_add(one->space, "t", key, meshsync_bytes_of("y"), NULL, &error));
    API_OK(meshsync_set_remove(one->space, "t", key, meshsync_bytes_of("x"), NULL, &error));
    tell(one->space, "t", "k", "x", text);
    assert_string_equal(text, "d s");
    tell(one->space, "t", "k", NULL, text);
    assert_string_equal(text, "d s s");
    txn_path(one->space, "k", "f", "1");
    txn_path(one->space, "k", "g", "1");
    txn_path(one->space, "k", NULL, NULL);
    txn_path(one->space, "k", "f", "2");
    tell(one->space, "m", "k", "f", text);
    assert_string_equal(text, "p c p");
    tell(one->space, "m", "k", NULL, text);
    assert_string_equal(text, "p c p p");
}

/* Several ops of one change at the path are told together, and other paths of it not at all. */
static void test_one_change_is_one_step(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    char text[64];
    api_put(one->space, "a", "0");
    API_OK(meshsync_txn_begin(one->space, &txn, &error));
    for (int32_t i = 0; i < 1000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "a%d", i * 7919 % 1000);
        api_put_in(txn, name, "1");
        if (i == 500) {
            api_put_in(txn, "a", "1");
            api_put_in(txn, "a", "2");
        }
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    tell(one->space, "r", "a", NULL, text);
    assert_string_equal(text, "pp p");
}

static void test_refuses(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_history *history = NULL;
    meshsync_bytes part;
    meshsync_path path = api_path(&part, "a", NULL);
    meshsync_history_change change = {.size = sizeof change};
    API_FAILS(MESHSYNC_E_NOT_FOUND,
              meshsync_history_open(one->space, "none", &path, &history, &error));
    assert_null(history);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_history_open(one->space, "r", &path, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_history_open(one->space, "r", NULL, &history, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_history_open(NULL, "r", &path, &history, &error));
    api_put(one->space, "a", "1");
    API_OK(meshsync_history_open(one->space, "r", &path, &history, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_history_next(history, NULL, &error));
    change.size = 0;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_history_next(history, &change, &error));
    meshsync_history_close(history);
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_history_next(history, &change, &error));
    meshsync_history_close(history);
}

enum { TOGETHER = 40 };

static void committed(void *user, meshsync_status status, const meshsync_token *token,
                      const meshsync_error *error)
{
    (void)token;
    (void)error;
    assert_int_equal(status, MESHSYNC_OK);
    atomic_fetch_add((_Atomic int *)user, 1);
}

/* Commits that wait together share a change, but not one that says why. */
static void test_each_commit_has_its_own_reason(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    static _Atomic int done;
    char name[16];
    atomic_store(&done, 0);
    for (int i = 0; i < TOGETHER; i++) {
        const meshsync_lineage said = {.size = sizeof said, .why = i % 3 == 0 ? name : NULL};
        meshsync_txn *txn = NULL;
        (void)snprintf(name, sizeof name, "k%d", i);
        API_OK(meshsync_txn_begin(one->space, &txn, &error));
        api_put_in(txn, name, "1");
        API_OK(meshsync_txn_explain(txn, &said, &error));
        API_OK(meshsync_txn_commit_async(txn, NULL, committed, &done, &error));
    }
    while (atomic_load(&done) < TOGETHER) {
        api_let_on();
    }
    for (int i = 0; i < TOGETHER; i++) {
        meshsync_history_change change = {.size = sizeof change};
        (void)snprintf(name, sizeof name, "k%d", i);
        meshsync_history *history = history_of(one->space, "r", name, NULL);
        API_OK(meshsync_history_next(history, &change, &error));
        if (i % 3 == 0) {
            assert_string_equal(change.lineage->why, name);
        } else {
            assert_null(change.lineage->why);
        }
        meshsync_history_close(history);
    }
}

static void test_other_nodes_see_why(void **state)
{
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const meshsync_lineage said = {.size = sizeof said, .why = "for both", .job = "test"};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_error error = {0};
    meshsync_token token;
    (void)state;
    api_pair(folders, nodes, spaces);
    put_with(spaces[0], "a", "1", &said, &token);
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));
    API_OK(meshsync_node_id(nodes[0], id));
    meshsync_history *history = history_of(spaces[1], "r", "a", NULL);
    API_OK(meshsync_history_next(history, &change, &error));
    assert_string_equal(change.lineage->why, "for both");
    assert_string_equal(change.lineage->job, "test");
    assert_int_equal(change.local, 0);
    assert_memory_equal(change.device, id, sizeof id);
    meshsync_history_close(history);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

/* ---- Snapshots of earlier versions ---- */

static void text_of(const meshsync_token *token, char text[2 * MESHSYNC_TOKEN_BYTES_MAX])
{
    meshsync_token_format(token, text);
}

/* Every key with its value, in order, as "a=1 b=2". */
static void scan_at(meshsync_snapshot *snapshot, const char *collection, char text[64])
{
    meshsync_error error = {0};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    size_t len = 0;
    text[0] = '\0';
    API_OK(meshsync_scan_open(snapshot, collection, NULL, &scan, &error));
    while (meshsync_scan_next(scan, &entry, &error) == MESHSYNC_OK) {
        uint8_t key[MESHSYNC_PATH_BYTES_MAX];
        size_t key_len = 0;
        char number[24];
        assert_int_equal(meshsync_entry_part(entry.key, 0, key, &key_len), MESHSYNC_OK);
        (void)snprintf(number, sizeof number, "%lld", (long long)entry.value.integer);
        const char *value =
            entry.value.type == MESHSYNC_VALUE_INT ? number : (const char *)entry.value.bytes.data;
        int value_len = entry.value.type == MESHSYNC_VALUE_INT ? (int)strlen(number)
                                                               : (int)entry.value.bytes.len;
        len += (size_t)snprintf(text + len, 64 - len, "%s%.*s=%.*s", len > 0 ? " " : "",
                                (int)key_len, (const char *)key, value_len, value);
        assert_true(len < 64);
    }
    meshsync_scan_close(scan);
}

static void expect_at(meshsync_space *space, const char *version, const char *collection,
                      const char *expected)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    char text[64];
    API_OK(meshsync_snapshot_open_at(space, version, &snapshot, &error));
    scan_at(snapshot, collection, text);
    assert_string_equal(text, expected);
    meshsync_snapshot_close(snapshot);
}

static void test_reads_at_a_version(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_token tokens[3];
    char first[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char second[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char large[1000];
    memset(large, 'x', sizeof large - 1); /* Only the log has it. */
    large[sizeof large - 1] = '\0';
    put_with(one->space, "a", "1", NULL, NULL);
    put_with(one->space, "large", large, NULL, NULL);
    API_OK(meshsync_add(one->space, "c", meshsync_bytes_of("n"), 5, &tokens[0], &error));
    text_of(&tokens[0], first);
    API_OK(meshsync_add(one->space, "c", meshsync_bytes_of("n"), 7, NULL, &error));
    API_OK(meshsync_delete(one->space, "r", meshsync_bytes_of("large"), NULL, &error));
    put_with(one->space, "b", "2", NULL, NULL);
    API_OK(meshsync_space_version(one->space, &tokens[1], &error));
    text_of(&tokens[1], second);
    put_with(one->space, "a", "3", NULL, NULL);
    API_OK(meshsync_delete(one->space, "r", meshsync_bytes_of("b"), NULL, &error));
    API_OK(meshsync_delete(one->space, "c", meshsync_bytes_of("n"), NULL, &error));
    expect_at(one->space, first, "c", "n=5");
    expect_at(one->space, second, "r", "a=1 b=2");
    expect_at(one->space, second, "c", "n=12");
    expect_at(one->space, "time:99999999999999", "r", "a=3");

    meshsync_snapshot *snapshot = NULL;
    meshsync_snapshot *other = NULL;
    meshsync_entry entry;
    meshsync_bytes part;
    meshsync_path path = api_path(&part, "large", NULL);
    API_OK(meshsync_snapshot_open_at(one->space, first, &snapshot, &error));
    API_OK(meshsync_snapshot_share(snapshot, &other, &error));
    meshsync_snapshot_close(snapshot);
    API_OK(meshsync_get(other, "r", &path, &entry, &error));
    assert_int_equal(entry.value.bytes.len, sizeof large - 1);
    assert_memory_equal(entry.value.bytes.data, large, sizeof large - 1);
    path = api_path(&part, "b", NULL);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_get(other, "r", &path, &entry, &error));
    meshsync_snapshot_close(other);
}

/* A feed from there gives what came later, and nothing else. */
static void test_what_came_later(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_token token;
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_snapshot *snapshot = NULL;
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_feed *feed = NULL;
    meshsync_event event;
    put_with(one->space, "a", "1", NULL, &token);
    text_of(&token, text);
    put_with(one->space, "b", "2", NULL, NULL);
    API_OK(meshsync_snapshot_open_at(one->space, text, &snapshot, &error));
    API_OK(meshsync_snapshot_cursor(snapshot, &options.from, &error));
    API_OK(meshsync_feed_open(one->space, &options, &feed, &error));
    API_OK(meshsync_feed_next(feed, 0, &event, &error));
    assert_memory_equal(event.value.bytes.data, "2", 1);
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_feed_next(feed, 0, &event, &error));
    meshsync_feed_close(feed);

    meshsync_snapshot_info info = {.size = sizeof info};
    meshsync_collection_info collection = {.size = sizeof collection};
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_renew(snapshot, &error));
    API_FAILS(MESHSYNC_E_UNSUPPORTED, meshsync_snapshot_get_info(snapshot, &info, &error));
    API_FAILS(MESHSYNC_E_UNSUPPORTED,
              meshsync_snapshot_collection(snapshot, "r", &collection, &error));
    meshsync_snapshot_close(snapshot);
}

static void test_forms_of_versions(void **state)
{
    struct one *one = *state;
    static const char *const good[] = {"2926-07-01",
                                       "2926-07-01T12:30",
                                       "2926-07-01 12:30:05",
                                       "2926-07-01T12:30:05Z",
                                       "2926-07-01T12:30:05.123456+02:00",
                                       "2924-02-29T00:00-0130",
                                       "2926-07-01 12:30:05.123 UTC",
                                       "2926-07-01T12:30z",
                                       "2926-07-01 12:30 +02",
                                       "2926-07-01T24:00",
                                       "time:17000000000000"};
    static const char *const bad[] = {"",
                                      "now",
                                      "2926-02-29",
                                      "2926-13-01",
                                      "2926-7-1",
                                      "2926-07-00",
                                      "1969-12-31",
                                      "2926-07-01T",
                                      "2926-07-01T24:01",
                                      "2020-02-29",
                                      "time:0",
                                      "time:1800000000",
                                      "2926-07-01T12:30:05 CET",
                                      "2926-07-01T12:30 ",
                                      "2926-07-01T12:30+02:",
                                      "2926-07-01T12:30+2",
                                      "time:",
                                      "time:-1",
                                      "time:1e3",
                                      "time:99999999999999999999"};
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        API_OK(meshsync_snapshot_open_at(one->space, good[i], &snapshot, &error));
        meshsync_snapshot_close(snapshot);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        API_FAILS(MESHSYNC_E_INVALID,
                  meshsync_snapshot_open_at(one->space, bad[i], &snapshot, &error));
        assert_null(snapshot);
    }
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_snapshot_open_at(one->space, "AQ", &snapshot, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_open_at(one->space, NULL, &snapshot, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_open_at(one->space, "time:0", NULL, &error));

    /* A change of another space is not here. */
    meshsync_space *other = NULL;
    meshsync_token token;
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    API_OK(meshsync_space_create(one->node, "other", &other, &error));
    API_OK(meshsync_space_version(other, &token, &error));
    text_of(&token, text);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_snapshot_open_at(one->space, text, &snapshot, &error));
}

/* Between two writes that are a while apart, by the clock. */
static void test_reads_at_a_time(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_history_change change = {.size = sizeof change};
    char text[32];
    api_let_on(); /* The millisecond before the first write must not precede the space. */
    put_with(one->space, "a", "1", NULL, NULL);
    meshsync_history *history = history_of(one->space, "r", "a", NULL);
    API_OK(meshsync_history_next(history, &change, &error));
    meshsync_history_close(history);
    const uint64_t then_ms = change.hlc >> 16;
    do {
        put_with(one->space, "b", "2", NULL, NULL);
        history = history_of(one->space, "r", "b", NULL);
        API_OK(meshsync_history_next(history, &change, &error));
        meshsync_history_close(history);
    } while (change.hlc >> 16 <= then_ms);
    api_let_on(); /* What happens in one millisecond has one time. */
    API_OK(meshsync_delete(one->space, "r", meshsync_bytes_of("a"), NULL, &error));
    (void)snprintf(text, sizeof text, "time:%llu", (unsigned long long)(change.hlc >> 16));
    expect_at(one->space, text, "r", change.lsn > 0 ? "a=1 b=2" : "");
    (void)snprintf(text, sizeof text, "time:%llu", (unsigned long long)then_ms - 1);
    expect_at(one->space, text, "r", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_says_why, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_refuses_bad_lineage, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_every_type, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_one_change_is_one_step, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_refuses, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_each_commit_has_its_own_reason, one_open, one_close),
        cmocka_unit_test(test_other_nodes_see_why),
        cmocka_unit_test_setup_teardown(test_reads_at_a_version, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_what_came_later, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_forms_of_versions, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_reads_at_a_time, one_open, one_close)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
