/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the undo API: which values are removed, restored or kept, and what the report contains. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

enum { MANY = 70000 };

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

static void begin(meshsync_space *space, meshsync_txn **txn)
{
    meshsync_error error = {0};
    API_OK(meshsync_txn_begin(space, txn, &error));
}

/* Ends a transaction; version has room for the text of its token. */
static void commit(meshsync_txn *txn, char *version)
{
    meshsync_error error = {0};
    meshsync_token token;
    API_OK(meshsync_txn_commit(txn, NULL, &token, &error));
    meshsync_token_format(&token, version);
}

static void delete_in(meshsync_txn *txn, const char *collection, const char *key, const char *field)
{
    meshsync_error error = {0};
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, field);
    API_OK(meshsync_txn_delete(txn, collection, &path, NULL, &error));
}

static void add_in(meshsync_txn *txn, const char *key, int64_t number)
{
    meshsync_error error = {0};
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    API_OK(meshsync_txn_add(txn, "c", &path, number, &error));
}

static void expect(meshsync_space *space, const char *key, const char *value)
{
    char text[64];
    api_get(space, key, text);
    assert_string_equal(text, value);
}

/* The counter at key; -1: there is none. */
static int64_t count_at(meshsync_space *space, const char *key)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.kind = 0};
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    meshsync_status status = meshsync_get(snapshot, "c", &path, &entry, &error);
    meshsync_snapshot_close(snapshot);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    return status == MESHSYNC_OK ? entry.value.integer : -1;
}

static meshsync_undo_report undo(meshsync_space *space, const meshsync_undo_selection *selection)
{
    meshsync_error error = {0};
    meshsync_undo_report report = {.size = sizeof report};
    API_OK(meshsync_undo(space, selection, &report, &error));
    return report;
}

static meshsync_undo_report undo_commit(meshsync_space *space, const char *version)
{
    const meshsync_undo_selection selection = {.size = sizeof selection, .commit = version};
    return undo(space, &selection);
}

/* An import changed one price, removed another and brought a new one; somebody wrote since. */
static void test_takes_a_commit_back(void **state)
{
    struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_txn *txn = NULL;
    api_put(one->space, "bread", "3");
    api_put(one->space, "milk", "1");
    api_put(one->space, "salt", "2");
    begin(one->space, &txn);
    api_put_in(txn, "bread", "300");
    api_put_in(txn, "salt", "200");
    api_put_in(txn, "soap", "500");
    delete_in(txn, "r", "milk", NULL);
    commit(txn, version);
    api_put(one->space, "salt", "2.50");
    const meshsync_undo_selection dry = {.size = sizeof dry, .commit = version, .dry_run = 1};
    meshsync_undo_report report = undo(one->space, &dry);
    assert_int_equal(report.changes, 1);
    assert_int_equal(report.changed, 3);
    assert_int_equal(report.restored, 2);
    assert_int_equal(report.left, 1);
    assert_int_equal(report.lost, 0);
    assert_int_equal(report.commits, 0);
    expect(one->space, "bread", "300");
    report = undo_commit(one->space, version);
    assert_int_equal(report.changed, 3);
    assert_int_equal(report.commits, 1);
    assert_true(report.version.len > 0);
    expect(one->space, "bread", "3");
    expect(one->space, "milk", "1");
    expect(one->space, "salt", "2.50");
    expect(one->space, "soap", "");
    report = undo_commit(one->space, version); /* Nothing twice. */
    assert_int_equal(report.changed, 0);
    assert_int_equal(report.left, 1);
    assert_int_equal(report.commits, 0);
    assert_int_equal(report.version.len, 0);
}

/* What somebody deleted knowingly stays deleted, though only the bad value was there to delete. */
static void test_a_later_delete_stays(void **state)
{
    struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_txn *txn = NULL;
    api_put(one->space, "tea", "good");
    begin(one->space, &txn);
    api_put_in(txn, "tea", "bad");
    commit(txn, version);
    begin(one->space, &txn);
    delete_in(txn, "r", "tea", NULL);
    commit(txn, (char[2 * MESHSYNC_TOKEN_BYTES_MAX]){0});
    assert_int_equal(undo_commit(one->space, version).changed, 0);
    expect(one->space, "tea", "");
}

