/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that a change in a version 2 space is authorized exactly if its device had the right at
 * that point of its history. This must hold for any order of changes and decisions, and when any
 * store operation fails.
 */
#include "replica/access_update.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "unit/replica/replica_kit.h"
#include "wire/msgpack_check.h"

enum { CHANGES_MAX = 16, OUT = -1 };

static const uint8_t number[] = {1};

static struct kit founder;
static struct kit member;
static struct msy_ticket ticket;

/* Changes of both, one after another, as they are delivered. */
static uint8_t bytes[1 << 16];
static struct {
    meshsync_bytes delivery;
    struct msy_tip tip;
} changes[CHANGES_MAX];
static uint32_t count;

/* The last change of a kit, as the next one of the list. */
static void keep_last(struct kit *kit)
{
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    struct msy_change_header header;
    uint64_t lsn = 0;
    uint8_t *at = count == 0 ? bytes
                             : bytes + (changes[count - 1].delivery.data - bytes) +
                                   changes[count - 1].delivery.len;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_last_lsn(txn, &lsn), MESHSYNC_OK);
    assert_int_equal(msy_history_record(txn, lsn, &record), MESHSYNC_OK);
    assert_int_equal(msy_control_header(&record, &header), MESHSYNC_OK);
    msy_put_be32(at, (uint32_t)record.change.len);
    memcpy(at + 4, record.change.data, record.change.len);
    changes[count].delivery = msy_bytes(at, 4 + record.change.len);
    changes[count].tip = (struct msy_tip){.actor = header.actor, .seq = header.seq};
    memcpy(changes[count].tip.hash, record.hash, 32);
    msy_store_abort(txn);
    count += 1;
}

static uint32_t put(struct kit *kit, const char *key)
{
    assert_int_equal(
        kit_put(kit, "c", msy_key_name(key), msy_bytes(NULL, 0), msy_bytes(number, 1)).status,
        MESHSYNC_OK);
    keep_last(kit);
    return count - 1;
}

static uint32_t delete (struct kit *kit, const char *key)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_request request;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(key)));
    const struct msy_intent intent = {
        .type = MSY_INTENT_DELETE, .collection = msy_key_name("c"), .path = msy_bytes(path, len)};
    msy_request_init(&request, &kit->alloc);
    assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
    assert_int_equal(kit_step(kit, &event).status, MESHSYNC_OK);
    msy_request_fini(&request);
    keep_last(kit);
    return count - 1;
}

/* The founder says what the member may do; up to `seen` all stays as it was. */
static uint32_t appoint(int actions, uint32_t level, uint32_t seen)
{
    struct msy_decision decision = {.revokes = actions == OUT,
                                    .actions = actions == OUT ? 0 : (uint32_t)actions,
                                    .level = level};
    struct msy_buf items;
    struct msy_buf array;
    struct msy_buf payload;
    msy_buf_init(&items, &founder.alloc, 4096);
    msy_buf_init(&array, &founder.alloc, 4096);
    msy_buf_init(&payload, &founder.alloc, 4096);
    assert_int_equal(msy_decision_tips(&changes[seen].tip, 1, &items, &decision.from), MESHSYNC_OK);
    assert_int_equal(msy_decision_write(&decision, &array), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_ext(&payload, 2, msy_buf_bytes(&array)), MESHSYNC_OK);
    assert_int_equal(kit_put(&founder, "", msy_key_name("access"),
                             msy_bytes(msy_identity_public(member.identity), 32),
                             msy_buf_bytes(&payload))
                         .status,
                     MESHSYNC_OK);
    msy_buf_fini(&payload);
    msy_buf_fini(&array);
    msy_buf_fini(&items);
    keep_last(&founder);
    return count - 1;
}

static uint32_t decide(int actions, uint32_t seen)
{
    return appoint(actions, MSY_RULES_LEVEL_OTHERS, seen);
}

static struct msy_replica_effect deliver(struct kit *kit, uint32_t change)
{
    struct msy_replica_event event = {
        .type = MSY_REPLICA_CHANGES, .space = kit->space, .bytes = changes[change].delivery};
    return kit_step(kit, &event);
}

static void join(struct kit *kit)
{
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    kit->space = kit_step(kit, &event).space;
    assert_int_not_equal(kit->space, 0);
}

