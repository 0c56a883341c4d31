/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests random access decisions among devices, some of which are malicious: they fork, omit
 * dependencies and sign decisions that they have no right to make. Replicas that have synced must
 * hold the same changes and give the same answers, regardless of compaction and delivery order. The
 * answers must match the reference rules, and no device may be affected by a lower-ranking one.
 * MESHSYNC_DECISIONS sets the number of runs, and MESHSYNC_SEED the first seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "laws/decisions.h"
#include "tries.h"

enum {
    WORLDS_DEFAULT = 2000,
    CANARY_WORLDS_MAX = 4000,
    REPLICAS_MAX = 4,
    MEETINGS_MAX = 30,
    STEPS_MAX = 60,
    DECIDER = 1, /* An honest administrator. */
    LIAR = 4     /* Devices LIAR and LIAR + 1 lie; from LIAR + 2 on nobody is in at first. */
};

struct run {
    struct world world;
    struct world_set logs[REPLICAS_MAX];
    int replicas;
    int home[WORLD_DEVICES];
    int tip[WORLD_DEVICES];
    int keys;
    struct msy_prng prng;
    enum world_rule without;
};

static struct msy_alloc alloc;
static struct world_fold made;
static struct world_fold other;
static struct oracle oracle;
static struct run run;
static struct {
    uint64_t forced, out, crossing, joined, dropped;
} reached;

static bool draw(double share)
{
    return msy_prng_below(&run.prng, 1000) < (uint64_t)(share * 1000);
}

static int below(int count)
{
    return (int)msy_prng_below(&run.prng, (uint64_t)count);
}

/* Some of a set, by chance; share of them. */
static struct world_set some(const struct world_set *set, double share)
{
    struct world_set drawn = {{0}};
    for (int i = 0; i < run.world.count; i++) {
        if (set_has(set, i) && draw(share)) {
            set_add(&drawn, i);
        }
    }
    return drawn;
}

static void fold(struct world_fold *into, const struct world_set *set)
{
    world_fold_make(into, &alloc, &run.world, set, &run.prng);
}

static struct world_set accepted(const struct world_set *log)
{
    fold(&made, log);
    struct world_set all = world_accepted(&made, &run.world, log, run.without);
    msy_rules_free(made.fold);
    return all;
}

/* ---- What devices do ---- */

static void write_change(int device, const struct world_change *change)
{
    struct world_set own = {{0}};
    set_add(&own, world_add(&run.world, change));
    own = world_closure(&run.world, &own, run.without);
    set_join(&run.logs[run.home[device]], &own);
}

/* Changes of a set with a record of this type; subject WORLD_NONE: about anybody. */
static struct world_set records(const struct world_set *set, enum world_type type, int subject)
{
    struct world_set found = {{0}};
    for (int i = 0; i < run.world.count; i++) {
        const struct world_change *change = &run.world.changes[i];
        if (set_has(set, i) && change->type == type &&
            (subject == WORLD_NONE || change->subject == subject)) {
            set_add(&found, i);
        }
    }
    return found;
}

/* Those of a device that no other of the set follows. */
static struct world_set tips_of(const struct world_set *set, int device)
{
    struct world_set tips = {{0}};
    for (int i = run.world.count - 1; i >= 0; i--) {
        bool tip = set_has(set, i) && run.world.changes[i].device == device;
        for (int k = i + 1; k < run.world.count && tip; k++) {
            tip = !set_has(set, k) || run.world.changes[k].prev != i;
        }
        if (tip) {
            set_add(&tips, i);
        }
    }
    return tips;
}

/* Anything that can be signed. */
static void lie(int device)
{
    static const uint32_t levels[] = {0, 1, 2, 3, 4, MSY_RULES_LEVEL_OTHERS};
    static const uint32_t actions[] = {MSY_ACTIONS_ALL, MSY_ACTION_READ, 0};
    const struct world_set *log = &run.logs[run.home[device]];
    struct world_set all = accepted(log);
    struct world_change change = {.device = device,
                                  .prev = WORLD_NONE,
                                  .subject = below(WORLD_DEVICES),
                                  .heads = some(&all, .1)};
    for (int i = 0; i < run.world.count; i++) {
        if (run.world.changes[i].device == device && draw(.5)) {
            change.prev = i;
        }
    }
    int kind = below(10);
    if (kind < 5) {
        struct world_set before = records(log, WORLD_DECISION, change.subject);
        struct world_set theirs = tips_of(log, change.subject);
        change.type = WORLD_DECISION;
        change.level = levels[below(6)];
        change.actions = actions[below(3)];
        change.out = draw(.4);
        change.from = some(&theirs, .4);
        change.kills = some(&before, .7);
    } else if (kind < 6) {
        change.type = WORLD_INVITE;
        change.subject = draw(.7) && run.keys < WORLD_KEYS ? run.keys++ : below(WORLD_KEYS);
    } else if (kind < 7) {
        change.type = WORLD_DECISION;
        change.level = MSY_RULES_LEVEL_OTHERS;
        change.actions = MSY_ACTIONS_ALL;
        change.own = draw(.3);
    } else if (kind < 8) {
        change.type = WORLD_MEMBER;
        change.subject = below(WORLD_KEYS);
    } else {
        struct world_set writes = records(&all, WORLD_WRITE, WORLD_NONE);
        change.type = WORLD_WRITE;
        change.kills = some(&writes, .3);
    }
    write_change(device, &change);
}

