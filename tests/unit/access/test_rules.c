/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests the permission rules with scenarios in which devices appoint, admit and revoke each other.
 * For each rule in access/rules.h, one scenario has a different outcome if the rule is disabled.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "laws/decisions.h"

enum { F = WORLD_FOUNDER, A = 1, B = 2, C = 3, M = 4, N = 5, J = 6, R = WORLD_RECOVERY };
enum { OTHERS = MSY_RULES_LEVEL_OTHERS, ALL = MSY_ACTIONS_ALL, OUT = -1, NONE = WORLD_NONE };

static struct msy_alloc alloc;
static struct world world;
static struct world_fold made;
static struct oracle rules;
static struct oracle fewer;

/* A set of up to four changes; NONE: no more. */
static struct world_set of(int a, int b, int c, int d)
{
    const int all[] = {a, b, c, d};
    struct world_set set = {{0}};
    for (int i = 0; i < 4 && all[i] != NONE; i++) {
        set_add(&set, all[i]);
    }
    return set;
}

static int begin(void)
{
    const struct world_change first = {.device = F, .prev = NONE};
    memset(&world, 0, sizeof world);
    return world_add(&world, &first);
}

/* What comes next from a device: after prev, and with `after` among its causes. */
static struct world_change next(int device, int prev, int after)
{
    return (struct world_change){.device = device, .prev = prev, .heads = of(after, NONE, 0, 0)};
}

/* Gives a level and actions, or OUT. from: the last change that stays; kills: an earlier decision.
 * */
static int decide(struct world_change change, int about, int level, int actions, int from,
                  int kills)
{
    change.type = WORLD_DECISION;
    change.subject = about;
    change.level = (uint32_t)level;
    change.out = actions == OUT;
    change.actions = change.out ? 0 : (uint32_t)actions;
    change.from = of(from, NONE, 0, 0);
    change.kills = of(kills, NONE, 0, 0);
    return world_add(&world, &change);
}

static int record(struct world_change change, enum world_type type, int key)
{
    change.type = type;
    change.subject = key;
    return world_add(&world, &change);
}

/* What a device may do now, or at a change, where these are known with all that they follow from.
 * */
static struct msy_rules_answer may(struct world_set known, int device, int at)
{
    struct msy_prng prng;
    msy_prng_init(&prng, 1);
    known = world_closure(&world, &known, WORLD_ALL_RULES);
    world_fold_make(&made, &alloc, &world, &known, &prng);
    struct msy_rules_answer answer = world_fold_may(&made, device, at);
    msy_rules_free(made.fold);
    return answer;
}

static void is_in(struct world_set known, int device, uint32_t level)
{
    struct msy_rules_answer answer = may(known, device, WORLD_NOW);
    assert_true(answer.member);
    assert_int_equal(answer.level, level);
}

static void is_out(struct world_set known, int device)
{
    assert_false(may(known, device, WORLD_NOW).member);
}

static void test_equals_and_seniors(void **state)
{
    (void)state;
    for (int level = 2; level <= 3; level++) {
        int a = decide(next(F, begin(), NONE), A, 2, ALL, NONE, NONE);
        int b = decide(next(F, a, NONE), B, level, ALL, NONE, NONE);
        int b_out = decide(next(A, NONE, b), B, OTHERS, OUT, NONE, b);
        int a_out = decide(next(B, NONE, b), A, OTHERS, OUT, NONE, a);
        struct world_set known = of(a_out, b_out, NONE, 0);
        is_in(known, A, 2); /* Nobody below removes. */
        if (level == 2) {
            is_in(known, B, 2); /* Equals both stay, until somebody above decides. */
        } else {
            is_out(known, B);
        }
    }
}

/* What was written before a removal stays, and nothing after it counts, whoever knows of it. */
static void test_a_removal_cuts_a_history(void **state)
{
    (void)state;
    int c = decide(next(F, begin(), NONE), C, OTHERS, ALL, NONE, NONE);
    int before = record(next(C, NONE, c), WORLD_WRITE, 0);
    int out = decide(next(F, c, before), C, OTHERS, OUT, before, c);
    int after = record(next(C, before, NONE), WORLD_WRITE, 0);
    int back = decide(next(F, out, NONE), C, OTHERS, MSY_ACTION_READ, before, out);
    assert_true(may(of(out, after, NONE, 0), C, before).member);
    assert_false(may(of(out, after, NONE, 0), C, after).member);
    is_out(of(out, after, NONE, 0), C);
    /* A decision takes a removal back, and says what the device may do now. */
    assert_true(may(of(back, after, NONE, 0), C, after).member);
    assert_int_equal(may(of(back, after, NONE, 0), C, WORLD_NOW).actions, MSY_ACTION_READ);
    /* Two decisions that cross: the stricter one holds. */
    int cross = decide(next(F, c, before), C, OTHERS, MSY_ACTION_WRITE, before, c);
    is_out(of(out, cross, NONE, 0), C);
    assert_int_equal(may(of(back, cross, NONE, 0), C, WORLD_NOW).actions, 0);
}

