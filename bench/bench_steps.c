/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reports the longest step of each phase of compacting and installing, for several workloads. A
 * step is one batch of the writer, and blocks commits. It is measured in CPU time, without the
 * store's flushes. The linker routes the library's own calls through the wrappers below.
 *
 * MESHSYNC_BENCH_ONLY selects the workloads whose names it contains. A step that misses the target
 * is also listed on standard error, with the interval to pass to `perf report --time`.
 * MESHSYNC_BENCH_COLD empties the page cache of the stores before compacting and installing.
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <uv.h>

#include "mesh.h"
#include "own.h"
#include "replica/background.h"
#include "replica/compact_discard.h"
#include "replica/compact_sweep.h"
#include "replica/snapshot_build.h"
#include "replica/step.h"
#include "replica/tag_pin.h"
#include "store/memtable_flush.h"
#include "system/clock.h"

enum { TARGET_MS = 10, QUIET_MS = 300 };
enum phase {
    SIGN,
    ADOPT,
    TAGS,
    DISCARD,
    TRIM,
    SWEEP,
    REPACK,
    STAGE,
    BUILD,
    SWAP,
    DELETE,
    COMMIT,
    PHASES
};
static const char *const phase_names[PHASES] = {"signing",
                                                "adopting",
                                                "pinning tags",
                                                "discarding",
                                                "trimming",
                                                "sweeping",
                                                "repacking",
                                                "staging",
                                                "building the copy",
                                                "swapping",
                                                "deleting the old copy",
                                                "a commit, for comparison"};

/* ---- Timing the steps ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static double longest_ms[PHASES];
static _Atomic uint64_t steps_count;
static _Atomic(const struct msy_replica *) signer;

static _Thread_local struct {
    uint64_t wall_us; /* When the running step began, or 0. */
    uint64_t cpu_us, flush_us;
    enum phase phase;
} step;

static uint64_t cpu_us(void)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

