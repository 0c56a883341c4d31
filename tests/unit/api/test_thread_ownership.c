/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that transactions, snapshots, feeds and queues are used by one thread at a time. A
 * concurrent call must fail with an error message and leave the object usable.
 */
#include "unit/api/api_kit.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { BIG_BYTES = 100000, WAIT_MS = 10000, THREADS = 4, CALLS = 400 };

/* An allocator that stops in the next allocation of the thread that asked for that. */
struct gate {
    sem_t inside;
    sem_t go;
};
static _Thread_local int gate_armed;

static void *gate_allocate(void *user, void *ptr, size_t old_size, size_t new_size)
{
    struct gate *gate = user;
    (void)old_size;
    if (new_size == 0) {
        free(ptr);
        return NULL;
    }
    if (gate_armed) {
        gate_armed = 0;
        assert_int_equal(sem_post(&gate->inside), 0);
        assert_int_equal(sem_wait(&gate->go), 0);
    }
    return realloc(ptr, new_size);
}

struct world {
    char folder[API_PATH_BYTES_MAX];
    struct gate gate;
    meshsync_node *node;
    meshsync_space *space;
    meshsync_txn *txn;
    meshsync_snapshot *snapshot;
    meshsync_scan *scan;
    meshsync_feed *feed;
    meshsync_queue *queue;
};

static void world_open(struct world *world)
{
    meshsync_error error = {0};
    memset(world, 0, sizeof *world);
    api_folder(world->folder);
    assert_int_equal(sem_init(&world->gate.inside, 0, 0), 0);
    assert_int_equal(sem_init(&world->gate.go, 0, 0), 0);
    meshsync_options options = api_options(world->folder);
    options.allocate = gate_allocate;
    options.allocate_user = &world->gate;
    API_OK(meshsync_node_open(&options, &world->node, &error));
    world->space = api_space(world->node);
    api_put(world->space, "a", "1");
}

static void world_close(struct world *world)
{
    assert_int_equal(meshsync_node_close(world->node), MESHSYNC_OK);
    (void)sem_destroy(&world->gate.inside);
    (void)sem_destroy(&world->gate.go);
    api_remove(world->folder);
}

/* Runs work on another thread until that stands in an allocation. */
static pthread_t world_stop_in(struct world *world, void *(*work)(void *))
{
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, work, world), 0);
    assert_int_equal(sem_wait(&world->gate.inside), 0);
    return thread;
}

