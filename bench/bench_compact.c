/* SPDX-License-Identifier: Apache-2.0 */
/* What compacting gives back: disk after all keys were written over ten times, or deleted, beside
 * writing them once; how fast it is; what others who commit feel of it; and what erasing a key
 * costs. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "own.h"

enum { COMPACT_TIMES = 10 };

struct compact {
    struct kit_options options;
    struct own_store own;
};

static double used_mb(meshsync_node *node)
{
    meshsync_stats stats = {.size = sizeof stats};
    kit_ok(meshsync_node_stats(node, &stats), NULL, "stats");
    return (double)stats.store_used_bytes / 1e6;
}

static void forget(meshsync_space *space)
{
    meshsync_error error = {0};
    meshsync_compact_report report = {.size = sizeof report};
    kit_ok(meshsync_space_compact(space, NULL, &report, &error), &error, "compact");
    if (report.changes + report.trimmed == 0) {
        kit_fail("compacting", "forgot nothing");
    }
}

static void write_all(meshsync_space *space, uint64_t keys, uint64_t batch)
{
    for (uint64_t first = 0; first < keys; first += batch) {
        own_commit(space, 0, first, keys - first < batch ? keys - first : batch, NULL);
    }
}

static void delete_all(meshsync_space *space, uint64_t keys, uint64_t batch)
{
    for (uint64_t first = 0; first < keys; first += batch) {
        meshsync_error error = {0};
        meshsync_txn *txn = NULL;
        kit_ok(meshsync_txn_begin(space, &txn, &error), &error, "begin");
        for (uint64_t i = first; i < first + batch && i < keys; i++) {
            char key[KIT_KEY_BYTES + 1];
            kit_key(0, i, key);
            const meshsync_bytes part = meshsync_bytes_of(key);
            const meshsync_path path = {&part, 1};
            kit_ok(meshsync_txn_delete(txn, "data", &path, NULL, &error), &error, "delete");
        }
        kit_ok(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "commit");
    }
}

/* ---- Disk and time ---- */

static void print_one(const char *what, const char *unit, uint64_t n, const char *against,
                      double bare, double meshsync)
{
    struct kit_figures figures[2] = {{.count = 0}, {.count = 0}};
    kit_add(&figures[0], bare);
    kit_add(&figures[1], meshsync);
    const struct kit_report report = {.bench = "compact",
                                      .what = what,
                                      .unit = unit,
                                      .against = against,
                                      .n = n,
                                      .larger_is_better = strcmp(unit, "MB") != 0,
                                      .bare = &figures[0],
                                      .meshsync = &figures[1]};
    kit_print(&report);
}

static void print_disk(const char *what, uint64_t n, double once, const struct own_store *own)
{
    print_one(what, "MB", n, "written once", once, used_mb(own->node));
}

/* What is in use counts once the store was closed: before, a part of it waits in the journal. */
static void disk(struct own_store *own, uint64_t keys, uint64_t batch, const char *const words[4])
{
    const double ops = (double)(keys * COMPACT_TIMES);
    own_open(own);
    write_all(own->space, keys, batch);
    own_reopen(own);
    const double once = used_mb(own->node);
    double start_s = kit_now_s();
    for (int i = 0; i < COMPACT_TIMES; i++) {
        write_all(own->space, keys, batch);
    }
    const double write_s = kit_now_s() - start_s;
    own_reopen(own);
    print_disk(words[0], keys, once, own);
    start_s = kit_now_s();
    forget(own->space);
    print_one(words[1], "puts/s", keys * COMPACT_TIMES, "writing them", ops / write_s,
              ops / (kit_now_s() - start_s));
    own_reopen(own);
    print_disk(words[2], keys, once, own);
    delete_all(own->space, keys, batch);
    forget(own->space);
    own_reopen(own);
    print_disk(words[3], keys, once, own);
    own_close(own);
}

