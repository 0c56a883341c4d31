/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests compaction together with revocation in a version 2 space. Replicas write, erase, go
 * offline, restart, compact stable changes and exchange stubs. Meanwhile administrators appoint,
 * restrict, revoke and reinstate devices and each other.
 *
 * A reconciled replica must show the state that follows from its authorized changes. All replicas
 * must converge without an alarm, and disabling any rule must make the test fail.
 * MESHSYNC_SCHEDULES sets the number of histories, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "laws/compaction.h"
#include "laws/rules.h"
#include "replica/common.h"
#include "tries.h"

enum {
    HISTORIES_DEFAULT = 100,
    SEED_BASE = 60000,
    ACTIONS = 140,
    STARVED_HISTORIES = 3,
    OTHERS = MSY_RULES_LEVEL_OTHERS
};

enum final_rule {
    FINAL_ALL = 0,
    FINAL_SIGNED,    /* Nothing is forgotten that an administrator has not signed for. */
    FINAL_DECISIONS, /* Nor while one lacks a decision. */
    FINAL_AGAIN      /* A decision makes who took names ask again what lives. */
};

static struct lab lab;
static struct fail_memory memory;
static enum final_rule left_out;
static bool asleep[LAB_REPLICAS_MAX];
static bool was_admin[LAB_REPLICAS_MAX];
static struct {
    uint64_t decisions, holes, again;
} reached;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab.prng, bound);
}

static const uint8_t *key_of(uint32_t device)
{
    return msy_identity_public(lab.base[device].identity);
}

/* What a device may do by the changes that a replica has. Notes which of these do not count. */
static struct msy_rules_answer judge_at(uint32_t at, uint32_t device)
{
    struct lab_replica *replica = &lab.replicas[at];
    model_set_clear(&replica->holes);
    rules_make(&lab, &replica->accepted, ALL_RULES);
    for (uint32_t i = 0; i < lab.model.count; i++) {
        if (model_set_has(&replica->accepted, i) && !rules_count(i)) {
            model_set_put(&replica->holes, i);
        }
    }
    const struct msy_rules_answer answer = rules_now(device);
    rules_end();
    return answer;
}

/* ---- What devices do ---- */

static uint32_t version_at(uint32_t at)
{
    return msy_replica_space(lab.replicas[at].machine, lab.replicas[at].space)->row.version;
}

static void write_some(uint32_t at)
{
    const struct msy_rules_answer may = judge_at(at, at);
    if (may.level < MSY_RULES_LEVELS && version_at(at) == 2 && draw(5) == 0) {
        forget_erase(&lab, at);
    }
    if (may.level < MSY_RULES_LEVELS && lab.seed % 4 == 1 && draw(5) == 0) {
        forget_divide(&lab, at);
    }
    for (uint32_t i = draw(5); i > 0 && may.member && (may.actions & MSY_ACTION_WRITE) != 0; i--) {
        forget_commit(&lab, at, (may.actions & MSY_ACTION_DELETE) != 0);
    }
}

