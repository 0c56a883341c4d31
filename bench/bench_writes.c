/* SPDX-License-Identifier: Apache-2.0 */
/* Runs one round of a write workload on new stores for bench/peers/writes.py, and prints each
 * duration in seconds. The entries come from a file, so that other systems can get the same data.
 * Without arguments, it runs every workload on a few entries. */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <uv.h>

#include "mesh.h"
#include "own.h"

/* The first three are the values that bench/peers/writes.py uses for Redis. */
enum { WRITES_BATCH = 1000, WRITES_FLIGHTS = 16, WRITES_PACE_MS = 5, WRITES_SMALL = 20 };

struct writes_entry {
    uint8_t key[KIT_KEY_BYTES];
    uint8_t value[KIT_VALUE_BYTES];
};

static struct writes_entry *writes_entries;
static size_t writes_count;

static void writes_print(double start_s)
{
    (void)printf("%.7f\n", kit_now_s() - start_s);
}

static meshsync_txn *writes_txn(meshsync_space *space, size_t first, size_t count)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    kit_ok(meshsync_txn_begin(space, &txn, &error), &error, "begin");
    for (size_t i = first; i < first + count && i < writes_count; i++) {
        const meshsync_bytes part = {writes_entries[i].key, KIT_KEY_BYTES};
        const meshsync_path path = {&part, 1};
        const meshsync_value value = meshsync_value_bytes(writes_entries[i].value, KIT_VALUE_BYTES);
        kit_ok(meshsync_txn_put(txn, "data", &path, &value, NULL, &error), &error, "put");
    }
    return txn;
}

static void writes_commit(meshsync_txn *txn, meshsync_token *token)
{
    meshsync_error error = {0};
    kit_ok(meshsync_txn_commit(txn, NULL, token, &error), &error, "commit");
}

/* Fails unless a new snapshot has the key. */
static void writes_expect(meshsync_space *space, const void *key)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    kit_ok(meshsync_snapshot_open(space, &snapshot, &error), &error, "snapshot");
    own_get(snapshot, key);
    meshsync_snapshot_close(snapshot);
}

static void writes_done(void *user, meshsync_status status, const meshsync_token *token,
                        const meshsync_error *error)
{
    (void)token;
    kit_ok(status, error, "asynchronous commit");
    uv_sem_post(user);
}

/* Commits all entries in asynchronous batches, and waits until they are durable. */
static void writes_flow(meshsync_space *space)
{
    meshsync_error error = {0};
    uv_sem_t slots;
    if (uv_sem_init(&slots, WRITES_FLIGHTS) != 0) {
        kit_fail("uv_sem_init", "failed");
    }
    for (size_t first = 0; first < writes_count; first += WRITES_BATCH) {
        uv_sem_wait(&slots);
        meshsync_txn *txn = writes_txn(space, first, WRITES_BATCH);
        kit_ok(meshsync_txn_commit_async(txn, NULL, writes_done, &slots, &error), &error, "commit");
    }
    for (int i = 0; i < WRITES_FLIGHTS; i++) {
        uv_sem_wait(&slots);
    }
    uv_sem_destroy(&slots);
}

static void writes_flight(void)
{
    struct own_store store;
    own_open(&store);
    const double start_s = kit_now_s();
    writes_flow(store.space);
    writes_print(start_s);
    writes_expect(store.space, writes_entries[writes_count - 1].key);
    own_close(&store);
}

static void writes_replicated(void)
{
    struct mesh_node nodes[2];
    mesh_open_all(nodes, 2);
    const double start_s = kit_now_s();
    writes_flow(nodes[0].space);
    mesh_wait(&nodes[1], &nodes[0]);
    writes_expect(nodes[1].space, writes_entries[writes_count - 1].key);
    writes_print(start_s);
    mesh_close_all(nodes, 2);
}

static void writes_latency(void)
{
    struct mesh_node nodes[2];
    meshsync_error error = {0};
    meshsync_token token;
    mesh_open_all(nodes, 2);
    const double begin_s = kit_now_s();
    for (size_t i = 0; i < writes_count; i++) {
        const double left_s = begin_s + (double)(i * WRITES_PACE_MS) / 1000 - kit_now_s();
        if (left_s > 0) {
            (void)nanosleep(&(struct timespec){.tv_nsec = (long)(left_s * 1e9)}, NULL);
        }
        const double start_s = kit_now_s();
        writes_commit(writes_txn(nodes[0].space, i, 1), &token);
        kit_ok(meshsync_wait(nodes[1].space, &token, 0, MESH_WAIT_MS, &error), &error, "wait");
        writes_print(start_s);
    }
    writes_expect(nodes[1].space, writes_entries[writes_count - 1].key);
    mesh_close_all(nodes, 2);
}

