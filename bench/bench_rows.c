/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the time per row and the peak anonymous memory of a large node, beside a smaller one.
 * Each node is a process with default options. Rows have keys of 16 bytes and values of 100, and
 * are loaded in ascending order of their keys unless "random" is given. The last phase always
 * inserts keys at random places. Times include generating and checking the rows.
 *
 * usage: bench_rows [ROWS [BASE_ROWS [random]]]
 */
#include <inttypes.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "mesh.h"

enum { ROWS_BATCH = 1000, ROWS_FLIGHTS = 16, ROWS_SAMPLE_US = 10000 };
enum { ROWS_GETS_MAX = 2000000, ROWS_GETS_S_MAX = 20, ROWS_WRITES_MAX = 100000 };
/* Disk space per row for both nodes, including the newcomer's staged image. */
enum { ROWS_DISK_BYTES = 850, ROWS_DISK_BYTES_RANDOM = 1100 };
/* Installing 50 million random keys can take over an hour. */
enum { ROWS_WAIT_MS = 6 * 3600000 };

/* Memory that all processes share. */
static struct rows_shared {
    uint64_t count, base;
    bool random;
    char folder[KIT_PATH_BYTES_MAX];
    _Atomic uint64_t peak_kib; /* Of any one node, during the phase. */
    sem_t invited, installed;
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    meshsync_token version;
    meshsync_collection_info data;
} * rows;

/* ---- Measuring ---- */

static void rows_sample(void)
{
    char line[256];
    uint64_t kib = 0;
    FILE *file = fopen("/proc/self/status", "re");
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        kib = strncmp(line, "RssAnon:", 8) == 0 ? strtoull(line + 8, NULL, 10) : kib;
    }
    if (file == NULL || fclose(file) != 0) {
        kit_fail("/proc/self/status", "cannot be read");
    }
    uint64_t peak = atomic_load(&rows->peak_kib);
    while (kib > peak && !atomic_compare_exchange_weak(&rows->peak_kib, &peak, kib)) {
    }
}

static void *rows_sampler(void *user)
{
    while (usleep(ROWS_SAMPLE_US) == 0) {
        rows_sample();
    }
    return user;
}

/* Returns what this process has read from the disk, as opposed to the page cache. */
static long rows_disk_mib(void)
{
    struct rusage usage;
    return getrusage(RUSAGE_SELF, &usage) == 0 ? usage.ru_inblock / 2048 : 0;
}

/* Runs and reports a phase. `run` returns the number of rows that it handled. */
static void rows_phase(const char *what, uint64_t (*run)(struct mesh_node *),
                       struct mesh_node *node)
{
    atomic_store(&rows->peak_kib, 0);
    const long disk_mib = rows_disk_mib();
    const clock_t cpu = clock();
    const double start_s = kit_now_s();
    const double count = (double)run(node);
    const double us = (kit_now_s() - start_s) * 1e6;
    const double cpu_us = (double)(clock() - cpu) * 1e6 / CLOCKS_PER_SEC;
    rows_sample();
    (void)printf("{\"bench\": \"rows\", \"what\": \"%s\", \"order\": \"%s\", \"n\": %" PRIu64
                 ", \"us_each\": %.3f, \"cpu_us_each\": %.3f, \"wall_ms\": %.0f, \"mib\": %" PRIu64
                 ", \"store_mib\": %" PRIu64 ", \"disk_read_mib\": %ld}\n",
                 what, rows->random ? "random" : "ascending", rows->count, us / count,
                 cpu_us / count, us / 1e3, atomic_load(&rows->peak_kib) >> 10,
                 mesh_stats(node).store_used_bytes >> 20, rows_disk_mib() - disk_mib);
    (void)fflush(stdout);
}

/* ---- The phases ---- */

static void rows_check(bool good, const char *what)
{
    if (!good) {
        kit_fail(what, "gave a wrong result");
    }
}

