/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests founding and joining version 2 spaces. Every node must know the space version and the
 * recovery key, and records that version 1 would misread may occur only in version 2 spaces.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "replica_kit.h"
#include "wire/msgpack_check.h"

static const uint8_t recovery[32] = {7, 7, 7};

static struct msy_space_row_descriptor row_of(struct kit *kit)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    uint32_t number = kit->space - 1;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_next_space(txn, &number, &row), MESHSYNC_OK);
    msy_store_abort(txn);
    assert_int_equal(number, kit->space);
    return row;
}

static struct msy_access_terms terms_of(struct kit *kit)
{
    struct msy_access_terms terms;
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_access_terms(txn, kit->space, &terms), MESHSYNC_OK);
    msy_store_abort(txn);
    return terms;
}

/* The version in the header of the last change. */
static uint32_t last_version(struct kit *kit)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_change_header header;
    uint64_t lsn = 0;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(txn, &lsn), MESHSYNC_OK);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    assert_int_equal(msy_control_header(&record, &header), MESHSYNC_OK);
    msy_store_abort(txn);
    return header.version;
}

/* ext 2 with the array [version]. */
static struct msy_replica_effect record(struct kit *kit, const char *word, uint8_t version)
{
    static const uint8_t key[32] = {9};
    const uint8_t payload[] = {0xd5, 2, 0x91, version};
    return kit_put(kit, "", msy_key_name(word), msy_bytes(key, sizeof key),
                   msy_bytes(payload, sizeof payload));
}

static void join(struct kit *kit, const struct msy_ticket *ticket)
{
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = ticket};
    struct msy_replica_effect done = kit_step(kit, &event);
    assert_int_equal(done.status, MESHSYNC_OK);
    kit->space = done.space;
}

static void test_all_know_the_version(void **state)
{
    struct kit founder;
    struct kit member;
    struct msy_ticket ticket;
    (void)state;
    for (uint32_t told = 1; told <= 2; told++) { /* A ticket may be wrong. */
        kit_open(&founder, 1, NULL);
        kit_open(&member, 2, NULL);
        assert_int_equal(kit_create_second(&founder, msy_key_name("s"), recovery).status,
                         MESHSYNC_OK);
        assert_int_equal(row_of(&founder).version, 2);
        kit_reopen(&founder);
        assert_int_equal(row_of(&founder).version, 2);
        kit_ticket(&founder, &ticket);
        assert_int_equal(ticket.version, 2);
        ticket.version = told;
        join(&member, &ticket);
        assert_int_equal(row_of(&member).version, told);
        assert_int_equal(terms_of(&member).version, 0);
        assert_int_equal(kit_bring(&member, &founder).status, MESHSYNC_OK);
        assert_int_equal(row_of(&member).version, 2);
        assert_false(row_of(&member).joining);
        struct msy_access_terms terms = terms_of(&member);
        assert_int_equal(terms.version, 2);
        assert_true(terms.terms.has_recovery);
        assert_memory_equal(terms.terms.recovery, recovery, sizeof recovery);
        kit_close(&member);
        kit_close(&founder);
    }
}

/* Nobody can turn a space of version 1 into another, neither by a ticket nor by a record. */
static void test_version_1_stays(void **state)
{
    struct kit founder;
    struct kit member;
    struct msy_ticket ticket;
    struct msy_buf array;
    struct msy_buf payload;
    static const uint8_t random[MSY_TERMS_RANDOM_BYTES] = {3};
    (void)state;
    kit_open(&founder, 1, NULL);
    kit_open(&member, 2, NULL);
    assert_int_equal(kit_create(&founder, msy_key_name("s")).status, MESHSYNC_OK);
    msy_buf_init(&array, &founder.alloc, 512);
    msy_buf_init(&payload, &founder.alloc, 512);
    struct msy_terms said = {.has_recovery = true};
    memcpy(said.recovery, recovery, sizeof said.recovery);
    assert_int_equal(msy_terms_write(&said, random, &payload), MESHSYNC_OK);
    const uint8_t heads[] = {0x94, 1, 0xc0, 0xc0};
    assert_int_equal(msy_buf_append(&array, heads, sizeof heads), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_bin(&array, msy_buf_bytes(&payload)), MESHSYNC_OK);
    msy_buf_reset(&payload);
    assert_int_equal(msy_mp_put_ext(&payload, 2, msy_buf_bytes(&array)), MESHSYNC_OK);
    assert_int_equal(
        kit_put(&founder, "", msy_key_name("genesis"), msy_bytes(NULL, 0), msy_buf_bytes(&payload))
            .status,
        MESHSYNC_OK);
    kit_ticket(&founder, &ticket);
    assert_int_equal(ticket.version, 1);
    ticket.version = 2;
    join(&member, &ticket);
    assert_int_equal(kit_bring(&member, &founder).status, MESHSYNC_OK);
    assert_int_equal(row_of(&member).version, 1);
    assert_int_equal(terms_of(&member).version, 1);
    assert_int_equal(record(&member, "access", 1).status, MESHSYNC_OK);
    assert_int_equal(last_version(&member), 1);
    msy_buf_fini(&payload);
    msy_buf_fini(&array);
    kit_close(&member);
    kit_close(&founder);
}