/* Prints the duration of each transaction. */
static void writes_serial(meshsync_space *space, size_t batch)
{
    for (size_t first = 0; first < writes_count; first += batch) {
        const double start_s = kit_now_s();
        writes_commit(writes_txn(space, first, batch), NULL);
        writes_print(start_s);
    }
}

static void writes_batches(void)
{
    struct own_store store;
    own_open(&store);
    writes_serial(store.space, WRITES_BATCH);
    own_close(&store);
}

/* The disk's share of writes_batches(): it only appends and syncs the keys and values. */
static void writes_disk(void)
{
    char folder[KIT_PATH_BYTES_MAX];
    char path[KIT_PATH_BYTES_MAX + 8];
    kit_folder(folder);
    (void)snprintf(path, sizeof path, "%s/log", folder);
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    for (size_t first = 0; first < writes_count; first += WRITES_BATCH) {
        const size_t left = writes_count - first;
        const size_t len = (left < WRITES_BATCH ? left : WRITES_BATCH) * sizeof *writes_entries;
        const double start_s = kit_now_s();
        if (write(fd, &writes_entries[first], len) != (ssize_t)len || fdatasync(fd) != 0) {
            kit_fail(path, "cannot be written");
        }
        writes_print(start_s);
    }
    (void)close(fd);
    kit_remove(folder);
}

static void writes_single(void)
{
    struct own_store store;
    own_open(&store);
    own_commit(store.space, 0, 0, 1, NULL);
    writes_serial(store.space, 1);
    own_close(&store);
}

/* Reads the newest state once per millisecond, until the writer shuts the socket down. */
static void writes_reader(int fd)
{
    char folder[KIT_PATH_BYTES_MAX];
    char key[KIT_KEY_BYTES + 1];
    meshsync_options options;
    meshsync_error error = {0};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    if (read(fd, folder, sizeof folder) != (ssize_t)sizeof folder) {
        kit_fail("reader", "the writer has ended");
    }
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    options.mode = MESHSYNC_MODE_READ;
    kit_ok(meshsync_node_open(&options, &node, &error), &error, "open");
    kit_ok(meshsync_space_find(node, "bench", &space, &error), &error, "find");
    kit_key(0, 0, key);
    (void)shutdown(fd, SHUT_WR);
    while (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 1) == 0) {
        writes_expect(space, key);
    }
    writes_expect(space, writes_entries[writes_count - 1].key);
    kit_ok(meshsync_node_close(node), NULL, "close");
}

static void writes_attached(void)
{
    struct own_store store = {0};
    int fds[2];
    int status = 0;
    (void)fflush(stdout);
    const pid_t child = socketpair(AF_UNIX, SOCK_SEQPACKET, 0, fds) == 0 ? fork() : -1;
    if (child < 0) {
        kit_fail("reader", "cannot start a process");
    }
    (void)close(fds[child == 0 ? 0 : 1]);
    if (child == 0) {
        writes_reader(fds[1]);
        _exit(0);
    }
    own_open(&store);
    own_commit(store.space, 0, 0, 1, NULL);
    if (write(fds[0], store.folder, sizeof store.folder) < 0 || read(fds[0], &status, 1) != 0) {
        kit_fail("reader", "did not start");
    }
    writes_serial(store.space, 1);
    (void)close(fds[0]);
    if (waitpid(child, &status, 0) != child || status != 0) {
        kit_fail("reader", "did not see the last commit");
    }
    own_close(&store);
}

/* If path is NULL, reads a few random entries. */
static void writes_load(const char *path)
{
    struct stat about;
    FILE *file = fopen(path == NULL ? "/dev/urandom" : path, "rb");
    if (file == NULL || fstat(fileno(file), &about) != 0) {
        kit_fail("entries", "cannot open the file");
    }
    writes_count = path == NULL ? WRITES_SMALL : (size_t)about.st_size / sizeof *writes_entries;
    writes_entries = writes_count == 0 ? NULL : calloc(writes_count, sizeof *writes_entries);
    if (writes_entries == NULL ||
        fread(writes_entries, sizeof *writes_entries, writes_count, file) != writes_count) {
        kit_fail("entries", "cannot read the file");
    }
    (void)fclose(file);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } workloads[] = {{"attached", writes_attached}, {"single", writes_single},
                     {"flight", writes_flight},     {"replicated", writes_replicated},
                     {"latency", writes_latency},   {"batches", writes_batches},
                     {"disk", writes_disk}};
    bool found = false;
    mesh_default_map = true;
    writes_load(argc == 3 ? argv[2] : NULL);
    for (size_t i = 0; i < sizeof workloads / sizeof workloads[0]; i++) {
        if (argc == 1 || (argc == 3 && strcmp(argv[1], workloads[i].name) == 0)) {
            workloads[i].run();
            found = true;
        }
    }
    free(writes_entries);
    if (!found) {
        kit_fail("usage", "bench_writes [WORKLOAD FILE], with 116 bytes per entry in FILE");
    }
    return 0;
}