/* Each round leaves another tenth of the keys alone, so that no change dies as a whole. */
static void sparse(struct own_store *own, uint64_t keys, uint64_t batch)
{
    own_open(own);
    write_all(own->space, keys, batch);
    own_reopen(own);
    const double once = used_mb(own->node);
    for (uint64_t round = 1; round < COMPACT_TIMES; round++) {
        for (uint64_t first = 0; first < keys; first += batch) {
            meshsync_error error = {0};
            meshsync_txn *txn = NULL;
            kit_ok(meshsync_txn_begin(own->space, &txn, &error), &error, "begin");
            for (uint64_t i = first; i < first + batch && i < keys; i++) {
                if (i % COMPACT_TIMES >= round) {
                    own_put(txn, 0, i);
                }
            }
            kit_ok(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "commit");
        }
    }
    own_reopen(own);
    print_disk("disk, something of each commit lives", keys, once, own);
    forget(own->space);
    own_reopen(own);
    print_disk("disk, trimmed", keys, once, own);
    own_close(own);
}

/* ---- Erasing ---- */

/* ms for each of some keys, which were written three times. */
static void erase_some(struct own_store *own, uint64_t keys, const struct kit_options *options,
                       struct kit_figures *figures)
{
    own_open(own);
    for (int i = 0; i < 3; i++) {
        write_all(own->space, keys, options->batch);
    }
    own_reopen(own);
    for (uint64_t round = 0; round < options->rounds; round++) {
        char key[KIT_KEY_BYTES + 1];
        kit_key(0, round * keys / options->rounds, key);
        const meshsync_bytes part = meshsync_bytes_of(key);
        const meshsync_erasure erasure = {sizeof erasure, "data", &(meshsync_path){&part, 1}, 1,
                                          NULL,           0};
        meshsync_erase_report report = {.size = sizeof report};
        meshsync_error error = {0};
        const double start_s = kit_now_s();
        kit_ok(meshsync_erase(own->space, &erasure, &report, &error), &error, "erase");
        kit_add(figures, (kit_now_s() - start_s) * 1000);
        if (report.values != 3) {
            kit_fail("erasing", "missed values");
        }
    }
    own_close(own);
}

static void erasing(struct compact *compact)
{
    struct kit_figures figures[2] = {{.count = 0}, {.count = 0}};
    erase_some(&compact->own, compact->options.puts, &compact->options, &figures[0]);
    erase_some(&compact->own, 10 * compact->options.puts, &compact->options, &figures[1]);
    const struct kit_report report = {.bench = "compact",
                                      .what = "erasing one key",
                                      .unit = "ms",
                                      .against = "among a tenth of the keys",
                                      .n = 10 * compact->options.puts,
                                      .bare = &figures[0],
                                      .meshsync = &figures[1]};
    kit_print(&report);
}

/* ---- Commits meanwhile ---- */

struct beside {
    meshsync_space *space;
    _Atomic bool over;
};

static void beside_run(void *user)
{
    struct beside *beside = user;
    forget(beside->space);
    atomic_store(&beside->over, true);
}

/* ms of one commit. */
static double timed(meshsync_space *space, uint64_t number)
{
    const double start_s = kit_now_s();
    own_commit(space, 1, number, 1, NULL);
    return (kit_now_s() - start_s) * 1000;
}

static int by_size(const void *a, const void *b)
{
    const double left = *(const double *)a;
    const double right = *(const double *)b;
    return left < right ? -1 : left > right;
}

static double p99(double *times, uint64_t count)
{
    qsort(times, count, sizeof *times, by_size);
    return times[count * 99 / 100];
}

/* Commits go on one after the other, some before, and as many as there is time for while the space
 * is compacted. */
