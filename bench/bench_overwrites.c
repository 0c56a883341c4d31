/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces a fixed amount of live data in separate commits, and compacts after each round. Compares
 * the disk use with that of the data written once, and other costs with those of the first round.
 * MESHSYNC_BENCH_ONLY selects the workloads whose names it contains. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <uv.h>

#include "mesh.h"
#include "own.h"

enum { LIVE_KEYS = 1000, MAP_FIELDS = 10, DAY_MS = 86400000, EXPIRY_QUIET_MS = 2500 };
enum kind { REGISTERS, TTL, COUNTERS, SETS, MAPS, ALL_KINDS, ONE_KEY, ONE_COUNTER, KINDS };
static const char *const names[KINDS] = {"registers", "TTL values", "counters", "sets",
                                         "maps",      "all kinds",  "one key",  "one counter"};

/* Adds write number `i`. From LIVE_KEYS on, each one replaces earlier data. */
static meshsync_status write_one(meshsync_txn *txn, enum kind kind, uint64_t i,
                                 meshsync_error *error)
{
    char keys[3][KIT_KEY_BYTES + 1];
    uint8_t bytes[KIT_VALUE_BYTES];
    const uint64_t slot = kind > ALL_KINDS ? 0 : i % LIVE_KEYS;
    kit_key(kind, kind == MAPS ? slot / MAP_FIELDS : slot, keys[0]);
    kit_key(KINDS, i, keys[1]);
    kit_key(KINDS, i - LIVE_KEYS, keys[2]);
    kit_value(i, bytes);
    const meshsync_bytes parts[] = {meshsync_bytes_of(keys[0]), meshsync_bytes_of(keys[1])};
    const meshsync_path key = {parts, 1};
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    const bool again = i >= LIVE_KEYS;
    if (kind == SETS) {
        const meshsync_bytes set = meshsync_bytes_of("set");
        if (again) {
            kit_ok(meshsync_txn_set_remove(txn, "sets", set, meshsync_bytes_of(keys[2]), error),
                   error, "remove");
        }
        return meshsync_txn_set_add(txn, "sets", set, parts[1], error);
    }
    if (again && ((kind == MAPS && slot % MAP_FIELDS == 0) || (kind == COUNTERS && i % 70 == 0))) {
        kit_ok(meshsync_txn_delete(txn, kind == MAPS ? "maps" : "sums", &key, NULL, error), error,
               "delete");
    }
    if (kind == COUNTERS || kind == ONE_COUNTER) {
        return meshsync_txn_add(txn, "sums", &key, 1, error);
    }
    if (kind == MAPS) {
        return meshsync_txn_put(txn, "maps", &(meshsync_path){parts, 2}, &value, NULL, error);
    }
    const bool expires = kind == TTL && again && i % 3 == 0; /* Under a key of its own. */
    if (kind == TTL) {
        kit_ok(meshsync_txn_set_ttl(txn, expires ? 1 : DAY_MS, error), error, "TTL");
    }
    return meshsync_txn_put(txn, "data", &(meshsync_path){parts + expires, 1}, &value, NULL, error);
}

static void commit_until(struct mesh_node *node, enum kind kind, uint64_t *i, uint64_t end)
{
    meshsync_error error = {0};
    for (; *i < end; *i += 1) {
        meshsync_txn *txn = NULL;
        kit_ok(meshsync_txn_begin(node->space, &txn, &error), &error, "begin");
        kit_ok(kind == ALL_KINDS
                   ? write_one(txn, (enum kind)(*i % ALL_KINDS), *i / ALL_KINDS, &error)
                   : write_one(txn, kind, *i, &error),
               &error, "write");
        kit_ok(meshsync_txn_commit(txn, NULL, NULL, &error), &error, "commit");
    }
}

/* Waits until the node no longer deletes expired values. */
static void await_expiry(struct mesh_node *node)
{
    for (uint64_t seen = 0; seen != mesh_stats(node).changes_local;) {
        seen = mesh_stats(node).changes_local;
        uv_sleep(EXPIRY_QUIET_MS);
    }
}

static double disk_kib(struct mesh_node *node)
{
    mesh_offline(node); /* Closing flushes the journal, so that all pages are counted. */
    const double kib = (double)mesh_stats(node).store_used_bytes / 1024;
    mesh_online(node);
    return kib;
}