/* The decision names what a node would name in it. */
static void decide(uint32_t at, uint32_t device, struct msy_decision decision)
{
    struct msy_store_txn *txn = NULL;
    struct msy_query ruling;
    struct msy_buf items;
    struct msy_buf array;
    msy_query_init(&ruling, &lab.alloc);
    msy_buf_init(&items, &lab.alloc, 1 << 20);
    msy_buf_init(&array, &lab.alloc, 1 << 20);
    assert_int_equal(msy_store_begin(lab.replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    struct msy_perms *judge = NULL;
    assert_int_equal(msy_perms_new(&lab.alloc, txn, lab.replicas[at].space, NULL, NULL, &judge),
                     MESHSYNC_OK);
    assert_int_equal(msy_query_cutoff(&ruling, txn, lab.replicas[at].space, judge, key_of(device)),
                     MESHSYNC_OK);
    msy_perms_free(judge);
    msy_store_abort(txn);
    assert_int_equal(msy_decision_tips(ruling.from, ruling.from_count, &items, &decision.from),
                     MESHSYNC_OK);
    assert_int_equal(msy_decision_write(&decision, &array), MESHSYNC_OK);
    lab_note(&lab, "%u decides about %u: %s, %u, level %u", at, device,
             decision.revokes ? "out" : "in", decision.actions, decision.level);
    lab_control_put(&lab, &lab.replicas[at], "access", msy_bytes(key_of(device), 32), &array);
    was_admin[device] = was_admin[device] || decision.level != OTHERS;
    reached.decisions += 1;
    msy_buf_fini(&array);
    msy_buf_fini(&items);
    msy_query_fini(&ruling);
}

/* Nobody is appointed twice: what it had decided in between would get force, which is a known
 * limit (docs/guides/compaction.md). */
static void decide_some(uint32_t at, uint32_t device)
{
    static const uint32_t actions[] = {0,
                                       0,
                                       MSY_ACTIONS_ALL,
                                       MSY_ACTIONS_ALL,
                                       MSY_ACTION_READ,
                                       MSY_ACTION_READ | MSY_ACTION_WRITE};
    const uint32_t level = judge_at(at, at).level;
    const uint32_t given = actions[draw(sizeof actions / sizeof *actions)];
    const bool appoints = given == MSY_ACTIONS_ALL && !was_admin[device];
    if (version_at(at) == 2 && level < MSY_RULES_LEVELS && judge_at(at, device).level > level) {
        decide(at, device,
               (struct msy_decision){.revokes = given == 0,
                                     .actions = given,
                                     .level = appoints ? level + 1 : OTHERS});
    }
}

/* ---- Rules that are left out ---- */

/* Makes a replica take more for final than is. */
static void trust_too_much(uint32_t at)
{
    struct msy_space_state *space =
        msy_replica_space(lab.replicas[at].machine, lab.replicas[at].space);
    struct msy_checkpoints in = {.alloc = &lab.alloc, .space = space->number};
    assert_int_equal(msy_store_begin(lab.replicas[at].store, MSY_TXN_READ, &in.txn), MESHSYNC_OK);
    space->stable_lsn = lab.replicas[at].machine->lsn_last + 1;
    for (uint32_t i = 0; i < LAB_REPLICAS_MAX && left_out == FINAL_DECISIONS; i++) {
        uint64_t until = UINT64_MAX;
        if (judge_at(at, i).level < MSY_RULES_LEVELS) {
            assert_int_equal(msy_checkpoint_acked(&in, key_of(i), &until), MESHSYNC_OK);
        }
        space->stable_lsn = until < space->stable_lsn ? until : space->stable_lsn;
    }
    msy_store_abort(in.txn);
}

/* Counts debts for a roll call as a whole, and drops them if that rule is left out. */
static void look_at_debts(uint32_t at)
{
    struct msy_store_txn *txn = NULL;
    struct msy_actor whole;
    uint64_t seq = 0;
    memset(whole.id, 0xff, sizeof whole.id);
    assert_int_equal(msy_store_begin(lab.replicas[at].store, MSY_TXN_WRITE, &txn), MESHSYNC_OK);
    assert_int_equal(msy_history_pending(txn, lab.replicas[at].space, &whole, &seq), MESHSYNC_OK);
    reached.again += seq != 0 ? 1 : 0;
    if (left_out == FINAL_AGAIN) {
        assert_int_equal(msy_watermark_reconciled(txn, lab.replicas[at].space, &whole, seq),
                         MESHSYNC_OK);
    }
    assert_int_equal(msy_store_commit(txn), MESHSYNC_OK);
}

/* ---- One history ---- */

static void forget(uint32_t at)
{
    /* Forgetting that crosses an upgrade is a known limit (docs/guides/access.md). */
    if (version_at(at) == 2) {
        forget_some(&lab, at);
    }
}

/* A checkpoint goes to all who are awake, and their answers come back. */
static void go_round(uint32_t at)
{
    forget(at);
    for (uint32_t i = 0; i < lab.count; i++) {
        if (i != at && !asleep[i]) {
            (void)forget_pull(&lab, i, at, 0);
            (void)forget_pull(&lab, at, i, 0);
        }
    }
    forget(at);
}

static void act(uint32_t decides)
{
    const uint32_t at = draw(lab.count);
    const uint32_t peer = (at + 1 + draw(lab.count - 1)) % lab.count;
    const bool reaches = !asleep[at] && !asleep[peer];
    const uint32_t what = draw(100);
    lab.now_ms += 1 + draw(200);
    if (what < 30) {
        write_some(at);
    } else if (what < 30 + decides) {
        decide_some(at, peer);
    } else if (what < 70 && reaches) {
        (void)forget_pull(&lab, at, peer, draw(2) * draw(30));
    } else if (what >= 70 && what < 78 && !asleep[at]) {
        go_round(at);
    } else if (what >= 78 && what < 82) {
        forget(at);
    } else if (what >= 82 && what < 94 && reaches) {
        (void)forget_call(&lab, at, peer);
    } else if (what >= 94 && what < 98) {
        asleep[at] = !asleep[at];
    } else if (what >= 98) {
        lab_reopen(&lab, at);
    }
}

static void begin(uint64_t seed)
{
    static const uint8_t upgrade[] = {0x93, 1, 2, 1};
    struct msy_buf array;
    lab_begin(&lab, seed, 3 + (uint32_t)(seed % 3));
    lab.reached.lost = 0;
    memset(was_admin, 0, sizeof was_admin);
    memset(asleep, 0, sizeof asleep);
    asleep[lab.count - 1] = true; /* It will get names. */
    if (lab.version == 1) {
        for (uint32_t i = draw(20); i > 0; i--) {
            act(0);
        }
        msy_buf_init(&array, &lab.alloc, sizeof upgrade);
        assert_int_equal(msy_buf_append(&array, upgrade, sizeof upgrade), MESHSYNC_OK);
        lab_control_put(&lab, &lab.replicas[0], "upgrade", msy_bytes(NULL, 0), &array);
        msy_buf_fini(&array);
    }
    if (seed % 2 == 0) {
        decide(0, 1, (struct msy_decision){.actions = MSY_ACTIONS_ALL, .level = 2});
    }
}

/* NULL, or what is wrong at a replica now. */
static const char *look_at(uint32_t at)
{
    (void)judge_at(at, at);
    if (lab.reached.lost > 0) {
        return "a decision took out what was compacted";
    }
    return forget_owes(&lab, at) == 0 && !forget_is_right(&lab, at)
               ? "a replica that owes nothing shows something else than its changes say"
               : NULL;
}

static const char *look_at_last(void)
{
    const char *wrong = forget_all_meet(&lab) ? NULL : "they never end";
    for (uint32_t i = 0; i < lab.count; i++) {
        (void)forget_carry_out(&lab, i); /* Each asks, and administrators answer. */
    }
    wrong = wrong == NULL && !forget_all_meet(&lab) ? "they never end" : wrong;
    for (uint32_t i = 0; i < lab.count && wrong == NULL; i++) {
        wrong = look_at(i);
        if (wrong == NULL && judge_at(i, i).member) { /* Others cannot ask for a checkpoint. */
            wrong = forget_carry_out(&lab, i) ? forget_check_blank(&lab, i, true, NULL)
                                              : "an erasure waits for ever";
        }
        if (wrong == NULL && forget_owes(&lab, i) > 0) {
            wrong = "something is owed for ever";
        }
        if (wrong == NULL && !forget_replays(&lab, i)) {
            wrong = "a replay of what is left of the log does not give the state";
        }
    }
    if (wrong == NULL && left_out == FINAL_ALL) {
        lab_check_digests(&lab);
    }
    reached.holes += model_set_count(&lab.replicas[0].holes);
    return wrong;
}

static const char *play(uint64_t seed)
{
    const uint32_t decides = 2 + (uint32_t)(seed / 6 % 12);
    const char *wrong = NULL;
    begin(seed);
    for (uint32_t i = 0; i < ACTIONS && wrong == NULL && lab.model.count < RULES_CHANGES_MAX / 2;
         i++) {
        act(decides);
        const uint32_t at = draw(lab.count);
        look_at_debts(at);
        wrong = i % 4 == 0 ? look_at(at) : NULL;
    }
    return wrong == NULL ? look_at_last() : wrong;
}

static void test_all_end_equal(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", HISTORIES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    memset(&reached, 0, sizeof reached);
    memset(&forget_reached, 0, sizeof forget_reached);
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        const char *wrong = play(base + i);
        if (wrong != NULL) {
            lab_fail(&lab, "%s", wrong);
        }
        lab_end(&lab);
    }
    print_message("%llu histories from seed %llu: %llu decisions, %llu changes that do not count, "
                  "%llu forgotten, %llu names taken, %llu roll calls found dead values, %llu times "
                  "one was owed again\n",
                  (unsigned long long)count, (unsigned long long)base,
                  (unsigned long long)reached.decisions, (unsigned long long)reached.holes,
                  (unsigned long long)forget_reached.names_made,
                  (unsigned long long)forget_reached.names_taken,
                  (unsigned long long)forget_reached.dead, (unsigned long long)reached.again);
    print_message("%llu trimmed changes were taken, and %llu with erased values\n",
                  (unsigned long long)forget_reached.partial_taken,
                  (unsigned long long)forget_reached.blank_taken);
    assert_true(count < 100 ||
                (forget_reached.partial_taken > 0 && forget_reached.blank_taken > 0));
    assert_true(count < 100 || (reached.holes > 0 && forget_reached.dead > 0 && reached.again > 0));
}

/* ---- Stories, each with a rule and without it ---- */

enum { FOUNDER = 0, DEPUTY = 1, MEMBER = 2, THIEF = 3, LATE = 4, PEOPLE = 5 };

static const struct msy_decision OUT = {.revokes = true, .level = OTHERS};
static const struct msy_decision IN = {.actions = MSY_ACTIONS_ALL, .level = OTHERS};

/* Puts a new value at each key of a list of letters, in one change. */
static void put(uint32_t at, const char *keys)
{
    struct msy_request *request = &lab.requests[0];
    msy_request_reset(request);
    for (; *keys != '\0'; keys++) {
        const char key[2] = {*keys, '\0'};
        const char *part = key;
        struct lab_op op;
        lab_path(&op, &part, 1);
        lab_payload_int(&lab, &op, (int64_t)++lab.payloads_made);
        const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                          .collection = msy_key_name(lab_table[LAB_MV].name),
                                          .path = msy_bytes(op.path, op.path_len),
                                          .payload = msy_bytes(op.payload, op.payload_len)};
        assert_int_equal(msy_request_add(request, &intent), MESHSYNC_OK);
    }
    lab.now_ms += 1000;
    lab_commit_built(&lab, at, request);
}