static void latency(struct compact *compact)
{
    const uint64_t keys = compact->options.puts;
    const uint64_t most = compact->options.single;
    double *times = calloc(most, sizeof *times);
    struct kit_figures figures[2] = {{.count = 0}, {.count = 0}};
    if (times == NULL) {
        kit_fail("memory", "there is none");
    }
    for (uint64_t round = 0; round < compact->options.rounds; round++) {
        struct beside beside = {.over = false};
        uv_thread_t thread;
        uint64_t count = 0;
        own_open(&compact->own);
        for (int i = 0; i < COMPACT_TIMES; i++) {
            write_all(compact->own.space, keys, compact->options.batch);
        }
        own_reopen(&compact->own);
        for (uint64_t i = 0; i < most; i++) {
            times[i] = timed(compact->own.space, i);
        }
        kit_add(&figures[0], p99(times, most));
        beside.space = compact->own.space;
        if (uv_thread_create(&thread, beside_run, &beside) != 0) {
            kit_fail("uv_thread_create", "failed");
        }
        while (count < most && (count == 0 || !atomic_load(&beside.over))) {
            times[count] = timed(compact->own.space, count);
            count++;
        }
        kit_add(&figures[1], p99(times, count));
        (void)uv_thread_join(&thread);
        own_close(&compact->own);
    }
    free(times);
    const struct kit_report report = {.bench = "compact",
                                      .what = "p99 of single commits while it goes on",
                                      .unit = "ms",
                                      .against = "without it",
                                      .n = most,
                                      .bare = &figures[0],
                                      .meshsync = &figures[1]};
    kit_print(&report);
}

/* A writer that never rests, so many puts in a commit, and a space that is compacted meanwhile. */
static void keeping_up(struct compact *compact, uint64_t keys, uint64_t batch, const char *what)
{
    struct kit_figures figures[2] = {{.count = 0}, {.count = 0}};
    struct beside beside = {.over = false};
    uv_thread_t thread;
    uint64_t written = 0;
    own_open(&compact->own);
    for (int i = 0; i < COMPACT_TIMES; i++) {
        write_all(compact->own.space, keys, batch);
    }
    beside.space = compact->own.space;
    const double start_s = kit_now_s();
    if (uv_thread_create(&thread, beside_run, &beside) != 0) {
        kit_fail("uv_thread_create", "failed");
    }
    do {
        own_commit(compact->own.space, 1, written % keys, batch, NULL);
        written += batch;
    } while (!atomic_load(&beside.over));
    const double seconds = kit_now_s() - start_s;
    (void)uv_thread_join(&thread);
    own_close(&compact->own);
    kit_add(&figures[0], (double)written / seconds);
    kit_add(&figures[1], (double)(keys * COMPACT_TIMES) / seconds);
    const struct kit_report report = {.bench = "compact",
                                      .what = what,
                                      .unit = "puts/s",
                                      .against = "what is written meanwhile",
                                      .n = keys * COMPACT_TIMES,
                                      .larger_is_better = true,
                                      .bare = &figures[0],
                                      .meshsync = &figures[1]};
    kit_print(&report);
}

int main(int argc, char **argv)
{
    static const char *const batches[4] = {"disk, written 11 times in batches", "compacting them",
                                           "disk, compacted", "disk, all deleted and compacted"};
    static const char *const singles[4] = {"disk, written 11 times singly",
                                           "compacting them, singly", "disk, compacted, singly",
                                           "disk, all deleted and compacted, singly"};
    static struct compact compact = {
        .options = {.puts = 10000, .batch = 1000, .single = 2000, .rounds = 5}};
    kit_options(argc, argv, &compact.options);
    disk(&compact.own, compact.options.puts, compact.options.batch, batches);
    sparse(&compact.own, compact.options.puts, compact.options.batch);
    erasing(&compact);
    disk(&compact.own, compact.options.single, 1, singles);
    latency(&compact);
    keeping_up(&compact, compact.options.puts, compact.options.batch, "beside batches");
    keeping_up(&compact, compact.options.single, 1, "beside single commits");
    return 0;
}