static void test_versions_of_changes(void **state)
{
    struct kit kit;
    (void)state;
    kit_open(&kit, 1, NULL);
    assert_int_equal(kit_create_second(&kit, msy_key_name("s"), NULL).status, MESHSYNC_OK);
    assert_int_equal(last_version(&kit), 1);
    assert_int_equal(record(&kit, "invite", 1).status, MESHSYNC_OK);
    assert_int_equal(last_version(&kit), 1);
    assert_int_equal(record(&kit, "invite", 2).status, MESHSYNC_OK);
    assert_int_equal(last_version(&kit), 2);
    assert_int_equal(record(&kit, "access", 1).status, MESHSYNC_OK);
    assert_int_equal(last_version(&kit), 2);
    assert_int_equal(record(&kit, "member", 1).status, MESHSYNC_OK);
    assert_int_equal(last_version(&kit), 1);
    kit_close(&kit);
}

static bool never(struct msy_replica_limiter *brake)
{
    (void)brake;
    return false;
}

/* How many changes a try to forget writes, if 64 KiB are worth a checkpoint. */
static uint64_t asks(struct kit *kit)
{
    struct msy_replica_limiter brake = {never};
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMPACT, .space = kit->space, .ask_bytes = 64 << 10, .limiter = &brake};
    struct msy_store_txn *txn = NULL;
    uint64_t last[2] = {0};
    for (uint32_t i = 0; i < 2; i++) {
        event.lsn = last[0] + 1;
        assert_true(i == 0 || kit_step(kit, &event).status == MESHSYNC_OK);
        assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
        assert_int_equal(msy_history_last_lsn(txn, &last[i]), MESHSYNC_OK);
        msy_store_abort(txn);
    }
    return last[1] - last[0];
}

static void put_little(struct kit *kit)
{
    static const uint8_t one = 1;
    assert_int_equal(
        kit_put(kit, "r", msy_key_name("k"), msy_bytes(NULL, 0), msy_bytes(&one, 1)).status,
        MESHSYNC_OK);
}

/* Little data gets a checkpoint after a day. A founder that is alone needs none. */
static void test_when_a_checkpoint_is_worth_it(void **state)
{
    enum { DAY_MS = 24 * 60 * 60 * 1000 };
    struct kit founder;
    struct kit member;
    struct msy_ticket ticket;
    struct msy_replica_event create = {.type = MSY_REPLICA_CREATE,
                                       .bytes = msy_key_name("s"),
                                       .version = 2,
                                       .terms = &(const struct msy_terms){.compactable = true}};
    (void)state;
    kit_open(&founder, 1, NULL);
    kit_open(&member, 2, NULL);
    founder.space = kit_step(&founder, &create).space;
    assert_int_equal(kit_schema(&founder, "r", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    put_little(&founder);
    founder.now_ms += DAY_MS;
    assert_int_equal(asks(&founder), 0);
    kit_ticket(&founder, &ticket);
    member.now_ms = founder.now_ms;
    join(&member, &ticket);
    assert_int_equal(kit_bring(&member, &founder).status, MESHSYNC_OK);
    assert_int_equal(asks(&member), 1);
    put_little(&member);
    assert_int_equal(asks(&member), 0);
    member.now_ms += DAY_MS;
    assert_int_equal(asks(&member), 1);
    member.now_ms += DAY_MS;
    assert_int_equal(asks(&member), 0);
    kit_close(&member);
    kit_close(&founder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_know_the_version),
        cmocka_unit_test(test_version_1_stays),
        cmocka_unit_test(test_versions_of_changes),
        cmocka_unit_test(test_when_a_checkpoint_is_worth_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
