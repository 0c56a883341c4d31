/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests compaction together with revocation, in spaces of versions 2 and 3. Replicas write, erase,
 * sign, discard and install. They are partitioned, restart, lose their disks and restore old
 * backups. Meanwhile administrators appoint, restrict, revoke and reinstate devices, signers and
 * each other.
 *
 * A replica must always show the state that follows from its authorized and its sealed changes. All
 * must converge along a line, and in the end keep nothing obsolete. MESHSYNC_SCHEDULES sets the
 * number of histories for each version, and MESHSYNC_SEED the first seed.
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
    HISTORIES_DEFAULT = 30,
    SEED_BASE = 60000,
    ACTIONS = 90,
    STARVED_HISTORIES = 3,
    OTHERS = MSY_RULES_LEVEL_OTHERS
};

static struct lab lab;
static struct fail_memory memory;
static uint32_t side[LAB_REPLICAS_MAX]; /* Of a partition. */
static bool was_admin[LAB_REPLICAS_MAX];
static bool
    may_overtake;      /* A signer was named or a store restored, so a seal may beat a decision. */
static bool overtaken; /* That has happened. */
static struct {
    uint64_t decisions, excluded, overtaken;
} reached;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab.prng, bound);
}

static const uint8_t *key_of(uint32_t device)
{
    return msy_identity_public(lab.base[device].identity);
}

