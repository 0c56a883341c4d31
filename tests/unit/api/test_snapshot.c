/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the metadata of snapshots and their use across threads and processes. */
#include "unit/api/api_kit.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include <meshsync/bundle.h>
#include <meshsync/version.h>

enum { KEYS = 100, ROUNDS = 10 };

static meshsync_node *space_node;

/* A snapshot tells of what it shows, not of now. */
static void test_info(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_snapshot *snapshot = NULL;
    meshsync_snapshot_info info = {.size = sizeof info};
    meshsync_snapshot_info later = {.size = sizeof later};
    meshsync_collection_info then = {.size = sizeof then};
    meshsync_collection_info now = {.size = sizeof now};
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_token token;
    uint64_t keys = 9;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    api_put(space, "a", "1");
    api_put(space, "b", "2");
    API_OK(meshsync_space_digest(space, &digest, &error));
    API_OK(meshsync_space_version(space, &token, &error));
    API_OK(meshsync_collection_find(space, "r", &then, &error));
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    api_put(space, "c", "3");
    API_OK(meshsync_snapshot_get_info(snapshot, &info, &error));
    assert_memory_equal(info.digest, digest.digest, sizeof info.digest);
    assert_memory_equal(&info.version, &token, sizeof token);
    assert_int_equal(info.changes, digest.changes);
    assert_int_equal(info.entries, digest.entries);
    assert_int_equal(info.heads, 1);
    API_OK(meshsync_snapshot_collection(snapshot, "r", &now, &error));
    assert_memory_equal(&now, &then, sizeof now);
    API_OK(meshsync_snapshot_count(snapshot, "r", &keys, &error));
    assert_int_equal(keys, 2);
    API_OK(meshsync_snapshot_count(snapshot, "m", &keys, &error));
    assert_int_equal(keys, 0);
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_snapshot_count(snapshot, "none", &keys, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_snapshot_collection(snapshot, "none", &now, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_get_info(snapshot, NULL, &error));
    later.size = 0;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_get_info(snapshot, &later, &error));
    meshsync_snapshot_close(snapshot);
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    later.size = sizeof later;
    API_OK(meshsync_snapshot_get_info(snapshot, &later, &error));
    assert_memory_not_equal(later.digest, info.digest, sizeof info.digest);
    meshsync_snapshot_close(snapshot);
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_snapshot_get_info(snapshot, &later, &error));
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

/* Opens a node whose snapshots live for a millisecond. */
static meshsync_node *open_brief(const char *folder)
{
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_options options = api_options(folder);
    options.snapshot_ms_max = 1;
    API_OK(meshsync_node_open(&options, &node, &error));
    return node;
}

/* Writes over all keys until the store must have used the pages of the first round again. */
static void write_over(meshsync_space *space, uint64_t until_ms)
{
    meshsync_error error = {0};
    meshsync_stats stats = {.size = sizeof stats};
    for (int round = 0; round < ROUNDS || stats.snapshot_oldest_ms < until_ms; round++) {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(space, &txn, &error));
        for (int i = 0; i < KEYS; i++) {
            char value[200];
            char key[16];
            (void)snprintf(key, sizeof key, "%04d", i);
            (void)snprintf(value, sizeof value, "%0190d", round + 1);
            api_put_in(txn, key, value);
        }
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
        API_OK(meshsync_node_stats(space_node, &stats));
    }
}