/* What founder and member have in common. */
static void begin(void)
{
    count = 0;
    kit_open(&founder, 1, NULL);
    kit_open(&member, 2, NULL);
    assert_int_equal(kit_create_second(&founder, msy_key_name("s"), NULL).status, MESHSYNC_OK);
    keep_last(&founder);
    assert_int_equal(kit_schema(&founder, "c", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    keep_last(&founder);
    kit_ticket(&founder, &ticket);
    keep_last(&founder);
    join(&member);
    keep_last(&member);
    for (uint32_t i = 0; i < 3; i++) {
        (void)deliver(&member, i);
    }
    (void)deliver(&founder, 3);
}

static void end(void)
{
    kit_close(&member);
    kit_close(&founder);
}

/* Does a change count at a node? It has it. */
static bool counts(struct kit *kit, uint32_t change)
{
    struct msy_store_txn *txn = NULL;
    uint64_t lsn = 0;
    bool yes = false;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_find(txn, kit->space, &changes[change].tip.actor,
                                      changes[change].tip.seq, changes[change].tip.hash, &lsn),
                     MESHSYNC_OK);
    assert_int_equal(msy_history_authorized(txn, kit->space, lsn, &yes), MESHSYNC_OK);
    msy_store_abort(txn);
    return yes;
}

static void digest_of(struct kit *kit, meshsync_digest *digest)
{
    struct msy_store_txn *txn = NULL;
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_error error = {0};
    *digest = (meshsync_digest){.size = sizeof *digest};
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_space_digest(txn, kit->space, digest), MESHSYNC_OK);
    if (msy_verify_space(&kit->alloc, txn, kit->space, &report, &error) != MESHSYNC_OK) {
        fail_msg("%s", error.message);
    }
    msy_store_abort(txn);
}

/* A third node gets everything, in an order that the number of the try draws. All that has to wait
 * is there in the end. */
static void any_order(const bool *expected)
{
    meshsync_digest first;
    for (uint32_t try = 0; try < 60; try++) {
        struct kit third;
        struct msy_prng prng;
        uint32_t order[CHANGES_MAX];
        meshsync_digest digest;
        msy_prng_init(&prng, try + 1);
        kit_open(&third, 3, NULL);
        join(&third);
        for (uint32_t i = 0; i < count; i++) {
            uint32_t at = try == 0 ? i : (uint32_t)msy_prng_below(&prng, i + 1u);
            order[i] = order[at];
            order[at] = i;
        }
        for (uint32_t i = 0; i < count; i++) {
            (void)deliver(&third, order[i]);
        }
        for (uint32_t i = 0; i < count; i++) {
            assert_int_equal(counts(&third, i), expected[i]);
        }
        digest_of(&third, try == 0 ? &first : &digest);
        if (try > 0) {
            assert_memory_equal(first.digest, digest.digest, sizeof first.digest);
        }
        kit_reopen(&third);
        (void)deliver(&third, 0);
        for (uint32_t i = 0; i < count; i++) {
            assert_int_equal(counts(&third, i), expected[i]);
        }
        kit_close(&third);
    }
}

static void test_a_cut_in_any_order(void **state)
{
    bool expected[CHANGES_MAX];
    (void)state;
    memset(expected, true, sizeof expected);
    begin();
    (void)put(&member, "a");
    const uint32_t seen = put(&member, "b");
    (void)deliver(&founder, seen - 1);
    (void)deliver(&founder, seen);
    expected[put(&member, "a")] = false;
    expected[put(&member, "d")] = false;
    (void)decide(OUT, seen);
    expected[put(&member, "late")] = false;
    any_order(expected);
    (void)decide(MSY_ACTIONS_ALL, seen); /* Taken back: what came meanwhile counts again. */
    memset(expected, true, sizeof expected);
    any_order(expected);
    end();
}

/* A decision may leave as it was what its author's node lacks: it then waits for that. */
static void test_a_cut_that_the_author_lacks(void **state)
{
    bool expected[CHANGES_MAX];
    (void)state;
    memset(expected, true, sizeof expected);
    begin();
    const uint32_t seen = put(&member, "a");
    expected[put(&member, "b")] = false;
    (void)decide(OUT, seen);
    any_order(expected);
    end();
}

/* The member writes a control record. Only the first word of its path matters here. */
static meshsync_status try_record(const char *word)
{
    return kit_put(&member, "", msy_key_name(word), msy_key_name("c"), msy_bytes(number, 1)).status;
}

static uint32_t record(const char *word)
{
    assert_int_equal(try_record(word), MESHSYNC_OK);
    keep_last(&member);
    return count - 1;
}

