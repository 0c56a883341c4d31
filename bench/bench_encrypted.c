/* SPDX-License-Identifier: Apache-2.0 */
/* Encryption at rest: an encrypted node against a plain one, and SQLCipher against SQLite. Each
 * store ends with puts * rounds keys. MESHSYNC_BENCH_CPU=1 measures CPU time, for a busy
 * machine. */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "own.h"

enum { SINGLE, BATCH, GET, SCAN, GET_NEW, SCAN_NEW, WORKLOADS };
/* The default cache, and one that has the inner pages but few others. */
enum { CACHE_KIB = 64 << 10, SMALL_CACHE_KIB = 1 << 10 };
enum { SQL_ROW = 100, SQL_DONE = 101, GETS_MAX = 50000 };

/* Both libraries export the same names, so they are loaded and not linked. */
struct sql {
    int (*open)(const char *, void **);
    int (*exec)(void *, const char *, void *, void *, char **);
    int (*prepare_v2)(void *, const char *, int, void **, const char **);
    int (*bind_blob)(void *, int, const void *, int, void *);
    const void *(*column_blob)(void *, int);
    int (*step)(void *), (*reset)(void *), (*finalize)(void *), (*close)(void *);
    void *db, *put, *get, *scan;
};

struct subject {
    bool is_sql, encrypted;
    struct own_store own;
    struct sql sql;
    struct kit_figures figures[WORKLOADS];
};

static double now_s(void)
{
    return getenv("MESHSYNC_BENCH_CPU") != NULL ? (double)clock() / CLOCKS_PER_SEC : kit_now_s();
}

static void must(bool good, const char *what)
{
    if (!good) {
        kit_fail(what, "failed");
    }
}

static void sql_find(void *library, const char *name, void *function)
{
    void *found = dlsym(library, name);
    must(found != NULL, name);
    memcpy(function, &found, sizeof found);
}
#define SQL_FIND(name) sql_find(library, "sqlite3_" #name, &sql->name)

static void sql_exec(const struct sql *sql, const char *text)
{
    must(sql->exec(sql->db, text, NULL, NULL, NULL) == 0, text);
}

static void sql_open(struct subject *at)
{
    struct sql *sql = &at->sql;
    char path[KIT_PATH_BYTES_MAX + 8];
    void *library = dlopen(at->encrypted ? "libsqlcipher.so.0" : "libsqlite3.so.0", RTLD_NOW);
    must(library != NULL, "loading the libraries that mk/deps.sh bench installs");
    SQL_FIND(open);
    SQL_FIND(exec);
    SQL_FIND(prepare_v2);
    SQL_FIND(bind_blob);
    SQL_FIND(column_blob);
    SQL_FIND(step);
    SQL_FIND(reset);
    SQL_FIND(finalize);
    SQL_FIND(close);
    kit_folder(at->own.folder);
    (void)snprintf(path, sizeof path, "%s/db", at->own.folder);
    must(sql->open(path, &sql->db) == 0, path);
    sql_exec(sql, at->encrypted ? "PRAGMA key='benchmark'; PRAGMA cipher_page_size=4096"
                                : "PRAGMA page_size=4096");
    sql_exec(sql, "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL;"
                  "CREATE TABLE t(k BLOB PRIMARY KEY, v BLOB) WITHOUT ROWID");
    must(sql->prepare_v2(sql->db, "REPLACE INTO t VALUES(?, ?)", -1, &sql->put, NULL) == 0 &&
             sql->prepare_v2(sql->db, "SELECT v FROM t WHERE k = ?", -1, &sql->get, NULL) == 0 &&
             sql->prepare_v2(sql->db, "SELECT k, v FROM t", -1, &sql->scan, NULL) == 0,
         "prepare");
}

/* Opens the subject, or flushes and reopens it. */
static void open_with_cache(struct subject *at, uint64_t kib)
{
    meshsync_options options;
    char text[96];
    if (at->is_sql) {
        if (at->sql.db == NULL) {
            sql_open(at);
        }
        (void)snprintf(text, sizeof text,
                       "PRAGMA wal_checkpoint; PRAGMA cache_size=-%d; PRAGMA shrink_memory",
                       (int)kib);
        sql_exec(&at->sql, text);
        return;
    }
    meshsync_options_init(&options, sizeof options);
    options.encrypt = at->encrypted;
    options.secret = own_secret;
    options.cost = MESHSYNC_COST_MINIMAL;
    options.pinned_bytes_max = 4 * kib << 10;
    own_options = &options;
    (at->own.node == NULL ? own_open : own_reopen)(&at->own);
    own_options = NULL;
}

static void commit(struct subject *at, uint64_t first, uint64_t count)
{
    const struct sql *sql = &at->sql;
    if (!at->is_sql) {
        own_commit(at->own.space, 0, first, count, NULL);
        return;
    }
    sql_exec(sql, "BEGIN");
    for (uint64_t i = first; i < first + count; i++) {
        char key[KIT_KEY_BYTES + 1];
        uint8_t value[KIT_VALUE_BYTES];
        kit_key(0, i, key);
        kit_value(i, value);
        must(sql->bind_blob(sql->put, 1, key, KIT_KEY_BYTES, NULL) == 0 &&
                 sql->bind_blob(sql->put, 2, value, sizeof value, NULL) == 0 &&
                 sql->step(sql->put) == SQL_DONE && sql->reset(sql->put) == 0,
             "put");
    }
    sql_exec(sql, "COMMIT");
}

