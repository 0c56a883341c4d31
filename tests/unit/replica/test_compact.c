/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that compaction discards the changes without live ops, keeps all others, and leaves live
 * values unchanged. Whatever is written and removed again, the store must return to the same size.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/compact_progress.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "unit/replica/replica_kit.h"
#include "verify/verify.h"

enum { MARKS_MAX = 256, LARGE_OPS = 700 };

static const uint8_t one[] = {1};
static const uint8_t two[] = {2};

/* Ends a step after the given number of changes or slices. */
struct stop {
    struct msy_replica_limiter brake; /* First. */
    uint32_t changes;
};

static bool stop_enough(struct msy_replica_limiter *brake)
{
    struct stop *stop = (struct stop *)brake;
    stop->changes -= stop->changes > 0 ? 1 : 0;
    return stop->changes == 0;
}

static struct msy_replica_effect forget_step(struct kit *kit, uint64_t lsn, uint32_t changes)
{
    struct stop stop = {{stop_enough}, changes};
    const struct msy_replica_event work = {.type = MSY_REPLICA_WORK};
    struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                      .space = kit->space,
                                      .lsn = lsn,
                                      .ask_bytes = 1,
                                      .limiter = &stop.brake};
    while (msy_replica_has_work(kit->machine)) {
        assert_int_equal(
            msy_replica_step(kit->machine, &work, 1, kit->now_ms, NULL, NULL, &kit->effects),
            MESHSYNC_OK);
    }
    return kit_step(kit, &event);
}

/* Compacts all changes before an LSN. Returns the number of discarded changes. */
static uint32_t forget(struct kit *kit, uint64_t lsn)
{
    uint32_t forgotten = 0;
    for (;;) {
        const struct msy_replica_effect done = forget_step(kit, lsn, 3);
        assert_int_equal(done.status, MESHSYNC_OK);
        forgotten += done.accepted;
        if (done.space == 0 && !msy_replica_has_work(kit->machine)) {
            return forgotten;
        }
    }
}

static struct msy_store_txn *look(struct kit *kit)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    return txn;
}

static uint64_t last(struct kit *kit)
{
    struct msy_store_txn *txn = look(kit);
    uint64_t lsn = 0;
    assert_int_equal(msy_history_last_lsn(txn, &lsn), MESHSYNC_OK);
    msy_store_abort(txn);
    return lsn;
}

/* Returns a letter for each LSN after `behind`: W if it is stored, and n if not. */
static const char *marks(struct kit *kit, uint64_t behind)
{
    static char text[MARKS_MAX];
    const uint64_t end = last(kit);
    struct msy_store_txn *txn = look(kit);
    struct msy_record record;
    uint32_t count = 0;
    for (uint64_t lsn = behind + 1; lsn <= end; lsn++) {
        assert_true(count + 1 < MARKS_MAX);
        text[count++] = msy_history_record(txn, lsn, &record) == MESHSYNC_OK ? 'W' : 'n';
    }
    text[count] = 0;
    msy_store_abort(txn);
    return text;
}

