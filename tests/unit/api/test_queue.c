/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that an event queue delivers space events, node events, commit results and log messages.
 * Its descriptor must be readable while events are pending, and a wait must be interruptible.
 */
#include "unit/api/api_kit.h"

#include <poll.h>
#include <string.h>

#include <uv.h>

#include "node/node.h"

static bool queue_readable(const meshsync_queue *queue)
{
    struct pollfd polled = {.fd = meshsync_queue_fd(queue), .events = POLLIN};
    return poll(&polled, 1, 0) == 1;
}

static void test_queue(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_queue *queue = NULL;
    meshsync_event event;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    meshsync_feed_options options = {.size = sizeof options, .from_now = 1};
    API_OK(meshsync_queue_open(node, space, &options, &queue, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_queue_next(queue, 0, &event, &error));
    assert_false(queue_readable(queue));
    api_put(space, "k", "v");
    API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    assert_int_equal(event.type, MESHSYNC_EVENT_PUT);
    assert_ptr_equal(event.space, space);
    api_put(space, "k", "w");
    struct pollfd polled = {.fd = meshsync_queue_fd(queue), .events = POLLIN};
    assert_int_equal(poll(&polled, 1, API_WAIT_MS), 1);
    API_OK(meshsync_queue_next(queue, 0, &event, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_queue_next(queue, 1, &event, &error));
    assert_false(queue_readable(queue));
    meshsync_queue_close(queue);
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

static void test_queue_overflow(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_queue *queue = NULL;
    meshsync_event event;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_queue_open(node, NULL, NULL, &queue, &error));
    for (uint32_t i = 0; i < MESHSYNC_QUEUE_EVENTS_MAX + 10; i++) {
        msy_node_notice(api_own(node), MESHSYNC_EVENT_ALARM, 0, NULL, "words");
    }
    for (uint32_t i = 0; i < MESHSYNC_QUEUE_EVENTS_MAX; i++) {
        API_OK(meshsync_queue_next(queue, 0, &event, &error));
        assert_int_equal(event.type, MESHSYNC_EVENT_ALARM);
        assert_memory_equal(event.value.bytes.data, "words", 5);
    }
    API_OK(meshsync_queue_next(queue, 0, &event, &error));
    assert_int_equal(event.type, MESHSYNC_EVENT_OVERFLOW);
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_queue_next(queue, 0, &event, &error));
    msy_node_notice(api_own(node), MESHSYNC_EVENT_ALARM, 0, NULL, "anew");
    API_OK(meshsync_queue_next(queue, 0, &event, &error));
    assert_memory_equal(event.value.bytes.data, "anew", 4);
    API_OK(meshsync_node_close(node)); /* And the queue with it. */
    api_remove(folder);
}

/* As another program would: any thread commits, one takes the results. */
static void test_commits_as_events(void **state)
{
    enum { COMMITS = 300 };
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_queue *queue = NULL;
    meshsync_txn *txn = NULL;
    meshsync_event event;
    meshsync_bytes part = meshsync_bytes_of("k");
    const meshsync_path path = {&part, 1};
    const meshsync_value value = meshsync_value_int(1);
    const meshsync_condition absent = {.kind = MESHSYNC_IF_ABSENT};
    uint8_t seen[COMMITS] = {0};
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_queue_open(node, NULL, NULL, &queue, &error));
    for (uint64_t i = 0; i < COMMITS; i++) { /* Only the first finds the key absent. */
        API_OK(meshsync_txn_begin(space, &txn, &error));
        API_OK(meshsync_txn_put(txn, "r", &path, &value, &absent, &error));
        API_OK(meshsync_txn_commit_queued(txn, NULL, queue, i, &error));
        API_FAILS(MESHSYNC_E_STATE, meshsync_txn_put(txn, "r", &path, &value, NULL, &error));
    }
    for (uint64_t i = 0; i < COMMITS; i++) {
        API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
        assert_int_equal(event.type, MESHSYNC_EVENT_COMMITTED);
        assert_ptr_equal(event.space, space);
        assert_true(event.lsn < COMMITS && seen[event.lsn] == 0);
        seen[event.lsn] = 1;
        bool good = event.lsn == 0;
        assert_int_equal(event.value.integer, good ? MESHSYNC_OK : MESHSYNC_E_CONFLICT);
        assert_int_equal(event.value.bytes.len == 0, good);
        assert_int_equal(event.version.len > 0, good);
        if (good) {
            API_OK(meshsync_wait(space, &event.version, 0, 0, &error));
        }
    }
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_queue_next(queue, 0, &event, &error));
    /* An empty one is answered, too; and commits whose queue was closed are made all the same. */
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_commit_queued(txn, NULL, queue, 1, &error));
    API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    assert_int_equal(event.value.integer, MESHSYNC_OK);
    for (int i = 0; i < 20; i++) {
        API_OK(meshsync_txn_begin(space, &txn, &error));
        API_OK(meshsync_txn_add(txn, "c", &path, 1, &error));
        API_OK(meshsync_txn_commit_queued(txn, NULL, queue, 1, &error));
    }
    meshsync_queue_close(queue);
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_txn_commit_queued(txn, NULL, queue, 1, &error));
    API_OK(meshsync_add(space, "c", part, 1, NULL, &error)); /* After all before it. */
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "c", &path, &entry, &error));
    assert_int_equal(entry.value.integer, 21);
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

