/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that compaction replaces the changes without live ops by stubs, keeps all other changes,
 * and leaves live values unchanged. After a failure of any store operation, the store must hold
 * either the old or the new state.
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

enum { MARKS_MAX = 256 };

static const uint8_t nil[] = {0xc0};
static const uint8_t one[] = {1};
static const uint8_t two[] = {2};

/* Lets a step pass so many changes. */
struct stop {
    struct msy_replica_limiter brake; /* First. */
    uint32_t changes;
};

static bool stop_enough(struct msy_replica_limiter *brake)
{
    struct stop *stop = (struct stop *)brake;
    stop->changes--;
    return stop->changes == 0;
}

static struct msy_replica_effect forget_step(struct kit *kit, uint64_t lsn, uint32_t changes)
{
    struct stop stop = {{stop_enough}, changes};
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMPACT, .space = kit->space, .lsn = lsn, .limiter = &stop.brake};
    return kit_step(kit, &event);
}

/* All changes before an LSN. */
static uint32_t forget(struct kit *kit, uint64_t lsn)
{
    uint32_t forgotten = 0;
    for (;;) {
        const struct msy_replica_effect done = forget_step(kit, lsn, 3);
        assert_int_equal(done.status, MESHSYNC_OK);
        forgotten += done.accepted;
        if (done.space == 0) {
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

/* A letter for each change of the log behind an LSN: W whole, n only a name. */
static const char *marks(struct kit *kit, uint64_t behind)
{
    static char text[MARKS_MAX];
    struct msy_store_txn *txn = look(kit);
    struct msy_record record;
    uint32_t count = 0;
    for (uint64_t lsn = behind + 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK;
         lsn++) {
        assert_true(count + 1 < MARKS_MAX);
        text[count++] = msy_record_is_stub(&record) ? 'n' : 'W';
    }
    text[count] = 0;
    msy_store_abort(txn);
    return text;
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

/* Forgets all that can be, and compares what is left behind an LSN with the marks. */
static void leaves_marks(struct kit *kit, uint64_t behind, const char *expected)
{
    uint8_t before[32];
    uint8_t after[32];
    uint32_t leaves = 0;
    living(kit, before, &leaves);
    (void)forget(kit, UINT64_MAX);
    living(kit, after, &leaves);
    assert_memory_equal(before, after, sizeof before);
    assert_string_equal(marks(kit, behind), expected);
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
    put(&kit, "b", two); /* Its victim is before the floor. */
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
    leaves_marks(&kit, from, "nnnnWnW"); /* The first of an actor says whose it is. */
    kit_close(&kit);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_overwritten),
        cmocka_unit_test(test_last_change),
    };
    (void)nil;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