/* Appoints, narrows or removes somebody below. */
static bool decide(struct world_change *change, const struct world_set *all, uint32_t level)
{
    change->type = WORLD_DECISION;
    change->subject = below(WORLD_DEVICES);
    fold(&made, all);
    uint32_t theirs = world_fold_may(&made, change->subject, WORLD_NOW).level;
    msy_rules_free(made.fold);
    change->out = draw(.5);
    change->level =
        change->out || draw(.4) ? MSY_RULES_LEVEL_OTHERS : level + 1 + (uint32_t)below(2);
    change->actions = MSY_ACTIONS_ALL;
    change->from = tips_of(all, change->subject);
    change->kills = records(all, WORLD_DECISION, change->subject);
    return change->subject != change->device && theirs > level;
}

/* One chain, all heads seen, and only what is allowed here. */
static void act(int device)
{
    const struct world_set *log = &run.logs[run.home[device]];
    struct world_set all = accepted(log);
    struct world_change change = {.device = device, .prev = run.tip[device], .heads = all};
    fold(&made, log);
    struct msy_rules_answer now = world_fold_may(&made, device, WORLD_NOW);
    struct world_set lives = world_state(&made, &run.world, &all);
    msy_rules_free(made.fold);
    bool invites = now.member && (now.actions & MSY_ACTION_INVITE) != 0;
    int kind = below(100);
    if (!now.member) {
        change.type = WORLD_MEMBER;
        change.subject = run.keys > 0 ? below(run.keys) : 0;
        if (run.keys == 0 || draw(.5)) {
            return;
        }
    } else if (kind < 35 && now.level < MSY_RULES_LEVELS) {
        if (!decide(&change, &all, now.level)) {
            return;
        }
    } else if (kind < 45 && invites && run.keys < WORLD_KEYS) {
        change.type = WORLD_INVITE;
        change.subject = run.keys++;
    } else if (kind < 55 && invites) {
        change.type = WORLD_DECISION;
        change.subject = below(WORLD_DEVICES);
        change.level = MSY_RULES_LEVEL_OTHERS;
        change.actions = draw(.5) ? MSY_ACTIONS_ALL : MSY_ACTION_READ | MSY_ACTION_WRITE;
    } else if ((now.actions & MSY_ACTION_WRITE) != 0) {
        change.type = WORLD_WRITE;
        change.kills = lives;
    } else {
        return;
    }
    run.tip[device] = run.world.count;
    write_change(device, &change);
}

/* ---- Replicas ---- */

static void meet(int a, int b)
{
    struct world_set part = accepted(&run.logs[b]);
    if (draw(.3)) { /* Cut short: a part with its causes. */
        part = some(&part, .5);
        part = world_closure(&run.world, &part, run.without);
    }
    set_join(&run.logs[a], &part);
    if (draw(.5)) { /* What nobody accepts may be forgotten at any time. */
        run.logs[a] = accepted(&run.logs[a]);
    }
}

static bool settle(void)
{
    for (int meeting = 0; meeting < MEETINGS_MAX; meeting++) {
        bool moved = false;
        for (int i = 0; i < run.replicas * run.replicas; i++) {
            struct world_set before = accepted(&run.logs[i / run.replicas]);
            struct world_set theirs = accepted(&run.logs[i % run.replicas]);
            set_join(&run.logs[i / run.replicas], &theirs);
            struct world_set after = accepted(&run.logs[i / run.replicas]);
            moved = moved || !set_equal(&before, &after);
        }
        if (!moved) {
            return true;
        }
    }
    return false;
}