static void test_tickets_of_who_left(void **state)
{
    (void)state;
    int m = decide(next(F, begin(), NONE), M, OTHERS, ALL, NONE, NONE);
    int invite = record(next(M, NONE, m), WORLD_INVITE, 0);
    int join = record(next(J, NONE, invite), WORLD_MEMBER, 0);
    is_in(of(join, NONE, 0, 0), J, OTHERS);
    int out = decide(next(F, m, invite), M, OTHERS, OUT, invite, m);
    is_out(of(join, out, NONE, 0), J); /* The ticket ended with M, */
    int own = decide(next(M, invite, NONE), J, OTHERS, ALL, NONE, NONE);
    is_out(of(join, out, own, NONE), J);
    int let_in = decide(next(M, NONE, m), J, OTHERS, ALL, NONE, NONE);
    out = decide(next(F, m, let_in), M, OTHERS, OUT, let_in, m);
    is_in(of(out, NONE, 0, 0), J, OTHERS); /* and whom it had let in by name stays. */
}

/* Nobody lets in more than it may itself, or whom an administrator put out. */
static void test_letting_in(void **state)
{
    (void)state;
    int some = MSY_ACTION_READ | MSY_ACTION_INVITE;
    int m = decide(next(F, begin(), NONE), M, OTHERS, some, NONE, NONE);
    int j = decide(next(M, NONE, m), J, OTHERS, ALL, NONE, NONE);
    assert_int_equal(may(of(j, NONE, 0, 0), J, WORLD_NOW).actions, some);
    int admin = decide(next(M, NONE, m), J, 3, ALL, NONE, NONE); /* Nor makes administrators. */
    is_out(of(admin, NONE, 0, 0), J);
    int own = record(next(J, NONE, NONE), WORLD_WRITE, 0);
    int cuts = decide(next(M, NONE, m), J, OTHERS, ALL, own, NONE); /* Nor cuts a history. */
    is_out(of(cuts, NONE, 0, 0), J);
    int out = decide(next(F, m, NONE), J, OTHERS, OUT, NONE, NONE);
    is_out(of(j, out, NONE, 0), J);
    int reader = decide(next(F, m, NONE), N, OTHERS, MSY_ACTION_READ, NONE, NONE);
    int friend = decide(next(N, NONE, reader), J, OTHERS, ALL, NONE, NONE);
    is_out(of(friend, NONE, 0, 0), J);
    struct world_change linked = next(N, NONE, reader);
    linked.own = true; /* A device of its own. */
    int phone = decide(linked, J, OTHERS, ALL, NONE, NONE);
    assert_int_equal(may(of(phone, NONE, 0, 0), J, WORLD_NOW).actions, MSY_ACTION_READ);
}

/* A thief with the founder's device meets the recovery key. */
static void test_recovery(void **state)
{
    (void)state;
    int a = decide(next(F, begin(), NONE), A, 2, ALL, NONE, NONE);
    int evil = decide(next(F, a, NONE), A, OTHERS, OUT, NONE, a);
    is_out(of(evil, NONE, 0, 0), A);
    int ends = decide(next(R, NONE, a), F, OTHERS, OUT, a, NONE);
    int heir = decide(next(R, ends, NONE), A, 1, ALL, NONE, a);
    int again = decide(next(F, evil, heir), A, OTHERS, OUT, NONE, heir);
    int above = decide(next(F, evil, heir), R, OTHERS, OUT, NONE, NONE);
    struct world_set known = of(heir, again, above, NONE);
    is_out(known, F);
    is_in(known, A, 1);
    is_in(known, R, 0);
}

/* ---- What goes wrong without a rule ---- */

static bool same(struct msy_rules_answer a, struct msy_rules_answer b)
{
    return a.member == b.member && a.actions == b.actions && a.level == b.level;
}

/* Do two that know these changes agree on all that both know? */
static bool agree(struct world_set a, struct world_set b, enum world_rule without)
{
    a = world_closure(&world, &a, without);
    b = world_closure(&world, &b, without);
    oracle_make(&rules, &world, &a, without);
    oracle_make(&fewer, &world, &b, without);
    for (int d = 0; d < WORLD_DEVICES; d++) {
        if (!same(oracle_may(&rules, d, WORLD_NOW), oracle_may(&fewer, d, WORLD_NOW))) {
            return false;
        }
    }
    for (int i = 0; i < world.count; i++) {
        int device = world.changes[i].device;
        if (set_has(&a, i) && set_has(&b, i) &&
            !same(oracle_may(&rules, device, i), oracle_may(&fewer, device, i))) {
            return false;
        }
    }
    return true;
}

