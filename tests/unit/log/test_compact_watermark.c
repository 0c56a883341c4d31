/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the store rows that compaction writes. Stubs must survive a round trip, dead ops must be
 * counted once per change and per space, and the unreconciled mark must list each
 * actor once. A store that was never compacted must have none of these rows.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "log/compact_progress.h"
#include "log/excluded.h"
#include "log/log.h"

enum { SPACE = 3, OTHER = 4, FORMAT = 4 };

struct world {
    struct msy_alloc alloc;
    struct msy_store *store;
    struct msy_store_txn *txn;
};

static int begin(void **state)
{
    uint8_t format[4];
    struct world *world = (struct world *)calloc(1, sizeof *world);
    assert_non_null(world);
    msy_alloc_init(&world->alloc, NULL, NULL, 0);
    assert_int_equal(msy_store_open_memory(&world->alloc, &world->store, NULL), MESHSYNC_OK);
    assert_int_equal(msy_store_begin(world->store, MSY_TXN_WRITE, &world->txn), MESHSYNC_OK);
    msy_put_be32(format, FORMAT);
    assert_int_equal(msy_store_put(world->txn, MSY_TABLE_META, msy_key_name(MSY_META_FORMAT),
                                   msy_bytes(format, sizeof format), MSY_PUT_ANY),
                     MESHSYNC_OK);
    *state = world;
    return 0;
}

static int end(void **state)
{
    struct world *world = (struct world *)*state;
    msy_store_abort(world->txn);
    msy_store_close(world->store);
    free(world);
    return 0;
}

static struct msy_actor actor(uint8_t first)
{
    struct msy_actor made = {.id = {first, 2, 3}};
    return made;
}

static uint64_t dead_of_space(struct msy_store_txn *txn, uint32_t space)
{
    struct msy_watermark floor;
    assert_int_equal(msy_watermark_read(txn, space, &floor), MESHSYNC_OK);
    return floor.dead;
}

static uint32_t dead_of_change(struct msy_store_txn *txn, uint64_t lsn)
{
    uint32_t count = 0;
    assert_int_equal(msy_history_dead_count(txn, SPACE, lsn, &count), MESHSYNC_OK);
    return count;
}

static bool dead(struct msy_store_txn *txn, uint64_t lsn, uint32_t index)
{
    bool is = false;
    assert_int_equal(msy_history_dead(txn, SPACE, lsn, index, &is), MESHSYNC_OK);
    return is;
}

static void test_new_store(void **state)
{
    const struct world *world = (const struct world *)*state;
    const struct msy_watermark none = {0};
    struct msy_watermark floor = {.lsn = 1, .past = 1, .hlc = 1, .dead = 1};
    struct msy_actor next = {{0}};
    uint64_t seq = 1;
    assert_false(msy_store_has_compacted(world->txn));
    assert_int_equal(msy_watermark_read(world->txn, SPACE, &floor), MESHSYNC_OK);
    assert_memory_equal(&floor, &none, sizeof floor);
    assert_false(dead(world->txn, 1, 0));
    assert_int_equal(dead_of_change(world->txn, 1), 0);
    assert_int_equal(msy_history_next_pending(world->txn, SPACE, &next, &seq), MESHSYNC_E_END);
}

static void test_floor(void **state)
{
    struct world *world = (struct world *)*state;
    const struct msy_watermark written = {
        .lsn = 7, .past = 9, .hlc = UINT64_C(5) << 40, .dead = 99};
    struct msy_watermark floor;
    assert_int_equal(msy_watermark_write(world->txn, SPACE, &written), MESHSYNC_OK);
    assert_int_equal(msy_store_commit(world->txn), MESHSYNC_OK);
    assert_int_equal(msy_store_begin(world->store, MSY_TXN_WRITE, &world->txn), MESHSYNC_OK);
    uint32_t format = 0;
    assert_int_equal(msy_log_format(world->txn, &format), MESHSYNC_OK);
    assert_int_equal(format, FORMAT + 1); /* Earlier versions refuse the store from now on. */
    assert_true(msy_store_has_compacted(world->txn));
    assert_int_equal(msy_watermark_read(world->txn, SPACE, &floor), MESHSYNC_OK);
    assert_int_equal(floor.lsn, written.lsn);
    assert_int_equal(floor.past, written.past);
    assert_int_equal(floor.hlc, written.hlc);
    assert_int_equal(floor.dead, 0); /* That is counted, not written. */
    assert_int_equal(msy_watermark_read(world->txn, OTHER, &floor), MESHSYNC_OK);
    assert_int_equal(floor.lsn, 0);
}

