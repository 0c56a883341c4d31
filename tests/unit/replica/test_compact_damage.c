/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Corrupts compaction metadata: slots, pins, floors, dead marks, the watermark and the stubs of
 * release 0.2. The corruption must be detected and reported, and live values must stay unchanged.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "log/log.h"
#include "unit/replica/replica_kit.h"
#include "verify/verify.h"

enum { ROWS_MAX = 64, VALUE_BYTES_MAX = 4096, KEYS = 4, TICKS = 50 };

static const char *const keys[KEYS] = {"a", "b", "c", "d"};

static bool never_enough(struct msy_replica_limiter *brake)
{
    (void)brake;
    return false;
}

static meshsync_status step(struct kit *kit, struct msy_replica_event *event)
{
    event->id = 7;
    event->space = event->space == 0 ? kit->space : event->space;
    kit->now_ms += 10;
    return msy_replica_step(kit->machine, event, 1, kit->now_ms, NULL, NULL, &kit->effects);
}

static struct msy_replica_effect forget(struct kit *kit)
{
    struct msy_replica_limiter brake = {never_enough};
    struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                      .space = kit->space,
                                      .lsn = UINT64_MAX,
                                      .ask_bytes = 1,
                                      .limiter = &brake};
    struct msy_replica_effect done = {.space = kit->space};
    uint32_t discarded = 0;
    for (int i = 0; done.status == MESHSYNC_OK && done.space != 0; i++) {
        assert_true(i < TICKS);
        const meshsync_status status = step(kit, &event);
        if (status != MESHSYNC_OK) { /* Damage in the middle of a discard fails the whole batch. */
            assert_true(status == MESHSYNC_E_IO || status == MESHSYNC_E_STORE_CORRUPT);
            kit_reopen(kit);
            return (struct msy_replica_effect){.status = MESHSYNC_E_STORE_CORRUPT,
                                               .error.message = "the batch failed"};
        }
        for (uint32_t k = 0; k < kit->effects.count; k++) {
            done = kit->effects.items[k].id == event.id ? kit->effects.items[k] : done;
        }
        discarded += done.accepted;
    }
    done.accepted = discarded;
    return done;
}

static void put(struct kit *kit, const char *key, uint8_t payload)
{
    assert_int_equal(
        kit_put(kit, "r", msy_key_name(key), msy_bytes(NULL, 0), msy_bytes(&payload, 1)).status,
        MESHSYNC_OK);
}

/* Each key was written several times; a change of several keys has some that are dead. */
static void begin(struct kit *kit)
{
    kit_open(kit, 1, NULL);
    assert_int_equal(kit_create(kit, msy_bytes("s", 1)).status, MESHSYNC_OK);
    assert_int_equal(kit_schema(kit, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    struct msy_request request;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    const uint8_t first = 1;
    msy_request_init(&request, &kit->alloc);
    for (uint32_t i = 0; i < KEYS; i++) {
        uint8_t path[8];
        size_t len = 0;
        assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(keys[i])));
        const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                          .collection = msy_key_name("r"),
                                          .path = msy_bytes(path, len),
                                          .payload = msy_bytes(&first, 1)};
        assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
    }
    assert_int_equal(kit_step(kit, &event).status, MESHSYNC_OK);
    msy_request_fini(&request);
    for (uint8_t i = 2; i < 8; i++) {
        put(kit, "a", i);
        put(kit, "b", i);
    }
    assert_true(forget(kit).accepted >= 9);
}