/* A counter gets 5, by mistake 1000, and 1; without the mistake it has 6. */
static void test_s11_a_bad_number_goes(void **state)
{
    struct one *one = *state;
    static const int64_t numbers[] = {5, 1000, 1};
    char versions[3][2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_txn *txn = NULL;
    for (int i = 0; i < 3; i++) {
        begin(one->space, &txn);
        add_in(txn, "visits", numbers[i]);
        commit(txn, versions[i]);
    }
    meshsync_undo_report report = undo_commit(one->space, versions[1]);
    assert_int_equal(report.changed, 1);
    assert_int_equal(report.added, 0);
    assert_int_equal(count_at(one->space, "visits"), 6);
    assert_int_equal(undo_commit(one->space, versions[1]).changed, 0);
    assert_int_equal(count_at(one->space, "visits"), 6);
    (void)undo_commit(one->space, versions[0]);
    assert_int_equal(count_at(one->space, "visits"), 1);
    (void)undo_commit(one->space, versions[2]); /* Nothing is left, so there is no counter. */
    assert_int_equal(count_at(one->space, "visits"), -1);
}

/* A counter that was deleted by mistake comes back with what was added since, also when it is
 * deleted again. */
static void test_a_deleted_counter_comes_back(void **state)
{
    struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char undone[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_txn *txn = NULL;
    begin(one->space, &txn);
    add_in(txn, "sold", 40);
    commit(txn, version);
    begin(one->space, &txn);
    delete_in(txn, "c", "sold", NULL);
    commit(txn, version);
    begin(one->space, &txn);
    add_in(txn, "sold", 2);
    commit(txn, undone);
    meshsync_undo_report report = undo_commit(one->space, version);
    assert_int_equal(report.added, api_space_version == 1 ? 1 : 0);
    assert_int_equal(count_at(one->space, "sold"), 42);
    assert_int_equal(undo_commit(one->space, version).commits, 0);
    meshsync_token_format(&report.version, undone);
    (void)undo_commit(one->space, undone);
    assert_int_equal(count_at(one->space, "sold"), 2);
    begin(one->space, &txn);
    delete_in(txn, "c", "sold", NULL);
    commit(txn, version);
    assert_int_equal(count_at(one->space, "sold"), -1);
}

/* The versions of a space take numbers back in different ways. Nothing is done twice for that. */
static void test_counters_across_an_upgrade(void **state)
{
    struct one *one = *state;
    static const int64_t numbers[] = {5, 1000, 1};
    char versions[3][2 * MESHSYNC_TOKEN_BYTES_MAX];
    char deleted[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char undone[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_verify_report verified = {.size = sizeof verified};
    meshsync_txn *txn = NULL;
    for (int i = 0; i < 3; i++) {
        begin(one->space, &txn);
        add_in(txn, "visits", numbers[i]);
        commit(txn, versions[i]);
    }
    begin(one->space, &txn);
    add_in(txn, "sold", 40);
    commit(txn, deleted);
    begin(one->space, &txn);
    delete_in(txn, "c", "sold", NULL);
    commit(txn, deleted);
    (void)undo_commit(one->space, deleted);
    const meshsync_undo_report report = undo_commit(one->space, versions[1]);
    meshsync_token_format(&report.version, undone);
    API_OK(meshsync_space_upgrade(one->space, MESHSYNC_UPGRADE_IF_READY, &error));
    assert_int_equal(undo_commit(one->space, versions[1]).commits, 0);
    assert_int_equal(undo_commit(one->space, deleted).commits, 0);
    assert_int_equal(count_at(one->space, "visits"), 6);
    assert_int_equal(count_at(one->space, "sold"), 40);
    (void)undo_commit(one->space, versions[0]);
    assert_int_equal(count_at(one->space, "visits"), 1);
    (void)undo_commit(one->space, undone);
    assert_int_equal(count_at(one->space, "visits"), 1001);
    (void)undo_commit(one->space, versions[1]);
    assert_int_equal(count_at(one->space, "visits"), 1);
    API_OK(meshsync_space_verify(one->space, &verified, &error));
}

/* Undoing an undo gives back what was there. */
static void test_an_undo_can_be_undone(void **state)
{
    struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_txn *txn = NULL;
    api_put(one->space, "a", "old");
    begin(one->space, &txn);
    api_put_in(txn, "a", "new");
    api_put_in(txn, "b", "new");
    add_in(txn, "n", 3);
    commit(txn, version);
    meshsync_undo_report report = undo_commit(one->space, version);
    expect(one->space, "a", "old");
    expect(one->space, "b", "");
    assert_int_equal(count_at(one->space, "n"), -1);
    meshsync_token_format(&report.version, version);
    (void)undo_commit(one->space, version);
    expect(one->space, "a", "new");
    expect(one->space, "b", "new");
    assert_int_equal(count_at(one->space, "n"), 3);
}

/* Back to a version, in one collection and at some keys; the history says what was done and why. */
static void test_back_to_a_version(void **state)
{
    struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    begin(one->space, &txn);
    api_put_in(txn, "x1", "1");
    api_put_in(txn, "x2", "1");
    api_put_in(txn, "y", "1");
    add_in(txn, "x1", 7);
    commit(txn, version);
    API_OK(meshsync_tag_create(one->space, "good", NULL, NULL, NULL, &error));
    api_put(one->space, "x1", "2");
    api_put(one->space, "x1", "3");
    api_put(one->space, "x3", "2");
    api_put(one->space, "y", "2");
    begin(one->space, &txn);
    delete_in(txn, "r", "x2", NULL);
    add_in(txn, "x1", 1);
    commit(txn, (char[2 * MESHSYNC_TOKEN_BYTES_MAX]){0});
    const meshsync_undo_selection some = {.size = sizeof some,
                                          .to = version,
                                          .collection = "r",
                                          .prefix = meshsync_bytes_of("x"),
                                          .why = "the wrong file"};
    assert_int_equal(undo(one->space, &some).changed, 3);
    expect(one->space, "x1", "1");
    expect(one->space, "x2", "1");
    expect(one->space, "x3", "");
    expect(one->space, "y", "2");
    assert_int_equal(count_at(one->space, "x1"), 8);
    assert_int_equal(undo(one->space, &some).commits, 0);
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    const meshsync_bytes key = meshsync_bytes_of("x2");
    API_OK(meshsync_history_open(one->space, "r", &(meshsync_path){&key, 1}, &history, &error));
    API_OK(meshsync_history_next(history, &change, &error));
    assert_string_equal(change.lineage->why, "the wrong file");
    assert_int_equal(change.lineage->notes_count, 1);
    assert_string_equal(change.lineage->notes[0].name, "undo");
    assert_non_null(strstr(change.lineage->notes[0].text, version));
    assert_non_null(strstr(change.lineage->notes[0].text, "collection r prefix x"));
    meshsync_history_close(history);
    const meshsync_undo_selection rest = {.size = sizeof rest, .to = "good"};
    (void)undo(one->space, &rest);
    expect(one->space, "y", "1");
    assert_int_equal(count_at(one->space, "x1"), 7);
    assert_int_equal(undo(one->space, &rest).commits, 0);
}

/* Sets, and maps with all that is in them. */
static void test_sets_and_maps(void **state)
{
    struct one *one = *state;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes parts[2];
    const meshsync_bytes set = meshsync_bytes_of("set");
    const meshsync_value five = meshsync_value_int(5);
    const meshsync_path street = api_path(parts, "ann", "street");
    API_OK(meshsync_set_add(one->space, "t", set, meshsync_bytes_of("red"), NULL, &error));
    API_OK(meshsync_set_add(one->space, "t", set, meshsync_bytes_of("blue"), NULL, &error));
    API_OK(meshsync_put_field(one->space, "m", parts[0], parts[1], &five, NULL, &error));
    begin(one->space, &txn);
    API_OK(meshsync_txn_set_remove(txn, "t", set, meshsync_bytes_of("red"), &error));
    API_OK(meshsync_txn_set_add(txn, "t", set, meshsync_bytes_of("pink"), &error));
    delete_in(txn, "m", "ann", NULL);
    commit(txn, version);
    meshsync_undo_report report = undo_commit(one->space, version);
    assert_int_equal(report.changed, 3);
    assert_int_equal(report.restored, 2);
    API_OK(meshsync_snapshot_open(one->space, &snapshot, &error));
    API_OK(meshsync_set_contains(snapshot, "t", set, meshsync_bytes_of("red"), &error));
    API_OK(meshsync_set_contains(snapshot, "t", set, meshsync_bytes_of("blue"), &error));
    assert_int_equal(meshsync_set_contains(snapshot, "t", set, meshsync_bytes_of("pink"), &error),
                     MESHSYNC_E_NOT_FOUND);
    API_OK(meshsync_get(snapshot, "m", &street, &entry, &error));
    assert_int_equal(entry.value.integer, 5);
    meshsync_snapshot_close(snapshot);
}

/* More than one commit can hold; and again, with a part of it done. */
static void test_a_large_one(void **state)
{
    struct one *one = *state;
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    char key[32];
    char first[2 * MESHSYNC_TOKEN_BYTES_MAX];
    const meshsync_undo_selection all = {.size = sizeof all, .to = first};
    begin(one->space, &txn);
    api_put_in(txn, "before", "1");
    commit(txn, first);
    for (int i = 0; i < MANY;) {
        begin(one->space, &txn);
        for (int k = 0; k < 5000 && i < MANY; k++, i++) {
            (void)snprintf(key, sizeof key, "%06d", i);
            api_put_in(txn, key, "bad");
        }
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
    meshsync_undo_report report = undo(one->space, &all);
    assert_int_equal(report.changed, MANY);
    assert_int_equal(report.commits, 2);
    expect(one->space, "000000", "");
    expect(one->space, "069999", "");
    expect(one->space, "before", "1");
    assert_int_equal(undo(one->space, &all).commits, 0);
}

/* The record of an undo needs the delete right. Restoring a value does not. */
static void test_without_the_delete_right(void **state)
{
    char folders[2][API_PATH_BYTES_MAX];
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_token token;
    const meshsync_grant grant = {
        .size = sizeof grant, .device = id, .rights = MESHSYNC_ACTION_READ | MESHSYNC_ACTION_WRITE};
    (void)state;
    api_pair(folders, nodes, spaces);
    API_OK(meshsync_node_id(nodes[1], id));
    API_OK(meshsync_access_grant(spaces[0], &grant, &error));
    api_put(spaces[0], "bread", "3");
    begin(spaces[0], &txn);
    api_put_in(txn, "bread", "30");
    commit(txn, version);
    API_OK(meshsync_token_parse(version, &token, &error));
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));
    const meshsync_undo_report report = undo_commit(spaces[1], version);
    assert_int_equal(report.restored, 1);
    API_OK(meshsync_wait(spaces[0], &report.version, 0, API_WAIT_MS, &error));
    expect(spaces[0], "bread", "3");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
        api_remove(folders[i]);
    }
}

/* An undo is discarded once the values that it restored are overwritten. */
static void test_an_undo_is_compacted(void **state)
{
    struct one *one = *state;
    static const uint8_t large[1 << 16];
    const meshsync_value value = meshsync_value_bytes(large, sizeof large);
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_put(one->space, "r", meshsync_bytes_of("k"), &value, NULL, &error));
    begin(one->space, &txn);
    api_put_in(txn, "k", "wrong");
    commit(txn, version);
    assert_int_equal(undo_commit(one->space, version).restored, 1);
    api_put(one->space, "k", "last");
    API_OK(meshsync_space_compact(one->space, NULL, &report, &error));
    assert_true(report.changes >= 3);
    assert_true(report.bytes > sizeof large * 3 / 2);
    expect(one->space, "k", "last");
}

static void refuse(meshsync_space *space, meshsync_status expected,
                   const meshsync_undo_selection *selection, const char *words)
{
    meshsync_error error = {0};
    assert_int_equal(meshsync_undo(space, selection, NULL, &error), expected);
    if (strstr(error.message, words) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", error.message, words);
    }
}

static void test_refuses(void **state)
{
    struct one *one = *state;
    meshsync_undo_selection selection = {.size = sizeof selection};
    meshsync_error error = {0};
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "nothing is selected");
    selection.commit = "2026-07-01";
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "not the version token");
    selection.since = "2026-07-01";
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "cannot be combined");
    selection.commit = NULL;
    selection.until = "soon";
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "until");
    selection.until = "2026-06-30";
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "later than until");
    selection.until = NULL;
    selection.since = NULL;
    selection.device = (const uint8_t[MESHSYNC_NODE_ID_BYTES]){0};
    selection.collection = "none";
    refuse(one->space, MESHSYNC_E_NOT_FOUND, &selection, "none");
    selection.collection = NULL;
    selection.mass = 2;
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "mass");
    selection.reserved = 1;
    refuse(one->space, MESHSYNC_E_UNSUPPORTED, &selection, "reserved");
    selection = (meshsync_undo_selection){.size = sizeof selection, .to = "2026-13-01"};
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "not a version");
    selection.size = 0;
    refuse(one->space, MESHSYNC_E_INVALID, &selection, "size");
    API_FAILS(MESHSYNC_E_INVALID, meshsync_undo(one->space, NULL, NULL, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_takes_a_commit_back, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_a_later_delete_stays, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_s11_a_bad_number_goes, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_a_deleted_counter_comes_back, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_counters_across_an_upgrade, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_an_undo_can_be_undone, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_back_to_a_version, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_sets_and_maps, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_a_large_one, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_an_undo_is_compacted, one_open, one_close),
        cmocka_unit_test_setup_teardown(test_refuses, one_open, one_close),
    };
    const struct CMUnitTest rights[] = {cmocka_unit_test(test_without_the_delete_right)};
    const int failed =
        cmocka_run_group_tests(tests, NULL, NULL) + cmocka_run_group_tests(rights, NULL, NULL);
    api_space_version = 1; /* There counters are taken back in another way. */
    return failed + cmocka_run_group_tests(tests, NULL, NULL);
}