static void test_a_writer_moves_no_tag(void **state)
{
    bool expected[CHANGES_MAX];
    (void)state;
    memset(expected, true, sizeof expected);
    begin();
    const uint32_t seen = record("tag");
    (void)deliver(&founder, seen);
    const uint32_t narrowed = decide(MSY_ACTION_READ | MSY_ACTION_WRITE | MSY_ACTION_DELETE, seen);
    expected[record("tag")] = false;
    (void)put(&member, "a");
    any_order(expected);
    (void)deliver(&member, narrowed);
    assert_int_equal(try_record("tag"), MESHSYNC_E_REFUSED);
    end();
}

/* Only the level changes here: the member has all actions all the time. */
static void test_only_administrators_set_policies(void **state)
{
    bool expected[CHANGES_MAX];
    (void)state;
    memset(expected, true, sizeof expected);
    begin();
    assert_int_equal(try_record("policy"), MESHSYNC_E_REFUSED);
    (void)deliver(&member, appoint(MSY_ACTIONS_ALL, 2, count - 1));
    const uint32_t seen = record("policy");
    (void)deliver(&founder, seen);
    (void)decide(MSY_ACTIONS_ALL, seen);
    expected[record("policy")] = false;
    (void)put(&member, "a");
    any_order(expected);
    end();
}

/* Before a newcomer is let in its own node refuses nothing, as a changed program would not. */
static void test_a_policy_of_a_plain_member_counts_nowhere(void **state)
{
    bool expected[CHANGES_MAX];
    (void)state;
    memset(expected, true, sizeof expected);
    begin();
    kit_close(&member);
    kit_open(&member, 4, NULL);
    join(&member);
    keep_last(&member);
    const uint32_t policy = record("policy");
    expected[policy] = false;
    any_order(expected);
    for (uint32_t i = 0; i < 3; i++) {
        (void)deliver(&member, i);
    }
    assert_false(counts(&member, policy));
    end();
}

/* Who may write but not delete. */
static void test_fewer_rights(void **state)
{
    bool expected[CHANGES_MAX];
    (void)state;
    memset(expected, true, sizeof expected);
    begin();
    const uint32_t seen = put(&member, "a");
    (void)deliver(&founder, seen);
    (void)decide(MSY_ACTION_READ | MSY_ACTION_WRITE, seen);
    (void)put(&member, "b");
    expected[delete (&member, "a")] = false;
    (void)put(&member, "c");
    any_order(expected);
    (void)decide(MSY_ACTION_READ, seen);
    expected[seen + 2] = false;
    expected[seen + 4] = false;
    any_order(expected);
    end();
}

/* ---- Every operation of the store fails once ---- */

static struct fail_plan plan;

/* Delivers a change; again after a failure, by a machine that is opened anew. */
static void insist(struct kit *kit, uint32_t change)
{
    bool fired = plan.fired;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_CHANGES, .space = kit->space, .bytes = changes[change].delivery};
    plan.armed = true;
    (void)msy_replica_step(kit->machine, &event, 1, kit->now_ms, NULL, NULL, &kit->effects);
    plan.armed = false;
    if (!fired && plan.fired) { /* A damaged record may be met later; then all goes on. */
        kit_reopen(kit);
        (void)deliver(kit, change);
    }
}

static void test_every_operation(void **state)
{
    uint64_t operations = 0;
    (void)state;
    begin();
    const uint32_t seen = put(&member, "a");
    (void)deliver(&founder, seen);
    const uint32_t unseen = put(&member, "a");
    const uint32_t removal = decide(OUT, seen);
    for (uint64_t n = 0; n <= operations; n++) {
        struct kit third;
        fail_plan_at(&plan, 0, 0);
        kit_open(&third, 3, &plan);
        join(&third);
        for (uint32_t i = 0; i < seen; i++) {
            (void)deliver(&third, i);
        }
        fail_plan_at(&plan, n, (uint32_t)n);
        for (uint32_t i = seen; i < count; i++) {
            insist(&third, i);
        }
        assert_int_equal(plan.fired, n != 0);
        operations = n == 0 ? plan.counted : operations;
        assert_true(counts(&third, seen));
        assert_false(counts(&third, unseen));
        assert_true(counts(&third, removal));
        meshsync_digest digest;
        digest_of(&third, &digest);
        kit_close(&third);
    }
    print_message("%llu operations, each failed once\n", (unsigned long long)operations);
    assert_true(operations > 50);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_cut_in_any_order),
        cmocka_unit_test(test_a_cut_that_the_author_lacks),
        cmocka_unit_test(test_a_writer_moves_no_tag),
        cmocka_unit_test(test_only_administrators_set_policies),
        cmocka_unit_test(test_a_policy_of_a_plain_member_counts_nowhere),
        cmocka_unit_test(test_fewer_rights),
        cmocka_unit_test(test_every_operation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
