/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a caller commits on its own thread when the writer is idle, with no other change in
 * behaviour. Covers errors, a file that cannot grow, closing during a commit, callbacks, concurrent
 * callers and the writer's own work.
 */
#include "unit/api/api_kit.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "net/network.h"
#include "node/node.h"
#include "node/writer_group_commit.h"
#include "system/clock.h"

enum {
    VALUE_BYTES_MIN = 1 << 10,
    VALUE_BYTES_MAX = 512 << 10,
    CALLERS = 6,
    PUTS_EACH = 30,
    STACK_BYTES = 128 << 10,
    TURN_MS_MAX = 60000
};

static uint8_t lead_value[VALUE_BYTES_MAX];

/* Allocations by threads other than the one that is watched. */
struct watch {
    _Atomic(pthread_t) self;
    atomic_uint others;
};

static void *watch_realloc(void *user, void *ptr, size_t old_size, size_t new_size)
{
    struct watch *watch = user;
    (void)old_size;
    if (new_size == 0) {
        free(ptr);
        return NULL;
    }
    if (pthread_equal(pthread_self(), atomic_load(&watch->self)) == 0) {
        (void)atomic_fetch_add(&watch->others, 1);
    }
    return realloc(ptr, new_size);
}

/* Until the writer's thread waits for work: the next commit finds it so. The number of that. */
static uint64_t wait_idle(meshsync_node *node)
{
    struct msy_writer *writer = &api_own(node)->writer;
    uint64_t next = 0;
    bool idle = false;
    while (!idle) {
        api_let_on();
        (void)pthread_mutex_lock(&writer->lock);
        idle = writer->idle && writer->first == NULL;
        next = idle ? writer->id_first : next;
        (void)pthread_mutex_unlock(&writer->lock);
    }
    return next;
}

/* Until it had its own turn, which comes once a second: who commits now finds it idle. */
static void wait_turn(meshsync_node *node)
{
    const uint64_t next = wait_idle(node);
    while (wait_idle(node) == next) {
    }
}

static meshsync_status put_bytes(meshsync_space *space, const char *key, size_t len,
                                 meshsync_error *error)
{
    meshsync_value value = meshsync_value_bytes(lead_value, len);
    return meshsync_put(space, "r", meshsync_bytes_of(key), &value, NULL, error);
}

/* ---- On whose thread ---- */

struct later {
    meshsync_space *space;
    meshsync_status inside; /* Of a commit within the callback. */
    atomic_bool done;
};

static void on_committed(void *user, meshsync_status status, const meshsync_token *token,
                         const meshsync_error *error)
{
    struct later *later = user;
    meshsync_error inside = {0};
    (void)token;
    (void)error;
    assert_int_equal(status, MESHSYNC_OK);
    later->inside = put_bytes(later->space, "inside", 10, &inside);
    atomic_store(&later->done, true);
}

static void put_later(meshsync_space *space, size_t len)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_bytes part = meshsync_bytes_of("later");
    meshsync_path path = {&part, 1};
    meshsync_value value = meshsync_value_bytes(lead_value, len);
    struct later later = {.space = space, .inside = MESHSYNC_OK};
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_put(txn, "r", &path, &value, NULL, &error));
    API_OK(meshsync_txn_commit_async(txn, NULL, on_committed, &later, &error));
    while (!atomic_load(&later.done)) {
        api_let_on();
    }
    assert_int_equal(later.inside, MESHSYNC_E_IN_CALLBACK);
}

/* Ever larger values make the machine allocate on the thread that steps it. The writer's own turn
 * takes the one put that comes meanwhile: none as long as the first tick is not due. */
