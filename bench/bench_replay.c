/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the CPU time per row of verification and online repair, at one and ten times a size, in
 * the format of growth.py. It drives a replica directly, because a node paces its repairs.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/path_encoding.h"
#include "kit.h"
#include "replica/replica.h"
#include "verify/verify.h"

enum { REPLAY_ROWS = 50000, REPLAY_BATCH = 1000, REPLAY_OPERATIONS = 3 };
/* A hundredth of the default, which gives as many passes as a hundred times the rows. */
enum { REPLAY_SMALL_PASS_OPS = 2000 };
/* Neither size fits in the page cache of the encrypted store. */
enum { REPLAY_PINNED_BYTES = 8 << 20 };

struct bench {
    struct msy_alloc alloc;
    struct msy_identity *identity;
    struct msy_store_options options;
    struct msy_store *store;
    struct msy_replica *replica;
    struct msy_replica_effects effects;
    uint64_t now_ms, rows;
    uint32_t space;
};

static void must(meshsync_status status, const char *what)
{
    if (status != MESHSYNC_OK) {
        kit_fail(what, meshsync_strerror(status));
    }
}

static void open_replica(struct bench *at)
{
    must(msy_store_open_lmdb(&at->options, &at->store, NULL), "store");
    const struct msy_replica_options options = {.alloc = &at->alloc,
                                                .store = at->store,
                                                .identity = at->identity,
                                                .entropy = msy_crypto_entropy(),
                                                .clock_ahead_ms_max = 60000};
    must(msy_replica_open(&options, at->now_ms, &at->replica, NULL), "replica");
}

static void close_replica(struct bench *at)
{
    msy_replica_close(at->replica);
    msy_store_close(at->store);
}

static void step(struct bench *at, struct msy_replica_event event)
{
    event.space = at->space;
    must(msy_replica_step(at->replica, &event, 1, ++at->now_ms, NULL, NULL, &at->effects), "step");
    for (uint32_t i = 0; i < at->effects.count; i++) {
        if (at->effects.items[i].type == MSY_REPLICA_DONE) {
            must(at->effects.items[i].status, "commit");
            at->space = at->effects.items[i].space;
        }
    }
}

static void load(struct bench *at)
{
    static const uint8_t schema[] = {0xc7, 7, 2, 0x96, 1, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                     0xa0, 0, 0};
    uint8_t value[2 + KIT_VALUE_BYTES] = {0xc4, KIT_VALUE_BYTES};
    uint8_t path[2 * KIT_KEY_BYTES];
    char key[KIT_KEY_BYTES + 1];
    struct msy_request request;
    const struct msy_replica_event commit = {
        .type = MSY_REPLICA_COMMIT, .id = 1, .request = &request};
    struct msy_intent put = {
        .type = MSY_INTENT_PUT, .path = {path, 0}, .payload = {schema, sizeof schema}};
    step(at, (struct msy_replica_event){
                 .type = MSY_REPLICA_CREATE, .id = 1, .bytes = msy_key_name("bench")});
    msy_request_init(&request, &at->alloc);
    (void)msy_path_append(path, &put.path.len, sizeof path, msy_key_name("schema"));
    (void)msy_path_append(path, &put.path.len, sizeof path, msy_key_name("data"));
    must(msy_request_add(&request, &put), "schema");
    put.collection = msy_key_name("data");
    put.payload = msy_bytes(value, sizeof value);
    for (uint64_t i = 0; i < at->rows; i++) {
        if (i % REPLAY_BATCH == 0) {
            step(at, commit);
            msy_request_reset(&request);
        }
        kit_key(0, i, key);
        kit_value(i, value + 2);
        put.path.len = 0;
        (void)msy_path_append(path, &put.path.len, sizeof path, msy_key_name(key));
        must(msy_request_add(&request, &put), "put");
    }
    step(at, commit);
    msy_request_fini(&request);
}

static void verify(struct bench *at)
{
    meshsync_verify_report report = {.size = sizeof report};
    struct msy_store_txn *txn = NULL;
    must(msy_store_begin(at->store, MSY_TXN_READ, &txn), "read");
    must(msy_verify_space(&at->alloc, txn, at->space, &report, NULL), "verify");
    msy_store_abort(txn);
}