/* All values that a snapshot lent stay as they are, whatever is read and written meanwhile. */
static void test_hold(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    char expected[200];
    meshsync_bytes part;
    meshsync_entry entries[KEYS];
    meshsync_snapshot *snapshot = NULL;
    meshsync_stats stats = {.size = sizeof stats};
    meshsync_status status = MESHSYNC_OK;
    (void)state;
    api_folder(folder);
    space_node = open_brief(folder);
    meshsync_space *space = api_space(space_node);
    /* Beside a reader each commit goes to pages, which later ones use again. */
    meshsync_node *reader = NULL;
    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_READ;
    API_OK(meshsync_node_open(&options, &reader, &error));
    write_over(space, 0);
    (void)snprintf(expected, sizeof expected, "%0190d", ROUNDS);
    do {
        meshsync_snapshot_close(snapshot);
        API_OK(meshsync_snapshot_open(space, &snapshot, &error));
        status = meshsync_snapshot_hold(snapshot, &error);
    } while (status == MESHSYNC_E_EXPIRED); /* The machine may be slow. */
    API_OK(status);
    API_OK(meshsync_snapshot_hold(snapshot, &error));
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "%04d", i);
        meshsync_path path = api_path(&part, key, NULL);
        API_OK(meshsync_get(snapshot, "r", &path, &entries[i], &error));
    }
    write_over(space, 3);
    for (int i = 0; i < KEYS; i++) {
        assert_int_equal(entries[i].value.bytes.len, strlen(expected));
        assert_memory_equal(entries[i].value.bytes.data, expected, strlen(expected));
    }
    API_OK(meshsync_node_stats(space_node, &stats));
    assert_int_equal(stats.snapshots_held, 1);
    meshsync_snapshot_let_go(snapshot);
    meshsync_path path = api_path(&part, "0000", NULL);
    API_OK(meshsync_get(snapshot, "r", &path, &entries[0], &error)); /* Held once more. */
    meshsync_snapshot_let_go(snapshot);
    meshsync_snapshot_let_go(snapshot); /* Once too often does nothing. */
    API_FAILS(MESHSYNC_E_EXPIRED, meshsync_get(snapshot, "r", &path, &entries[0], &error));
    API_FAILS(MESHSYNC_E_EXPIRED, meshsync_snapshot_hold(snapshot, &error));
    API_OK(meshsync_node_stats(space_node, &stats));
    assert_int_equal(stats.snapshots_held, 0);
    assert_int_equal(stats.snapshot_oldest_ms, 0);
    meshsync_snapshot_close(snapshot);
    API_OK(meshsync_node_close(reader));
    API_OK(meshsync_node_close(space_node));
    meshsync_snapshot_let_go(snapshot);
    api_remove(folder);
}

/* After each commit the renewed snapshot shows it, at the writer and at a reader beside it. */
static void test_renew(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "k", NULL);
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_snapshot *snapshots[2];
    meshsync_entry entry;
    meshsync_scan *scan = NULL;
    (void)state;
    api_folder(folder);
    nodes[0] = api_open(folder);
    spaces[0] = api_space(nodes[0]);
    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_READ;
    for (int round = 0; round < 60; round++) {
        if (round == 30) { /* Until then commits are in memory, then in the tree. */
            API_OK(meshsync_node_open(&options, &nodes[1], &error));
            API_OK(meshsync_space_find(nodes[1], "s", &spaces[1], &error));
        }
        if (round % 30 == 0) {
            API_OK(meshsync_snapshot_open(spaces[round / 30], &snapshots[round / 30], &error));
        }
        const char value[2] = {(char)('a' + round % 26), '\0'};
        api_put(spaces[0], "k", value);
        for (int i = 0; i <= round / 30; i++) {
            const uint8_t *lent = NULL;
            for (int again = 0; again < 3; again++) {
                API_OK(meshsync_snapshot_renew(snapshots[i], &error));
                API_OK(meshsync_get(snapshots[i], "r", &path, &entry, &error));
                assert_int_equal(entry.value.bytes.data[0], value[0]);
                assert_true(lent == NULL || lent == entry.value.bytes.data);
                lent = entry.value.bytes.data;
            }
        }
    }
    API_OK(meshsync_scan_open(snapshots[0], "r", NULL, &scan, &error));
    API_OK(meshsync_snapshot_hold(snapshots[0], &error));
    API_OK(meshsync_snapshot_renew(snapshots[0], &error));
    api_put(spaces[0], "k", "new");
    API_FAILS(MESHSYNC_E_STATE, meshsync_snapshot_renew(snapshots[0], &error));
    API_OK(meshsync_scan_next(scan, &entry, &error));
    meshsync_snapshot_let_go(snapshots[0]);
    API_OK(meshsync_snapshot_renew(snapshots[0], &error));
    API_FAILS(MESHSYNC_E_EXPIRED, meshsync_scan_next(scan, &entry, &error));
    API_OK(meshsync_space_leave(spaces[0], MESHSYNC_LEAVE_DISCARD, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_snapshot_renew(snapshots[0], &error));
    API_OK(meshsync_node_close(nodes[1]));
    API_OK(meshsync_node_close(nodes[0]));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_snapshot_renew(snapshots[0], &error));
    api_remove(folder);
}

