/* SPDX-License-Identifier: Apache-2.0 */
/* Tests a client beside the owner of its folder: commits, callbacks, and the end of either side. */
#include "unit/api/api_kit.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "ipc/protocol.h"
#include "ipc/server.h"
#include "node/common.h"

enum { CLIENTS = 4, INCREMENTS = 25, ASYNC_COMMITS = 200, CONNECTIONS_MAX = 256 };

struct pair {
    char folder[API_PATH_BYTES_MAX];
    meshsync_node *owner, *client;
    meshsync_space *owned, *space;
};

static meshsync_status open_client(const char *folder, meshsync_node **node, meshsync_error *error)
{
    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_CLIENT;
    return meshsync_node_open(&options, node, error);
}

static void pair_share(struct pair *pair)
{
    meshsync_error error = {0};
    pair->owner = api_open(pair->folder);
    API_OK(meshsync_node_share(pair->owner, 0, &error));
}

static int pair_open(void **state)
{
    static struct pair pair;
    meshsync_error error = {0};
    api_folder(pair.folder);
    pair_share(&pair);
    API_OK(open_client(pair.folder, &pair.client, &error));
    pair.space = api_space(pair.client);
    API_OK(meshsync_space_find(pair.owner, "s", &pair.owned, &error));
    *state = &pair;
    return 0;
}

static int pair_close(void **state)
{
    struct pair *pair = *state;
    assert_int_equal(meshsync_node_close(pair->client), MESHSYNC_OK);
    assert_int_equal(meshsync_node_close(pair->owner), MESHSYNC_OK);
    api_remove(pair->folder);
    return 0;
}

static meshsync_status put(meshsync_space *space, const char *key, meshsync_error *error)
{
    const meshsync_value value = meshsync_value_string("v");
    return meshsync_put(space, "r", meshsync_bytes_of(key), &value, NULL, error);
}

static void assert_value(meshsync_space *space, const char *key, const char *expected)
{
    char text[64];
    api_get(space, key, text);
    assert_string_equal(text, expected);
}

static void await_count(atomic_int *count, int expected)
{
    for (int ms = 0; atomic_load(count) < expected; ms++) {
        assert_true(ms < 3 * API_WAIT_MS);
        (void)poll(NULL, 0, 1);
    }
}

static void test_each_side_reads_the_writes_of_both(void **state)
{
    struct pair *pair = *state;
    char text[16];
    for (int i = 0; i < 20; i++) { /* More than the commits that precede the journal. */
        (void)snprintf(text, sizeof text, "%d", i);
        api_put(i % 2 == 0 ? pair->space : pair->owned, "k", text);
        assert_value(pair->space, "k", text);
        assert_value(pair->owned, "k", text);
    }
}

static void test_calls_that_need_the_owner_name_it(void **state)
{
    struct pair *pair = *state;
    meshsync_error error = {0};
    meshsync_owner_info info = {.size = sizeof info};
    char process[32];
    (void)snprintf(process, sizeof process, "process %d ", (int)getpid());
    assert_int_equal(meshsync_node_listen(pair->client, "127.0.0.1:0", NULL, &error),
                     MESHSYNC_E_READ_ONLY);
    assert_non_null(strstr(error.message, process));
    API_FAILS(MESHSYNC_E_READ_ONLY, meshsync_node_share(pair->client, 0, &error));
    API_FAILS(MESHSYNC_E_READ_ONLY, meshsync_node_start_external(pair->client, &error));
    API_OK(meshsync_space_compact(pair->space, NULL, NULL, &error));
    API_OK(meshsync_node_owner(pair->client, &info, &error));
    assert_true(info.pid == getpid() && info.shared == 1 && info.started == 0);
}