/* What a device may do by the changes that a replica has. Updates its excluded changes. */
static struct msy_rules_answer judge_at(uint32_t at, uint32_t device)
{
    struct lab_replica *replica = &lab.replicas[at];
    struct model_set sealed;
    (void)compaction_sealed(&lab, at, &sealed);
    model_set_clear(&replica->holes);
    rules_make(&lab, &replica->accepted, ALL_RULES);
    for (uint32_t i = 0; i < lab.model.count; i++) {
        if (model_set_has(&replica->accepted, i) && !rules_count(i)) {
            overtaken = overtaken || model_set_has(&sealed, i);
            if (!model_set_has(&sealed, i)) {
                model_set_put(&replica->holes, i);
            }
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
    if (may.level < MSY_RULES_LEVELS && version_at(at) >= 2 && draw(5) == 0) {
        compaction_erase(&lab, at);
    }
    if (may.level < MSY_RULES_LEVELS && lab.seed % 4 == 1 && draw(5) == 0) {
        compaction_set_policy(&lab, at);
    }
    for (uint32_t i = draw(4); i > 0 && may.member && (may.actions & MSY_ACTION_WRITE) != 0; i--) {
        compaction_commit(&lab, at, (may.actions & MSY_ACTION_DELETE) != 0);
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
    may_overtake = may_overtake || decision.signer;
    reached.decisions += 1;
    msy_buf_fini(&array);
    msy_buf_fini(&items);
    msy_query_fini(&ruling);
}

/* Appointing a device again would give force to what it decided in between, so that a seal can
 * overtake a decision. */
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
    const bool appoints =
        given == MSY_ACTIONS_ALL && (may_overtake || !was_admin[device]) && draw(2) == 0;
    if (version_at(at) >= 2 && level < MSY_RULES_LEVELS && judge_at(at, device).level > level) {
        decide(at, device,
               (struct msy_decision){.revokes = given == 0,
                                     .actions = given,
                                     .signer = lab.version == 3 && given != 0 && draw(2) == 0,
                                     .level = appoints ? level + 1 : OTHERS});
    }
}

/* ---- One history ---- */

static void compact(uint32_t at)
{
    /* In version 1 any member signs, which can overtake the decisions after an upgrade. */
    may_overtake = may_overtake || version_at(at) == 1;
    compaction_run_some(&lab, at);
}

/* A checkpoint goes to all who can be reached, and their answers come back. */
static void go_round(uint32_t at)
{
    compact(at);
    for (uint32_t i = 0; i < lab.count; i++) {
        if (i != at && side[i] == side[at]) {
            (void)compaction_pull(&lab, i, at, 0);
            (void)compaction_pull(&lab, at, i, 0);
        }
    }
    compact(at);
}

/* Returns the replica that acted. */
static uint32_t act(uint32_t decides, bool restores)
{
    const uint32_t at = draw(lab.count);
    const uint32_t peer = (at + 1 + draw(lab.count - 1)) % lab.count;
    const uint32_t what = draw(100);
    lab.now_ms += 1 + draw(200);
    if (what < 30) {
        write_some(at);
    } else if (what < 30 + decides) {
        decide_some(draw(2) == 0 || peer == 0 ? at : 0, peer);
    } else if (what < 70 && side[at] == side[peer]) {
        (void)compaction_pull(&lab, at, peer, draw(2) * draw(40));
    } else if (what < 72) {
        compaction_work(&lab, at, 1 + draw(5));
    } else if (what < 77) {
        go_round(at);
    } else if (what < 89) {
        compact(at);
    } else if (what < 93) {
        side[at] = draw(2) * draw(3);
    } else if (what < 96 && restores) {
        compaction_back_up(&lab, at);
    } else if (what < 99 && restores) {
        may_overtake = true;
        compaction_restore(&lab, at, at);
    } else {
        lab_reopen(&lab, at);
    }
    return at;
}

static void begin(uint64_t seed, uint32_t replicas_count)
{
    compaction_begin(&lab, seed, replicas_count);
    may_overtake = overtaken = false;
    memset(was_admin, 0, sizeof was_admin);
    memset(side, 0, sizeof side);
}

static void upgrade(void)
{
    static const uint8_t record[] = {0x93, 1, 2, 1};
    struct msy_buf array;
    msy_buf_init(&array, &lab.alloc, sizeof record);
    assert_int_equal(msy_buf_append(&array, record, sizeof record), MESHSYNC_OK);
    lab_control_put(&lab, &lab.replicas[0], "upgrade", msy_bytes(NULL, 0), &array);
    msy_buf_fini(&array);
}

/* Returns NULL, or what is wrong at a replica now. */
static const char *look_at(uint32_t at)
{
    (void)judge_at(at, at);
    if (overtaken && !may_overtake) {
        return "an administrator sealed a change that a decision excludes";
    }
    return compaction_state_is_right(&lab, at)
               ? NULL
               : "a replica shows something else than its changes say";
}

static const char *look_at_all(void)
{
    const char *wrong = NULL;
    for (uint32_t i = 0; i < lab.count && wrong == NULL; i++) {
        wrong = look_at(i);
        if (wrong == NULL && !compaction_verifies(&lab, i)) {
            wrong = "a replay of what is left of the log does not give the state";
        }
    }
    return wrong;
}

static const char *look_at_last(void)
{
    const char *wrong = NULL;
    for (uint32_t round = 0; round < 2 && wrong == NULL; round++) {
        wrong = compaction_heal(&lab) ? look_at_all() : "the replicas never stop syncing";
        for (uint32_t i = 0; i < lab.count && wrong == NULL; i++) {
            if (!model_set_equal(&lab.replicas[0].accepted, &lab.replicas[i].accepted) ||
                !model_set_equal(&lab.replicas[0].holes, &lab.replicas[i].holes)) {
                wrong = "the replicas do not have, or do not exclude, the same changes";
            }
        }
        if (wrong == NULL) {
            lab_check_digests(&lab);
        }
        for (uint32_t i = 0; i < lab.count && wrong == NULL; i++) {
            /* In the first round each asks, and the administrators answer. */
            const bool done = compaction_finish_erasures(&lab, i);
            if (round == 1 && judge_at(i, i).member) { /* Others cannot ask for a checkpoint. */
                wrong = done ? compaction_check_redaction(&lab, i, true, NULL)
                             : "an erasure waits forever";
            }
        }
    }
    reached.excluded += model_set_count(&lab.replicas[0].holes);
    reached.overtaken += overtaken ? 1 : 0;
    wrong = wrong == NULL ? compaction_check_residue(&lab) : wrong;
    return wrong == NULL ? look_at_all() : wrong;
}

static void play(uint64_t seed)
{
    const uint32_t decides = 2 + (uint32_t)(seed / 6 % 12);
    const char *wrong = NULL;
    begin(seed, 3 + (uint32_t)(seed % 3));
    side[lab.count - 1] = 1; /* It will need an image. */
    if (lab.version == 1) {
        for (uint32_t i = draw(20); i > 0; i--) {
            (void)act(0, false);
        }
        upgrade();
    }
    if (seed % 2 == 0) {
        decide(0, 1, (struct msy_decision){.actions = MSY_ACTIONS_ALL, .level = 2});
    }
    if (lab.version == 3 && seed % 4 > 0) {
        decide(0, 2,
               (struct msy_decision){.actions = MSY_ACTIONS_ALL, .signer = true, .level = OTHERS});
    }
    for (uint32_t i = 0; i < ACTIONS && wrong == NULL; i++) {
        wrong = look_at(act(decides, seed % 5 < 3 && lab.version > 1));
    }
    wrong = wrong == NULL ? look_at_last() : wrong;
    if (wrong != NULL) {
        lab_fail(&lab, "version %d: %s", (int)lab.version, wrong);
    }
    compaction_end(&lab);
}

static void test_all_end_equal(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", HISTORIES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    memset(&reached, 0, sizeof reached);
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        play(base + i);
    }
    print_message("%llu histories: %llu decisions, %llu excluded changes, %llu overtaken\n",
                  (unsigned long long)count, (unsigned long long)reached.decisions,
                  (unsigned long long)reached.excluded, (unsigned long long)reached.overtaken);
    compaction_report(&lab);
    assert_true(count < HISTORIES_DEFAULT ||
                (reached.excluded > 0 && lab.reached.swaps > 0 &&
                 compaction_reached.discarded > 0 &&
                 (lab.version < 3 || (reached.overtaken > 0 && compaction_reached.joins > 0))));
}

/* ---- Fixed histories ---- */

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
    (void)compaction_pull(&lab, to, from, 0);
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

/* The founder removes the thief, and has not seen what it wrote. */
static void story_of_a_removal(void)
{
    begin_theft();
    compaction_run_all(&lab, MEMBER);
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
    compaction_run_all(&lab, FOUNDER); /* It asks, and discards nothing yet. */
    pull(DEPUTY, FOUNDER);
    decide(DEPUTY, THIEF, IN);
    pull(MEMBER, DEPUTY);
    compaction_run_all(&lab, MEMBER);
    decide(FOUNDER, DEPUTY, OUT);
}

/* A discarded change had superseded a value, which the thief supersedes too. At a newcomer, the
 * value must stay dead without the thief. */
static void story_of_a_newcomer(void)
{
    put(FOUNDER, "ak");
    put(FOUNDER, "k");
    put(FOUNDER, "k");
    pull(THIEF, FOUNDER);
    compaction_run_all(&lab, FOUNDER);
    put(THIEF, "k");
    pull(LATE, FOUNDER);
    pull(LATE, THIEF);
    decide(FOUNDER, THIEF, OUT);
    pull(LATE, FOUNDER);
}

/* A snapshot excludes an overwrite and an erasure. A newcomer installs it, and then their author is
 * reinstated. */
static void story_of_a_reinstatement(void)
{
    const struct msy_decision deputy = {.actions = MSY_ACTIONS_ALL, .level = 2};
    decide(FOUNDER, THIEF, deputy);
    for (uint32_t i = 0; i < 20; i++) {
        compaction_commit(&lab, FOUNDER, true);
    }
    begin_theft();
    compaction_erase(&lab, THIEF);
    decide(FOUNDER, THIEF, OUT);
    pull(FOUNDER, THIEF);
    compaction_run_all(&lab, FOUNDER);
    pull(THIEF, FOUNDER);
    compaction_run_all(&lab, THIEF);
    pull(LATE, FOUNDER);
    decide(FOUNDER, THIEF, deputy);
}

static void test_fixed_histories(void **state)
{
    static void (*const stories[])(void) = {story_of_a_removal, story_of_a_cancelled_decision,
                                            story_of_a_newcomer, story_of_a_reinstatement};
    (void)state;
    for (uint32_t i = 0; i < sizeof stories / sizeof *stories; i++) {
        begin(i, PEOPLE);
        stories[i]();
        const char *wrong = look_at_last();
        if (wrong != NULL) {
            lab_fail(&lab, "story %u: %s", i, wrong);
        }
        compaction_end(&lab);
    }
}

/* The signer merges snapshots whose tips are in different epochs of one device. */
static void test_a_merged_cut_has_no_covered_tip(void **state)
{
    (void)state;
    play(21260380);
}

/* An install replays an unsealed acknowledgement before a sealed one. */
static void test_the_watermark_waits_after_an_install(void **state)
{
    (void)state;
    play(1798700000188);
    play(1798462788324); /* An empty leaf waits with it. */
}

/* A snapshot excludes an erasure, which one administrator reinstates and another excludes again. */
static void test_a_reinstated_erasure_is_not_final(void **state)
{
    (void)state;
    play(1798431850280);
}

/* A restored administrator fails to sign just after it has installed a snapshot. */
static void test_a_signer_tries_again(void **state)
{
    (void)state;
    play(1798510801242);
}

/* Only a revoked device holds a snapshot that a restored founder has lost. */
static void test_the_next_snapshot_replaces_a_skipped_one(void **state)
{
    (void)state;
    play(1798815735255);
}

/* Two named signers answer one checkpoint with concurrent snapshots. */
static void test_named_signers_merge(void **state)
{
    (void)state;
    play(1798420871197);
}

/* Concurrent snapshots leave no data unsealed, and neither administrator signs alone. */
static void test_administrators_merge(void **state)
{
    struct model_set sealed;
    (void)state;
    begin(0, PEOPLE);
    upgrade();
    decide(FOUNDER, DEPUTY, (struct msy_decision){.actions = MSY_ACTIONS_ALL, .level = 2});
    put(FOUNDER, "a");
    compaction_run_all(&lab, FOUNDER);
    pull(DEPUTY, FOUNDER);
    put(MEMBER, "k");
    pull(FOUNDER, MEMBER);
    pull(FOUNDER, DEPUTY);
    compaction_work(&lab, FOUNDER, UINT32_MAX);
    compaction_run_all(&lab, MEMBER); /* It has not heard of the upgrade. */
    assert_true(compaction_heal(&lab));
    assert_int_equal(compaction_sealed(&lab, FOUNDER, &sealed), 2);
    const char *wrong = look_at_last();
    if (wrong != NULL) {
        lab_fail(&lab, "%s", wrong);
    }
    compaction_end(&lab);
}

/* A step that finds no memory says so, and leaves the store as it was: the lab sees to that. */
static void test_without_memory(void **state)
{
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    lab.fail_percent = 30;
    lab.fail_ops_max = 200;
    for (uint64_t i = 0; i < STARVED_HISTORIES; i++) {
        play(base + i);
    }
    lab.fail_percent = 0;
    assert_true(lab.reached.failed_steps > 0);
}

static int open_version(int32_t version)
{
    lab.version = version;
    compaction_open(&lab, "build/tests/laws/test_compact_revoke");
    return 0;
}

static int setup_upgraded(void **state)
{
    (void)state;
    return open_version(1);
}

static int setup_second(void **state)
{
    (void)state;
    return open_version(2);
}

static int setup_third(void **state)
{
    (void)state;
    return open_version(3);
}

static int setup_starved(void **state)
{
    lab.memory = &memory;
    return setup_third(state);
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&lab);
    return memory.blocks == 0 ? 0 : 1;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_end_equal),
                                       cmocka_unit_test(test_fixed_histories)};
    const struct CMUnitTest upgraded[] = {
        cmocka_unit_test(test_all_end_equal),
        cmocka_unit_test(test_a_merged_cut_has_no_covered_tip),
        cmocka_unit_test(test_the_watermark_waits_after_an_install),
        cmocka_unit_test(test_a_reinstated_erasure_is_not_final),
        cmocka_unit_test(test_administrators_merge)};
    const struct CMUnitTest named[] = {cmocka_unit_test(test_named_signers_merge)};
    const struct CMUnitTest second[] = {
        cmocka_unit_test(test_a_signer_tries_again),
        cmocka_unit_test(test_the_next_snapshot_replaces_a_skipped_one)};
    const struct CMUnitTest starved[] = {cmocka_unit_test(test_without_memory)};
    int failed = cmocka_run_group_tests(tests, setup_third, teardown);
    failed += cmocka_run_group_tests(named, setup_third, teardown);
    failed += cmocka_run_group_tests(tests, setup_second, teardown);
    failed += cmocka_run_group_tests(second, setup_second, teardown);
    failed += cmocka_run_group_tests(upgraded, setup_upgraded, teardown);
    return failed + cmocka_run_group_tests(starved, setup_starved, teardown);
}