static void pull(uint32_t to, uint32_t from)
{
    (void)forget_pull(&lab, to, from, 0);
}

/* The founder has a value that only the thief has replaced, as far as the member knows. */
static void begin_theft(void)
{
    put(FOUNDER, "a");
    put(FOUNDER, "k");
    put(FOUNDER, "b");
    pull(THIEF, FOUNDER);
    put(THIEF, "k");
    pull(MEMBER, THIEF);
}

static void forget_all(uint32_t at)
{
    if (left_out == FINAL_SIGNED || left_out == FINAL_DECISIONS) {
        trust_too_much(at);
    }
    forget_everything(&lab, at);
}

/* The founder removes the thief, and has not seen what it wrote. */
static void story_of_a_removal(void)
{
    begin_theft();
    forget_all(MEMBER);
    decide(FOUNDER, THIEF, OUT);
}

/* All administrators have signed for the thief's change, which does not count. The deputy takes the
 * thief back, and is removed by the founder, who has not heard of that. */
static void story_of_a_cancelled_decision(void)
{
    decide(FOUNDER, DEPUTY, (struct msy_decision){.actions = MSY_ACTIONS_ALL, .level = 2});
    begin_theft();
    decide(FOUNDER, THIEF, OUT);
    pull(FOUNDER, MEMBER);
    forget_everything(&lab, FOUNDER); /* It asks, and forgets nothing yet. */
    pull(DEPUTY, FOUNDER);
    decide(DEPUTY, THIEF, IN);
    pull(MEMBER, DEPUTY);
    forget_all(MEMBER);
    decide(FOUNDER, DEPUTY, OUT);
}