/* One that knows more, which changes nothing, and the library agrees. */
static void needs(struct world_set a, struct world_set b, enum world_rule rule)
{
    assert_true(agree(a, b, WORLD_ALL_RULES));
    assert_false(agree(a, b, rule));
    for (int d = 0; d < WORLD_DEVICES; d++) {
        assert_true(same(may(a, d, WORLD_NOW), may(b, d, WORLD_NOW)));
    }
    struct world_set all_a = world_closure(&world, &a, WORLD_ALL_RULES);
    struct world_set all_b = world_closure(&world, &b, WORLD_ALL_RULES);
    for (int i = 0; i < world.count; i++) {
        int device = world.changes[i].device;
        assert_true(!set_has(&all_a, i) || !set_has(&all_b, i) ||
                    same(may(a, device, i), may(b, device, i)));
    }
}

static void test_the_tips_of_a_cut_are_causes(void **state)
{
    (void)state;
    int m = decide(next(F, begin(), NONE), M, 2, ALL, NONE, NONE);
    int c = decide(next(F, m, NONE), C, OTHERS, ALL, NONE, NONE);
    int first = record(next(C, NONE, c), WORLD_WRITE, 0);
    int second = record(next(C, first, NONE), WORLD_WRITE, 0);
    int by_f = decide(next(F, c, first), C, OTHERS, OUT, first, c);
    int by_m = decide(next(M, NONE, c), C, OTHERS, OUT, second, c); /* Follows from neither. */
    needs(of(by_f, by_m, second, NONE), of(by_f, by_m, first, NONE), WORLD_FROM_NO_CAUSE);
}

static void test_decisions_kill_by_name_alone(void **state)
{
    (void)state;
    int n = decide(next(F, begin(), NONE), N, 2, ALL, NONE, NONE);
    int m = decide(next(F, n, NONE), M, 2, ALL, NONE, NONE);
    int c = decide(next(F, m, NONE), C, OTHERS, MSY_ACTION_READ, NONE, NONE);
    int out = decide(next(F, c, NONE), M, OTHERS, OUT, NONE, m);
    int without_force = decide(next(M, NONE, c), C, OTHERS, ALL, NONE, c);
    int lie = decide(next(N, NONE, c), C, OTHERS, ALL, NONE, without_force);
    needs(of(out, lie, without_force, NONE), of(out, lie, NONE, 0), WORLD_KILLED_THROUGH);
}

/* Even an author's own previous decision can lose its effect later, and then supersedes nothing. */
static void test_a_decision_must_list_all_earlier_ones(void **state)
{
    (void)state;
    for (int lists_all = 0; lists_all < 2; lists_all++) {
        int m = decide(next(F, begin(), NONE), M, 2, ALL, NONE, NONE);
        int first = decide(next(M, NONE, m), C, OTHERS, OUT, NONE, NONE);
        int second = decide(next(M, first, NONE), C, OTHERS, MSY_ACTION_READ, NONE, first);
        int third = decide(next(M, second, NONE), C, OTHERS, ALL, NONE, second);
        world.changes[third].kills = of(second, lists_all ? first : NONE, NONE, 0);
        int demoted = decide(next(F, m, first), M, OTHERS, ALL, first, m);
        int promoted = decide(next(F, demoted, second), M, 2, ALL, second, demoted);
        is_in(of(third, NONE, 0, 0), C, OTHERS);
        assert_int_equal(may(of(third, promoted, NONE, 0), C, WORLD_NOW).member, lists_all);
    }
}

static void test_who_was_put_out_does_not_let_itself_in(void **state)
{
    (void)state;
    int c = decide(next(F, begin(), NONE), C, OTHERS, ALL, NONE, NONE);
    int m = decide(next(F, c, NONE), M, OTHERS, ALL, NONE, NONE);
    int first = record(next(J, NONE, record(next(C, NONE, c), WORLD_INVITE, 1)), WORLD_MEMBER, 1);
    int out = decide(next(F, m, first), J, OTHERS, OUT, first, NONE);
    int c_out = decide(next(F, out, NONE), C, OTHERS, OUT, NONE, c);
    int invite = record(next(M, NONE, m), WORLD_INVITE, 2);
    int late = record(next(J, first, invite), WORLD_MEMBER, 2);
    needs(of(c_out, invite, NONE, 0), of(c_out, invite, late, NONE), WORLD_OUT_MAY_JOIN);
}

