/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that an undo selects the commits of one load, and that its progress callback cancels it. */
#include "unit/api/api_kit.h"

#include <stdio.h>

#include "state/undo_note.h"

#define FIRST "0123456789abcdef0123456789abcdef"
#define SECOND "fedcba9876543210fedcba9876543210"

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;

static int setup(void **state)
{
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

/* Commits the keys `from` to `to` - 1 as a part of a load. */
static void commit_part(const char *id, int from, int to, const char *value)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    const meshsync_note note = {MSY_LOAD_NOTE, id};
    const meshsync_lineage lineage = {.size = sizeof lineage, .notes = &note, .notes_count = 1};
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = from; i < to; i++) {
        char key[16];
        snprintf(key, sizeof key, "%d", i);
        api_put_in(txn, key, value);
    }
    API_OK(meshsync_txn_explain(txn, &lineage, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static void expect(const char *key, const char *value)
{
    char text[64];
    api_get(space, key, text);
    assert_string_equal(text, value);
}

static void test_undoes_only_the_commits_of_the_load(void **state)
{
    meshsync_error error = {0};
    meshsync_undo_selection selection = {.size = sizeof selection, .load = FIRST};
    meshsync_undo_report report = {.size = sizeof report};
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    (void)state;
    api_put(space, "0", "old");
    commit_part(FIRST, 0, 2, "first");
    commit_part(SECOND, 2, 3, "second");
    api_put(space, "other", "kept");
    commit_part(FIRST, 3, 4, "first");
    API_OK(meshsync_undo(space, &selection, &report, &error));
    assert_int_equal(report.changes, 2);
    expect("0", "old");
    expect("1", "");
    expect("2", "second");
    expect("3", "");
    expect("other", "kept");

    meshsync_token_format(&report.version, version);
    selection = (meshsync_undo_selection){.size = sizeof selection, .commit = version};
    API_OK(meshsync_undo(space, &selection, &report, &error));
    expect("0", "first");
    expect("3", "first");

    selection.load = FIRST;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_undo(space, &selection, NULL, &error));
    selection = (meshsync_undo_selection){.size = sizeof selection, .load = ""};
    API_FAILS(MESHSYNC_E_INVALID, meshsync_undo(space, &selection, NULL, &error));
    selection.load = "00000000000000000000000000000000";
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_undo(space, &selection, NULL, &error));
}

struct watcher {
    uint32_t calls_left, permille;
};

static int32_t watch(void *user, uint32_t permille)
{
    struct watcher *watcher = user;
    assert_in_range(permille, watcher->permille, 999);
    watcher->permille = permille;
    return watcher->calls_left-- == 0;
}

static void test_can_be_cancelled_at_every_report(void **state)
{
    meshsync_error error = {0};
    struct watcher watcher;
    const meshsync_undo_selection selection = {
        .size = sizeof selection, .load = FIRST, .progress = watch, .user = &watcher};
    meshsync_status status = MESHSYNC_E_CANCELLED;
    uint32_t calls = 0;
    (void)state;
    commit_part(FIRST, 0, 3000, "first");
    for (; status == MESHSYNC_E_CANCELLED; calls++) {
        expect("0", "first");
        watcher = (struct watcher){.calls_left = calls};
        status = meshsync_undo(space, &selection, NULL, &error);
        assert_true(calls > 0 || watcher.permille == 0); /* The first report comes in planning. */
    }
    assert_int_equal(status, MESHSYNC_OK);
    assert_true(calls > 3 && watcher.permille > 900);
    expect("0", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_undoes_only_the_commits_of_the_load, setup, teardown),
        cmocka_unit_test_setup_teardown(test_can_be_cancelled_at_every_report, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