/* Results are never dropped: a queue that is full refuses the commit. */
static void test_a_full_queue_refuses_commits(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_queue *queue = NULL;
    meshsync_queue *foreign = NULL;
    meshsync_txn *txn = NULL;
    meshsync_event event;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_queue_open(node, NULL, NULL, &queue, &error));
    for (uint32_t i = 0; i < MESHSYNC_QUEUE_EVENTS_MAX; i++) {
        msy_node_notice(api_own(node), MESHSYNC_EVENT_ALARM, 0, NULL, NULL);
    }
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_FAILS(MESHSYNC_E_BUSY, meshsync_txn_commit_queued(txn, NULL, queue, 1, &error));
    API_OK(meshsync_queue_next(queue, 0, &event, &error));
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_commit_queued(txn, NULL, queue, 1, &error));
    char other_folder[API_PATH_BYTES_MAX];
    api_folder(other_folder);
    meshsync_node *other = api_open(other_folder);
    API_OK(meshsync_queue_open(other, NULL, NULL, &foreign, &error));
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_txn_commit_queued(txn, NULL, foreign, 1, &error));
    API_OK(meshsync_node_close(other));
    API_OK(meshsync_node_close(node)); /* With a result that nobody took. */
    api_remove(other_folder);
    api_remove(folder);
}

static _Atomic int logged;

static void count_logs(void *user, int32_t level, const char *component, const char *message)
{
    (void)user;
    logged += level == MESHSYNC_LOG_WARN && component[0] != '\0' && message[0] != '\0';
}

static void test_log_messages(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_queue *queue = NULL;
    meshsync_queue *quiet = NULL;
    meshsync_event event;
    meshsync_feed_options options = {.size = sizeof options, .log = 1};
    (void)state;
    api_folder(folder);
    meshsync_options given = api_options(folder);
    given.log = count_logs;
    meshsync_node *node = NULL;
    API_OK(meshsync_node_open(&given, &node, &error));
    API_OK(meshsync_queue_open(node, NULL, &options, &queue, &error));
    API_OK(meshsync_queue_open(node, NULL, NULL, &quiet, &error));
    int before = logged;
    msy_log_write(&api_own(node)->log, MSY_LOG_WARN, "writer", "%d words", 2);
    msy_log_write(&api_own(node)->log, MSY_LOG_DEBUG, "writer", "not at this level");
    assert_int_equal(logged, before + 1); /* The function still gets them. */
    API_OK(meshsync_queue_next(queue, 0, &event, &error));
    assert_int_equal(event.type, MESHSYNC_EVENT_LOG);
    assert_string_equal(event.collection, "writer");
    assert_string_equal((const char *)event.value.bytes.data, "2 words");
    assert_int_equal(event.value.integer, MESHSYNC_LOG_WARN);
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_queue_next(queue, 0, &event, &error));
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_queue_next(quiet, 0, &event, &error));
    options.log = 2;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_queue_open(node, NULL, &options, &quiet, &error));
    /* Without a space the other options had no meaning, and still have none. */
    options = (meshsync_feed_options){.size = sizeof options, .control = 9};
    API_OK(meshsync_queue_open(node, NULL, &options, &quiet, &error));
    API_OK(meshsync_node_close(node));
    api_remove(folder);
}

static void queue_waker(void *user)
{
    assert_int_equal(meshsync_queue_wake(user), MESHSYNC_OK);
}

static void test_a_wait_can_be_ended(void **state)
{
    meshsync_error error = {0};
    char folder[API_PATH_BYTES_MAX];
    meshsync_queue *queue = NULL;
    meshsync_event event;
    uv_thread_t thread;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    API_OK(meshsync_queue_open(node, space, NULL, &queue, &error));
    assert_int_equal(uv_thread_create(&thread, queue_waker, queue), 0);
    API_OK(meshsync_queue_next(queue, API_WAIT_MS, &event, &error));
    assert_int_equal(event.type, MESHSYNC_EVENT_WOKEN);
    assert_int_equal(uv_thread_join(&thread), 0);
    assert_int_equal(meshsync_queue_wake(queue), MESHSYNC_OK);
    assert_int_equal(meshsync_queue_wake(queue), MESHSYNC_OK); /* The two are one event. */
    assert_true(queue_readable(queue));
    api_put(space, "k", "v");
    API_OK(meshsync_queue_next(queue, 0, &event, &error));
    assert_int_equal(event.type, MESHSYNC_EVENT_WOKEN);
    API_OK(meshsync_queue_next(queue, 0, &event, &error));
    assert_int_equal(event.type, MESHSYNC_EVENT_PUT);
    assert_string_equal(meshsync_space_name(event.space), "s");
    meshsync_queue_close(queue);
    assert_int_equal(meshsync_queue_wake(queue), MESHSYNC_E_CANCELLED);
    API_OK(meshsync_node_close(node));
    assert_null(meshsync_space_name(space));
    assert_null(meshsync_space_name(NULL));
    assert_null(meshsync_space_node(space));
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_queue),
        cmocka_unit_test(test_queue_overflow),
        cmocka_unit_test(test_commits_as_events),
        cmocka_unit_test(test_a_full_queue_refuses_commits),
        cmocka_unit_test(test_log_messages),
        cmocka_unit_test(test_a_wait_can_be_ended),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