static void test_a_client_follows_a_policy_that_the_owner_sets(void **state)
{
    struct pair *pair = *state;
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_txn *txn = NULL;
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, "k", NULL);
    const meshsync_policy policy = {.size = sizeof policy, .ttl_ms = 3600000};
    uint64_t due_ms = 0;
    API_OK(meshsync_txn_begin(pair->space, &txn, &error));
    api_put_in(txn, "k", "v");
    meshsync_txn_abort(txn);
    API_OK(meshsync_collection_set_policy(pair->owned, "r", &policy, &error));
    api_put(pair->space, "k", "v");
    API_OK(meshsync_snapshot_open(pair->owned, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
    API_OK(meshsync_entry_due(snapshot, &due_ms, &error));
    assert_true(due_ms != 0);
    meshsync_snapshot_close(snapshot);
}

/* ---- Compare-and-set ---- */

static meshsync_status increment(meshsync_space *space, int64_t *number)
{
    const meshsync_bytes key = meshsync_bytes_of("n");
    const meshsync_path path = {&key, 1};
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, NULL);
    status = status == MESHSYNC_OK ? meshsync_get(snapshot, "r", &path, &entry, NULL) : status;
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, NULL) : status;
    if (status == MESHSYNC_OK) {
        const meshsync_condition seen = {.kind = MESHSYNC_IF_CONTEXT, .context = entry.context};
        const meshsync_value value = meshsync_value_int(entry.value.integer + 1);
        *number = value.integer;
        status = meshsync_txn_put(txn, "r", &path, &value, &seen, NULL);
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_OK ? meshsync_txn_commit(txn, NULL, NULL, NULL) : status;
}

static void *increment_all(void *space)
{
    int64_t number = 0;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < INCREMENTS && (status == MESHSYNC_OK || status == MESHSYNC_E_CONFLICT);) {
        status = increment(space, &number);
        i += status == MESHSYNC_OK ? 1 : 0;
    }
    return NULL;
}

static void test_clients_and_their_threads_lose_no_increment(void **state)
{
    struct pair *pair = *state;
    meshsync_error error = {0};
    const meshsync_value zero = meshsync_value_int(0);
    meshsync_node *nodes[CLIENTS];
    pthread_t threads[2 * CLIENTS];
    int64_t number = 0;
    API_OK(meshsync_put(pair->owned, "r", meshsync_bytes_of("n"), &zero, NULL, &error));
    for (int i = 0; i < CLIENTS; i++) {
        meshsync_space *space = NULL;
        API_OK(open_client(pair->folder, &nodes[i], &error));
        API_OK(meshsync_space_find(nodes[i], "s", &space, &error));
        assert_int_equal(pthread_create(&threads[i], NULL, increment_all, space), 0);
        assert_int_equal(pthread_create(&threads[CLIENTS + i], NULL, increment_all, space), 0);
    }
    for (int i = 0; i < CLIENTS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
        assert_int_equal(pthread_join(threads[CLIENTS + i], NULL), 0);
        API_OK(meshsync_node_close(nodes[i]));
    }
    assert_int_equal(increment(pair->owned, &number), MESHSYNC_OK);
    assert_int_equal(number, 2 * CLIENTS * INCREMENTS + 1);
}

/* ---- Callbacks ---- */

static void count_commit(void *count, meshsync_status status, const meshsync_token *token,
                         const meshsync_error *error)
{
    (void)error;
    (void)atomic_fetch_add((atomic_int *)count, status == MESHSYNC_OK && token->len > 0 ? 1 : 0);
}

static void count_event(void *count, meshsync_node *node, const meshsync_event *event)
{
    (void)node;
    (void)atomic_fetch_add((atomic_int *)count, event->type == MESHSYNC_EVENT_PUT ? 1 : 0);
}

static void commit_async(meshsync_space *space, const char *text, int32_t ack, atomic_int *count)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    const meshsync_commit_options options = {.size = sizeof options, .ack = ack};
    API_OK(meshsync_txn_begin(space, &txn, &error));
    api_put_in(txn, "k", text);
    API_OK(meshsync_txn_commit_async(txn, &options, count_commit, count, &error));
}