/* A forgotten change had replaced a value, which the thief names, too. So the newcomer's roll call
 * finds it dead, and only the next one tells that it stays so without the thief. */
static void story_of_a_newcomer(void)
{
    put(FOUNDER, "ak");
    put(FOUNDER, "k");
    put(FOUNDER, "k");
    pull(THIEF, FOUNDER);
    forget_everything(&lab, FOUNDER);
    pull(LATE, FOUNDER);
    pull(THIEF, FOUNDER);
    put(THIEF, "k");
    pull(LATE, THIEF);
    assert_true(forget_call(&lab, LATE, THIEF));
    assert_int_equal(forget_owes(&lab, LATE), 0);
    decide(FOUNDER, THIEF, OUT);
    pull(LATE, FOUNDER);
    look_at_debts(LATE);
    assert_false(forget_call(&lab, LATE, THIEF)); /* There the removal is not known. */
}

static void test_each_rule_is_needed(void **state)
{
    static void (*const stories[])(void) = {[FINAL_SIGNED] = story_of_a_removal,
                                            [FINAL_DECISIONS] = story_of_a_cancelled_decision,
                                            [FINAL_AGAIN] = story_of_a_newcomer};
    (void)state;
    for (uint32_t rule = FINAL_SIGNED; rule <= FINAL_AGAIN; rule++) {
        for (uint32_t kept = 0; kept < 2; kept++) {
            left_out = kept == 1 ? FINAL_ALL : (enum final_rule)rule;
            lab_begin(&lab, rule, PEOPLE);
            lab.reached.lost = 0;
            stories[rule]();
            const char *wrong = look_at_last();
            print_message("story %u %s its rule: %s\n", rule, kept == 1 ? "with" : "without",
                          wrong == NULL ? "all is right" : wrong);
            assert_true((wrong == NULL) == (kept == 1));
            lab_end(&lab);
        }
    }
}