static void test_dead(void **state)
{
    const struct world *world = (const struct world *)*state;
    static const uint32_t ops[] = {0, 1, 1023, 1024, 65535};
    uint8_t bits[MSY_DEAD_PART_BYTES] = {0x0f};
    for (uint32_t round = 0; round < 2; round++) { /* The second has no effect. */
        for (uint32_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
            assert_int_equal(msy_watermark_mark_dead(world->txn, SPACE, 5, ops[i]), MESHSYNC_OK);
        }
    }
    assert_int_equal(dead_of_change(world->txn, 5), 5);
    for (uint32_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        assert_true(dead(world->txn, 5, ops[i]));
    }
    assert_false(dead(world->txn, 5, 2));
    assert_false(dead(world->txn, 5, 1025));
    assert_false(dead(world->txn, 4, 0));
    assert_int_equal(msy_watermark_mark_part(world->txn, SPACE, 5, 0, bits), MESHSYNC_OK);
    assert_true(dead(world->txn, 5, 3));
    assert_int_equal(dead_of_change(world->txn, 5), 7); /* 0 and 1 were dead. */
    assert_int_equal(msy_watermark_mark_dead(world->txn, SPACE, 6, 0), MESHSYNC_OK);
    assert_int_equal(dead_of_space(world->txn, SPACE), 8);
    assert_int_equal(dead_of_space(world->txn, OTHER), 0);
    assert_int_equal(msy_watermark_drop_dead(world->txn, SPACE, 5), MESHSYNC_OK);
    assert_int_equal(dead_of_change(world->txn, 5), 0);
    assert_false(dead(world->txn, 5, 65535));
    assert_true(dead(world->txn, 6, 0));
    assert_int_equal(dead_of_space(world->txn, SPACE), 1);
    assert_int_equal(msy_watermark_drop_dead(world->txn, SPACE, 5), MESHSYNC_OK);
    assert_int_equal(dead_of_space(world->txn, SPACE), 1);
}

static void test_name(void **state)
{
    const struct world *world = (const struct world *)*state;
    struct msy_tip tip = {.actor = actor(1), .seq = 77, .hash = {9, 8, 7}};
    struct msy_tip read;
    struct msy_record record;
    assert_int_equal(msy_watermark_restore_stub(world->txn, SPACE, 5, &tip, MSY_RECORD_LOCAL),
                     MESHSYNC_OK);
    assert_int_equal(msy_history_record(world->txn, 5, &record), MESHSYNC_OK);
    assert_true(msy_record_is_stub(&record));
    assert_int_equal(record.space, SPACE);
    assert_int_equal(record.flags, MSY_RECORD_LOCAL);
    assert_int_equal(record.change.len, 0);
    assert_int_equal(record.trailer.len, 0);
    msy_record_stub_tip(&record, &read);
    assert_memory_equal(&read.actor, &tip.actor, sizeof tip.actor);
    assert_memory_equal(read.hash, tip.hash, sizeof tip.hash);
    assert_int_equal(read.seq, tip.seq);
    assert_int_equal(msy_history_record(world->txn, 6, &record), MESHSYNC_E_NOT_FOUND);
}

static void test_debts(void **state)
{
    const struct world *world = (const struct world *)*state;
    const struct msy_actor first = actor(1);
    const struct msy_actor second = actor(2);
    struct msy_actor next = {{0}};
    uint64_t seq = 0;
    assert_int_equal(msy_watermark_set_pending(world->txn, SPACE, &second, 4), MESHSYNC_OK);
    assert_int_equal(msy_watermark_set_pending(world->txn, SPACE, &first, 9), MESHSYNC_OK);
    assert_int_equal(msy_watermark_set_pending(world->txn, SPACE, &first, 5),
                     MESHSYNC_OK); /* Known. */
    assert_int_equal(msy_history_next_pending(world->txn, SPACE, &next, &seq), MESHSYNC_OK);
    assert_memory_equal(&next, &first, sizeof next);
    assert_int_equal(seq, 9);
    assert_int_equal(msy_history_next_pending(world->txn, SPACE, &next, &seq), MESHSYNC_OK);
    assert_memory_equal(&next, &second, sizeof next);
    assert_int_equal(msy_history_next_pending(world->txn, SPACE, &next, &seq), MESHSYNC_E_END);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_new_store, begin, end),
        cmocka_unit_test_setup_teardown(test_floor, begin, end),
        cmocka_unit_test_setup_teardown(test_dead, begin, end),
        cmocka_unit_test_setup_teardown(test_name, begin, end),
        cmocka_unit_test_setup_teardown(test_debts, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
