/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests permanent erasure: which values are removed and which remain, long histories, full stores,
 * rejected requests, and a node that closes before an erasure is complete.
 */
#include "unit/api/api_kit.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "encrypted.h"
#include "fs/tree.h"
#include "node/common.h"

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
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    (void)state;
    API_OK(meshsync_space_verify(space, &report, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

static meshsync_status erase_in(const char *collection, const char *key, const char *field,
                                meshsync_erase_report *report, meshsync_error *error)
{
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, field);
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = collection, .paths = &path, .paths_count = 1};
    return meshsync_erase(space, &erasure, report, error);
}

/* How many values went. */
static uint64_t erase(const char *collection, const char *key, const char *field)
{
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {0};
    API_OK(erase_in(collection, key, field, &report, &error));
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
    assert_true(report.version.len > 0);
    return report.values;
}

/* version NULL: now. */
static bool shows(const char *version, const char *collection, const char *key, const char *field)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, field);
    API_OK(version != NULL ? meshsync_snapshot_open_at(space, version, &snapshot, &error)
                           : meshsync_snapshot_open(space, &snapshot, &error));
    const meshsync_status status = meshsync_get(snapshot, collection, &path, &entry, &error);
    meshsync_snapshot_close(snapshot);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    return status == MESHSYNC_OK;
}

/* How many ops of a type the history of a register's key has. */
static uint32_t in_history(const char *key, int32_t type)
{
    meshsync_error error = {0};
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, NULL);
    uint32_t count = 0;
    API_OK(meshsync_history_open(space, "r", &path, &history, &error));
    while (meshsync_history_next(history, &change, &error) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.ops_count; i++) {
            count += change.ops[i].type == type ? 1 : 0;
        }
    }
    meshsync_history_close(history);
    return count;
}

/* One change that puts keys "0", "1", ... from a first one on, each with so many bytes. */
static meshsync_status put_rows(uint32_t first, uint32_t end, size_t bytes, meshsync_error *error)
{
    static char text[1024];
    meshsync_txn *txn = NULL;
    assert_int_equal(meshsync_txn_begin(space, &txn, error), MESHSYNC_OK);
    memset(text, 'v', bytes);
    text[bytes] = '\0';
    for (uint32_t i = first; i < end; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%u", i);
        api_put_in(txn, key, text);
    }
    return meshsync_txn_commit(txn, NULL, NULL, error);
}

static void put_field(const char *key, const char *field)
{
    const meshsync_value value = meshsync_value_int(1);
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, field);
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_put(txn, "m", &path, &value, NULL, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static void test_values_leave_tags_and_histories(void **state)
{
    const meshsync_undo_selection back = {.size = sizeof back, .to = "v1"};
    meshsync_tag_report proof = {.size = sizeof proof};
    meshsync_error error = {0};
    (void)state;
    API_OK(put_rows(0, 50, 500, &error));
    API_OK(meshsync_tag_create(space, "v1", NULL, NULL, NULL, &error));
    api_put(space, "7", "again");
    assert_int_equal(erase("r", "7", NULL), 2);
    assert_false(shows(NULL, "r", "7", NULL) || shows("v1", "r", "7", NULL));
    assert_true(shows(NULL, "r", "8", NULL) && shows("v1", "r", "8", NULL));
    assert_int_equal(in_history("7", MESHSYNC_EVENT_ERASED), 2);
    assert_int_equal(in_history("7", MESHSYNC_EVENT_PUT), 0);
    API_FAILS(MESHSYNC_E_CONFLICT, meshsync_tag_check(space, "v1", &proof, &error));
    API_OK(meshsync_undo(space, &back, NULL, &error));
    assert_false(shows(NULL, "r", "7", NULL));

    api_put(space, "7", "a new life");
    assert_int_equal(erase("r", "8", NULL), 1);
    assert_int_equal(erase("r", "8", NULL), 0);
    API_FAILS(MESHSYNC_E_NOT_FOUND, erase_in("r", "never there", NULL, NULL, &error));
    assert_true(shows(NULL, "r", "7", NULL));
}

static void test_a_map_loses_a_field_or_all(void **state)
{
    meshsync_error error = {0};
    (void)state;
    put_field("ann", "name");
    put_field("ann", "name");
    put_field("ann", "age");
    put_field("anne", "age");
    API_OK(meshsync_tag_create(space, "v1", NULL, NULL, NULL, &error));
    assert_int_equal(erase("m", "ann", "name"), 2);
    assert_true(!shows("v1", "m", "ann", "name") && shows("v1", "m", "ann", "age"));
    assert_int_equal(erase("m", "ann", NULL), 1);
    assert_true(!shows("v1", "m", "ann", "age") && shows(NULL, "m", "anne", "age"));
}

/* More than one step and one change hold, and histories that compacting has broken. */
static void test_many_keys_in_a_compacted_space(void **state)
{
    enum { KEYS = 3000, ERASED = 100 };
    static char keys[ERASED][8];
    static meshsync_bytes parts[ERASED];
    static meshsync_path paths[ERASED];
    const meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = "r", .paths = paths, .paths_count = ERASED};
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {0};
    (void)state;
    API_OK(put_rows(0, KEYS, 10, &error)); /* Most of it lives on, so it stays in full. */
    API_OK(put_rows(0, ERASED, 10, &error));
    API_OK(put_rows(0, ERASED, 10, &error));
    API_OK(meshsync_space_compact(space, NULL, NULL, &error));
    for (int i = 0; i < 4; i++) {
        API_OK(put_rows(0, KEYS, 10, &error));
    }
    for (uint32_t i = 0; i < ERASED; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "%u", i);
        parts[i] = meshsync_bytes_of(keys[i]);
        paths[i] = (meshsync_path){&parts[i], 1};
    }
    API_OK(meshsync_erase(space, &erasure, &report, &error));
    assert_int_equal(report.values, 6 * ERASED);
    assert_true(!shows(NULL, "r", "99", NULL) && shows(NULL, "r", "100", NULL));
}