/* Row i has the number 2i, which leaves the odd numbers for later inserts. */
static void rows_key(uint64_t number, char key[KIT_KEY_BYTES])
{
    number = rows->random ? kit_pick(number, UINT64_MAX) : number;
    for (int i = KIT_KEY_BYTES - 1; i >= 0; i--, number >>= 4) {
        key[i] = "0123456789abcdef"[number & 15];
    }
}

/* Each value starts with the number of its key. */
static uint64_t rows_number(const meshsync_entry *entry)
{
    uint64_t number = 0;
    rows_check(entry->value.bytes.len == KIT_VALUE_BYTES, "a read");
    memcpy(&number, entry->value.bytes.data, sizeof number);
    return number;
}

static void rows_committed(void *user, meshsync_status status, const meshsync_token *token,
                           const meshsync_error *error)
{
    (void)token;
    kit_ok(status, error, "commit");
    (void)sem_post(user);
}

static void rows_write(struct mesh_node *node, uint64_t count, bool between)
{
    meshsync_error error = {0};
    char key[KIT_KEY_BYTES];
    uint8_t bytes[KIT_VALUE_BYTES] = {0};
    const meshsync_bytes part = {(const uint8_t *)key, sizeof key};
    const meshsync_path path = {&part, 1};
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    sem_t slots;
    (void)sem_init(&slots, 0, ROWS_FLIGHTS);
    kit_value(0, bytes);
    for (uint64_t first = 0; first < count; first += ROWS_BATCH) {
        meshsync_txn *txn = NULL;
        (void)sem_wait(&slots);
        kit_ok(meshsync_txn_begin(node->space, &txn, &error), &error, "begin");
        for (uint64_t i = first; i < first + ROWS_BATCH && i < count; i++) {
            const uint64_t number = between ? 2 * kit_pick(~i, rows->count) + 1 : 2 * i;
            rows_key(number, key);
            memcpy(bytes, &number, sizeof number);
            kit_ok(meshsync_txn_put(txn, "data", &path, &value, NULL, &error), &error, "put");
        }
        kit_ok(meshsync_txn_commit_async(txn, NULL, rows_committed, &slots, &error), &error,
               "commit");
    }
    for (int i = 0; i < ROWS_FLIGHTS; i++) {
        (void)sem_wait(&slots);
    }
    (void)sem_destroy(&slots);
}

static void rows_open(struct mesh_node *node, const char *name)
{
    meshsync_error error = {0};
    meshsync_options options;
    char path[2 * KIT_PATH_BYTES_MAX];
    meshsync_options_init(&options, sizeof options);
    (void)snprintf(path, sizeof path, "%s/%s", rows->folder, name);
    options.path = path;
    kit_ok(meshsync_node_open(&options, &node->node, &error), &error, "open");
    mesh_online(node);
}

/* Also reopens the node, so that the time includes moving all rows to the B-tree. */
static uint64_t rows_store(struct mesh_node *node, uint64_t count, bool between)
{
    meshsync_error error = {0};
    rows_write(node, count, between);
    kit_ok(meshsync_node_close(node->node), &error, "close");
    rows_open(node, "first");
    kit_ok(meshsync_space_find(node->node, "bench", &node->space, &error), &error, "find");
    return count;
}

static uint64_t rows_load(struct mesh_node *node)
{
    return rows_store(node, rows->count, false);
}

static uint64_t rows_insert(struct mesh_node *node)
{
    return rows_store(node, rows->base < ROWS_WRITES_MAX ? rows->base : ROWS_WRITES_MAX, true);
}

static meshsync_snapshot *rows_snapshot(struct mesh_node *node)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    kit_ok(meshsync_snapshot_open(node->space, &snapshot, &error), &error, "snapshot");
    kit_ok(meshsync_snapshot_hold(snapshot, &error), &error, "hold");
    return snapshot;
}

