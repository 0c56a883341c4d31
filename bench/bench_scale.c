/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What ten times as many of something cost: collections to make, spaces to start with after a kill,
 * rows to erase and to verify. Processor time is compared, so that the disk and others on the
 * machine do not matter; only the puts beside an erasure are timed.
 *
 * usage: bench_scale [WHAT N [PART]]    without: all, small; PART: N is compared with N / PART
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "own.h"

enum { SCALE_BATCH = 10000, SCALE_REST_PUTS = 1000, SCALE_PUTS_MAX = 1 << 20, SCALE_SMALL = 1000 };

struct scale_figure {
    double cpu_s;
    double wall_s;
    double mib; /* The most anonymous memory that was seen; 0: not looked at. */
};

static double scale_cpu_s(void)
{
    struct rusage usage;
    (void)getrusage(RUSAGE_SELF, &usage);
    return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
           (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

static void scale_begin(struct scale_figure *figure)
{
    figure->cpu_s = -scale_cpu_s();
    figure->wall_s = -kit_now_s();
}

static void scale_end(struct scale_figure *figure)
{
    figure->cpu_s += scale_cpu_s();
    figure->wall_s += kit_now_s();
}

static void scale_print(const char *what, uint64_t n, uint64_t part, const struct scale_figure *few,
                        const struct scale_figure *many)
{
    (void)printf("{\"bench\": \"scale\", \"what\": \"%s\", \"n\": %llu, \"cpu_ms\": %.0f, "
                 "\"us_each\": %.2f, \"wall_ms\": %.0f, \"compared_with\": %llu, "
                 "\"its_us_each\": %.2f",
                 what, (unsigned long long)n, many->cpu_s * 1e3, many->cpu_s * 1e6 / (double)n,
                 many->wall_s * 1e3, (unsigned long long)(n / part),
                 few->cpu_s * 1e6 / (double)(n / part));
    if (many->mib > 0) {
        (void)printf(", \"mib\": %.0f", many->mib);
    }
    (void)printf("}\n");
    (void)fflush(stdout);
}

static void scale_load(struct own_store *store, uint64_t rows)
{
    for (uint64_t first = 0; first < rows; first += SCALE_BATCH) {
        own_commit(store->space, 0, first, rows - first < SCALE_BATCH ? rows - first : SCALE_BATCH,
                   NULL);
    }
}

/* ---- Collections ---- */

static struct scale_figure scale_collections(uint64_t n)
{
    struct own_store store;
    struct scale_figure figure = {.mib = 0};
    meshsync_error error = {0};
    own_open(&store);
    scale_begin(&figure);
    for (uint64_t i = 0; i < n; i++) {
        char name[32];
        meshsync_collection_info info = {.size = sizeof info};
        (void)snprintf(name, sizeof name, "c%llu", (unsigned long long)i);
        kit_ok(meshsync_collection_create(store.space, name, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                          NULL, 0, &error),
               &error, "collection");
        kit_ok(meshsync_collection_find(store.space, name, &info, &error), &error, "find");
    }
    scale_end(&figure);
    own_close(&store);
    return figure;
}

/* ---- Spaces ---- */

/* A process that makes them and is killed, as it were. */
static void scale_make_spaces(const char *folder, uint64_t n)
{
    pid_t child = fork();
    if (child == 0) {
        struct own_store store = {0};
        meshsync_error error = {0};
        (void)snprintf(store.folder, sizeof store.folder, "%s", folder);
        own_open_again(&store);
        for (uint64_t i = 0; i < n; i++) {
            char name[32];
            meshsync_space *space = NULL;
            (void)snprintf(name, sizeof name, "s%llu", (unsigned long long)i);
            kit_ok(meshsync_space_create(store.node, name, &space, &error), &error, "space");
        }
        _exit(0);
    }
    int state = 0;
    if (child < 0 || waitpid(child, &state, 0) != child || state != 0) {
        kit_fail("a process that makes spaces", "failed");
    }
}

static struct scale_figure scale_spaces(uint64_t n)
{
    struct own_store store;
    struct scale_figure figure = {.mib = 0};
    meshsync_error error = {0};
    own_open(&store);
    kit_ok(meshsync_node_close(store.node), NULL, "close");
    scale_make_spaces(store.folder, n);
    scale_begin(&figure);
    own_open_again(&store);
    kit_ok(meshsync_node_start(store.node, &error), &error, "start");
    scale_end(&figure);
    own_close(&store);
    return figure;
}

/* ---- Erasing ---- */

struct scale_puts {
    meshsync_space *space;
    atomic_bool stop;
    double *ms; /* SCALE_PUTS_MAX of them. */
    uint32_t count;
};

static void *scale_put(void *user)
{
    struct scale_puts *puts = user;
    meshsync_error error = {0};
    while (!atomic_load(&puts->stop) && puts->count < SCALE_PUTS_MAX) {
        meshsync_value value = meshsync_value_int((int64_t)puts->count);
        double start_s = kit_now_s();
        kit_ok(meshsync_put(puts->space, "data", meshsync_bytes_of("k"), &value, NULL, &error),
               &error, "put");
        puts->ms[puts->count++] = (kit_now_s() - start_s) * 1e3;
    }
    return NULL;
}

static int scale_order(const void *a, const void *b)
{
    double x = *(const double *)a;
    double y = *(const double *)b;
    return x < y ? -1 : x > y;
}

static double scale_quantile(struct scale_puts *puts, double quantile)
{
    qsort(puts->ms, puts->count, sizeof *puts->ms, scale_order);
    return puts->count == 0 ? 0 : puts->ms[(uint32_t)((double)(puts->count - 1) * quantile)];
}

static void scale_say_puts(const char *when, struct scale_puts *puts)
{
    double p50 = scale_quantile(puts, 0.5);
    (void)printf("{\"bench\": \"scale\", \"what\": \"puts elsewhere, %s\", \"n\": %u, \"p50_ms\": "
                 "%.3f, \"p99_ms\": %.3f, \"max_ms\": %.3f}\n",
                 when, puts->count, p50, scale_quantile(puts, 0.99), scale_quantile(puts, 1));
}

/* Erases, and closes the node: what an erasure leaves to be done later counts, too. */
static struct scale_figure scale_erase(uint64_t n)
{
    struct own_store store;
    struct scale_figure figure = {.mib = 0};
    meshsync_error error = {0};
    own_open(&store);
    scale_load(&store, n);
    own_reopen(&store);
    scale_begin(&figure);
    kit_ok(meshsync_space_leave(store.space, MESHSYNC_LEAVE_DISCARD, &error), &error, "erase");
    kit_ok(meshsync_node_close(store.node), NULL, "close");
    scale_end(&figure);
    kit_remove(store.folder);
    return figure;
}

static void scale_puts_begin(struct scale_puts *puts, pthread_t *thread)
{
    atomic_store(&puts->stop, false);
    puts->count = 0;
    if (pthread_create(thread, NULL, scale_put, puts) != 0) {
        kit_fail("a thread that puts", "no memory");
    }
}

static void scale_puts_end(struct scale_puts *puts, pthread_t thread, const char *when)
{
    atomic_store(&puts->stop, true);
    (void)pthread_join(thread, NULL);
    scale_say_puts(when, puts);
}

/* The same while a thread puts into another space. */
static struct scale_figure scale_beside(uint64_t n)
{
    struct own_store store;
    struct scale_figure figure = {.mib = 0};
    meshsync_error error = {0};
    struct scale_puts puts = {.ms = calloc(SCALE_PUTS_MAX, sizeof *puts.ms)};
    pthread_t thread;
    if (puts.ms == NULL) {
        kit_fail("times of puts", "no memory");
    }
    own_open(&store);
    kit_ok(meshsync_space_create(store.node, "other", &puts.space, &error), &error, "space");
    kit_ok(meshsync_collection_create(puts.space, "data", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                      NULL, 0, &error),
           &error, "collection");
    scale_load(&store, n);
    scale_puts_begin(&puts, &thread);
    (void)sleep(2);
    scale_puts_end(&puts, thread, "at rest");
    scale_puts_begin(&puts, &thread);
    scale_begin(&figure);
    kit_ok(meshsync_space_leave(store.space, MESHSYNC_LEAVE_DISCARD, &error), &error, "erase");
    scale_end(&figure);
    scale_puts_end(&puts, thread, "during an erasure");
    free(puts.ms);
    own_close(&store);
    return figure;
}

/* ---- Verifying ---- */

static double scale_anon_mib(void)
{
    char line[256];
    unsigned long kib = 0;
    FILE *file = fopen("/proc/self/status", "re");
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        kib = strncmp(line, "RssAnon:", 8) == 0 ? strtoul(line + 8, NULL, 10) : kib;
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return (double)kib / 1024;
}

static int32_t scale_progress(void *user, uint32_t permille)
{
    struct scale_figure *figure = user;
    double mib = scale_anon_mib();
    (void)permille;
    figure->mib = mib > figure->mib ? mib : figure->mib;
    return 0;
}

static struct scale_figure scale_verify(uint64_t n)
{
    struct own_store store;
    struct scale_figure figure = {.mib = 0};
    meshsync_error error = {0};
    meshsync_verify_report report = {.size = sizeof report};
    own_open(&store);
    scale_load(&store, n);
    own_reopen(&store);
    scale_begin(&figure);
    kit_ok(meshsync_space_verify_watched(store.space, scale_progress, &figure, &report, &error),
           &error, "verify");
    scale_end(&figure);
    own_close(&store);
    return figure;
}

static const struct scale_subject {
    const char *name;
    const char *what;
    struct scale_figure (*run)(uint64_t n);
} scale_subjects[] = {
    {"collections", "collections made and found", scale_collections},
    {"spaces", "a start after a kill, by spaces", scale_spaces},
    {"erase", "rows erased", scale_erase},
    {"beside", "rows erased, with puts beside", scale_beside},
    {"verify", "rows verified", scale_verify},
};

int main(int argc, char **argv)
{
    uint64_t n = argc >= 3 ? strtoull(argv[2], NULL, 10) : SCALE_SMALL;
    uint64_t part = argc == 4 ? strtoull(argv[3], NULL, 10) : 10;
    if (argc == 2 || argc > 4 || part < 1 || n < part) {
        kit_fail("usage", "bench_scale [collections|spaces|erase|beside|verify N [PART]]");
    }
    for (size_t i = 0; i < sizeof scale_subjects / sizeof scale_subjects[0]; i++) {
        const struct scale_subject *subject = &scale_subjects[i];
        if (argc > 1 && strcmp(argv[1], subject->name) != 0) {
            continue;
        }
        struct scale_figure few = subject->run(n / part);
        struct scale_figure many = subject->run(n);
        scale_print(subject->what, n, part, &few, &many);
    }
    return 0;
}