struct sharer {
    meshsync_snapshot *snapshot;
    pthread_t thread;
    uint32_t good;
};

/* Reads all keys again and again, by gets and by scans. */
static void *share_run(void *user)
{
    struct sharer *sharer = user;
    meshsync_error error = {0};
    meshsync_snapshot *again = NULL;
    bool good = meshsync_snapshot_share(sharer->snapshot, &again, &error) == MESHSYNC_OK;
    meshsync_snapshot_close(sharer->snapshot);
    for (int round = 0; round < 20 && good; round++) {
        meshsync_scan *scan = NULL;
        meshsync_entry entry;
        uint32_t count = 0;
        good = meshsync_scan_open(again, "r", NULL, &scan, &error) == MESHSYNC_OK;
        while (good && meshsync_scan_next(scan, &entry, &error) == MESHSYNC_OK) {
            count += entry.value.bytes.len == 190 && entry.value.bytes.data[189] == '0' ? 1 : 0;
        }
        for (int i = 0; i < KEYS && good; i++) {
            char key[16];
            meshsync_bytes part;
            (void)snprintf(key, sizeof key, "%04d", i);
            const meshsync_path path = api_path(&part, key, NULL);
            good = meshsync_get(again, "r", &path, &entry, &error) == MESHSYNC_OK &&
                   entry.value.bytes.data[189] == '0';
        }
        meshsync_scan_close(scan);
        good = good && count == KEYS;
        sharer->good += good ? 1 : 0;
    }
    meshsync_snapshot_close(again);
    return NULL;
}

/* Threads read one state while it is written over, at the writer and at a reader beside it. */
static void test_share(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_snapshot *snapshot = NULL;
    struct sharer sharers[4];
    meshsync_node *reader = NULL;
    meshsync_space *seen = NULL;
    (void)state;
    api_folder(folder);
    space_node = api_open(folder);
    meshsync_space *space = api_space(space_node);
    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_READ;
    for (int round = 0; round < 3; round++) { /* In memory, in the tree, at the reader. */
        if (round == 1) {
            API_OK(meshsync_node_open(&options, &reader, &error));
            API_OK(meshsync_space_find(reader, "s", &seen, &error));
        }
        write_over(space, 0);
        API_OK(meshsync_snapshot_open(round == 2 ? seen : space, &snapshot, &error));
        for (int i = 0; i < 4; i++) {
            sharers[i].good = 0;
            API_OK(meshsync_snapshot_share(snapshot, &sharers[i].snapshot, &error));
        }
        meshsync_snapshot_close(snapshot); /* The state lasts as long as anybody has it. */
        for (int i = 0; i < 4; i++) {
            assert_int_equal(pthread_create(&sharers[i].thread, NULL, share_run, &sharers[i]), 0);
        }
        write_over(space, 0);
        for (int i = 0; i < 4; i++) {
            assert_int_equal(pthread_join(sharers[i].thread, NULL), 0);
            assert_int_equal(sharers[i].good, 20);
        }
    }
    meshsync_stats stats = {.size = sizeof stats};
    API_OK(meshsync_node_stats(space_node, &stats));
    assert_int_equal(stats.snapshot_oldest_ms, 0);
    API_OK(meshsync_node_close(reader));
    API_OK(meshsync_node_close(space_node));
    api_remove(folder);
}