/* Writes a stub, as release 0.2 did, in the place of a discarded change. */
static void add_stub(struct kit *kit)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    const struct msy_tip tip = {.seq = 2};
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    uint8_t value[8];
    uint64_t lsn = 1;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    while (msy_history_record(txn, lsn, &record) == MESHSYNC_OK) {
        lsn += 1;
    }
    assert_int_equal(msy_stubs_put(txn, kit->space, lsn, &tip, 0), MESHSYNC_OK);
    assert_int_equal(msy_store_put(txn, MSY_TABLE_BY_ACTOR,
                                   msy_key_by_actor(key, kit->space, &tip.actor, tip.seq, tip.hash),
                                   msy_key_log(value, lsn), MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

/* ---- Rows of the store ---- */

struct row {
    enum msy_table table;
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t key_len;
    uint8_t value[VALUE_BYTES_MAX];
    size_t len;
};

static struct row rows[ROWS_MAX];

static uint32_t add_rows(struct kit *kit, enum msy_table table, uint32_t space, uint8_t kind,
                         uint32_t count)
{
    uint8_t prefix[5];
    struct msy_store_txn *txn = NULL;
    msy_put_be32(prefix, space);
    prefix[4] = kind;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    struct msy_store_each each = {
        .txn = txn, .table = table, .prefix = msy_bytes(prefix, sizeof prefix)};
    while (msy_store_each(&each)) {
        struct row *row = &rows[count];
        assert_true(count < ROWS_MAX && each.value.len <= sizeof row->value);
        row->table = table;
        row->key_len = each.key.len;
        memcpy(row->key, each.key.data, each.key.len);
        row->len = each.value.len;
        memcpy(row->value, each.value.data, each.value.len);
        count++;
    }
    assert_int_equal(each.status, MESHSYNC_OK);
    msy_store_abort(txn);
    return count;
}

static void write_row(struct kit *kit, const struct row *row, size_t len)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_store_put(txn, row->table, msy_bytes(row->key, row->key_len),
                                   msy_bytes(row->value, len), MSY_PUT_ANY),
                     MESHSYNC_OK);
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

/* ---- What must hold ---- */

/* How many values live, and their sum. */
static uint32_t living(struct kit *kit)
{
    struct msy_store_txn *txn = NULL;
    struct msy_leaf leaf;
    uint32_t sum = 0;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    msy_leaf_init(&leaf, &kit->alloc);
    while (msy_store_each(&row)) {
        msy_leaf_reset(&leaf);
        assert_int_equal(msy_leaf_read(&leaf, row.key, row.value), MESHSYNC_OK);
        for (uint32_t i = 0; i < leaf.entries_count; i++) {
            meshsync_bytes payload;
            assert_int_equal(msy_control_payload(txn, &leaf.entries[i], &payload), MESHSYNC_OK);
            sum += 1000U + (payload.len == 1 ? payload.data[0] : 0U);
        }
    }
    assert_int_equal(row.status, MESHSYNC_OK);
    msy_leaf_fini(&leaf);
    msy_store_abort(txn);
    return sum;
}

static meshsync_status verify(struct kit *kit, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_verify_report report = {.size = sizeof report};
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    meshsync_status status = msy_verify_space(&kit->alloc, txn, kit->space, &report, error);
    msy_store_abort(txn);
    return status;
}

/* ---- Tests ---- */

/* What can be read of the store, and written to it, whatever is damaged in the row at hand. */
static void goes_on(struct kit *kit)
{
    struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
    meshsync_error error = {0};
    const uint32_t before = living(kit);
    assert_int_equal(verify(kit, &error), MESHSYNC_E_STORE_CORRUPT);
    assert_non_null(strstr(error.message, "damage: "));
    msy_store_flag_space(kit->store, kit->space); /* Somebody found a leaf damaged, it seems. */
    for (int i = 0; i < TICKS && msy_store_flagged_space(kit->store) != 0; i++) {
        assert_int_equal(step(kit, &tick), MESHSYNC_OK);
    }
    assert_int_equal(msy_store_flagged_space(kit->store), 0);
    assert_int_equal(living(kit), before);
    for (int i = 0; i < 2; i++) {
        const struct msy_replica_effect done = forget(kit);
        assert_true(done.status == MESHSYNC_OK ||
                    (done.status == MESHSYNC_E_STORE_CORRUPT && done.error.message[0] != 0));
        put(kit, "a", 7);
        put(kit, "b", 7);
        assert_int_equal(living(kit), before);
    }
    kit_reopen(kit);
    put(kit, "a", 7);
    assert_int_equal(living(kit), before);
}

static void test_damaged_rows(void **state)
{
    struct kit kit;
    meshsync_error error = {0};
    (void)state;
    begin(&kit);
    uint32_t count = add_rows(&kit, MSY_TABLE_NAMES, kit.space, MSY_NAME_ROW_SLOT, 0);
    count = add_rows(&kit, MSY_TABLE_NAMES, kit.space, MSY_NAME_ROW_FLOOR, count);
    assert_int_equal(count, 2);
    count = add_rows(&kit, MSY_TABLE_NAMES, kit.space, MSY_NAME_ROW_PIN, count);
    count = add_rows(&kit, MSY_TABLE_NAMES, kit.space, MSY_NAME_ROW_DEAD, count);
    count = add_rows(&kit, MSY_TABLE_SPACES, kit.space, MSY_SPACE_ROW_WATERMARK, count);
    count = add_rows(&kit, MSY_TABLE_SPACES, kit.space, MSY_SPACE_ROW_DEAD, count);
    assert_true(count >= 12);
    assert_int_equal(verify(&kit, &error), MESHSYNC_OK);
    add_stub(&kit);
    count = add_rows(&kit, MSY_TABLE_NAMES, 0, MSY_NAME_ROW_STUBS, count);
    kit_close(&kit);
    for (uint32_t i = 0; i < count; i++) {
        begin(&kit); /* The same store again, to the last byte. */
        const bool pin = rows[i].table == MSY_TABLE_NAMES && rows[i].key[4] == MSY_NAME_ROW_PIN;
        write_row(&kit, &rows[i], pin ? 2 : rows[i].len - 1); /* A shorter bitmap is well formed. */
        goes_on(&kit);
        kit_close(&kit);
    }
}

/* Nothing is left of an erased space but stubs that cannot be read, and those of other spaces. */
static void test_erased(void **state)
{
    struct kit kit;
    (void)state;
    for (int damaged = 0; damaged < 2; damaged++) {
        begin(&kit);
        add_stub(&kit);
        const uint32_t count = add_rows(&kit, MSY_TABLE_NAMES, 0, MSY_NAME_ROW_STUBS, 0);
        if (damaged != 0) {
            write_row(&kit, &rows[0], rows[0].len - 1);
        }
        struct msy_replica_event leave = {
            .type = MSY_REPLICA_LEAVE, .space = kit.space, .erase = 1};
        assert_int_equal(kit_step(&kit, &leave).status, MESHSYNC_OK);
        struct msy_replica_event tick = {.type = MSY_REPLICA_TICK};
        for (int i = 0; i < TICKS; i++) {
            assert_int_equal(step(&kit, &tick), MESHSYNC_OK);
        }
        struct msy_store_stats stats;
        assert_int_equal(msy_store_get_stats(kit.store, &stats), MESHSYNC_OK);
        assert_int_equal(stats.entries[MSY_TABLE_LOG] + stats.entries[MSY_TABLE_BY_ACTOR] +
                             stats.entries[MSY_TABLE_SPACES] + stats.entries[MSY_TABLE_STATE],
                         0);
        assert_int_equal(stats.entries[MSY_TABLE_NAMES], damaged == 0 ? 0 : count);
        kit_close(&kit);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_damaged_rows),
        cmocka_unit_test(test_erased),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