static void test_a_snapshot_names_its_last_erasure(void **state)
{
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_snapshot *snapshots[2];
    meshsync_token version;
    (void)state;
    api_put(space, "k", "v");
    API_OK(meshsync_snapshot_open(space, &snapshots[0], &error));
    API_FAILS(MESHSYNC_E_BUSY, erase_in("r", "k", NULL, &report, &error));
    API_OK(meshsync_snapshot_open(space, &snapshots[1], &error));
    API_OK(meshsync_snapshot_erased(snapshots[0], &version, &error));
    assert_int_equal(version.len, 0);
    API_OK(meshsync_snapshot_erased(snapshots[1], &version, &error));
    assert_int_equal(version.len, report.version.len);
    assert_memory_equal(version.bytes, report.version.bytes, version.len);
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_erased(snapshots[1], NULL, &error));
    meshsync_snapshot_close(snapshots[0]);
    meshsync_snapshot_close(snapshots[1]);
}

static void reopen(uint64_t bytes_max)
{
    meshsync_options options = api_options(folder);
    meshsync_error error = {0};
    options.store_bytes_max = bytes_max;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    API_OK(meshsync_node_open(&options, &node, &error));
    API_OK(meshsync_space_find(node, "s", &space, &error));
}

/* The key is deleted all the same, and the rest follows when there is room. */
static void test_a_full_store_says_what_is_left_to_do(void **state)
{
    meshsync_error error = {0};
    (void)state;
    reopen(4 << 20);
    API_OK(put_rows(0, 1000, 1000, &error));
    for (uint32_t i = 1000; put_rows(i, i + 20, 1000, &error) == MESHSYNC_OK; i += 20) {
        assert_true(i < 10000);
    }
    assert_int_equal(error.status, MESHSYNC_E_STORE_FULL);
    API_FAILS(MESHSYNC_E_STORE_FULL, erase_in("r", "7", NULL, NULL, &error));
    assert_false(shows(NULL, "r", "7", NULL));
    assert_int_equal(in_history("7", MESHSYNC_EVENT_PUT), 0);
    API_FAILS(MESHSYNC_E_STORE_FULL, meshsync_erase(space, NULL, NULL, &error));
    reopen(16 << 20);
    API_OK(meshsync_erase(space, NULL, NULL, &error));
    assert_int_equal(in_history("7", MESHSYNC_EVENT_ERASED), 1);
}