/* A deputy learns what is final, takes a removed device back, and forgets. The founder has ended
 * the deputy's office meanwhile. */
static void test_a_decision_ends_what_was_known_as_final(void **state)
{
    (void)state;
    left_out = FINAL_ALL;
    assert_null(play(1799310936));
    lab_end(&lab);
}

/* A removed device compacts changes that are excluded, and is then reinstated. */
static void test_reinstatement_raises_no_alarm(void **state)
{
    (void)state;
    left_out = FINAL_ALL;
    assert_null(play(21260344));
    lab_end(&lab);
}

/* A node compacts past an excluded erasure, which a reinstatement then authorizes. */
static void test_a_reinstated_erasure_completes(void **state)
{
    (void)state;
    left_out = FINAL_ALL;
    assert_null(play(1798350505114));
    lab_end(&lab);
}

static meshsync_status kept_at(uint32_t at, struct msy_cut *cut, bool trusts)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(lab.replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    assert_int_equal(trusts ? msy_cut_trust(cut, txn, lab.replicas[at].space) : MESHSYNC_OK,
                     MESHSYNC_OK);
    const meshsync_status status =
        msy_cut_retained(cut, txn, lab.replicas[at].space, MSY_WATERMARKS_HIGHEST);
    msy_store_abort(txn);
    return status;
}

/* A tag is proved in one transaction, and read in later ones. A roll call may come in between. */
static void test_a_proof_of_a_cut_lasts_until_a_value_goes(void **state)
{
    struct msy_cut cut;
    (void)state;
    lab_begin(&lab, 1, PEOPLE);
    msy_cut_init(&cut, &lab.alloc);
    put(FOUNDER, "ak");
    pull(LATE, FOUNDER);
    msy_cut_until(&cut, lab.replicas[LATE].machine->lsn_last);
    for (uint32_t round = 0; round < 2; round++) {
        const char *key = round == 0 ? "k" : "new";
        put(FOUNDER, key);
        put(FOUNDER, key);
        forget_everything(&lab, FOUNDER);
        pull(LATE, FOUNDER);
        assert_int_equal(kept_at(LATE, &cut, true), MESHSYNC_OK);
        put(FOUNDER, "z");
        pull(LATE, FOUNDER);
        assert_true(forget_call(&lab, LATE, FOUNDER));
        assert_int_equal(kept_at(LATE, &cut, false),
                         round == 0 ? MESHSYNC_E_FORGOTTEN : MESHSYNC_OK);
    }
    msy_cut_fini(&cut);
    lab_end(&lab);
}

/* A step that finds no memory says so, and leaves the store as it was: the lab sees to that. */
static void test_without_memory(void **state)
{
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    lab.fail_percent = 30;
    lab.fail_ops_max = 200;
    for (uint64_t i = 0; i < STARVED_HISTORIES; i++) {
        const char *wrong = play(base + i);
        if (wrong != NULL) {
            lab_fail(&lab, "%s", wrong);
        }
        lab_end(&lab);
    }
    lab.fail_percent = 0;
    assert_true(lab.reached.failed_steps > 0);
}

static int setup(void **state)
{
    (void)state;
    lab.version = 2;
    lab_open(&lab, "build/tests/laws/test_compact_revoke");
    lab_remember_signatures(&lab);
    return 0;
}

static int setup_upgraded(void **state)
{
    (void)state;
    lab.version = 1;
    lab_open(&lab, "build/tests/laws/test_compact_revoke");
    lab_remember_signatures(&lab);
    return 0;
}

static int setup_starved(void **state)
{
    lab.memory = &memory;
    return setup(state);
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&lab);
    return memory.blocks == 0 ? 0 : 1;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_end_equal), cmocka_unit_test(test_each_rule_is_needed),
        cmocka_unit_test(test_a_decision_ends_what_was_known_as_final),
        cmocka_unit_test(test_reinstatement_raises_no_alarm),
        cmocka_unit_test(test_a_proof_of_a_cut_lasts_until_a_value_goes)};
    const struct CMUnitTest upgraded[] = {cmocka_unit_test(test_all_end_equal),
                                          cmocka_unit_test(test_a_reinstated_erasure_completes)};
    const struct CMUnitTest starved[] = {cmocka_unit_test(test_without_memory)};
    int failed = cmocka_run_group_tests(tests, setup, teardown);
    failed += cmocka_run_group_tests(upgraded, setup_upgraded, teardown);
    return failed + cmocka_run_group_tests(starved, setup_starved, teardown);
}
