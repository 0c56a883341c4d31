/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a batch is built while the previous one syncs, that nothing is answered, visible or
 * sent before its sync, and that a failed sync also fails the batch on top of it.
 */
#include "unit/api/api_kit.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "encrypted.h"
#include "node/writer_group_commit.h"
#include "store/background_flush.h"
#include "store/deferred_commit.h"
#include "system/clock.h"
#include "system/thread.h"

#define MAP_BYTES ((uint64_t)2 << 30) /* The memtable gets only a small share of it. */

static atomic_int syncs_failing, sync_blocked, sync_released, writer_blocked, writer_released;

static void wait_for(atomic_int *flag)
{
    const uint64_t end_ms = msy_clock_mono_ms() + 3 * (uint64_t)API_WAIT_MS;
    while (*flag == 0) {
        assert_true(msy_clock_mono_ms() < end_ms);
        api_let_on();
    }
}

/* Affects only the syncs of deferred commits. */
__attribute__((visibility("default"))) int fdatasync(int fd)
{
    char name[16] = "";
    (void)pthread_getname_np(pthread_self(), name, sizeof name);
    if (strcmp(name, "meshsync-sync") == 0) {
        sync_blocked = 1;
        wait_for(&sync_released);
        if (syncs_failing > 0) {
            syncs_failing--;
            errno = EIO;
            return -1;
        }
    }
    return (int)syscall(SYS_fdatasync, fd);
}

/* ---- The store ---- */

static struct msy_alloc alloc;

static struct msy_store *store_open(const char *folder)
{
    meshsync_error error = {0};
    struct msy_store *store = NULL;
    const struct msy_store_options options = {.alloc = &alloc,
                                              .path = folder,
                                              .map_bytes = MAP_BYTES,
                                              .readers_max = 8,
                                              .key = test_encrypted() ? TEST_KEY : NULL};
    API_OK(msy_store_open_lmdb(&options, &store, &error));
    msy_store_flush_in_background(store, 0, msy_thread_start);
    return store;
}

static meshsync_status store_write(struct msy_store *store, const char *key, bool spills,
                                   uint64_t *ticket)
{
    struct msy_store_txn *txn = NULL;
    const meshsync_bytes row = meshsync_bytes_of(key);
    const meshsync_status status = msy_store_begin(store, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (spills) {
        msy_store_expect_many(txn);
    }
    (void)msy_store_put(txn, MSY_TABLE_STATE, row, row, MSY_PUT_ANY); /* The commit fails too. */
    return ticket != NULL ? msy_store_commit_deferred(txn, ticket) : msy_store_commit(txn);
}

static bool store_has(struct msy_store *store, enum msy_txn_mode mode, const char *key)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value;
    assert_int_equal(msy_store_begin(store, mode, &txn), MESHSYNC_OK);
    meshsync_status status = msy_store_get(txn, MSY_TABLE_STATE, meshsync_bytes_of(key), &value);
    msy_store_abort(txn);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND);
    return status == MESHSYNC_OK;
}

static void store_check(struct msy_store *store, int failures)
{
    assert_true(store_has(store, MSY_TXN_READ, "before"));
    assert_int_equal(store_has(store, MSY_TXN_READ, "deferred"), failures == 0);
    assert_int_equal(store_has(store, MSY_TXN_READ, "top"), failures == 0);
    assert_true(store_has(store, MSY_TXN_READ, "after"));
}

enum top { TOP_DEFERRED, TOP_PLAIN, TOP_SPILLED, TOP_AFTER_FLUSH, TOP_COUNT };

/* The second failure hits the sync that erases the failed record, which forces a flush. */
static void store_run(const char *folder, enum top top, int failures)
{
    const meshsync_status expected = failures == 0 ? MESHSYNC_OK : MESHSYNC_E_IO;
    struct msy_store *store = store_open(folder);
    uint64_t tickets[2] = {0};
    sync_released = 0;
    syncs_failing = failures;
    assert_int_equal(store_write(store, "before", false, NULL), MESHSYNC_OK);
    assert_int_equal(store_write(store, "deferred", false, &tickets[0]), MESHSYNC_OK);
    assert_true(store_has(store, MSY_TXN_WRITE, "deferred"));
    assert_false(store_has(store, MSY_TXN_READ, "deferred"));
    sync_released = 1;
    if (top == TOP_AFTER_FLUSH) {
        assert_true(msy_store_flush(store) == MESHSYNC_OK || failures == 2);
    }
    assert_int_equal(
        store_write(store, "top", top == TOP_SPILLED, top == TOP_PLAIN ? NULL : &tickets[1]),
        expected);
    assert_int_equal(msy_store_await(store, tickets[0]), expected);
    assert_int_equal(tickets[1] != 0, top == TOP_DEFERRED && failures == 0);
    assert_int_equal(msy_store_await(store, tickets[1]), MESHSYNC_OK);
    assert_int_equal(store_write(store, "after", false, NULL), MESHSYNC_OK);
    store_check(store, failures);
}