/* ---- Others ---- */

static void test_an_invitation_that_ends(void **state)
{
    const struct msy_rules_chain chains[] = {{.device = 0, .before = MSY_RULES_NONE},
                                             {.device = 1, .before = MSY_RULES_NONE},
                                             {.device = 2, .before = MSY_RULES_NONE}};
    const struct msy_rules_record records[] = {
        {.type = MSY_RULES_MEMBER, .at = {1, 1}, .time_ms = 10},
        {.type = MSY_RULES_MEMBER, .at = {2, 1}, .time_ms = 11},
        {.type = MSY_RULES_INVITATION, .at = {0, 1}, .actions = ALL, .time_ms = 10}};
    const struct msy_rules_input input = {.chains = chains,
                                          .chains_count = 3,
                                          .records = records,
                                          .records_count = 3,
                                          .devices_count = 3,
                                          .keys_count = 1,
                                          .recovery = MSY_RULES_NONE};
    struct msy_rules *fold = NULL;
    (void)state;
    assert_int_equal(msy_rules_new(&alloc, &input, &fold), MESHSYNC_OK);
    assert_true(msy_rules_may(fold, 1, NULL).member);
    assert_false(msy_rules_may(fold, 2, NULL).member);
    msy_rules_free(fold);
}

static void test_indexes_out_of_range(void **state)
{
    const struct msy_rules_position nowhere = {.chain = 9, .seq = 1};
    const uint32_t nothing = 9;
    (void)state;
    for (int i = 0; i < 11; i++) {
        struct msy_rules *fold = NULL;
        struct msy_rules_chain chains[] = {{.device = 0, .before = MSY_RULES_NONE},
                                           {.device = 0, .before = 0, .before_seq = 1}};
        struct msy_rules_record record = {.type = MSY_RULES_DECISION, .subject = 1, .level = 255};
        struct msy_rules_input input = {.chains = chains,
                                        .chains_count = 2,
                                        .records = &record,
                                        .records_count = 1,
                                        .devices_count = 2,
                                        .recovery = MSY_RULES_NONE};
        switch (i) {
        case 0: input.founder = 2; break;
        case 1: input.recovery = 2; break;
        case 2: chains[0].device = 2; break;
        case 3: chains[1].before = 1; break;
        case 10: chains[1].device = 1; break; /* Two devices have no history in common. */
        case 4: record.at = nowhere; break;
        case 5: record.subject = 2; break;
        case 6: record.type = MSY_RULES_MEMBER; break;
        case 7: record.from = &nowhere, record.from_count = 1; break;
        case 8: record.kills = &nothing, record.kills_count = 1; break;
        default: break;
        }
        assert_int_equal(msy_rules_new(&alloc, &input, &fold),
                         i == 9 ? MESHSYNC_OK : MESHSYNC_E_INVALID);
        msy_rules_free(fold);
    }
}

static void test_no_memory(void **state)
{
    const struct msy_rules_chain chain = {.device = 0, .before = MSY_RULES_NONE};
    const struct msy_rules_input input = {
        .chains = &chain, .chains_count = 1, .devices_count = 1, .recovery = MSY_RULES_NONE};
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    size_t bytes = 0;
    (void)state;
    while (status == MESHSYNC_E_NO_MEMORY) { /* Each of its allocations fails once. */
        struct msy_alloc little;
        struct msy_rules *fold = NULL;
        bytes += 8;
        msy_alloc_init(&little, NULL, NULL, bytes);
        status = msy_rules_new(&little, &input, &fold);
        assert_true((status == MESHSYNC_OK) == (fold != NULL));
        msy_rules_free(fold);
        assert_int_equal(little.bytes_used, 0);
    }
    assert_int_equal(status, MESHSYNC_OK);
    assert_true(bytes > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_equals_and_seniors),
        cmocka_unit_test(test_a_removal_cuts_a_history),
        cmocka_unit_test(test_tickets_of_who_left),
        cmocka_unit_test(test_letting_in),
        cmocka_unit_test(test_recovery),
        cmocka_unit_test(test_the_tips_of_a_cut_are_causes),
        cmocka_unit_test(test_decisions_kill_by_name_alone),
        cmocka_unit_test(test_a_decision_must_list_all_earlier_ones),
        cmocka_unit_test(test_who_was_put_out_does_not_let_itself_in),
        cmocka_unit_test(test_an_invitation_that_ends),
        cmocka_unit_test(test_indexes_out_of_range),
        cmocka_unit_test(test_no_memory),
    };
    msy_alloc_init(&alloc, NULL, NULL, 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