static void test_asynchronous_commits_keep_their_order(void **state)
{
    static atomic_int commits, events;
    struct pair *pair = *state;
    meshsync_error error = {0};
    meshsync_watch *watch = NULL;
    API_OK(meshsync_node_start(pair->client, &error));
    API_OK(meshsync_watch_start(pair->space, NULL, count_event, &events, &watch, &error));
    for (int i = 0; i < ASYNC_COMMITS; i++) {
        commit_async(pair->space, "early", i % 2 == 0 ? MESHSYNC_ACK_QUEUED : 0, &commits);
    }
    api_put(pair->space, "k", "last");
    await_count(&commits, ASYNC_COMMITS);
    assert_value(pair->owned, "k", "last");
    await_count(&events, ASYNC_COMMITS + 1);
}

static void test_peers_acknowledge_the_commits_of_a_client(void **state)
{
    static atomic_int commits;
    meshsync_error error = {0};
    char folders[2][API_PATH_BYTES_MAX];
    meshsync_node *nodes[2], *client = NULL;
    meshsync_space *spaces[2], *space = NULL;
    (void)state;
    api_pair(folders, nodes, spaces);
    API_OK(meshsync_node_share(nodes[0], 0, &error));
    API_OK(open_client(folders[0], &client, &error));
    API_OK(meshsync_node_start(client, &error));
    API_OK(meshsync_space_find(client, "s", &space, &error));
    commit_async(space, "confirmed", 1, &commits);
    await_count(&commits, 1);
    assert_value(spaces[1], "k", "confirmed");
    API_FAILS(MESHSYNC_E_TIMEOUT, meshsync_wait(space, NULL, 2, 1, &error));
    for (int i = 0; i < 2; i++) {
        API_OK(meshsync_node_close(nodes[i]));
        api_remove(folders[i]);
    }
    API_OK(meshsync_node_close(client));
}

/* ---- The end of an owner ---- */

static void test_a_client_uses_the_next_owner(void **state)
{
    struct pair *pair = *state;
    meshsync_error error = {0};
    meshsync_node *other = NULL;
    api_put(pair->space, "a", "v");
    API_OK(meshsync_node_close(pair->owner));
    API_FAILS(MESHSYNC_E_UNREACHABLE, put(pair->space, "b", &error));
    API_FAILS(MESHSYNC_E_UNREACHABLE, open_client(pair->folder, &other, &error));
    assert_value(pair->space, "a", "v");
    pair_share(pair);
    API_OK(put(pair->space, "c", &error));
    assert_value(pair->space, "b", "");
    assert_value(pair->space, "c", "v");
}

static meshsync_status link_wait(struct msy_share_link *link, short events)
{
    struct pollfd polled = {.fd = link->fd, .events = events};
    return poll(&polled, 1, API_WAIT_MS) > 0 ? MESHSYNC_OK : MESHSYNC_E_TIMEOUT;
}

static void fill_zeros(void *user, void *out, size_t len)
{
    (void)user;
    memset(out, 0, len);
}

static int folder_socket(const char *folder, bool listening)
{
    const int folder_fd = open(folder, O_PATH | O_CLOEXEC);
    const struct msy_entropy entropy = {.fill = fill_zeros};
    int proof_fd = -1;
    const int fd = listening ? msy_share_listen(folder_fd, false, &entropy)
                             : msy_share_connect(folder_fd, &proof_fd);
    msy_inherit_close(proof_fd);
    assert_int_equal(close(folder_fd), 0);
    return fd;
}