/* From a past that all share: the founder appoints two, one of whom may be the liar. */
static void begin(uint64_t seed, enum world_rule without)
{
    memset(&run, 0, sizeof run);
    msy_prng_init(&run.prng, seed);
    run.without = without;
    run.replicas = 2 + below(REPLICAS_MAX - 1);
    for (int i = 0; i < WORLD_DEVICES; i++) {
        run.home[i] = below(run.replicas);
        run.tip[i] = WORLD_NONE;
    }
    struct world_change change = {.device = WORLD_FOUNDER, .prev = WORLD_NONE};
    change.prev = world_add(&run.world, &change);
    for (int device = DECIDER; device < LIAR + 2; device++) {
        bool administers =
            device == DECIDER || device == DECIDER + 1 || (device == LIAR && draw(.7));
        change.type = WORLD_DECISION;
        change.subject = device;
        change.actions = MSY_ACTIONS_ALL;
        change.level = administers ? 2 + (uint32_t)below(2) : MSY_RULES_LEVEL_OTHERS;
        change.prev = world_add(&run.world, &change);
    }
    run.tip[WORLD_FOUNDER] = change.prev;
    for (int i = 0; i < run.replicas; i++) {
        for (int k = 0; k < run.world.count; k++) {
            set_add(&run.logs[i], k);
        }
    }
}

static void live(void)
{
    int steps = 10 + below(STEPS_MAX - 10);
    for (int step = 0; step < steps; step++) {
        int device = below(draw(.97) ? WORLD_RECOVERY : WORLD_DEVICES);
        if (draw(.45)) {
            int a = below(run.replicas);
            meet(a, (a + 1 + below(run.replicas - 1)) % run.replicas);
        } else if ((device == LIAR || device == LIAR + 1) && draw(.8)) {
            lie(device);
        } else {
            act(device);
        }
    }
}

/* ---- What must hold ---- */

static bool same(struct msy_rules_answer a, struct msy_rules_answer b)
{
    return a.member == b.member && a.actions == b.actions && a.level == b.level;
}

/* What was not accepted changes no answer. */
static const char *check_strays(const struct world_set *log, const struct world_set *all)
{
    const char *wrong = NULL;
    fold(&made, log);
    fold(&other, all);
    for (int d = 0; d < WORLD_DEVICES && wrong == NULL; d++) {
        if (!same(world_fold_may(&made, d, WORLD_NOW), world_fold_may(&other, d, WORLD_NOW))) {
            wrong = "a change that is not accepted matters";
        }
    }
    for (int i = 0; i < run.world.count && wrong == NULL; i++) {
        int device = run.world.changes[i].device;
        if (set_has(all, i) &&
            !same(world_fold_may(&made, device, i), world_fold_may(&other, device, i))) {
            wrong = "a change that is not accepted matters to an earlier one";
        }
    }
    msy_rules_free(made.fold);
    msy_rules_free(other.fold);
    return wrong;
}

/* The answers are those of the rules; with a rule left out, where they are not. */
static const char *check_rules(const struct world_set *set, enum world_rule without)
{
    const char *wrong = NULL;
    fold(&made, set);
    oracle_make(&oracle, &run.world, set, without);
    for (int i = 0; i < run.world.count + WORLD_DEVICES && wrong == NULL; i++) {
        int at = i < run.world.count ? i : WORLD_NOW;
        int device = i < run.world.count ? run.world.changes[i].device : i - run.world.count;
        if ((at == WORLD_NOW || set_has(set, i)) &&
            !same(world_fold_may(&made, device, at), oracle_may(&oracle, device, at))) {
            wrong = "an answer is not that of the rules";
        }
    }
    msy_rules_free(made.fold);
    return wrong;
}

/* The same records in a space that requires a label, which some decisions lack. */
static const char *check_labels(const struct world_set *all)
{
    run.world.needs_label = true;
    for (int i = 0; i < run.world.count; i++) {
        run.world.changes[i].unlabelled = draw(.2);
    }
    const char *wrong = check_rules(all, WORLD_ALL_RULES);
    run.world.needs_label = false;
    return wrong;
}

/* As if a device had decided nothing from this level down. */
static void forget(const struct world_set *all, uint32_t level)
{
    for (int i = 0; i < run.world.count; i++) {
        struct world_change *change = &run.world.changes[i];
        if (set_has(all, i) && change->type == WORLD_DECISION && oracle.force[i] >= level) {
            change->type = WORLD_EMPTY;
        }
    }
}

/* Did somebody above decide who lies? */
static bool liar_above(const struct world_set *all, uint32_t level)
{
    for (int i = 0; i < run.world.count; i++) {
        if (set_has(all, i) && run.world.changes[i].device >= LIAR && oracle.force[i] < level) {
            return true;
        }
    }
    return false;
}