/* Batches have what single steps have; all of one stays as it is while others are read. */
static void test_take(void **state)
{
    static const struct {
        const char *key;
        size_t len;
    } keys[] = {{"", 0}, {"\0", 1}, {"\0\1", 2}, {"a", 1}, {"a\0b", 3}, {"b", 1}, {"\xff\xff", 2}};
    enum { COUNT = sizeof keys / sizeof keys[0] };
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_txn *txn = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entries[COUNT];
    meshsync_entry single;
    size_t count = 9;
    size_t seen = 0;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (size_t i = 0; i < COUNT; i++) {
        const meshsync_bytes key = {(const uint8_t *)keys[i].key, keys[i].len};
        const meshsync_bytes parts[] = {meshsync_bytes_of("m"), key};
        const meshsync_value value = meshsync_value_bytes(key.data, key.len);
        API_OK(meshsync_txn_put(txn, "r", &(meshsync_path){&key, 1}, &value, NULL, &error));
        API_OK(meshsync_txn_put(txn, "m", &(meshsync_path){parts, 2}, &value, NULL, &error));
    }
    /* First with the transaction's own writes, then stored; a register, then fields of a map. */
    for (int round = 0; round < 4; round++) {
        meshsync_snapshot *snapshot = NULL;
        const meshsync_bytes below = meshsync_bytes_of("m");
        meshsync_scan_options options = {.size = sizeof options};
        if (round == 2) {
            API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
        }
        API_OK(round < 2 ? meshsync_txn_snapshot(txn, &snapshot, &error)
                         : meshsync_snapshot_open(space, &snapshot, &error));
        if (round % 2 == 1) {
            options.below = (meshsync_path){&below, 1};
        }
        API_OK(meshsync_scan_open(snapshot, round % 2 == 0 ? "r" : "m", &options, &scan, &error));
        for (seen = 0; seen < COUNT; seen += count) {
            API_OK(meshsync_scan_take(scan, entries, 3, &count, &error));
            assert_true(count >= 1 && count <= 3);
            const meshsync_path other = {&below, 1};
            API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_get(snapshot, "r", &other, &single, &error));
            for (size_t i = 0; i < count; i++) {
                assert_int_equal(entries[i].key.len, keys[seen + i].len);
                assert_memory_equal(entries[i].key.data, keys[seen + i].key, entries[i].key.len);
                assert_int_equal(entries[i].value.bytes.len, keys[seen + i].len);
                assert_memory_equal(entries[i].value.bytes.data, keys[seen + i].key,
                                    entries[i].key.len);
                assert_int_equal(entries[i].context.len, 0);
            }
        }
        API_FAILS(MESHSYNC_E_END, meshsync_scan_take(scan, entries, 3, &count, &error));
        assert_int_equal(count, 0);
        API_FAILS(MESHSYNC_E_INVALID, meshsync_scan_take(scan, entries, 0, &count, &error));
        API_FAILS(MESHSYNC_E_INVALID, meshsync_scan_take(scan, NULL, 1, &count, &error));
        meshsync_scan_close(scan);
        API_OK(meshsync_conflicts_open(snapshot, &scan, &error));
        API_FAILS(MESHSYNC_E_INVALID, meshsync_scan_take(scan, entries, 3, &count, &error));
        if (round >= 2) {
            meshsync_snapshot_close(snapshot);
        }
    }
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

/* Resumes and holds a snapshot. On a slow machine it can expire again in between. */
static void resume_and_hold(meshsync_snapshot *snapshot)
{
    meshsync_error error = {0};
    do {
        API_OK(meshsync_snapshot_resume(snapshot, &error));
    } while (meshsync_snapshot_hold(snapshot, NULL) == MESHSYNC_E_EXPIRED);
}

/* An expired snapshot can be resumed, again and again, at the state that it showed. */
static void test_resume(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_bytes part;
    meshsync_entry entry;
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_txn *txn = NULL;
    meshsync_snapshot_info info = {.size = sizeof info};
    uint64_t keys = 0;
    (void)state;
    api_folder(folder);
    space_node = open_brief(folder);
    meshsync_space *space = api_space(space_node);
    const meshsync_path path = api_path(&part, "0000", NULL);
    api_put(space, "0000", "old");
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    for (int round = 0; round < 3; round++) {
        while (meshsync_get(snapshot, "r", &path, &entry, NULL) != MESHSYNC_E_EXPIRED) {
        }
        if (round > 0) {
            write_over(space, 0);
        }
        resume_and_hold(snapshot);
        if (round > 0) {
            API_FAILS(MESHSYNC_E_EXPIRED, meshsync_scan_next(scan, &entry, &error));
        } else { /* Nothing was committed, so it still shows the current state. */
            API_OK(meshsync_snapshot_get_info(snapshot, &info, &error));
        }
        API_OK(meshsync_snapshot_count(snapshot, "r", &keys, &error));
        assert_int_equal(keys, 1);
        API_OK(meshsync_scan_open(snapshot, "r", NULL, &scan, &error));
        API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
        assert_int_equal(entry.value.bytes.len, 3);
        assert_memory_equal(entry.value.bytes.data, "old", 3);
        meshsync_snapshot_let_go(snapshot);
    }
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_snapshot(txn, &snapshot, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_snapshot_resume(snapshot, &error));
    API_OK(meshsync_node_close(space_node));
    api_remove(folder);
}