#define WRAP(name)                                                                                 \
    __typeof__(msy_##name) real_##name __asm__("__real_msy_" #name),                               \
        wrap_##name __asm__("__wrap_msy_" #name)
WRAP(clock_mono_us);
WRAP(store_commit);
WRAP(write_back);
WRAP(build_step);
WRAP(tags_before_compaction);
WRAP(compact_sweep);
WRAP(compact_trim_some);
WRAP(store_repack);
WRAP(replica_prepare);

/* Within a step, time passes only while the thread runs. Load would otherwise shorten the step. */
uint64_t wrap_clock_mono_us(void)
{
    return step.wall_us != 0 ? step.wall_us + cpu_us() - step.cpu_us : real_clock_mono_us();
}

meshsync_status wrap_store_commit(struct msy_store_txn *txn)
{
    const uint64_t from_us = cpu_us() - step.flush_us; /* These calls nest. */
    const meshsync_status status = real_store_commit(txn);
    step.flush_us = cpu_us() - from_us;
    return status;
}

meshsync_status wrap_write_back(struct msy_write_back *pass, struct msy_store_txn *tree)
{
    const uint64_t from_us = cpu_us() - step.flush_us;
    const meshsync_status status = real_write_back(pass, tree);
    step.flush_us = cpu_us() - from_us;
    return status;
}

meshsync_status wrap_build_step(struct msy_replica *replica, struct msy_space_state *space,
                                struct msy_replica_limiter *limiter, bool *idle)
{
    const meshsync_status status = real_build_step(replica, space, limiter, idle);
    step.phase = *idle ? step.phase : replica == signer ? SIGN : ADOPT;
    return status;
}

meshsync_status wrap_tags_before_compaction(struct msy_replica *replica,
                                            struct msy_space_state *space,
                                            const struct msy_replica_event *event, uint64_t *end,
                                            bool *later)
{
    const meshsync_status status = real_tags_before_compaction(replica, space, event, end, later);
    step.phase = *later ? TAGS : DISCARD;
    return status;
}

meshsync_status wrap_compact_sweep(struct msy_compact_step *at)
{
    step.phase = at->enough ? step.phase : SWEEP;
    return real_compact_sweep(at);
}

meshsync_status wrap_compact_trim_some(struct msy_compact_step *at, bool *more,
                                       meshsync_error *error)
{
    step.phase = at->enough ? step.phase : TRIM;
    return real_compact_trim_some(at, more, error);
}

meshsync_status wrap_store_repack(struct msy_store_txn *txn, struct msy_alloc *alloc, bool *worked)
{
    const meshsync_status status = real_store_repack(txn, alloc, worked);
    step.phase = *worked ? REPACK : step.phase;
    return status;
}

/* Returns the phase of the step that has just run, or PHASES for ordinary work. */
static enum phase phase_of(const struct msy_replica *replica, enum msy_replica_event_type type)
{
    for (uint32_t i = 0; i < replica->effects->count; i++) {
        if (replica->effects->items[i].type == MSY_REPLICA_SWAPPED) {
            return SWAP;
        }
    }
    if (type == MSY_REPLICA_WORK) {
        return replica->job_last == MSY_JOB_TAGS       ? TAGS
               : replica->job_last == MSY_JOB_SNAPSHOT ? (replica == signer ? SIGN : ADOPT)
               : replica->hidden != NULL               ? BUILD
                                                       : DELETE;
    }
    return type == MSY_REPLICA_COMPACT                  ? step.phase
           : type == MSY_REPLICA_OFFER                  ? ADOPT
           : type == MSY_REPLICA_IMAGE                  ? STAGE
           : type == MSY_REPLICA_TAG                    ? TAGS
           : type == MSY_REPLICA_TICK && replica->swept ? DELETE
                                                        : PHASES;
}

meshsync_status wrap_replica_prepare(struct msy_replica *replica,
                                     const struct msy_replica_event *events, uint32_t count,
                                     uint64_t now_ms, struct msy_replica_effects *effects)
{
    const double start_s = kit_now_s();
    enum phase phase = PHASES;
    bool ordinary = false;
    for (uint32_t i = 0; i < count; i++) {
        if (events[i].type == MSY_REPLICA_COMPACT) {
            signer = replica;
        }
        ordinary = ordinary || events[i].type == MSY_REPLICA_COMMIT ||
                   events[i].type == MSY_REPLICA_CHANGES;
    }
    step.phase = SIGN;
    step.flush_us = 0;
    step.wall_us = real_clock_mono_us();
    step.cpu_us = cpu_us();
    const meshsync_status status = real_replica_prepare(replica, events, count, now_ms, effects);
    const double ms = (double)(cpu_us() - step.cpu_us - step.flush_us) / 1000;
    step.wall_us = 0;
    for (uint32_t i = 0; i < count && phase == PHASES && !ordinary; i++) {
        phase = phase_of(replica, events[i].type);
    }
    phase = count == 1 && events[0].type == MSY_REPLICA_COMMIT ? COMMIT : phase;
    if (phase != PHASES) {
        (void)pthread_mutex_lock(&lock);
        longest_ms[phase] = ms > longest_ms[phase] ? ms : longest_ms[phase];
        (void)pthread_mutex_unlock(&lock);
        steps_count += 1;
    }
    if (phase < COMMIT && ms > TARGET_MS) {
        (void)fprintf(stderr, "%s: %.1f ms at %.6f,%.6f\n", phase_names[phase], ms, start_s,
                      kit_now_s());
    }
    return status;
}

/* ---- Workloads ---- */

struct workload {
    const char *name;
    meshsync_collection_type type;
    uint32_t keys, batch, value_bytes;
    bool reopens, tags; /* After each commit. */
};

static const struct workload workloads[] = {
    {"single puts", MESHSYNC_REGISTER, 3000, 1, 100, false, false},
    {"batches of 1,000", MESHSYNC_REGISTER, 50000, 1000, 100, false, false},
    /* The limits of a transaction of `meshnode import`, and those of a table's load. */
    {"import", MESHSYNC_REGISTER, 32768, 16384, 64, false, false},
    {"table load", MESHSYNC_REGISTER, 32768, 16384, 220, false, false},
    {"wide rows", MESHSYNC_REGISTER, 26000, 13000, 280, false, false},
    {"8 MiB of rows", MESHSYNC_REGISTER, 24000, 24000, 300, false, false},
    {"largest transaction", MESHSYNC_REGISTER, 65536, MESHSYNC_TXN_OPS_MAX, 80, false, false},
    {"4 MiB values", MESHSYNC_REGISTER, 6, 1, MESHSYNC_VALUE_BYTES_MAX - 16, false, false},
    {"counters", MESHSYNC_COUNTER, 20000, 20000, 0, false, false},
    {"big set", MESHSYNC_SET, 30000, 10000, 0, false, false},
    {"cleared map", MESHSYNC_MAP, 30000, 10000, 20, false, false},
    {"offline clear", MESHSYNC_MAP, 30000, 10000, 20, false, false},
    {"old map", MESHSYNC_MAP, 100000, 10000, 20, false, false},
    {"old fields", MESHSYNC_MAP, 20000, 1, 20, false, false},
    {"unpinned", MESHSYNC_REGISTER, 1000, 1, 100, false, true},
    {"unpinned, reopened", MESHSYNC_REGISTER, 1000, 1, 100, true, true},
    {"revoked", MESHSYNC_REGISTER, 32768, 16384, 64, false, false},
    {"revoked singles", MESHSYNC_REGISTER, 10000, 1, 64, false, false},
    {"reinstated", MESHSYNC_REGISTER, 32768, 16384, 64, false, false},
    {"reinstated singles", MESHSYNC_REGISTER, 10000, 1, 64, false, false},
    {"member", MESHSYNC_REGISTER, 131072, 16384, 64, false, false},
    {"sensor", MESHSYNC_REGISTER, 20000, 1, 20, false, false}, /* All puts have one key. */
    {"many versions", MESHSYNC_REGISTER, 250, 1, 2000, false, true},
    {"epochs", MESHSYNC_REGISTER, 1000, 1, 100, true, false},
    {"tags", MESHSYNC_REGISTER, 2000, 20, 100, false, true}};

static bool is_sorted(const struct workload *load)
{
    return strcmp(load->name, "table load") == 0 || strcmp(load->name, "wide rows") == 0;
}

static void write_key(meshsync_txn *txn, const struct workload *load, uint32_t number, bool last)
{
    static uint8_t bytes[MESHSYNC_VALUE_BYTES_MAX];
    char key[KIT_KEY_BYTES + 1];
    meshsync_error error = {0};
    kit_key_sorted(is_sorted(load), strcmp(load->name, "sensor") == 0 ? 0 : number, key);
    kit_value(number, bytes);
    const meshsync_bytes parts[] = {meshsync_bytes_of("all"), meshsync_bytes_of(key)};
    const meshsync_path path =
        load->type == MESHSYNC_MAP ? (meshsync_path){parts, 2} : (meshsync_path){parts + 1, 1};
    const meshsync_value value = meshsync_value_bytes(bytes, load->value_bytes);
    if (load->type == MESHSYNC_SET) {
        kit_ok((last ? meshsync_txn_set_remove : meshsync_txn_set_add)(txn, "load", parts[0],
                                                                       parts[1], &error),
               &error, "set");
    } else if (load->type == MESHSYNC_COUNTER) {
        kit_ok(last ? meshsync_txn_delete(txn, "load", &path, NULL, &error)
                    : meshsync_txn_add(txn, "load", &path, 1, &error),
               &error, "counter");
    } else {
        kit_ok(meshsync_txn_put(txn, "load", &path, &value, NULL, &error), &error, "put");
    }
}

/* Writes all keys. The last pass leaves out two fifths, so that the previous one is trimmed. */
static void write_pass(struct mesh_node *node, const struct workload *load, uint32_t pass,
                       bool last)
{
    meshsync_error error = {0};
    if (load->type == MESHSYNC_MAP && !last) {
        kit_ok(meshsync_delete(node->space, "load", meshsync_bytes_of("all"), NULL, &error), &error,
               "clear");
    }
    for (uint32_t first = 0; first < load->keys; first += load->batch) {
        meshsync_txn *txn = NULL;
        char name[32];
        kit_ok(meshsync_txn_begin(node->space, &txn, &error), &error, "begin");
        for (uint32_t i = first; i < first + load->batch && i < load->keys; i++) {
            /* Each pass has another order, so a commit overwrites parts of many others. */
            const uint32_t number =
                (uint32_t)((uint64_t)i * (pass % 2 == 0 || is_sorted(load) ? 1 : 7919) %
                           load->keys);
            if (!last || number % 5 < 3) {
                write_key(txn, load, number, last);
            }
        }
        kit_ok(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "commit");
        (void)snprintf(name, sizeof name, "tag-%u-%u", pass, first);
        if (load->tags || (pass == (strcmp(load->name, "sensor") == 0 ? 0 : 1) && first == 0)) {
            kit_ok(meshsync_tag_create(node->space, name, NULL, NULL, NULL, &error), &error, "tag");
        }
        if (load->reopens) {
            mesh_offline(node);
        }
    }
    if (load->reopens) {
        mesh_online(node);
    }
}

static void await_quiet(void)
{
    for (uint64_t seen = UINT64_MAX; seen != steps_count;) {
        seen = steps_count;
        uv_sleep(QUIET_MS);
    }
}

/* Reopening unmaps the store's pages, so that the system can drop them. */
static void evict(struct mesh_node *node, bool online)
{
    char path[KIT_PATH_BYTES_MAX + 16];
    if (getenv("MESHSYNC_BENCH_COLD") == NULL) {
        return;
    }
    mesh_offline(node);
    (void)snprintf(path, sizeof path, "%s/data.mdb", node->folder);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) != 0 || close(fd) != 0) {
        kit_fail(path, "cannot drop it from the page cache");
    }
    if (online) {
        mesh_online(node);
    }
}