static void world_let_go(struct world *world, pthread_t thread)
{
    assert_int_equal(sem_post(&world->gate.go), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
}

static void *put_big(void *user)
{
    static uint8_t big[BIG_BYTES];
    struct world *world = user;
    meshsync_error error = {0};
    meshsync_bytes part;
    meshsync_path path = api_path(&part, "big", NULL);
    meshsync_value value = meshsync_value_bytes(big, sizeof big);
    gate_armed = 1;
    API_OK(meshsync_txn_put(world->txn, "r", &path, &value, NULL, &error));
    return NULL;
}

static void test_transaction(void **state)
{
    static struct world world;
    meshsync_error error = {0};
    meshsync_bytes part;
    meshsync_bytes element = meshsync_bytes_of("e");
    meshsync_path path = api_path(&part, "b", NULL);
    meshsync_value value = meshsync_value_string("2");
    meshsync_snapshot *seen = NULL;
    char text[64];
    (void)state;
    world_open(&world);
    API_OK(meshsync_txn_begin(world.space, &world.txn, &error));
    meshsync_txn *txn = world.txn;
    pthread_t thread = world_stop_in(&world, put_big);
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_put(txn, "r", &path, &value, NULL, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_delete(txn, "r", &path, NULL, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_add(txn, "c", &path, 1, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_set_add(txn, "t", part, element, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_set_remove(txn, "t", part, element, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_touch(txn, "m", &path, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_snapshot(txn, &seen, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_commit(txn, NULL, NULL, &error));
    meshsync_txn_abort(txn); /* Cannot say so, and does nothing. */
    world_let_go(&world, thread);
    API_OK(meshsync_txn_put(txn, "r", &path, &value, NULL, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    api_get(world.space, "b", text);
    assert_string_equal(text, "2");
    /* It is over, and no other transaction has taken its place yet. */
    API_FAILS(MESHSYNC_E_STATE, meshsync_txn_commit(txn, NULL, NULL, &error));
    world_close(&world);
}

static void *open_scan(void *user)
{
    struct world *world = user;
    meshsync_error error = {0};
    gate_armed = 1;
    API_OK(meshsync_scan_open(world->snapshot, "r", NULL, &world->scan, &error));
    return NULL;
}

static void test_snapshot(void **state)
{
    static struct world world;
    meshsync_error error = {0};
    meshsync_bytes part;
    meshsync_path path = api_path(&part, "a", NULL);
    meshsync_entry entry;
    meshsync_sibling sibling;
    meshsync_scan *first = NULL;
    meshsync_scan *second = NULL;
    (void)state;
    world_open(&world);
    API_OK(meshsync_snapshot_open(world.space, &world.snapshot, &error));
    meshsync_snapshot *snapshot = world.snapshot;
    API_OK(meshsync_scan_open(snapshot, "r", NULL, &first, &error));
    pthread_t thread = world_stop_in(&world, open_scan);
    API_FAILS(MESHSYNC_E_STATE, meshsync_get(snapshot, "r", &path, &entry, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_sibling_at(snapshot, 0, &sibling, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_set_contains(snapshot, "t", part, part, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_scan_open(snapshot, "r", NULL, &second, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_conflicts_open(snapshot, &second, &error));
    API_FAILS(MESHSYNC_E_STATE, meshsync_scan_next(first, &entry, &error));
    assert_null(second);
    meshsync_scan_close(first); /* Cannot say so, and do nothing. */
    meshsync_snapshot_close(snapshot);
    world_let_go(&world, thread);
    API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
    API_OK(meshsync_scan_next(first, &entry, &error));
    API_OK(meshsync_scan_next(world.scan, &entry, &error));
    meshsync_scan_close(first);
    meshsync_snapshot_close(snapshot);
    world_close(&world);
}

static void *next_of_feed(void *user)
{
    struct world *world = user;
    meshsync_error error = {0};
    meshsync_event event = {.size = sizeof event};
    meshsync_status status = MESHSYNC_E_STATE;
    while (status == MESHSYNC_E_STATE) { /* The other thread is just looking. */
        api_let_on();
        status = meshsync_feed_next(world->feed, WAIT_MS, &event, &error);
    }
    API_OK(status);
    return NULL;
}

static void *next_of_queue(void *user)
{
    struct world *world = user;
    meshsync_error error = {0};
    meshsync_event event = {.size = sizeof event};
    meshsync_status status = MESHSYNC_E_STATE;
    while (status == MESHSYNC_E_STATE) {
        api_let_on();
        status = meshsync_queue_next(world->queue, WAIT_MS, &event, &error);
    }
    API_OK(status);
    return NULL;
}

/* A thread waits for an event; another asks meanwhile, and then makes one. */
static void test_feed_and_queue(void **state)
{
    static struct world world;
    meshsync_error error = {0};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed_options now = {.size = sizeof now, .from_now = 1};
    meshsync_status status = MESHSYNC_E_TIMEOUT;
    pthread_t thread;
    (void)state;
    world_open(&world);
    API_OK(meshsync_feed_open(world.space, &now, &world.feed, &error));
    assert_int_equal(pthread_create(&thread, NULL, next_of_feed, &world), 0);
    while (status == MESHSYNC_E_TIMEOUT) {
        api_let_on();
        status = meshsync_feed_next(world.feed, 0, &event, &error);
    }
    API_FAILS(MESHSYNC_E_STATE, status);
    meshsync_feed_close(world.feed);
    api_put(world.space, "a", "2");
    assert_int_equal(pthread_join(thread, NULL), 0);
    meshsync_feed_close(world.feed);

    API_OK(meshsync_queue_open(world.node, world.space, &now, &world.queue, &error));
    assert_int_equal(pthread_create(&thread, NULL, next_of_queue, &world), 0);
    status = MESHSYNC_E_TIMEOUT;
    while (status == MESHSYNC_E_TIMEOUT) {
        api_let_on();
        status = meshsync_queue_next(world.queue, 0, &event, &error);
    }
    API_FAILS(MESHSYNC_E_STATE, status);
    meshsync_queue_close(world.queue);
    api_put(world.space, "a", "3");
    assert_int_equal(pthread_join(thread, NULL), 0);
    meshsync_queue_close(world.queue);
    world_close(&world);
}

/* ---- Many threads, without order ---- */

struct worker {
    pthread_t thread;
    struct world *world;
    unsigned number, puts;
};

static void *worker_run(void *user)
{
    struct worker *worker = user;
    struct world *world = worker->world;
    meshsync_error error = {0};
    meshsync_entry entry;
    for (unsigned i = 0; i < CALLS; i++) {
        char key[32];
        meshsync_bytes part;
        meshsync_value value = meshsync_value_string("x");
        (void)snprintf(key, sizeof key, "%u-%u", worker->number, i);
        meshsync_path path = api_path(&part, key, NULL);
        meshsync_status status = meshsync_txn_put(world->txn, "r", &path, &value, NULL, &error);
        worker->puts += status == MESHSYNC_OK ? 1 : 0;
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_STATE);
        /* Through the transaction's own snapshot, which reads what others put just now. */
        status = meshsync_get(world->snapshot, "r", &path, &entry, &error);
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_STATE ||
                    status == MESHSYNC_E_NOT_FOUND);
    }
    return NULL;
}

static void test_no_order(void **state)
{
    static struct world world;
    struct worker workers[THREADS];
    meshsync_error error = {0};
    meshsync_digest before = {.size = sizeof before};
    meshsync_digest after = {.size = sizeof after};
    unsigned puts = 0;
    (void)state;
    world_open(&world);
    API_OK(meshsync_space_digest(world.space, &before, &error));
    API_OK(meshsync_txn_begin(world.space, &world.txn, &error));
    API_OK(meshsync_txn_snapshot(world.txn, &world.snapshot, &error));
    for (unsigned i = 0; i < THREADS; i++) {
        workers[i] = (struct worker){.world = &world, .number = i};
        assert_int_equal(pthread_create(&workers[i].thread, NULL, worker_run, &workers[i]), 0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(workers[i].thread, NULL), 0);
        puts += workers[i].puts;
    }
    API_OK(meshsync_txn_commit(world.txn, NULL, NULL, &error));
    API_OK(meshsync_space_digest(world.space, &after, &error));
    assert_int_equal(after.entries - before.entries, puts);
    print_message("%u of %u puts were taken\n", puts, THREADS * CALLS);
    world_close(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_transaction),
        cmocka_unit_test(test_snapshot),
        cmocka_unit_test(test_feed_and_queue),
        cmocka_unit_test(test_no_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