/* An owner that accepts the handshake, and ends after it has received one request. */
static void *answer_nothing(void *listen_fd)
{
    const struct msy_share_message welcome = {.code = MESHSYNC_OK};
    struct msy_share_message request;
    struct msy_share_link link;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_share_link_init(&link, &alloc, link_wait);
    link.fd = *(int *)listen_fd;
    link.fd = link_wait(&link, POLLIN) == MESHSYNC_OK ? accept(link.fd, NULL, NULL) : -1;
    (void)msy_share_receive(&link, &request);
    (void)msy_share_send(&link, &welcome, -1);
    (void)msy_share_receive(&link, &request);
    msy_share_link_close(&link);
    return NULL;
}

static void test_an_unanswered_commit_is_not_sent_again(void **state)
{
    struct pair *pair = *state;
    meshsync_error error = {0};
    pthread_t thread;
    API_OK(meshsync_node_close(pair->owner));
    pair->owner = api_open(pair->folder); /* It only holds the lock. */
    int fd = folder_socket(pair->folder, true);
    assert_int_equal(pthread_create(&thread, NULL, answer_nothing, &fd), 0);
    API_FAILS(MESHSYNC_E_IO, put(pair->space, "a", &error));
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 0), 0);
    msy_inherit_close(fd);
    API_OK(meshsync_node_share(pair->owner, 0, &error));
    API_OK(put(pair->space, "b", &error));
    assert_value(pair->space, "a", "");
}

static meshsync_node *_Atomic stops_at_check;
__typeof__(fstatat) __real_fstatat, __wrap_fstatat;

int __wrap_fstatat(int folder_fd, const char *name, struct stat *found, int flags)
{
    if (stops_at_check != NULL && strcmp(name, MSY_SHARE_ADDRESS_FILE) == 0) {
        msy_share_stop(atomic_exchange(&stops_at_check, NULL));
        (void)poll(NULL, 0, 100); /* The accepting thread must not delete the file meanwhile. */
    }
    return __real_fstatat(folder_fd, name, found, flags);
}

static void test_a_closing_owner_does_not_deny_write_access(void **state)
{
    struct pair *pair = *state;
    meshsync_node *late = NULL;
    stops_at_check = api_own(pair->owner);
    const meshsync_status status = open_client(pair->folder, &late, NULL);
    assert_null(stops_at_check);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_UNREACHABLE);
    assert_int_equal(meshsync_node_close(late), MESHSYNC_OK);
}

/* ---- Clients that misbehave ---- */

static void assert_version_refused(const struct pair *pair, uint64_t version, const char *remedy)
{
    struct msy_share_message message = {.code = MSY_SHARE_HELLO, .a = version};
    struct msy_share_link link;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_share_link_init(&link, &alloc, link_wait);
    link.fd = folder_socket(pair->folder, false);
    assert_int_equal(msy_share_send(&link, &message, -1), MESHSYNC_OK);
    assert_int_equal(msy_share_receive(&link, &message), MESHSYNC_OK);
    assert_int_equal(message.code, MESHSYNC_E_UNSUPPORTED);
    assert_non_null(memmem(message.text.data, message.text.len, remedy, strlen(remedy)));
    assert_int_equal(msy_share_receive(&link, &message), MESHSYNC_E_UNREACHABLE);
    msy_share_link_close(&link);
}

static void test_another_release_is_refused(void **state)
{
    assert_version_refused(*state, MSY_SHARE_VERSION - 1, "upgrade the meshsync library");
    assert_version_refused(*state, MSY_SHARE_VERSION + 1, "upgrade the owner");
}

/* Only root can check this. The system call changes the user of this thread alone. */
static void another_user_is_refused(struct pair *pair)
{
    struct msy_share_message message;
    struct msy_share_link link;
    if (geteuid() != 0 || syscall(SYS_setresuid, -1, 65534, -1) != 0) {
        return;
    }
    (void)syscall(SYS_setfsuid, 0); /* The folder stays accessible. */
    msy_share_link_init(&link, &api_own(pair->owner)->alloc, link_wait);
    link.fd = folder_socket(pair->folder, false);
    assert_int_equal(syscall(SYS_setresuid, -1, 0, -1), 0);
    assert_int_equal(msy_share_receive(&link, &message), MESHSYNC_OK);
    assert_int_equal(message.code, MSY_SHARE_GOODBYE);
    assert_int_equal(message.a, -MESHSYNC_E_PERMISSION);
    msy_share_link_close(&link);
}