/* Overwrites values that have been compacted before, and that a pinned tag still reads. */
static void run_again(const struct workload *load)
{
    struct mesh_node node;
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    mesh_open_all(&node, 1);
    kit_ok(meshsync_collection_create(node.space, "load", load->type, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error),
           &error, "collection");
    write_pass(&node, load, 1, false);
    own_commit(node.space, 0, 0, 1, NULL);
    kit_ok(meshsync_space_compact(node.space, NULL, &report, &error), &error, "compact");
    write_pass(&node, load, 2, true);
    evict(&node, false);
    kit_ok(meshsync_space_compact(node.space, NULL, &report, &error), &error, "compact");
    mesh_close(&node);
}

static bool is_kind(const struct workload *load, const char *kind)
{
    return strncmp(load->name, kind, strlen(kind)) == 0;
}

/* The second node overwrites all keys while the first, which is offline, revokes it. The third node
 * passes the writes on, so that the first excludes them. */
static void write_revoked(struct mesh_node *nodes, const struct workload *load)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {0};
    kit_ok(meshsync_node_id(nodes[1].node, id), &error, "id");
    mesh_wait(&nodes[1], &nodes[0]);
    kit_ok(meshsync_peer_add(nodes[2].node, nodes[1].address, &error), &error, "peer");
    mesh_offline(&nodes[0]);
    kit_ok(meshsync_access_revoke(nodes[0].space, id, MESHSYNC_REVOKE_OFFLINE, &error), &error,
           "revoke");
    write_pass(&nodes[1], load, 3, false);
    mesh_wait(&nodes[2], &nodes[1]);
    mesh_offline(&nodes[1]);
    own_commit(nodes[2].space, 0, 0, 1, NULL);
    mesh_online(&nodes[0]);
    mesh_wait(&nodes[0], &nodes[2]);
    mesh_wait(&nodes[2], &nodes[0]);
}