static void verify(struct kit *kit)
{
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    struct msy_store_txn *txn = look(kit);
    if (msy_verify_space_once(&kit->alloc, txn, kit->space, NULL, &report, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
    msy_store_abort(txn);
}

static uint64_t rows(struct kit *kit)
{
    struct msy_store_stats stats = {.usage_only = false};
    uint64_t count = 0;
    assert_int_equal(msy_store_get_stats(kit->store, &stats), MESHSYNC_OK);
    for (uint32_t table = 0; table < MSY_TABLE_COUNT; table++) {
        count += table == MSY_TABLE_DIGEST ? 0 : stats.entries[table]; /* Deltas come and go. */
    }
    return count;
}

/* Hashes all that lives: path, dot and what it is. *leaves: how many leaves there are. */
static void living(struct kit *kit, uint8_t sum[32], uint32_t *leaves)
{
    struct msy_store_txn *txn = look(kit);
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    struct msy_leaf leaf;
    memset(sum, 0, 32);
    *leaves = 0;
    msy_leaf_init(&leaf, &kit->alloc);
    while (msy_store_each(&row)) {
        msy_leaf_reset(&leaf);
        assert_int_equal(msy_leaf_read(&leaf, row.key, row.value), MESHSYNC_OK);
        *leaves += 1;
        for (uint32_t i = 0; i < leaf.entries_count; i++) {
            uint8_t dot[12];
            meshsync_bytes payload;
            msy_put_be64(dot, leaf.entries[i].lsn);
            msy_put_be32(dot + 8, leaf.entries[i].index);
            assert_int_equal(msy_control_payload(txn, &leaf.entries[i], &payload), MESHSYNC_OK);
            const meshsync_bytes parts[] = {msy_bytes(sum, 32), row.key, msy_bytes(dot, sizeof dot),
                                            payload};
            uint8_t next[32];
            msy_hasher_default.hash(next, sizeof next, parts, 4);
            memcpy(sum, next, sizeof next);
        }
    }
    assert_int_equal(row.status, MESHSYNC_OK);
    msy_leaf_fini(&leaf);
    msy_store_abort(txn);
}

/* Compacts everything, checks the state, and compares marks() with `expected`, if it is given. */
static void leaves_marks(struct kit *kit, uint64_t behind, const char *expected)
{
    uint8_t before[32];
    uint8_t after[32];
    uint32_t leaves = 0;
    living(kit, before, &leaves);
    (void)forget(kit, UINT64_MAX);
    living(kit, after, &leaves);
    assert_memory_equal(before, after, sizeof before);
    verify(kit);
    if (expected != NULL) {
        assert_string_equal(marks(kit, behind), expected);
    }
}

/* ---- Writing ---- */

struct word {
    enum msy_intent_type type;
    const char *collection;
    const char *path; /* Parts, with a slash between them. */
    const uint8_t *payload;
};

static struct msy_replica_effect write_all(struct kit *kit, const struct word *words,
                                           uint32_t count)
{
    struct msy_request request;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 0; i < count; i++) {
        uint8_t path[MESHSYNC_PATH_BYTES_MAX];
        size_t len = 0;
        const char *part = words[i].path;
        for (;;) {
            const size_t part_len = strcspn(part, "/");
            assert_true(msy_path_append(path, &len, sizeof path, msy_bytes(part, part_len)));
            if (part[part_len] == 0) {
                break;
            }
            part += part_len + 1;
        }
        const struct msy_intent intent = {.type = words[i].type,
                                          .collection = msy_key_name(words[i].collection),
                                          .path = msy_bytes(path, len),
                                          .payload = words[i].payload == NULL
                                                         ? msy_bytes(NULL, 0)
                                                         : msy_bytes(words[i].payload, 1)};
        assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
    }
    request.mass = true;
    const struct msy_replica_effect done = kit_step(kit, &event);
    assert_int_equal(done.status, MESHSYNC_OK);
    msy_request_fini(&request);
    return done;
}

static void put(struct kit *kit, const char *path, const uint8_t *payload)
{
    const struct word word = {MSY_INTENT_PUT, "r", path, payload};
    (void)write_all(kit, &word, 1);
}

static void act(struct kit *kit, enum msy_intent_type type, const char *collection,
                const char *path)
{
    const struct word word = {type, collection, path, one};
    (void)write_all(kit, &word, 1);
}

/* A space with a collection of each type, and a first change of this opening that lives. */
static uint64_t begin(struct kit *kit)
{
    kit_open(kit, 1, NULL);
    assert_int_equal(kit_create(kit, msy_bytes("s", 1)).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(kit, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    assert_int_equal(kit_schema(kit, "c", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(kit, "s", MESHSYNC_SET, MESHSYNC_VIEW_LWW).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(kit, "m", MESHSYNC_MAP, MESHSYNC_VIEW_LWW).status, MESHSYNC_OK);
    return last(kit);
}

/* ---- Tests ---- */

static void test_overwritten(void **state)
{
    struct kit kit;
    const uint64_t from = begin(&kit);
    (void)state;
    put(&kit, "a", one);
    put(&kit, "a", two);
    put(&kit, "b", one);
    put(&kit, "a", one);
    leaves_marks(&kit, from, "nnWW");
    put(&kit, "b", two); /* It supersedes a value before the watermark. */
    leaves_marks(&kit, from, "nnnWW");
    kit_close(&kit);
}

static void test_last_change(void **state)
{
    struct kit kit;
    const uint64_t from = begin(&kit);
    (void)state;
    put(&kit, "a", one);
    act(&kit, MSY_INTENT_DELETE, "r", "a");
    leaves_marks(&kit, from, "nW"); /* The next change will build on it. */
    put(&kit, "b", one);
    leaves_marks(&kit, from, "nnW");
    act(&kit, MSY_INTENT_DELETE, "r", "b");
    kit_reopen(&kit); /* A new actor goes on from it. */
    leaves_marks(&kit, from, "nnnW");
    put(&kit, "b", one);
    leaves_marks(&kit, from, "nnnnW");
    put(&kit, "b", two);
    put(&kit, "b", one);
    leaves_marks(&kit, from, "nnnnnnW");
    kit_close(&kit);
}

/* A CLEAR op must also remove a value that the history of its path no longer leads to. */
static void test_clear_after_a_hole(void **state)
{
    struct kit kit;
    const uint64_t from = begin(&kit);
    (void)state;
    act(&kit, MSY_INTENT_PUT, "m", "k/kept/x");
    act(&kit, MSY_INTENT_PUT, "m", "k/kept/y");
    act(&kit, MSY_INTENT_DELETE, "m", "k/kept/y");
    act(&kit, MSY_INTENT_PUT, "m", "other/x");
    leaves_marks(&kit, from, NULL);
    act(&kit, MSY_INTENT_CLEAR, "m", "k");
    put(&kit, "a", one);
    leaves_marks(&kit, from, "nnnWnW");
    kit_close(&kit);
}

/* ---- Residue ---- */

static void write_large(struct kit *kit, enum msy_intent_type type, const char *collection,
                        const char *prefix, uint32_t round)
{
    static struct word words[LARGE_OPS];
    static char paths[LARGE_OPS][32];
    for (uint32_t i = 0; i < LARGE_OPS; i++) {
        (void)snprintf(paths[i], sizeof paths[i], "%s%u-%u", prefix, round, i);
        words[i] = (struct word){type, collection, paths[i], type == MSY_INTENT_PUT ? one : NULL};
    }
    (void)write_all(kit, words, LARGE_OPS);
}

static void overwrite(struct kit *kit, uint32_t round)
{
    put(kit, "a", round % 2 == 0 ? one : two);
}

static void delete_new_key(struct kit *kit, uint32_t round)
{
    char key[16];
    (void)snprintf(key, sizeof key, "%u", round);
    put(kit, key, one);
    act(kit, MSY_INTENT_DELETE, "r", key);
}

static void remove_new_element(struct kit *kit, uint32_t round)
{
    char path[24];
    (void)snprintf(path, sizeof path, "k/%u", round);
    act(kit, MSY_INTENT_SET_ADD, "s", path);
    act(kit, MSY_INTENT_SET_REMOVE, "s", path);
}

static void clear_new_map(struct kit *kit, uint32_t round)
{
    char path[24];
    (void)snprintf(path, sizeof path, "%u/a/b", round);
    act(kit, MSY_INTENT_PUT, "m", path);
    path[strcspn(path, "/")] = '\0';
    act(kit, MSY_INTENT_CLEAR, "m", path);
}

static void overwrite_with_ttl(struct kit *kit, uint32_t round)
{
    uint8_t timed[] = {0xc7, 9, 4, 0, 0, 0, 0, 0, 0, 0, 0, 1};
    struct msy_request request;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .collection = msy_key_name("r"),
                                      .path = msy_bytes("a\0\1", 3),
                                      .payload = msy_bytes(timed, sizeof timed)};
    msy_put_be64(timed + 3, kit->now_ms + 86400000 + round);
    msy_request_init(&request, &kit->alloc);
    assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
    assert_int_equal(kit_step(kit, &event).status, MESHSYNC_OK);
    msy_request_fini(&request);
}

static void overwrite_with_origins(struct kit *kit, uint32_t round)
{
    const uint64_t origins[] = {MSY_ORIGIN_NOW, MSY_ORIGIN_NEVER, 1 + round};
    struct msy_request request;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    msy_request_init(&request, &kit->alloc);
    for (size_t i = 0; i < 3; i++) {
        const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                          .collection = msy_key_name("r"),
                                          .path = msy_bytes("a\0\1", 3),
                                          .payload = msy_bytes("\1", 1),
                                          .ttl_origin = origins[i]};
        assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
    }
    assert_int_equal(kit_step(kit, &event).status, MESHSYNC_OK);
    msy_request_fini(&request);
}

static void delete_many_keys(struct kit *kit, uint32_t round)
{
    write_large(kit, MSY_INTENT_PUT, "r", "", round);
    write_large(kit, MSY_INTENT_DELETE, "r", "", round);
}

static void clear_large_map(struct kit *kit, uint32_t round)
{
    write_large(kit, MSY_INTENT_PUT, "m", "k/", round);
    act(kit, MSY_INTENT_CLEAR, "m", "k");
}

static void test_no_residue(void **state)
{
    static void (*const loads[])(struct kit *, uint32_t) = {
        overwrite,          delete_new_key,   remove_new_element, clear_new_map,
        overwrite_with_ttl, delete_many_keys, clear_large_map,    overwrite_with_origins};
    (void)state;
    for (size_t load = 0; load < sizeof loads / sizeof loads[0]; load++) {
        struct kit kit;
        uint64_t settled = 0;
        const uint64_t from = begin(&kit);
        for (uint32_t round = 0; round < 12; round++) {
            loads[load](&kit, round);
            if (round % 3 == 2) {
                leaves_marks(&kit, from, NULL);
                settled = settled == 0 ? rows(&kit) : settled;
                if (rows(&kit) != settled) {
                    fail_msg("load %zu, round %u: %llu rows instead of %llu", load, round,
                             (unsigned long long)rows(&kit), (unsigned long long)settled);
                }
            }
        }
        kit_close(&kit);
    }
}

/* Steps end within large changes. A restart after any step must leave a store that verifies. */
static void test_restart_after_each_step(void **state)
{
    struct kit kit;
    const uint64_t from = begin(&kit);
    (void)state;
    for (uint32_t steps = 1, done = 0; done == 0; steps++) {
        delete_many_keys(&kit, steps);
        clear_large_map(&kit, steps);
        for (uint32_t i = 0; i < steps * 3 && done == 0; i++) {
            done = forget_step(&kit, UINT64_MAX, 1 + steps).space == 0;
        }
        verify(&kit);
        kit_reopen(&kit);
        assert_true(steps < MARKS_MAX / 8);
    }
    put(&kit, "a", one);
    leaves_marks(&kit, from, NULL);
    assert_int_equal(strspn(marks(&kit, from), "n"), last(&kit) - from - 1);
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_overwritten), cmocka_unit_test(test_last_change),
        cmocka_unit_test(test_clear_after_a_hole), cmocka_unit_test(test_no_residue),
        cmocka_unit_test(test_restart_after_each_step)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