static uint64_t rows_scan(struct mesh_node *node)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = rows_snapshot(node);
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    uint64_t count = 0;
    uint64_t sum = 0;
    meshsync_status status = meshsync_scan_open(snapshot, "data", NULL, &scan, &error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &error)) == MESHSYNC_OK) {
        count += 1;
        sum += rows_number(&entry);
    }
    kit_ok(status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error, "scan");
    rows_check(count == rows->count && sum == count * (count - 1), "the scan");
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return count;
}

static uint64_t rows_get_some(struct mesh_node *node, uint64_t count)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = rows_snapshot(node);
    meshsync_entry entry;
    char key[KIT_KEY_BYTES];
    const meshsync_bytes part = {(const uint8_t *)key, sizeof key};
    const meshsync_path path = {&part, 1};
    const double end_s = kit_now_s() + ROWS_GETS_S_MAX; /* Each get may wait for the disk. */
    for (uint64_t i = 0; i < count; i++) {
        count = i % ROWS_BATCH == 0 && kit_now_s() > end_s ? i + 1 : count;
        const uint64_t number = 2 * kit_pick(i, rows->count);
        rows_key(number, key);
        kit_ok(meshsync_get(snapshot, "data", &path, &entry, &error), &error, "get");
        rows_check(rows_number(&entry) == number, "a get");
    }
    meshsync_snapshot_close(snapshot);
    return count;
}

static uint64_t rows_get(struct mesh_node *node)
{
    return rows_get_some(node, rows->count < ROWS_GETS_MAX ? rows->count : ROWS_GETS_MAX);
}

static uint64_t rows_verify(struct mesh_node *node)
{
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    kit_ok(meshsync_space_verify(node->space, &report, &error), &error, "verify");
    rows_check(report.leaves >= rows->count && report.ops >= rows->count, "verifying");
    return rows->count;
}

/* Signs a snapshot and discards a change, so that a newcomer cannot sync from the log. */
static uint64_t rows_compact(struct mesh_node *node)
{
    meshsync_error error = {0};
    meshsync_compact_report report = {.size = sizeof report};
    rows_write(node, ROWS_BATCH, false);
    kit_ok(meshsync_space_compact(node->space, NULL, &report, &error), &error, "compact");
    rows_check(report.changes > 0, "compacting");
    return rows->count;
}

static uint64_t rows_install(struct mesh_node *node)
{
    meshsync_error error = {0};
    kit_ok(meshsync_space_join(node->node, rows->ticket, NULL, &node->space, &error), &error,
           "join");
    kit_ok(meshsync_wait(node->space, &rows->version, 0, ROWS_WAIT_MS, &error), &error, "install");
    return rows->count;
}

/* ---- The processes ---- */

static void rows_first(struct mesh_node *node)
{
    meshsync_error error = {0};
    rows_open(node, "first");
    kit_ok(meshsync_space_create(node->node, "bench", &node->space, &error), &error, "space");
    kit_ok(meshsync_collection_create(node->space, "data", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                      NULL, 0, &error),
           &error, "collection");
    rows_phase("load", rows_load, node);
    rows_phase("first scan", rows_scan, node);
    rows_phase("scan", rows_scan, node);
    rows_phase("get", rows_get, node);
    rows_phase("verify", rows_verify, node);
    rows_phase("snapshot", rows_compact, node);
    kit_ok(meshsync_space_invite(node->space, 0, rows->ticket, &error), &error, "invite");
    kit_ok(meshsync_space_version(node->space, &rows->version, &error), &error, "version");
    kit_ok(meshsync_collection_find(node->space, "data", &rows->data, &error), &error, "digest");
    (void)sem_post(&rows->invited);
    (void)sem_wait(&rows->installed);
    rows_phase("random writes", rows_insert, node);
}