/* Compacts while the second node's writes are excluded, and then reinstates it. */
static void reinstate(struct mesh_node *nodes)
{
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    const meshsync_grant grant = {
        .size = sizeof grant, .device = id, .rights = MESHSYNC_ROLE_MEMBER};
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    kit_ok(meshsync_node_id(nodes[1].node, id), &error, "id");
    kit_ok(meshsync_space_compact(nodes[0].space, NULL, &report, &error), &error, "compact");
    kit_ok(meshsync_access_grant(nodes[0].space, &grant, &error), &error, "grant");
    mesh_online(&nodes[1]);
}

/* The third node compacts a map, and then receives a tag and a write to one of the fields. */
static void tag_old_map(struct mesh_node *nodes, const struct workload *load)
{
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    struct workload one = *load;
    one.keys = 1;
    write_pass(&nodes[0], load, 0, false);
    mesh_wait(&nodes[1], &nodes[0]);
    mesh_wait(&nodes[2], &nodes[0]);
    for (int i = 0; i < 3; i += 2) {
        await_quiet();
        kit_ok(meshsync_space_compact(nodes[i].space, NULL, &report, &error), &error, "compact");
    }
    kit_ok(meshsync_tag_create(nodes[0].space, "old", NULL, NULL, NULL, &error), &error, "tag");
    write_pass(&nodes[0], &one, 0, true);
    mesh_wait(&nodes[2], &nodes[0]);
}

/* Creates tags in a compacted space. The commit of each reviews the earlier ones. */
static void run_unpinned(const struct workload *load)
{
    struct mesh_node node;
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    struct workload untagged = *load;
    untagged.tags = false;
    untagged.reopens = false;
    mesh_open_all(&node, 1);
    kit_ok(meshsync_collection_create(node.space, "load", load->type, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error),
           &error, "collection");
    write_pass(&node, &untagged, 0, false);
    write_pass(&node, &untagged, 0, false);
    kit_ok(meshsync_space_compact(node.space, NULL, &report, &error), &error, "compact");
    write_pass(&node, load, 0, false);
    mesh_close(&node);
}