static void test_own_thread(void **state)
{
    const uint64_t opened_ms = msy_clock_mono_ms();
    uint64_t of_others = 0;
    static struct watch watch;
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    (void)state;
    api_folder(folder);
    meshsync_options options = api_options(folder);
    options.allocate = watch_realloc;
    options.allocate_user = &watch;
    API_OK(meshsync_node_open(&options, &node, &error));
    meshsync_space *space = api_space(node);
    atomic_store(&watch.self, pthread_self());
    for (size_t len = VALUE_BYTES_MIN; len < VALUE_BYTES_MAX; len *= 2) {
        (void)wait_idle(node);
        atomic_store(&watch.others, 0);
        API_OK(put_bytes(space, "own", len, &error));
        of_others += atomic_load(&watch.others) > 0 ? 1 : 0;
    }
    assert_true(of_others <= (msy_clock_mono_ms() - opened_ms) / MSY_WRITER_TICK_MS);
    atomic_store(&watch.others, 0);
    put_later(space, VALUE_BYTES_MAX); /* An asynchronous one is the writer's. */
    assert_true(atomic_load(&watch.others) > 0);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* ---- Errors ---- */

static void test_refused(void **state)
{
    const meshsync_condition absent = {.kind = MESHSYNC_IF_ABSENT};
    char folder[API_PATH_BYTES_MAX];
    char text[64];
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    meshsync_bytes part = meshsync_bytes_of("k");
    meshsync_path path = {&part, 1};
    meshsync_value value = meshsync_value_string("second");
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    api_put(space, "k", "first");
    (void)wait_idle(node);
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_put(txn, "r", &path, &value, &absent, &error));
    API_FAILS(MESHSYNC_E_CONFLICT, meshsync_txn_commit(txn, NULL, NULL, &error));
    api_get(space, "k", text);
    assert_string_equal(text, "first");
    api_put(space, "k", "third");
    api_get(space, "k", text);
    assert_string_equal(text, "third");
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* The signal for a file over its limit ends a process that does not expect it: it must not reach
 * the caller, neither then nor later. */
static void test_file_limit(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char file[API_PATH_BYTES_MAX + 8];
    char key[32];
    meshsync_error error = {0};
    struct rlimit before;
    sigset_t pending;
    sigset_t mask;
    meshsync_status status = MESHSYNC_OK;
    (void)state;
    (void)signal(SIGXFSZ, SIG_DFL);
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    (void)wait_idle(node);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    const struct rlimit low = {.rlim_cur = 1 << 20, .rlim_max = before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &low), 0);
    for (int i = 0; i < 1000 && status == MESHSYNC_OK; i++) {
        (void)snprintf(key, sizeof key, "%d", i);
        status = put_bytes(space, key, 20000, &error);
    }
    const struct rlimit lower = {.rlim_cur = 1 << 16, .rlim_max = before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &lower), 0);
    (void)snprintf(file, sizeof file, "%s.backup", folder);
    assert_int_equal(meshsync_node_backup(node, file, &error), MESHSYNC_E_DISK_FULL);
    assert_int_equal(access(file, F_OK), -1);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(status, MESHSYNC_E_DISK_FULL);
    assert_int_equal(sigpending(&pending), 0);
    assert_int_equal(sigismember(&pending, SIGXFSZ), 0);
    assert_int_equal(pthread_sigmask(SIG_BLOCK, NULL, &mask), 0);
    assert_int_equal(sigismember(&mask, SIGXFSZ), 0);
    API_OK(put_bytes(space, "again", 20000, &error));
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* ---- Closing ---- */

struct caller {
    pthread_t thread;
    meshsync_space *space;
    uint32_t number;
    uint32_t ops;
    meshsync_status status;
};

static void *commit_once(void *user)
{
    struct caller *caller = user;
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    char key[32];
    API_OK(meshsync_txn_begin(caller->space, &txn, &error));
    for (uint32_t i = 0; i < caller->ops; i++) {
        (void)snprintf(key, sizeof key, "%u-%u", (unsigned)caller->number, (unsigned)i);
        api_put_in(txn, key, "of a caller");
    }
    caller->status = meshsync_txn_commit(txn, NULL, NULL, &error);
    return NULL;
}

/* Waits until a caller is at a batch, and so many wait for that. */
static void wait_led(meshsync_node *node, uint32_t waiting)
{
    struct msy_writer *writer = &api_own(node)->writer;
    bool there = false;
    while (!there) {
        api_let_on();
        (void)pthread_mutex_lock(&writer->lock);
        there = writer->led && writer->inbox_count >= waiting;
        (void)pthread_mutex_unlock(&writer->lock);
    }
}

