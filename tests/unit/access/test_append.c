/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that permission snapshots that are updated in place answer like a full evaluation of the
 * log, and that everyday access changes need no full evaluation. */
#include "access/permissions_append.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "access/permissions_data.h"
#include "access/rules_invitation.h"
#include "replica/common.h"
#include "unit/replica/replica_kit.h"
#include "wire/msgpack_check.h"

enum { KITS = 10, TICKETS = 256, SEEDS = 16, STEPS = 70, OTHERS = MSY_RULES_LEVEL_OTHERS };

static struct kit kits[KITS];
static struct msy_perms_cache caches[KITS];
static struct msy_ticket tickets[TICKETS];
static uint32_t issuers[TICKETS], kits_count, tickets_count, appended;
static struct msy_prng prng;

/* ---- The oracle ---- */

#define SAME(a, b) assert_int_equal(a, b)

static void same_answer(struct msy_rules_answer a, struct msy_rules_answer b)
{
    SAME(a.member, b.member);
    SAME(a.signer, b.signer);
    SAME(a.actions, b.actions);
    SAME(a.level, b.level);
}

static uint64_t lsn_of(const struct msy_perms *perms, int64_t record)
{
    return record >= 0 ? perms->source.records[record].lsn : 0;
}

static void same_device(struct msy_perms *a, struct msy_perms *b, const uint8_t *id)
{
    uint32_t i = 0, k = 0;
    const struct perms_device *x = msy_perms_find(a, id, &i), *y = msy_perms_find(b, id, &k);
    same_answer(x->now, y->now);
    SAME(msy_perms_same(a, b, id), true);
    SAME(x->steady, y->steady);
    SAME(x->has_issued, y->has_issued);
    SAME(x->about_count, y->about_count);
    SAME(msy_guests_joins(a, id).actions, msy_guests_joins(b, id).actions);
    SAME(msy_guests_has(a, MSY_GUESTS_LATE, id), msy_guests_has(b, MSY_GUESTS_LATE, id));
    SAME(lsn_of(a, msy_rules_why(a->rules, i).decided),
         lsn_of(b, msy_rules_why(b->rules, k).decided));
    const struct msy_rules_why p = msy_rules_admission(a->rules, i),
                               q = msy_rules_admission(b->rules, k);
    SAME(lsn_of(a, p.admitted_by), lsn_of(b, q.admitted_by));
    SAME(lsn_of(a, p.invitation), lsn_of(b, q.invitation));
}

static void same_ticket(struct msy_perms *a, struct msy_perms *b, const uint8_t *key)
{
    const struct perms_ticket *x = msy_perms_ticket(a, key), *y = msy_perms_ticket(b, key);
    SAME(x->uses, y->uses);
    SAME(x->used, y->used);
    SAME(x->records, y->records);
    SAME(x->guests, y->guests);
    SAME(x->joined_ms, y->joined_ms);
    SAME(lsn_of(a, (int64_t)x->made - 1), lsn_of(b, (int64_t)y->made - 1));
    SAME(msy_guests_authorized(a, key), msy_guests_authorized(b, key));
    SAME(msy_perms_admits(a, key, key, UINT64_MAX), msy_perms_admits(b, key, key, UINT64_MAX));
}

static void same_as_log(struct msy_perms *a, struct msy_store_txn *txn, uint32_t space)
{
    static const struct msy_perms nothing; /* As `earlier`, it bypasses the stored index. */
    struct msy_perms *b = NULL;
    SAME(msy_perms_new(a->alloc, txn, space, NULL, &nothing, &b), MESHSYNC_OK);
    SAME(msy_guests_find(a, txn, space, MSY_GUESTS_LATE, NULL), MESHSYNC_OK);
    SAME(msy_guests_find(b, txn, space, MSY_GUESTS_LATE, NULL), MESHSYNC_OK);
    SAME(a->source.paths_sum, b->source.paths_sum);
    SAME(a->source.records_count, b->source.records_count);
    SAME(a->chains_count, b->chains_count);
    for (uint32_t i = 0; i < b->devices_count; i++) {
        SAME(memcmp(msy_perms_device(a, i), b->devices[i], 32), 0);
        same_device(a, b, b->devices[i]);
    }
    for (uint32_t i = 0; i < b->keys_count; i++) {
        SAME(memcmp(a->keys[a->key_order[i]], b->keys[i], 32), 0);
        same_ticket(a, b, b->keys[i]);
    }
    for (uint32_t i = b->devices_count; i < b->chains_count; i++) {
        const uint8_t *id = b->devices[b->chains[i].device];
        const struct msy_actor *chain = &b->named[i].id;
        for (uint64_t seq = UINT64_MAX; seq > 0; seq = msy_perms_cutoff(b, id, chain, seq)) {
            same_answer(msy_perms_at(a, id, chain, seq), msy_perms_at(b, id, chain, seq));
            SAME(msy_perms_cutoff(a, id, chain, seq), msy_perms_cutoff(b, id, chain, seq));
        }
    }
    msy_perms_free(b);
}