static void test_the_owner_requires_write_access_to_the_folder(void **state)
{
    struct pair *pair = *state;
    meshsync_status status = MESHSYNC_OK;
    meshsync_node *owner = msy_handle_get(pair->owner, MSY_HANDLE_NODE, &status, NULL);
    const int folder_fd = open(pair->folder, O_PATH | O_CLOEXEC);
    const int proofs[] = {-1, openat(folder_fd, MSY_SHARE_ADDRESS_FILE, O_RDONLY | O_CLOEXEC),
                          openat(folder_fd, "other", O_RDWR | O_CREAT | O_CLOEXEC, 0600),
                          openat(folder_fd, MSY_SHARE_ADDRESS_FILE, O_RDWR | O_CLOEXEC)};
    uint8_t store[MSY_SHARE_STORE_BYTES];
    assert_int_equal(msy_share_store_id(owner, folder_fd, store, NULL), MESHSYNC_OK);
    another_user_is_refused(pair);
    for (size_t i = 0; i < 4; i++) {
        struct msy_share_message message = {
            .code = MSY_SHARE_HELLO, .a = MSY_SHARE_VERSION, .data = {store, sizeof store}};
        struct msy_share_link link;
        msy_share_link_init(&link, &owner->alloc, link_wait);
        link.fd = folder_socket(pair->folder, false);
        assert_int_equal(msy_share_send(&link, &message, proofs[i]), MESHSYNC_OK);
        assert_int_equal(msy_share_receive(&link, &message), MESHSYNC_OK);
        assert_int_equal(message.code, i < 3 ? MESHSYNC_E_PERMISSION : MESHSYNC_OK);
        msy_share_link_close(&link);
        assert_true(i == 0 || close(proofs[i]) == 0);
    }
    assert_int_equal(close(folder_fd), 0);
}

static void test_stalled_connections_are_limited_and_delay_nobody(void **state)
{
    struct pair *pair = *state;
    meshsync_error error = {0};
    meshsync_node *other = NULL;
    int fds[CONNECTIONS_MAX - 2]; /* The client has two connections. */
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++) {
        fds[i] = folder_socket(pair->folder, false);
        assert_int_equal(write(fds[i], "\0\1\0\0half", 8), 8);
    }
    assert_int_equal(open_client(pair->folder, &other, &error), MESHSYNC_E_UNREACHABLE);
    assert_non_null(strstr(error.message, "too many connections"));
    API_OK(put(pair->space, "a", &error));
    API_OK(meshsync_node_close(pair->owner));
    pair->owner = NULL;
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++) {
        msy_inherit_close(fds[i]);
    }
}

#define PAIR_TEST(name) cmocka_unit_test_setup_teardown(name, pair_open, pair_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        PAIR_TEST(test_each_side_reads_the_writes_of_both),
        PAIR_TEST(test_calls_that_need_the_owner_name_it),
        PAIR_TEST(test_a_client_follows_a_policy_that_the_owner_sets),
        PAIR_TEST(test_clients_and_their_threads_lose_no_increment),
        PAIR_TEST(test_asynchronous_commits_keep_their_order),
        cmocka_unit_test(test_peers_acknowledge_the_commits_of_a_client),
        PAIR_TEST(test_a_client_uses_the_next_owner),
        PAIR_TEST(test_an_unanswered_commit_is_not_sent_again),
        PAIR_TEST(test_a_closing_owner_does_not_deny_write_access),
        PAIR_TEST(test_another_release_is_refused),
        PAIR_TEST(test_the_owner_requires_write_access_to_the_folder),
        PAIR_TEST(test_stalled_connections_are_limited_and_delay_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