static double download_kib(struct mesh_node *first)
{
    struct mesh_node node;
    meshsync_error error = {0};
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    kit_ok(meshsync_space_invite(first->space, 0, ticket, &error), &error, "invite");
    mesh_open(&node);
    kit_ok(meshsync_space_join(node.node, ticket, NULL, &node.space, &error), &error, "join");
    mesh_wait(&node, first);
    const double kib = (double)mesh_stats(&node).bytes_in / 1024;
    mesh_close(&node);
    return kib;
}

/* Returns the CPU time of resetting the counter of ONE_COUNTER. */
static double reset_us(struct mesh_node *node)
{
    meshsync_error error = {0};
    char key[KIT_KEY_BYTES + 1];
    kit_key(ONE_COUNTER, 0, key);
    const clock_t start = clock();
    kit_ok(meshsync_delete(node->space, "sums", meshsync_bytes_of(key), NULL, &error), &error,
           "reset");
    return (double)(clock() - start) * 1e6 / CLOCKS_PER_SEC;
}

static void print(const char *name, const char *what, uint64_t n, const char *against, double bare,
                  double own)
{
    struct kit_figures figures[2] = {{{bare}, 1}, {{own}, 1}};
    char text[96];
    (void)snprintf(text, sizeof text, "%s: %s", name, what);
    kit_print(&(struct kit_report){.bench = "overwrites",
                                   .what = text,
                                   .unit = strcmp(what, "a reset") == 0 ? "us" : "KiB",
                                   .against = against,
                                   .n = n,
                                   .bare = &figures[0],
                                   .meshsync = &figures[1]});
}

static void run(enum kind kind, bool tagged, const struct kit_options *options)
{
    const uint64_t once = kind == ALL_KINDS ? (uint64_t)ALL_KINDS * LIVE_KEYS : LIVE_KEYS;
    const bool small = options->single < LIVE_KEYS;
    struct mesh_node node;
    meshsync_error error = {0};
    uint64_t commits = 0;
    mesh_open_all(&node, 1);
    for (int i = 0; i < 2; i++) {
        kit_ok(meshsync_collection_create(node.space, i == 0 ? "sets" : "maps",
                                          i == 0 ? MESHSYNC_SET : MESHSYNC_MAP, MESHSYNC_VIEW_LWW,
                                          NULL, 0, &error),
               &error, "collection");
    }
    commit_until(&node, kind, &commits, kind > ALL_KINDS || small ? 1 : once);
    const double young_us = kind == ONE_COUNTER ? reset_us(&node) : 0;
    const double once_kib = disk_kib(&node);
    if (tagged) {
        kit_ok(meshsync_tag_create(node.space, "old", NULL, NULL, NULL, &error), &error, "tag");
    }
    for (uint64_t round = 1; round <= options->rounds; round++) {
        meshsync_compact_report report = {.size = sizeof report};
        const bool measures =
            round == 1 || round == options->rounds / 2 || round == options->rounds;
        const uint64_t n = round * options->single;
        commit_until(&node, kind, &commits, commits + options->single);
        if (measures && kind == ONE_COUNTER) {
            print(names[kind], "a reset", n, "after one increment", young_us, reset_us(&node));
        } else if (measures && !small && (kind == TTL || kind == ALL_KINDS)) {
            await_expiry(&node);
        }
        kit_ok(meshsync_space_compact(node.space, NULL, &report, &error), &error, "compact");
        if (measures) {
            print(names[kind], tagged ? "disk use with an old tag" : "disk use", n, "written once",
                  once_kib, disk_kib(&node));
        }
    }
    if (kind > ALL_KINDS) {
        print(names[kind], "a newcomer's download", commits - 1, "the target", 16,
              download_kib(&node));
    }
    mesh_close(&node);
}

int main(int argc, char **argv)
{
    struct kit_options options = {.batch = 1, .single = 10000, .rounds = 10};
    const char *only = getenv("MESHSYNC_BENCH_ONLY");
    kit_options(argc, argv, &options);
    for (enum kind kind = 0; kind < KINDS; kind++) {
        if (only != NULL && strstr(only, names[kind]) == NULL) {
            continue;
        }
        run(kind, kind == ALL_KINDS, &options);
        if (kind < ALL_KINDS) {
            run(kind, true, &options);
        }
    }
    return 0;
}