/* The first node writes, signs and compacts. The second adopts. The third misses all passes but
 * the first, and must install. */
static void run(const struct workload *load)
{
    /* An absent peer holds compaction back until it lacks more than the image. */
    const uint32_t passes = load->type == MESHSYNC_COUNTER                            ? 12
                            : is_kind(load, "revoked") || is_kind(load, "reinstated") ? 6
                                                                                      : 4;
    struct mesh_node nodes[3];
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_error error = {0};
    mesh_open_all(nodes, 3);
    kit_ok(meshsync_collection_create(nodes[0].space, "load", load->type, MESHSYNC_VIEW_LWW, NULL,
                                      0, &error),
           &error, "collection");
    write_pass(&nodes[0], load, 0, false);
    mesh_wait(&nodes[2], &nodes[0]);
    if (is_kind(load, "revoked") || is_kind(load, "reinstated")) {
        write_revoked(nodes, load);
    }
    if (is_kind(load, "old")) {
        tag_old_map(nodes, load);
    }
    mesh_offline(&nodes[2]);
    if (is_kind(load, "member")) { /* Unlike the founder's, its changes need a permission check. */
        write_pass(&nodes[2], load, 0, false);
    }
    if (strcmp(load->name, "offline clear") == 0) { /* The second pass clears the first. */
        write_pass(&nodes[2], load, 0, false);
        write_pass(&nodes[2], load, 0, false);
    }
    for (uint32_t pass = 1; pass < passes; pass++) {
        write_pass(&nodes[0], load, pass, pass == passes - 1);
    }
    if (load->batch == MESHSYNC_TXN_OPS_MAX) { /* One such transaction stays whole. */
        own_commit(nodes[0].space, 0, 0, (uint64_t)load->keys * 7 / 8, NULL);
    }
    if (is_kind(load, "reinstated")) {
        reinstate(nodes);
    }
    if (!is_kind(load, "revoked")) {
        mesh_wait(&nodes[1], &nodes[0]);
    }
    evict(&nodes[0], true);
    evict(&nodes[1], true);
    evict(&nodes[2], false);
    await_quiet();
    kit_ok(meshsync_space_compact(nodes[0].space, NULL, &report, &error), &error, "compact");
    await_quiet();
    mesh_close(&nodes[1]);
    mesh_online(&nodes[2]);
    mesh_wait(&nodes[2], &nodes[0]);
    await_quiet();
    mesh_close(&nodes[2]);
    mesh_close(&nodes[0]);
    if (load->type == MESHSYNC_REGISTER && !load->reopens && !load->tags) {
        run_again(load);
    }
}

static void measure(const struct workload *load, struct kit_figures figures[PHASES])
{
    const uint64_t steps_before = steps_count;
    (is_kind(load, "unpinned") ? run_unpinned : run)(load);
    if (steps_count == steps_before) {
        kit_fail(load->name, "no step was timed: the library bypasses the WRAP() functions");
    }
    for (int phase = 0; phase < PHASES; phase++) {
        if (longest_ms[phase] > 0) {
            kit_add(&figures[phase], longest_ms[phase]);
        }
        longest_ms[phase] = 0;
    }
}

int main(int argc, char **argv)
{
    struct kit_options options = {.batch = 1, .rounds = 3};
    struct kit_figures target = {{TARGET_MS}, 1};
    const char *only = getenv("MESHSYNC_BENCH_ONLY");
    const bool small = getenv("MESHSYNC_BENCH_SMALL") != NULL;
    kit_options(argc, argv, &options);
    for (size_t i = 0; i < sizeof workloads / sizeof workloads[0]; i++) {
        struct kit_figures figures[PHASES] = {{.count = 0}};
        struct workload load = workloads[i];
        if (only != NULL && strstr(only, load.name) == NULL) {
            continue;
        }
        load.keys = small ? load.keys / 100 + 1 : load.keys;
        for (uint64_t round = 0; round < (small ? 1 : options.rounds); round++) {
            measure(&load, figures);
        }
        for (int phase = 0; phase < PHASES; phase++) {
            char what[96];
            (void)snprintf(what, sizeof what, "%s: %s", load.name, phase_names[phase]);
            const struct kit_report report = {.bench = "steps",
                                              .what = what,
                                              .unit = "ms",
                                              .against = "the target",
                                              .n = load.keys,
                                              .bare = &target,
                                              .meshsync = &figures[phase]};
            if (figures[phase].count > 0) {
                kit_print(&report);
            }
        }
    }
    return 0;
}