/* Without all that devices at its level or below decided, an administrator stands as it does. */
static const char *check_seniors(const struct world_set *all)
{
    static struct world whole;
    const char *wrong = NULL;
    whole = run.world;
    oracle_make(&oracle, &whole, all, WORLD_ALL_RULES);
    for (int d = 0; d < WORLD_DEVICES && wrong == NULL; d++) {
        struct msy_rules_answer now = oracle_may(&oracle, d, WORLD_NOW);
        if (now.level == MSY_RULES_LEVEL_OTHERS || liar_above(all, now.level)) {
            continue; /* Somebody above who lies may do as he likes. */
        }
        forget(all, now.level);
        fold(&made, all);
        wrong = same(now, world_fold_may(&made, d, WORLD_NOW)) ? NULL : "a junior moved a senior";
        msy_rules_free(made.fold);
        run.world = whole;
    }
    return wrong;
}

static void count(const struct world_set *all)
{
    oracle_make(&oracle, &run.world, all, WORLD_ALL_RULES);
    reached.dropped += set_count(all) < run.world.count ? 1 : 0;
    for (int i = 0; i < run.world.count; i++) {
        reached.forced += run.world.changes[i].device >= LIAR && oracle.force[i] < MSY_RULES_LEVELS;
    }
    for (int d = 0; d < WORLD_DEVICES; d++) {
        struct msy_rules_answer answer = oracle_may(&oracle, d, WORLD_NOW);
        struct world_set decided = oracle.decided[d][WORLD_NOW][MSY_RULES_LEVELS];
        reached.out += d < LIAR && !answer.member;
        reached.crossing += set_count(&decided) > 1;
        reached.joined += set_count(&decided) == 0 && oracle.let_in[d];
    }
}

/* One world; NULL, or what went wrong. */
static const char *world_of(uint64_t seed, enum world_rule without)
{
    begin(seed, without);
    live();
    if (!settle()) {
        return "replicas do not come to rest";
    }
    struct world_set all = accepted(&run.logs[0]);
    fold(&made, &all);
    struct world_set state = world_state(&made, &run.world, &all);
    msy_rules_free(made.fold);
    for (int i = 0; i < run.replicas; i++) {
        struct world_set theirs = accepted(&run.logs[i]);
        if (!set_equal(&all, &theirs)) {
            return "replicas accept different changes";
        }
        const char *wrong = check_strays(&run.logs[i], &all);
        if (wrong != NULL) {
            return wrong;
        }
        fold(&made, &run.logs[i]);
        theirs = world_state(&made, &run.world, &all);
        msy_rules_free(made.fold);
        if (!set_equal(&state, &theirs)) {
            return "replicas have different states";
        }
    }
    return NULL;
}

static void test_worlds(void **state)
{
    uint64_t first = number_of("MESHSYNC_SEED", 1);
    uint64_t worlds = number_of("MESHSYNC_DECISIONS", WORLDS_DEFAULT);
    (void)state;
    for (uint64_t seed = first; tries_go_on(seed - first, &worlds); seed++) {
        const char *wrong = world_of(seed, WORLD_ALL_RULES);
        struct world_set all = accepted(&run.logs[0]);
        wrong = wrong != NULL ? wrong : check_rules(&all, WORLD_ALL_RULES);
        wrong = wrong != NULL ? wrong : check_rules(&run.logs[0], WORLD_ALL_RULES);
        wrong = wrong != NULL ? wrong : check_seniors(&all);
        wrong = wrong != NULL ? wrong : check_labels(&all);
        if (wrong != NULL) {
            fail_msg("%s: MESHSYNC_DECISIONS=1 MESHSYNC_SEED=%llu", wrong,
                     (unsigned long long)seed);
        }
        count(&all);
    }
    (void)printf("%llu worlds: %llu decisions of liars with force, %llu honest devices out, %llu "
                 "crossing decisions, %llu let in, %llu with changes that nobody accepts\n",
                 (unsigned long long)worlds, (unsigned long long)reached.forced,
                 (unsigned long long)reached.out, (unsigned long long)reached.crossing,
                 (unsigned long long)reached.joined, (unsigned long long)reached.dropped);
}

/* The worlds are such that a fold which lets equals decide, and replicas that drop what accepted
 * changes follow from, would be noticed. tests/unit/access/test_rules.c has a story for other
 * rules. */
static void test_left_out_rules_are_noticed(void **state)
{
    const char *wrong = NULL;
    uint64_t seed = 0;
    (void)state;
    while (wrong == NULL && seed++ < CANARY_WORLDS_MAX) {
        assert_null(world_of(seed, WORLD_ALL_RULES));
        wrong = check_rules(&run.logs[0], WORLD_EQUALS_DECIDE);
    }
    assert_non_null(wrong);
    for (wrong = NULL, seed = 0; wrong == NULL && seed++ < CANARY_WORLDS_MAX;) {
        wrong = world_of(seed, WORLD_CAUSES_ARE_DROPPED);
    }
    assert_non_null(wrong);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_worlds),
        cmocka_unit_test(test_left_out_rules_are_noticed),
    };
    msy_alloc_init(&alloc, NULL, NULL, 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