static void carry(meshsync_space *from, meshsync_space *to, const char *file)
{
    meshsync_error error = {0};
    /* An encrypted node would address the bundle only to the members that it knows. */
    const meshsync_content_options plain = {.size = sizeof plain,
                                            .flags = MESHSYNC_ARCHIVE_PLAINTEXT};
    API_OK(meshsync_bundle_create_with(from, file, NULL, &plain, NULL, &error));
    API_OK(meshsync_bundle_apply(meshsync_space_node(to), file, NULL, &error));
    assert_int_equal(remove(file), 0);
}

/* Returns the number of keys at a version, or 0 if the node refuses the version. */
static uint64_t keys_at(meshsync_space *space, const meshsync_token *version)
{
    meshsync_error error = {0};
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_snapshot *snapshot = NULL;
    uint64_t keys = 0;
    meshsync_token_format(version, text);
    if (meshsync_snapshot_open_at(space, text, &snapshot, &error) != MESHSYNC_E_NOT_FOUND) {
        API_OK(meshsync_snapshot_count(snapshot, "r", &keys, &error));
    }
    meshsync_snapshot_close(snapshot);
    return keys;
}

static void test_info_with_many_heads(void **state)
{
    enum { WRITERS = 11 };
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    char path[API_PATH_BYTES_MAX];
    char file[API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_space *writers[WRITERS];
    meshsync_snapshot *snapshot = NULL;
    meshsync_snapshot_info early = {.size = sizeof early};
    meshsync_snapshot_info late = {.size = sizeof late};
    (void)state;
    api_folder(folder);
    api_join(file, folder, "bundle");
    meshsync_space *hub = api_space(api_open(folder));
    API_OK(meshsync_space_invite(hub, 0, ticket, &error));
    for (int i = 0; i < WRITERS; i++) {
        const char name[] = {(char)('a' + i), 0};
        api_join(path, folder, name);
        API_OK(meshsync_space_join(api_open(path), ticket, NULL, &writers[i], &error));
        carry(hub, writers[i], file);
        api_put(writers[i], name, "1");
    }
    for (int i = 0; i < WRITERS; i++) {
        carry(writers[i], hub, file);
    }
    API_OK(meshsync_snapshot_open(hub, &snapshot, &error));
    API_OK(meshsync_snapshot_get_info(snapshot, &early, &error));
    api_put(hub, "later", "2");
    API_OK(meshsync_snapshot_get_info(snapshot, &late, &error));
    meshsync_snapshot_close(snapshot);
    assert_int_equal(late.heads, WRITERS);
    assert_int_equal(keys_at(hub, &early.version), WRITERS);
    assert_int_equal(keys_at(hub, &late.version), WRITERS);
    meshsync_space *last = writers[WRITERS - 1];
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait(last, &early.version, 0, 0, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait(last, &late.version, 0, 0, &error));
    carry(hub, last, file);
    API_OK(meshsync_wait(last, &late.version, 0, 0, &error));
    assert_int_equal(keys_at(last, &early.version), WRITERS);
    assert_int_equal(keys_at(last, &late.version), 0);
    for (int i = 0; i < WRITERS; i++) {
        API_OK(meshsync_node_close(meshsync_space_node(writers[i])));
    }
    API_OK(meshsync_node_close(meshsync_space_node(hub)));
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_info),
        cmocka_unit_test(test_hold),
        cmocka_unit_test(test_renew),
        cmocka_unit_test(test_share),
        cmocka_unit_test(test_take),
        cmocka_unit_test(test_resume),
        cmocka_unit_test(test_info_with_many_heads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