/* The writer is killed at the end, so the next open replays its journal. */
static void test_store(void **state)
{
    (void)state;
    for (int i = 0; i < 3 * TOP_COUNT; i++) {
        char folder[API_PATH_BYTES_MAX];
        int status = 0;
        api_folder(folder);
        const pid_t child = fork();
        if (child == 0) {
            (void)setenv("CMOCKA_TEST_ABORT", "1", 1);
            store_run(folder, (enum top)(i / 3), i % 3);
            (void)raise(SIGSTOP);
        }
        assert_int_equal(waitpid(child, &status, WUNTRACED), child);
        assert_true(WIFSTOPPED(status));
        assert_int_equal(kill(child, SIGKILL), 0);
        assert_int_equal(waitpid(child, &status, 0), child);
        struct msy_store *store = store_open(folder);
        store_check(store, i % 3);
        msy_store_close(store);
        api_remove(folder);
    }
}

/* ---- Two nodes ---- */

struct reply {
    meshsync_status status;
    atomic_int order; /* 0 until the reply has arrived. */
};

/* Without a reply to fill in, blocks the writer so that a backlog forms. */
static void on_reply(void *user, meshsync_status status, const meshsync_token *token,
                     const meshsync_error *error)
{
    static atomic_int count;
    struct reply *reply = user;
    (void)token;
    (void)error;
    if (reply == NULL) {
        writer_blocked = 1;
        wait_for(&writer_released);
    } else {
        reply->status = status;
        reply->order = ++count;
    }
}

/* A large commit has a batch of its own. */
static void submit(meshsync_space *space, const char *key, bool large, int32_t ack,
                   struct reply *reply)
{
    static const uint8_t padding[MSY_BATCH_BYTES_MAX];
    const meshsync_value value = meshsync_value_bytes(padding, large ? sizeof padding : 1);
    const meshsync_commit_options options = {.size = sizeof options, .ack = ack};
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "padding", NULL);
    API_OK(meshsync_txn_begin(space, &txn, &error));
    api_put_in(txn, key, key);
    API_OK(meshsync_txn_put(txn, "r", &path, &value, NULL, &error));
    API_OK(meshsync_txn_commit_async(txn, &options, on_reply, reply, &error));
}

static void expect(meshsync_space *spaces[2], const char *key, bool exists)
{
    for (int i = 0; i < 2; i++) {
        char text[64];
        api_get(spaces[i], key, text);
        assert_string_equal(text, exists ? key : "");
    }
}

static void pair_start(char folders[2][API_PATH_BYTES_MAX], meshsync_node *nodes[2])
{
    meshsync_error error = {0};
    for (int i = 0; i < 2; i++) {
        api_folder(folders[i]);
        meshsync_options options = api_options(folders[i]);
        options.store_map_bytes = MAP_BYTES;
        API_OK(meshsync_node_open(&options, &nodes[i], &error));
        API_OK(meshsync_node_start(nodes[i], &error));
    }
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", NULL, &error));
}

static void pair_close(char folders[2][API_PATH_BYTES_MAX], meshsync_node *nodes[2],
                       meshsync_space *spaces[2])
{
    meshsync_error error = {0};
    for (int i = 0; i < 2; i++) {
        meshsync_verify_report report = {.size = sizeof report};
        API_OK(meshsync_space_verify(spaces[i], &report, &error));
        API_OK(meshsync_node_close(nodes[i]));
        api_remove(folders[i]);
    }
}

static void pair_open(char folders[2][API_PATH_BYTES_MAX], meshsync_node *nodes[2],
                      meshsync_space *spaces[2])
{
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    pair_start(folders, nodes);
    spaces[0] = api_space(nodes[0]);
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_wait(spaces[i], NULL, 1, API_WAIT_MS, &error));
    }
}

