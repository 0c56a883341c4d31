/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that, in new and upgraded spaces, the digest of a counter depends only on its totals, as
 * docs/internals/protocol.md specifies. All other digests must be unchanged.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "replica_kit.h"
#include "verify/verify.h"

struct digest {
    uint8_t bytes[32];
    uint64_t entries;
};

static struct kit founder, member;

static void add(struct kit *kit, const char *key, uint8_t small)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_request request;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    assert_true(msy_path_append(path, &len, sizeof path, msy_key_name(key)));
    const struct msy_intent intent = {.type = MSY_INTENT_ADD,
                                      .collection = msy_key_name("hits"),
                                      .path = {path, len},
                                      .payload = {&small, 1}}; /* From 0xe0 on: -32 to -1. */
    msy_request_init(&request, &kit->alloc);
    assert_int_equal(msy_request_add(&request, &intent), MESHSYNC_OK);
    assert_int_equal(kit_step(kit, &event).status, MESHSYNC_OK);
    msy_request_fini(&request);
}

/* terms NULL: of version 1. */
static void found(struct kit *kit, uint8_t seed, const struct msy_terms *terms)
{
    struct msy_replica_event event = {.type = MSY_REPLICA_CREATE,
                                      .bytes = msy_key_name("s"),
                                      .version = terms != NULL ? 2 : 1,
                                      .terms = terms};
    kit_open(kit, seed, NULL);
    kit->space = kit_step(kit, &event).space;
    assert_int_equal(kit_schema(kit, "hits", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
}

static void join(void)
{
    struct msy_ticket ticket;
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = &ticket};
    kit_ticket(&founder, &ticket);
    kit_open(&member, 2, NULL);
    member.space = kit_step(&member, &event).space;
}

static struct msy_replica_effect upgrade(struct kit *kit, bool totals)
{
    static const uint8_t with[] = {0xd6, 2, 0x93, 1, 2, 1};
    static const uint8_t without[] = {0xc7, 3, 2, 0x92, 1, 2};
    return kit_put(kit, "", msy_key_name("upgrade"), msy_bytes(NULL, 0),
                   msy_bytes(totals ? with : without, sizeof with));
}

static uint32_t hits_of(const struct kit *kit, struct msy_store_txn *txn)
{
    uint32_t number = 0;
    assert_int_equal(msy_control_number(txn, kit->space, msy_key_name("hits"), &number),
                     MESHSYNC_OK);
    return number;
}

/* That of the counters, after a replay of the log has shown the same. */
static struct digest digest_of(struct kit *kit)
{
    meshsync_verify_report report = {.size = sizeof report};
    struct msy_store_txn *txn = NULL;
    struct digest digest;
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(msy_verify_space(&kit->alloc, txn, kit->space, &report, NULL), MESHSYNC_OK);
    assert_int_equal(
        msy_collection_digest(txn, kit->space, hits_of(kit, txn), &digest.entries, digest.bytes),
        MESHSYNC_OK);
    msy_store_abort(txn);
    return digest;
}

static bool same(struct digest a, struct digest b)
{
    return a.entries == b.entries && memcmp(a.bytes, b.bytes, sizeof a.bytes) == 0;
}

/* As a tag would have it; last 0: the stored one of now, and *last gets its place. */
static struct digest digest_at(struct kit *kit, uint64_t *last)
{
    struct msy_store_txn *txn = NULL;
    struct digest digest = {.entries = 0};
    struct msy_cut cut;
    msy_cut_init(&cut, &kit->alloc);
    msy_cut_until(&cut, *last);
    assert_int_equal(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(*last == 0
                         ? msy_collections_digest(txn, kit->space, digest.bytes, &digest.entries)
                         : msy_cut_digest(&cut, txn, kit->space, digest.bytes, &digest.entries),
                     MESHSYNC_OK);
    assert_int_equal(*last == 0 ? msy_history_last_lsn(txn, last) : MESHSYNC_OK, MESHSYNC_OK);
    msy_store_abort(txn);
    msy_cut_fini(&cut);
    return digest;
}

static struct digest digest_of_key(const uint8_t key[32])
{
    static const uint8_t nonce[12];
    struct msy_lthash sum = {{0}};
    struct digest digest = {.entries = 1};
    const meshsync_bytes sums = {sum.sums, sizeof sum.sums};
    msy_lthash_add(&sum, key, nonce);
    msy_hash(digest.bytes, sizeof digest.bytes, &sums, 1);
    return digest;
}

static void test_a_counter_is_one_element(void **state)
{
    static const uint8_t totals[] = "counter"
                                    "\0\0\0\0\0\0\0\x07"
                                    "\0\0\0\0\0\0\0\x02"
                                    "page\0\x01";
    uint8_t key[32];
    uint8_t next[32];
    uint8_t numbers[24];
    (void)state;
    found(&founder, 1, &(const struct msy_terms){.totals = true});
    add(&founder, "page", 3);
    add(&founder, "page", 0xfe);
    add(&founder, "page", 4);
    msy_hash(key, sizeof key, &(const meshsync_bytes){totals, sizeof totals - 1}, 1);
    assert_true(same(digest_of(&founder), digest_of_key(key)));

    const struct msy_replica_effect done =
        kit_delete(&founder, "hits", msy_key_name("page"), msy_bytes(NULL, 0));
    msy_put_be64(numbers, done.tip.seq - 1);
    msy_put_be64(numbers + 8, 7);
    msy_put_be64(numbers + 16, 2);
    const meshsync_bytes parts[] = {
        msy_key_name("reset"), {key, sizeof key}, {done.tip.actor.id, 16}, {numbers, 24}};
    msy_hash(next, sizeof next, parts, 4);
    assert_true(same(digest_of(&founder), digest_of_key(next)));
    kit_close(&founder);
}

/* With totals it does not matter who added what. Earlier spaces keep a dot for each increment. */
static void test_only_totals_matter(void **state)
{
    static const struct msy_terms kinds[] = {{.totals = true}, {.totals = false}};
    (void)state;
    for (size_t i = 0; i <= 2; i++) {
        found(&founder, 1, i < 2 ? &kinds[i] : NULL);
        found(&member, 2, i < 2 ? &kinds[i] : NULL);
        add(&founder, "page", 3);
        add(&founder, "page", 4);
        add(&member, "page", 7);
        assert_int_equal(same(digest_of(&founder), digest_of(&member)), i == 0);
        assert_int_equal(digest_of(&founder).entries, i == 0 ? 1 : 2);
        add(&founder, "page", 1);
        add(&member, "other", 1);
        assert_false(same(digest_of(&founder), digest_of(&member)));
        kit_close(&member);
        kit_close(&founder);
    }
}

static void test_no_increment_is_needed(void **state)
{
    struct msy_store_txn *txn = NULL;
    struct msy_lthash stored;
    struct msy_lthash summed;
    uint64_t entries = 0;
    uint64_t first = 0;
    uint8_t key[8];
    (void)state;
    found(&founder, 1, &(const struct msy_terms){.totals = true});
    (void)digest_at(&founder, &first);
    for (uint8_t i = 1; i <= 100; i++) {
        add(&founder, i % 2 == 0 ? "even" : "odd", i);
    }
    assert_int_equal(msy_store_begin(founder.store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    for (uint64_t lsn = first + 1; lsn <= first + 100; lsn++) {
        assert_int_equal(msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, lsn)), MESHSYNC_OK);
    }
    const uint32_t hits = hits_of(&founder, txn);
    assert_int_equal(msy_sums_read(txn, founder.space, hits, &entries, &stored), MESHSYNC_OK);
    assert_int_equal(
        msy_cut_sum_leaves(&founder.alloc, txn, founder.space, hits, &summed, &entries),
        MESHSYNC_OK);
    assert_int_equal(entries, 2);
    assert_memory_equal(&stored, &summed, sizeof stored);
    msy_store_abort(txn);
    kit_close(&founder);
}

static void meet(void)
{
    assert_int_equal(kit_bring(&member, &founder).status, MESHSYNC_OK);
    assert_int_equal(kit_bring(&founder, &member).status, MESHSYNC_OK);
    assert_true(same(digest_of(&founder), digest_of(&member)));
}

static void test_a_newcomer_counts_before_it_knows_the_terms(void **state)
{
    (void)state;
    found(&founder, 1, &(const struct msy_terms){.totals = true});
    add(&founder, "page", 1);
    join();
    assert_int_equal(kit_schema(&member, "hits", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW).status,
                     MESHSYNC_OK);
    add(&member, "page", 2);
    add(&member, "page", 3);
    assert_int_equal(digest_of(&member).entries, 2);
    meet();
    assert_int_equal(digest_of(&member).entries, 1);
    kit_close(&member);
    kit_close(&founder);
}

/* The member counts on both sides of the upgrade. What a tag said before stays true. */
static void test_an_upgrade_sums_anew(void **state)
{
    (void)state;
    for (int totals = 0; totals <= 1; totals++) {
        uint64_t before = 0;
        uint64_t after = 0;
        found(&founder, 1, NULL);
        join();
        add(&founder, "page", 1);
        add(&founder, "page", 2);
        meet();
        const struct digest old = digest_at(&founder, &before);
        assert_int_equal(upgrade(&founder, totals == 1).status, MESHSYNC_OK);
        assert_int_equal(digest_of(&founder).entries, totals == 1 ? 1 : 2);
        const struct digest fresh = digest_at(&founder, &after);
        add(&member, "page", 3);
        meet();
        kit_reopen(&member);
        add(&member, "page", 4);
        meet();
        assert_int_equal(digest_of(&member).entries, totals == 1 ? 1 : 4);
        assert_true(same(digest_at(&founder, &before), old));
        assert_true(same(digest_at(&founder, &after), fresh));
        kit_close(&member);
        kit_close(&founder);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_counter_is_one_element), cmocka_unit_test(test_only_totals_matter),
        cmocka_unit_test(test_no_increment_is_needed),
        cmocka_unit_test(test_a_newcomer_counts_before_it_knows_the_terms),
        cmocka_unit_test(test_an_upgrade_sums_anew)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