/* ---- Actions ---- */

static uint32_t draw(uint32_t below)
{
    return (uint32_t)msy_prng_below(&prng, below);
}

static bool was_appended(const struct msy_perms *perms)
{
    return perms->built_lsn < perms->source.lsn;
}

/* Updates a reader's snapshot, and counts it and the writer's if they were updated in place. */
static void check(uint32_t node, bool compares)
{
    struct kit *kit = &kits[node];
    struct msy_store_txn *txn = NULL;
    struct msy_perms *both[2] = {msy_replica_space(kit->machine, kit->space)->perms};
    struct msy_access_recent recent;
    SAME(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    SAME(msy_perms_cache_get(&caches[node], txn, kit->space, &both[1]), MESHSYNC_OK);
    for (int i = 0; i < 2; i++) {
        appended += both[i] != NULL && was_appended(both[i]);
        if (both[i] != NULL && compares) {
            same_as_log(both[i], txn, kit->space);
        }
    }
    const uint8_t *self = msy_identity_public(kit->identity);
    msy_access_recent_load(&recent, txn, kit->space);
    SAME(memcmp(recent.member, self, 32) == 0, msy_perms_now(both[1], self).member);
    msy_store_abort(txn);
}

/* The write may be refused, like those below. */
static void invite(uint32_t ticket, struct msy_decision_invite how)
{
    struct kit *kit = &kits[issuers[ticket]];
    struct msy_buf array, payload;
    uint8_t key[32];
    msy_sign_public(key, tickets[ticket].invite_seed);
    msy_buf_init(&array, &kit->alloc, 4096);
    msy_buf_init(&payload, &kit->alloc, 4096);
    SAME(msy_decision_write_invite(&how, &array), MESHSYNC_OK);
    SAME(msy_mp_put_ext(&payload, 2, msy_buf_bytes(&array)), MESHSYNC_OK);
    (void)kit_put(kit, "", msy_key_name("invite"), msy_bytes(key, 32), msy_buf_bytes(&payload));
    msy_buf_fini(&payload);
    msy_buf_fini(&array);
}

static uint32_t new_ticket(uint32_t by)
{
    tickets[tickets_count] = tickets[0];
    issuers[tickets_count] = by;
    msy_prng_fill(&prng, tickets[tickets_count].invite_seed, sizeof tickets->invite_seed);
    return tickets_count++;
}

static void decide(uint32_t by, const uint8_t *about, struct msy_decision decision, bool cuts)
{
    struct kit *kit = &kits[by];
    struct msy_store_txn *txn = NULL;
    struct msy_query query;
    struct msy_request request;
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMMIT, .space = kit->space, .request = &request};
    msy_query_init(&query, &kit->alloc);
    msy_request_init(&request, &kit->alloc);
    SAME(msy_store_begin(kit->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    SAME(msy_query_read(&query, txn, kit->space, about), MESHSYNC_OK);
    SAME(cuts ? msy_query_cutoff(&query, txn, kit->space, NULL, about) : MESHSYNC_OK, MESHSYNC_OK);
    SAME(msy_query_put(&query, about, decision, &request), MESHSYNC_OK);
    msy_store_abort(txn);
    (void)kit_step(kit, &event);
    msy_request_fini(&request);
    msy_query_fini(&query);
}

static struct kit *add_kit(void)
{
    struct kit *kit = &kits[kits_count];
    kit_open(kit, (uint8_t)(kits_count * 20 + 1 + draw(20)), NULL);
    msy_perms_cache_init(&caches[kits_count++], &kit->alloc, NULL);
    return kit;
}

static void join(uint32_t ticket, uint32_t through)
{
    struct kit *kit = add_kit();
    struct msy_replica_event event = {.type = MSY_REPLICA_JOIN, .ticket = &tickets[ticket]};
    kit->space = kit_step(kit, &event).space;
    (void)kit_bring(&kits[through], kit);
}

static void begin(uint64_t seed)
{
    msy_prng_init(&prng, seed);
    kits_count = 0;
    tickets_count = 1;
    SAME(kit_create_second(add_kit(), msy_key_name("s"), NULL).status, MESHSYNC_OK);
    kit_ticket(&kits[0], &tickets[0]);
}

static void end(void)
{
    for (uint32_t i = 0; i < kits_count; i++) {
        msy_perms_cache_fini(&caches[i]);
        kit_close(&kits[i]);
    }
}

/* Only the first three devices issue records, so that most decisions can be appended. */
static void step(uint32_t by)
{
    static const uint8_t one[] = {1};
    const uint32_t other = draw(kits_count), ticket = draw(tickets_count), choice = draw(16);
    const uint32_t actions = draw(2) ? MSY_ACTIONS_ALL : draw(MSY_ACTIONS_ALL) | MSY_ACTION_READ;
    const uint8_t stranger[32] = {(uint8_t)(1 + 80 * draw(3))};
    const bool rare = draw(4) == 0;
    if (choice < 2) {
        const struct msy_decision_invite how = {
            .actions = actions, .uses = draw(2), .expires_ms = rare ? kits[by].now_ms + 99 : 0};
        invite(new_ticket(by), how);
    } else if (choice < 3) {
        invite(ticket,
               (struct msy_decision_invite){.actions = actions, .expires_ms = kits[by].now_ms + 9});
    } else if (choice < 6 && kits_count < KITS) {
        join(ticket, by);
    } else if (choice < 11) {
        const struct msy_decision decision = {.revokes = rare,
                                              .actions = rare ? 0 : actions,
                                              .level = !rare && draw(2) ? 2 + by : OTHERS};
        decide(by, other != by ? msy_identity_public(kits[other].identity) : stranger, decision,
               draw(4) != 0);
    } else if (other != by) {
        if (rare) {
            kit_reopen(&kits[other]);
        }
        (void)kit_put(&kits[other], "", msy_key_name("x"), msy_bytes(NULL, 0), msy_bytes(one, 1));
        (void)kit_bring(&kits[by], &kits[other]);
    }
    if (by != 0 && draw(2)) {
        (void)kit_bring(&kits[by], &kits[0]);
        (void)kit_bring(&kits[0], &kits[by]);
    }
}

static void test_random_histories(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        join(0, 0);
        join(0, 0);
        for (int i = 0; i < STEPS; i++) {
            const uint32_t by = draw(4) % 3;
            step(by);
            check(by, true);
        }
        end();
    }
    assert_true(appended > SEEDS * STEPS / 2);
}

static void test_everyday_changes_are_appended(void **state)
{
    enum { DAYS = KITS - 1 };
    (void)state;
    begin(1);
    for (int i = 0; i < 200; i++) {
        invite(new_ticket(0), (struct msy_decision_invite){.actions = MSY_ACTIONS_ALL});
    }
    check(0, false);
    appended = 0;
    for (uint32_t day = 1; day <= DAYS; day++) {
        invite(new_ticket(0),
               (struct msy_decision_invite){.actions = MSY_ACTIONS_ALL, .uses = day % 2});
        check(0, false);
        join(tickets_count - 1, 0);
        check(0, false);
        const uint8_t *guest = msy_identity_public(kits[day].identity);
        decide(0, guest, (struct msy_decision){.actions = MSY_ACTION_READ, .level = OTHERS}, true);
        check(0, false);
        decide(0, guest, (struct msy_decision){.revokes = true, .level = OTHERS}, true);
        check(0, true);
    }
    assert_in_range(appended, 8 * DAYS - 2, 8 * DAYS); /* Each of the writer's may fill up once. */
    end();
}

/* An earlier release leaves the list as it is. The list may also be damaged. */
static void test_an_unusable_list_is_ignored(void **state)
{
    struct msy_store_txn *txn = NULL;
    struct msy_access_recent recent;
    struct msy_perms *perms = NULL;
    (void)state;
    begin(1);
    for (uint64_t damaged = 0; damaged < 2; damaged++) {
        check(0, false);
        join(0, 0);
        join(0, 0);
        SAME(msy_store_begin(kits->store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
        msy_access_recent_load(&recent, txn, kits->space);
        const uint64_t stamp = recent.lsns[recent.count - 2 + damaged];
        recent.lsns[recent.count - 1] += 99;
        recent.count -= damaged ? 0 : 1;
        SAME(msy_access_recent_save(&recent, txn, kits->space, stamp), MESHSYNC_OK);
        SAME(msy_perms_cache_get(caches, txn, kits->space, &perms), MESHSYNC_OK);
        assert_false(was_appended(perms));
        same_as_log(perms, txn, kits->space);
        msy_store_abort(txn);
    }
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test(test_everyday_changes_are_appended),
        cmocka_unit_test(test_an_unusable_list_is_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