/* Returns false if the writer's tick came between the two batches, which then do not overlap. */
static bool nodes_run(bool fails)
{
    static const char *const keys[] = {"syncing", "top", "queued"};
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    struct reply replies[3] = {0}, built = {0};
    meshsync_stats stats = {.size = sizeof stats};
    sync_blocked = sync_released = writer_blocked = writer_released = 0;
    syncs_failing = fails ? 1 : 0;
    pair_open(folders, nodes, spaces);
    submit(spaces[0], "before", false, MESHSYNC_ACK_DURABLE, NULL);
    wait_for(&writer_blocked);
    submit(spaces[0], keys[0], true, MESHSYNC_ACK_DURABLE, &replies[0]);
    submit(spaces[0], keys[1], false, MESHSYNC_ACK_DURABLE, &replies[1]);
    submit(spaces[0], "marker", false, MESHSYNC_ACK_QUEUED, &built);
    submit(spaces[0], keys[2], true, MESHSYNC_ACK_DURABLE, &replies[2]);
    writer_released = 1;
    wait_for(&sync_blocked);
    for (uint64_t end_ms = msy_clock_mono_ms() + API_WAIT_MS / 4;
         built.order == 0 && msy_clock_mono_ms() < end_ms;) {
        api_let_on();
    }
    const bool overlaps = built.order != 0;
    API_OK(meshsync_wait(spaces[0], NULL, 1, API_WAIT_MS, &error));
    API_OK(meshsync_node_stats(nodes[0], &stats));
    assert_true(stats.bytes_out < MSY_BATCH_BYTES_MAX / 2);
    expect(spaces, "before", true);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(replies[i].order, 0);
        expect(spaces, keys[i], false);
    }
    sync_released = 1;
    wait_for(&replies[2].order);
    API_OK(meshsync_wait(spaces[0], NULL, 1, API_WAIT_MS, &error));
    for (int i = 0; i < 3 && overlaps; i++) {
        const bool lost = fails && i < 2;
        assert_int_equal(replies[i].order, built.order + 1 + i);
        assert_int_equal(replies[i].status, lost ? MESHSYNC_E_IO : MESHSYNC_OK);
        expect(spaces, keys[i], !lost);
    }
    pair_close(folders, nodes, spaces);
    return overlaps;
}

static void test_nodes(void **state)
{
    (void)state;
    for (int fails = 0; fails < 2; fails++) {
        for (int attempt = 0; !nodes_run(fails != 0); attempt++) {
            assert_true(attempt < 5);
        }
    }
}

/* The download has one batch, so the sync that fails belongs to a step of building the copy. */
static void test_install(void **state)
{
    enum { ROWS = 10000 };
    char folders[2][API_PATH_BYTES_MAX];
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_compact_report compacted = {.size = sizeof compacted};
    meshsync_error error = {0};
    meshsync_token version;
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    (void)state;
    sync_released = 1;
    pair_start(folders, nodes);
    spaces[0] = api_space(nodes[0]);
    for (int round = 0; round < 2; round++) {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(spaces[0], &txn, &error));
        for (int i = 0; i < (round == 0 ? 1 : ROWS); i++) {
            char key[16];
            (void)snprintf(key, sizeof key, "%d", i);
            api_put_in(txn, key, key);
        }
        API_OK(meshsync_txn_commit(txn, NULL, &version, &error));
    }
    API_OK(meshsync_space_compact(spaces[0], NULL, &compacted, &error));
    assert_true(compacted.changes > 0);
    API_OK(meshsync_space_invite(spaces[0], 0, ticket, &error));
    syncs_failing = 1;
    API_OK(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error));
    API_OK(meshsync_wait(spaces[1], &version, 0, 3 * (uint64_t)API_WAIT_MS, &error));
    assert_int_equal(syncs_failing, 0);
    expect(spaces, "9999", true);
    pair_close(folders, nodes, spaces);
}

static void test_reader_smaller_than_the_journal(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_node *owner = NULL;
    meshsync_node *reader = NULL;
    (void)state;
    api_folder(folder);
    meshsync_options options = api_options(folder);
    options.store_map_bytes = MAP_BYTES;
    API_OK(meshsync_node_open(&options, &owner, &error));
    meshsync_space *space = api_space(owner);
    for (int i = 0; i < 5; i++) {
        struct reply reply = {0};
        submit(space, "large", true, 0, &reply);
        wait_for(&reply.order);
        assert_int_equal(reply.status, MESHSYNC_OK);
    }
    options.mode = MESHSYNC_MODE_READ;
    options.memory_bytes_max = 4 << 20;
    API_OK(meshsync_node_open(&options, &reader, &error));
    API_OK(meshsync_node_close(reader));
    API_OK(meshsync_node_close(owner));
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_store), cmocka_unit_test(test_nodes),
                                       cmocka_unit_test(test_install),
                                       cmocka_unit_test(test_reader_smaller_than_the_journal)};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