static void verify_in_small_passes(struct bench *at)
{
    meshsync_verify_report report = {.size = sizeof report, .ops = at->rows};
    struct msy_verify_job job = {.alloc = &at->alloc,
                                 .space = at->space,
                                 .pass_ops = REPLAY_SMALL_PASS_OPS,
                                 .report = &report};
    must(msy_store_begin(at->store, MSY_TXN_READ, &job.txn), "read");
    must(msy_verify_state(&job), "verify");
    msy_store_abort(job.txn);
    if (report.leaves < at->rows || report.damaged_leaves + report.damaged_indexes > 0) {
        kit_fail("verify", "gave a wrong result");
    }
}

/* Deletes the last leaf, which only a complete repair brings back. */
static void repair(struct bench *at)
{
    uint8_t last[MSY_KEY_BYTES_MAX] = {0xff};
    struct msy_store_txn *txn = NULL;
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key;
    meshsync_bytes value;
    must(msy_store_begin(at->store, MSY_TXN_WRITE, &txn), "write");
    must(msy_store_iter_open(txn, MSY_TABLE_STATE, &iter), "cursor");
    must(msy_store_seek_before(iter, msy_bytes(last, 1), &key, &value), "seek");
    key.data = memcpy(last, key.data, key.len);
    msy_store_iter_close(iter);
    must(msy_store_del(txn, MSY_TABLE_STATE, key), "delete");
    must(msy_store_commit(txn), "commit");
    msy_store_flag_space(at->store, at->space);
    while (msy_store_flagged_space(at->store) != 0) {
        step(at, (struct msy_replica_event){.type = MSY_REPLICA_TICK});
    }
    must(msy_store_begin(at->store, MSY_TXN_READ, &txn), "read");
    must(msy_store_get(txn, MSY_TABLE_STATE, key, &value), "repair");
    msy_store_abort(txn);
}

static const struct {
    const char *what;
    void (*run)(struct bench *at);
} operations[REPLAY_OPERATIONS] = {{"verify", verify},
                                   {"verify in small passes", verify_in_small_passes},
                                   {"online repair", repair}};

static void measure(uint64_t rows, bool encrypted, double us_each[REPLAY_OPERATIONS])
{
    static const uint8_t seed[MSY_SIGN_SEED_BYTES] = {1};
    static const uint8_t key[MSY_STORE_SECRET_BYTES] = {2};
    char folder[KIT_PATH_BYTES_MAX];
    struct bench at = {.rows = rows, .now_ms = (uint64_t)time(NULL) * 1000};
    kit_folder(folder);
    at.options = (struct msy_store_options){.alloc = &at.alloc,
                                            .path = folder,
                                            .map_bytes = UINT64_C(64) << 30,
                                            .bytes_max = UINT64_C(32) << 30,
                                            .readers_max = 16,
                                            .key = encrypted ? key : NULL,
                                            .pinned_bytes_max = REPLAY_PINNED_BYTES,
                                            .has_leaves = true};
    msy_alloc_init(&at.alloc, NULL, NULL, 0);
    msy_replica_effects_init(&at.effects, &at.alloc);
    must(msy_identity_new(seed, &at.identity, NULL), "identity");
    open_replica(&at);
    load(&at);
    close_replica(&at); /* Moves all rows to the B-tree. */
    open_replica(&at);
    for (int i = 0; i < REPLAY_OPERATIONS; i++) {
        const clock_t start = clock();
        operations[i].run(&at);
        us_each[i] = (double)(clock() - start) * 1e6 / CLOCKS_PER_SEC / (double)rows;
    }
    close_replica(&at);
    msy_identity_free(at.identity);
    msy_replica_effects_fini(&at.effects);
    kit_remove(folder);
}

int main(void)
{
    const uint64_t rows = getenv("MESHSYNC_BENCH_SMALL") != NULL ? REPLAY_BATCH : REPLAY_ROWS;
    must(msy_crypto_init(), "libsodium");
    for (int encrypted = 0; encrypted < 2; encrypted++) {
        double small[REPLAY_OPERATIONS];
        double large[REPLAY_OPERATIONS];
        measure(rows, encrypted, small);
        measure(10 * rows, encrypted, large);
        for (int i = 0; i < REPLAY_OPERATIONS; i++) {
            (void)printf("{\"bench\": \"growth\", \"workload\": \"%s store\", \"what\": \"%s\", "
                         "\"n\": %" PRIu64 ", \"cpu_us_each\": [%.3f, %.3f]}\n",
                         encrypted ? "encrypted" : "plain", operations[i].what, rows, small[i],
                         large[i]);
        }
    }
    return 0;
}