static void rows_newcomer(struct mesh_node *node)
{
    meshsync_error error = {0};
    meshsync_collection_info data = {.size = sizeof data};
    rows_open(node, "newcomer");
    rows_phase("install", rows_install, node);
    kit_ok(meshsync_collection_find(node->space, "data", &data, &error), &error, "digest");
    rows_check(data.entries == rows->count &&
                   memcmp(data.digest, rows->data.digest, sizeof data.digest) == 0,
               "installing");
    (void)rows_get_some(node, ROWS_BATCH);
}

/* Starts a node's process, which first waits for `after` unless that is NULL. */
static void rows_spawn(void (*run)(struct mesh_node *), sem_t *after)
{
    struct mesh_node node = {.node = NULL};
    pthread_t sampler;
    const pid_t child = fork();
    rows_check(child >= 0, "fork");
    if (child > 0) {
        return;
    }
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(SIGTERM, SIG_DFL);
    if (after != NULL) {
        (void)sem_wait(after);
    }
    rows_check(pthread_create(&sampler, NULL, rows_sampler, NULL) == 0, "pthread_create");
    run(&node);
    kit_ok(meshsync_node_close(node.node), &(meshsync_error){0}, "close");
    _exit(0);
}

static void rows_run(uint64_t count)
{
    int state = 0;
    rows->count = count;
    kit_folder(rows->folder);
    rows_spawn(rows_first, NULL);
    rows_spawn(rows_newcomer, &rows->invited);
    /* The first node goes on once the newcomer has exited. */
    const bool good = wait(&state) > 0 && state == 0 && sem_post(&rows->installed) == 0 &&
                      wait(&state) > 0 && state == 0;
    kit_remove(rows->folder);
    if (!good) {
        kit_fail("a node", "did not finish");
    }
}

static void rows_check_disk(uint64_t count)
{
    struct statvfs disk;
    char text[128];
    const double needed = (double)count * (rows->random ? ROWS_DISK_BYTES_RANDOM : ROWS_DISK_BYTES);
    kit_folder(rows->folder);
    rows_check(statvfs(rows->folder, &disk) == 0, "statvfs");
    kit_remove(rows->folder);
    const double available = (double)disk.f_bavail * (double)disk.f_frsize;
    if (available < needed) {
        (void)snprintf(text, sizeof text,
                       "%.1f GB are needed and %.1f GB are free; set TMPDIR or use fewer rows",
                       needed / 1e9, available / 1e9);
        kit_fail("the disk is too small", text);
    }
}

/* Returns 0 unless the text is a number. */
static uint64_t rows_argument(const char *text)
{
    return text[strspn(text, "0123456789")] == '\0' ? strtoull(text, NULL, 10) : 0;
}

/* Interrupts wait(), so that the stores are removed. */
static void rows_interrupt(int number)
{
    (void)number;
}

int main(int argc, char **argv)
{
    const struct sigaction action = {.sa_handler = rows_interrupt};
    const bool small = getenv("MESHSYNC_BENCH_SMALL") != NULL;
    const uint64_t count = argc > 1 ? rows_argument(argv[1]) : small ? 10000 : 1000000;
    rows = mmap(NULL, sizeof *rows, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    rows_check(rows != MAP_FAILED, "mmap");
    rows->base = argc > 2 ? rows_argument(argv[2]) : count > 1000000 ? 1000000 : count / 10;
    rows->random = argc == 4 && strcmp(argv[3], "random") == 0;
    rows->data.size = sizeof rows->data;
    if (rows->base < ROWS_BATCH || count < rows->base || (argc > 3 && !rows->random)) {
        kit_fail("usage", "bench_rows [ROWS [BASE_ROWS [random]]], with ROWS >= BASE_ROWS >= 1000");
    }
    rows_check_disk(count);
    (void)sem_init(&rows->invited, 1, 0);
    (void)sem_init(&rows->installed, 1, 0);
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    rows_run(rows->base);
    if (count > rows->base) {
        rows_run(count);
    }
    return 0;
}