static void test_what_is_refused(void **state)
{
    const meshsync_space_plan plan = {.size = sizeof plan, .version = 2};
    meshsync_bytes parts[2];
    const meshsync_path paths[2] = {api_path(parts, "k", NULL), {parts, 0}};
    meshsync_erasure erasure = {
        .size = sizeof erasure, .collection = "r", .paths = paths, .paths_count = 2};
    meshsync_erase_report report = {.size = 0};
    meshsync_error error = {0};
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    (void)state;
    api_put(space, "k", "stays");
    API_FAILS(MESHSYNC_E_INVALID, meshsync_erase(NULL, NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, erase_in("r", "k", NULL, &report, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_erase(space, &erasure, NULL, &error));
    erasure.paths = NULL;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_erase(space, &erasure, NULL, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, erase_in("none", "k", NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, erase_in("c", "k", NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, erase_in("t", "k", NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_TYPE, erase_in("r", "k", "field", NULL, &error));
    assert_true(shows(NULL, "r", "k", NULL));
    API_OK(meshsync_space_create_with(node, "ruled", &plan, key, &space, &error));
    api_collections(space);
    API_FAILS(MESHSYNC_E_UNSUPPORTED, erase_in("r", "k", NULL, NULL, &error));
}

static void test_a_path_must_match(void **state)
{
    meshsync_error error = {0};
    (void)state;
    api_put(space, "dir/a", "1");
    api_put(space, "dir/b/c", "2");
    api_put(space, "dir2", "3");
    API_FAILS(MESHSYNC_E_NOT_FOUND, erase_in("r", "di", NULL, NULL, &error));
    assert_int_equal(erase_in("m", "dir2", "field", NULL, &error), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(meshsync_error_reason(&error), MESHSYNC_REASON_NO_MATCH);
    assert_int_equal(erase_in("r", "dir", NULL, NULL, &error), MESHSYNC_E_INVALID);
    assert_int_equal(meshsync_error_reason(&error), MESHSYNC_REASON_DIRECTORY);
    assert_int_equal(erase("r", "dir/", NULL), 2);
    assert_int_equal(erase("r", "dir/", NULL), 0);
    assert_int_equal(erase("r", "dir/a", NULL), 0);
    assert_true(shows(NULL, "r", "dir2", NULL));
}

static bool is_on_disk(const char *word)
{
    char command[2 * API_PATH_BYTES_MAX];
    (void)snprintf(command, sizeof command, "grep -rqsF -D skip %s '%s'", word, folder);
    return system(command) == 0; /* NOLINT(cert-env33-c) */
}

/* The values pass through many pages and page buffers of the B-tree. */
static void write_mixed(uint32_t round, bool has_secrets)
{
    static const size_t sizes[] = {12, 90, 700, 1900, 2500, 4070, 9000};
    static char value[9001];
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    for (uint32_t i = 0; i < 140; i++) {
        const bool is_secret = has_secrets && i % 10 == 0;
        const size_t len = sizes[(i + round) % (sizeof sizes / sizeof *sizes)];
        char key[32];
        for (size_t at = 0; at < len; at++) {
            value[at] = (is_secret ? "SECRETSECRET" : "publicpublic")[at % 12];
        }
        value[len] = '\0';
        (void)snprintf(key, sizeof key, "%s/%u", is_secret ? "s" : "p", i * 7 + round % 2);
        API_OK(txn == NULL ? meshsync_txn_begin(space, &txn, &error) : MESHSYNC_OK);
        api_put_in(txn, key, value);
        if (i % 4 == 3) {
            API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
            txn = NULL;
        }
    }
    assert_int_equal(msy_store_flush(api_own(node)->store), MESHSYNC_OK);
}

static void *write_meanwhile(void *user)
{
    for (uint32_t round = 0; round < 6; round++) {
        write_mixed(round, false);
    }
    return user;
}

static void test_no_byte_remains(void **state)
{
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes parts[2];
    pthread_t thread;
    (void)state;
    for (uint32_t round = 0; round < 4; round++) {
        write_mixed(round, true);
    }
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    assert_int_equal(erase_in("r", "s/", NULL, &report, &error), MESHSYNC_E_BUSY);
    assert_int_equal(meshsync_error_reason(&error), MESHSYNC_REASON_ERASURE_PENDING);
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_READER);
    API_FAILS(MESHSYNC_E_BUSY, meshsync_erase(space, NULL, NULL, &error));
    const meshsync_path path = api_path(parts, "s/71", NULL);
    API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
    assert_memory_equal(entry.value.bytes.data, "SECRETSECRET", 12);
    meshsync_snapshot_close(snapshot);
    API_OK(meshsync_erase(space, NULL, &report, &error));
    assert_int_equal(report.held_by, MESHSYNC_HELD_BY_NOTHING);
    assert_false(is_on_disk("SECRET"));
    write_mixed(1, false);
    assert_false(is_on_disk("SECRET"));

    write_mixed(2, true);
    assert_int_equal(pthread_create(&thread, NULL, write_meanwhile, NULL), 0);
    assert_int_equal(erase("r", "s/", NULL), 14);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_false(is_on_disk("SECRETSECRET"));
}

/* ---- Closing ---- */

static void note_closed(void *user)
{
    atomic_store((_Atomic bool *)user, true);
}

static void test_closing_scrubs_what_its_own_snapshot_kept(void **state)
{
    meshsync_erase_report report = {.size = sizeof report};
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    (void)state;
    for (int is_async = 0; is_async < 2; is_async++) {
        _Atomic bool is_closed = !is_async;
        write_mixed(0, true);
        API_OK(meshsync_snapshot_open(space, &snapshot, &error));
        API_FAILS(MESHSYNC_E_BUSY, erase_in("r", "s/", NULL, &report, &error));
        assert_int_equal(report.held_by, MESHSYNC_HELD_BY_READER);
        assert_true(test_encrypted() || is_on_disk("SECRET"));
        API_OK(is_async ? meshsync_node_close_async(node, note_closed, &is_closed)
                        : meshsync_node_close(node));
        while (!atomic_load(&is_closed)) {
            api_let_on();
        }
        assert_false(is_on_disk("SECRET"));
        node = api_open(folder);
        API_OK(meshsync_space_find(node, "s", &space, &error));
    }
}

/* Holds a node's writer between the commit of an erasure and its follow-up work. */
static struct {
    struct meshsync_node *_Atomic node;
    _Atomic bool is_held;
    _Atomic uint32_t inbox_max; /* The writer continues once more work than this is waiting. */
} hold;

static uint32_t count_inbox(struct meshsync_node *own)
{
    (void)pthread_mutex_lock(&own->writer.lock);
    const uint32_t count = own->writer.inbox_count;
    (void)pthread_mutex_unlock(&own->writer.lock);
    return count;
}

int __real_msy_fs_each(int dir_fd, const char *path, msy_fs_entry_fn visit, void *user);
int __wrap_msy_fs_each(int dir_fd, const char *path, msy_fs_entry_fn visit, void *user);

int __wrap_msy_fs_each(int dir_fd, const char *path, msy_fs_entry_fn visit, void *user)
{
    struct meshsync_node *own = atomic_load(&hold.node);
    if (own != NULL && dir_fd == own->folder_fd && strcmp(path, "frozen") == 0) {
        atomic_store(&hold.node, NULL);
        atomic_store(&hold.is_held, true);
        while (count_inbox(own) <= atomic_load(&hold.inbox_max) &&
               !msy_progress_closing(&own->progress)) {
            api_let_on();
        }
    }
    return __real_msy_fs_each(dir_fd, path, visit, user);
}

/* Each of the changes has a secret and `rows` other rows, which make it slow to redact. */
static void close_as_an_erasure_arrives(uint32_t changes, uint32_t rows)
{
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_token token;
    meshsync_error error = {0};
    api_pair(folders, nodes, spaces);
    space = spaces[0];
    for (uint32_t i = 0; i < changes; i++) {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(space, &txn, &error));
        api_put_in(txn, "ann", "SECRET");
        for (uint32_t row = 0; row < rows; row++) {
            char key[16];
            (void)snprintf(key, sizeof key, "%u", row);
            api_put_in(txn, key, "");
        }
        API_OK(meshsync_txn_commit(txn, NULL, &token, &error));
    }
    API_OK(meshsync_wait(spaces[1], &token, 0, API_WAIT_MS, &error));
    assert_int_equal(msy_store_flush(api_own(nodes[1])->store), MESHSYNC_OK);
    memcpy(folder, folders[1], sizeof folder);
    assert_true(test_encrypted() || is_on_disk("SECRET"));

    atomic_store(&hold.is_held, false);
    atomic_store(&hold.inbox_max, UINT32_MAX);
    atomic_store(&hold.node, api_own(nodes[1]));
    assert_int_equal(erase("r", "ann", NULL), changes);
    while (!atomic_load(&hold.is_held)) {
        api_let_on();
    }
    API_OK(meshsync_node_close(nodes[0]));
    space = spaces[1];
    assert_false(shows(NULL, "r", "ann", NULL));
    atomic_store(&hold.inbox_max, count_inbox(api_own(nodes[1])));
    API_OK(meshsync_node_close(nodes[1]));
    assert_false(is_on_disk("SECRET"));
    api_remove(folders[0]);
    api_remove(folders[1]);
}

static void test_closing_scrubs_an_erasure_that_has_just_arrived(void **state)
{
    (void)state;
    close_as_an_erasure_arrives(1, 0);
}

static void test_closing_finishes_a_long_erasure_that_has_just_arrived(void **state)
{
    (void)state;
    close_as_an_erasure_arrives(12, 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_values_leave_tags_and_histories, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_map_loses_a_field_or_all, setup, teardown),
        cmocka_unit_test_setup_teardown(test_many_keys_in_a_compacted_space, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_snapshot_names_its_last_erasure, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_full_store_says_what_is_left_to_do, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_path_must_match, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_byte_remains, setup, teardown),
        cmocka_unit_test_setup_teardown(test_closing_scrubs_what_its_own_snapshot_kept, setup,
                                        teardown),
        cmocka_unit_test(test_closing_scrubs_an_erasure_that_has_just_arrived),
        cmocka_unit_test(test_closing_finishes_a_long_erasure_that_has_just_arrived),
        cmocka_unit_test_setup_teardown(test_what_is_refused, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