/* The first caller's batch, which asks the network for the time, is held up there until all others
 * wait behind it. */
static void test_closing(void **state)
{
    struct caller callers[CALLERS];
    char folder[API_PATH_BYTES_MAX];
    char text[64];
    char key[32];
    meshsync_error error = {0};
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    wait_turn(node); /* The writer's own turn asks for the time, too, and would hold up all. */
    (void)pthread_mutex_lock(&api_own(node)->network->lock);
    for (uint32_t i = 0; i < CALLERS; i++) {
        callers[i] = (struct caller){.space = space, .number = i, .ops = 1 + i};
        assert_int_equal(pthread_create(&callers[i].thread, NULL, commit_once, &callers[i]), 0);
        if (i == 0) {
            wait_led(node, 0);
        }
    }
    wait_led(node, CALLERS - 1);
    (void)pthread_mutex_unlock(&api_own(node)->network->lock);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    for (uint32_t i = 0; i < CALLERS; i++) {
        assert_int_equal(pthread_join(callers[i].thread, NULL), 0);
    }
    assert_int_equal(callers[0].status, MESHSYNC_OK); /* It was under way. */
    node = api_open(folder);
    API_OK(meshsync_space_find(node, "s", &space, &error));
    for (uint32_t i = 0; i < CALLERS; i++) {
        (void)snprintf(key, sizeof key, "%u-0", (unsigned)i);
        api_get(space, key, text);
        assert_true(callers[i].status == MESHSYNC_OK || callers[i].status == MESHSYNC_E_CANCELLED);
        assert_string_equal(text, callers[i].status == MESHSYNC_OK ? "of a caller" : "");
    }
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* ---- Many, and the writer's own turn ---- */

static void *commit_many(void *user)
{
    struct caller *caller = user;
    char key[32];
    for (uint32_t i = 0; i < caller->ops; i++) {
        (void)snprintf(key, sizeof key, "%u-%u", (unsigned)caller->number, (unsigned)i);
        api_put(caller->space, key, "of many");
    }
    return NULL;
}

/* From threads with little stack, too. */
static void test_many(void **state)
{
    struct caller callers[CALLERS];
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_digest before = {.size = sizeof before};
    meshsync_digest after = {.size = sizeof after};
    pthread_attr_t small;
    (void)state;
    assert_int_equal(pthread_attr_init(&small), 0);
    assert_int_equal(pthread_attr_setstacksize(&small, STACK_BYTES), 0);
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_space_digest(space, &before, &error));
    for (uint32_t i = 0; i < CALLERS; i++) {
        callers[i] = (struct caller){.space = space, .number = i, .ops = PUTS_EACH};
        assert_int_equal(pthread_create(&callers[i].thread, &small, commit_many, &callers[i]), 0);
    }
    for (uint32_t i = 0; i < CALLERS; i++) {
        assert_int_equal(pthread_join(callers[i].thread, NULL), 0);
    }
    API_OK(meshsync_space_digest(space, &after, &error));
    assert_int_equal(after.entries, before.entries + CALLERS * PUTS_EACH);
    (void)pthread_attr_destroy(&small);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

/* One who commits without a pause leaves room for what the writer does each second. */
static void test_turn(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    bool swept = false;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    struct msy_writer *writer = &api_own(node)->writer;
    uint64_t end_ms = msy_clock_mono_ms() + TURN_MS_MAX;
    while (!swept) {
        assert_true(msy_clock_mono_ms() < end_ms);
        api_put(space, "k", "again and again");
        (void)pthread_mutex_lock(&writer->lock);
        swept = writer->idle && writer->sweep_at_ms != 0;
        (void)pthread_mutex_unlock(&writer->lock);
    }
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_own_thread), cmocka_unit_test(test_refused),
        cmocka_unit_test(test_file_limit), cmocka_unit_test(test_closing),
        cmocka_unit_test(test_many),       cmocka_unit_test(test_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