static uint64_t get_some(struct subject *at, meshsync_snapshot *snapshot, uint64_t keys)
{
    const struct sql *sql = &at->sql;
    const uint64_t count = keys < GETS_MAX ? keys : GETS_MAX;
    for (uint64_t i = 0; i < count; i++) {
        char key[KIT_KEY_BYTES + 1];
        kit_key(0, kit_pick(i, keys), key);
        if (at->is_sql) {
            must(sql->bind_blob(sql->get, 1, key, KIT_KEY_BYTES, NULL) == 0 &&
                     sql->step(sql->get) == SQL_ROW && sql->column_blob(sql->get, 0) != NULL &&
                     sql->reset(sql->get) == 0,
                 "get");
            continue;
        }
        if (i % 16 == 0) {
            meshsync_snapshot_release(snapshot);
        }
        own_get(snapshot, key);
    }
    return count;
}

static uint64_t scan_all(struct subject *at, meshsync_snapshot *snapshot, uint64_t keys)
{
    const struct sql *sql = &at->sql;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    uint64_t count = 0;
    if (at->is_sql) {
        while (sql->step(sql->scan) == SQL_ROW) {
            count +=
                sql->column_blob(sql->scan, 0) != NULL && sql->column_blob(sql->scan, 1) != NULL;
        }
        must(sql->reset(sql->scan) == 0, "scan");
    } else {
        kit_ok(meshsync_scan_open(snapshot, "data", NULL, &scan, NULL), NULL, "scan");
        while (meshsync_scan_next(scan, &entry, NULL) == MESHSYNC_OK) {
            if (++count % 256 == 0) {
                meshsync_snapshot_release(snapshot);
            }
        }
        meshsync_scan_close(scan);
    }
    must(count == keys, "scan");
    return count;
}

static double read_rate(struct subject *at, bool scans, uint64_t keys)
{
    meshsync_snapshot *snapshot = NULL;
    const double start_s = now_s();
    if (at->is_sql) {
        sql_exec(&at->sql, "BEGIN");
    } else {
        kit_ok(meshsync_snapshot_open(at->own.space, &snapshot, NULL), NULL, "snapshot");
    }
    const uint64_t count = (scans ? scan_all : get_some)(at, snapshot, keys);
    if (at->is_sql) {
        sql_exec(&at->sql, "COMMIT");
    }
    meshsync_snapshot_close(snapshot);
    return (double)count / (now_s() - start_s);
}

/* Gives one figure for all rounds and the final flush, because a median would hide the flushes. */
static void write_rounds(struct subject pair[2], int workload, const struct kit_options *options,
                         uint64_t *keys)
{
    const uint64_t puts = workload == SINGLE ? options->single : options->puts;
    const uint64_t batch = workload == SINGLE ? 1 : options->batch;
    double seconds[2] = {0};
    for (uint64_t round = 1; round <= options->rounds; round++, *keys += puts) {
        for (int i = 0; i < 2; i++) {
            const double start_s = now_s();
            for (uint64_t done = 0; done < puts; done += batch) {
                commit(&pair[i], *keys + done, batch);
            }
            if (round == options->rounds) {
                open_with_cache(&pair[i], CACHE_KIB);
            }
            seconds[i] += now_s() - start_s;
        }
    }
    for (int i = 0; i < 2; i++) {
        kit_add(&pair[i].figures[workload], (double)(puts * options->rounds) / seconds[i]);
    }
}

static void compare(struct subject pair[2], const struct kit_options *options)
{
    static const char *const names[] = {"single",      "batched",      "cached get",
                                        "cached scan", "uncached get", "uncached scan"};
    uint64_t keys = 0;
    open_with_cache(&pair[0], CACHE_KIB);
    open_with_cache(&pair[1], CACHE_KIB);
    write_rounds(pair, BATCH, options, &keys);
    write_rounds(pair, SINGLE, options, &keys);
    for (int workload = 0; workload < WORKLOADS; workload++) {
        const bool scans = workload == SCAN || workload == SCAN_NEW;
        for (int i = 0; i < 2 && workload >= GET; i++) {
            open_with_cache(&pair[i], workload < GET_NEW ? CACHE_KIB : SMALL_CACHE_KIB);
            (void)read_rate(&pair[i], scans, keys);
        }
        for (uint64_t i = 0; i < 2 * options->rounds && workload >= GET; i++) {
            kit_add(&pair[i % 2].figures[workload], read_rate(&pair[i % 2], scans, keys));
        }
        kit_print(&(struct kit_report){.bench = pair->is_sql ? "sqlcipher" : "encrypted",
                                       .what = names[workload],
                                       .unit = workload < GET ? "puts/s" : "reads/s",
                                       .against = pair->is_sql ? "SQLite" : "a plain node",
                                       .n = keys,
                                       .larger_is_better = true,
                                       .bare = &pair[0].figures[workload],
                                       .meshsync = &pair[1].figures[workload]});
    }
}

int main(int argc, char **argv)
{
    static struct subject nodes[2] = {{.encrypted = false}, {.encrypted = true}};
    static struct subject tables[2] = {{.is_sql = true}, {.is_sql = true, .encrypted = true}};
    struct kit_options options = {.puts = 10000, .batch = 1000, .single = 200, .rounds = 10};
    kit_options(argc, argv, &options);
    compare(nodes, &options);
    own_close(&nodes[0].own);
    own_close(&nodes[1].own);
    compare(tables, &options);
    for (int i = 0; i < 2; i++) {
        const struct sql *sql = &tables[i].sql;
        must(sql->finalize(sql->put) == 0 && sql->finalize(sql->get) == 0 &&
                 sql->finalize(sql->scan) == 0 && sql->close(sql->db) == 0,
             "close");
        kit_remove(tables[i].own.folder);
    }
    return 0;
}
