/* SPDX-License-Identifier: Apache-2.0 */
/* Builds graphs of access decisions and evaluates them with the reference rules. */
#include "laws/decisions.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* ---- Sets ---- */

bool set_has(const struct world_set *set, int change)
{
    return (set->bits[change / 64] >> (change % 64) & 1) != 0;
}

void set_add(struct world_set *set, int change)
{
    set->bits[change / 64] |= UINT64_C(1) << (change % 64);
}

void set_join(struct world_set *set, const struct world_set *other)
{
    set->bits[0] |= other->bits[0];
    set->bits[1] |= other->bits[1];
}

bool set_equal(const struct world_set *a, const struct world_set *b)
{
    return a->bits[0] == b->bits[0] && a->bits[1] == b->bits[1];
}

int set_count(const struct world_set *set)
{
    return __builtin_popcountll(set->bits[0]) + __builtin_popcountll(set->bits[1]);
}

static struct world_set set_without(const struct world_set *set, const struct world_set *gone)
{
    return (struct world_set){{set->bits[0] & ~gone->bits[0], set->bits[1] & ~gone->bits[1]}};
}

/* ---- The world ---- */

int world_add(struct world *world, const struct world_change *change)
{
    assert_true(world->count < WORLD_CHANGES_MAX);
    int number = world->count++;
    struct world_change *made = &world->changes[number];
    *made = *change;
    memset(&made->chain, 0, sizeof made->chain);
    if (made->prev != WORLD_NONE) {
        made->chain = world->changes[made->prev].chain;
    }
    set_add(&made->chain, number);
    return number;
}

struct world_set world_closure(const struct world *world, const struct world_set *of,
                               enum world_rule without)
{
    struct world_set all = *of;
    for (int i = world->count - 1; i >= 0; i--) { /* Causes are older. */
        const struct world_change *change = &world->changes[i];
        if (!set_has(&all, i)) {
            continue;
        }
        set_join(&all, &change->heads);
        if (change->prev != WORLD_NONE) {
            set_add(&all, change->prev);
        }
        if (change->type == WORLD_DECISION && without != WORLD_FROM_NO_CAUSE) {
            set_join(&all, &change->from);
        }
    }
    return all;
}

/* ---- The rules ---- */

static uint32_t oracle_level(struct oracle *oracle, int device, int at, uint32_t below);

/* Does the decision leave the change as it was? */
static bool oracle_covers(const struct oracle *oracle, const struct world_change *decision, int at)
{
    for (int i = 0; i < oracle->world->count && at != WORLD_NOW; i++) {
        if (set_has(&decision->from, i) && set_has(&oracle->set, i) &&
            set_has(&oracle->world->changes[i].chain, at)) {
            return true;
        }
    }
    return false;
}

/* What a decision kills, and by a wrong rule also what that had killed. */
static struct world_set oracle_killed(const struct oracle *oracle, int decision)
{
    struct world_set killed = oracle->world->changes[decision].kills;
    for (int i = decision - 1; i >= 0 && oracle->without == WORLD_KILLED_THROUGH; i--) {
        if (set_has(&killed, i) && set_has(&oracle->set, i)) {
            set_join(&killed, &oracle->world->changes[i].kills);
        }
    }
    return killed;
}

static struct world_set oracle_decided(struct oracle *oracle, int device, int at, uint32_t below)
{
    struct world_set *decided = &oracle->decided[device][at][below];
    struct world_set killed = {{0}};
    struct world_set got = {{0}};
    if (oracle->known[device][at][below]) {
        return *decided;
    }
    for (int i = 0; i < oracle->world->count; i++) {
        const struct world_change *change = &oracle->world->changes[i];
        if (!set_has(&oracle->set, i) || change->type != WORLD_DECISION ||
            change->subject != device || oracle->force[i] >= below ||
            oracle_covers(oracle, change, at) ||
            (oracle->without != WORLD_EQUALS_DECIDE &&
             oracle_level(oracle, device, at, oracle->force[i]) <= oracle->force[i])) {
            continue;
        }
        struct world_set more = oracle_killed(oracle, i);
        set_join(&killed, &more);
        set_add(&got, i);
    }
    *decided = set_without(&got, &killed);
    oracle->known[device][at][below] = true;
    return *decided;
}

/* What all decisions together say. */
static struct msy_rules_answer oracle_all(const struct oracle *oracle, const struct world_set *of)
{
    struct msy_rules_answer all = {.member = true, .actions = MSY_ACTIONS_ALL};
    for (int i = 0; i < oracle->world->count; i++) {
        const struct world_change *change = &oracle->world->changes[i];
        if (set_has(of, i)) {
            all.member =
                all.member && !change->out && !(oracle->world->needs_label && change->unlabelled);
            all.actions &= change->actions;
            all.level = all.level > change->level ? all.level : change->level;
        }
    }
    all.level = all.member ? all.level : MSY_RULES_LEVEL_OTHERS;
    return all;
}

static uint32_t oracle_level(struct oracle *oracle, int device, int at, uint32_t below)
{
    if (device == WORLD_RECOVERY) {
        return 0;
    }
    struct world_set decided = oracle_decided(oracle, device, at, below);
    if (set_count(&decided) == 0) {
        return device == WORLD_FOUNDER ? 1 : MSY_RULES_LEVEL_OTHERS;
    }
    return oracle_all(oracle, &decided).level;
}

struct msy_rules_answer oracle_may(struct oracle *oracle, int device, int at)
{
    struct world_set decided = oracle_decided(oracle, device, at, MSY_RULES_LEVELS);
    struct msy_rules_answer answer = oracle_all(oracle, &decided);
    if (set_count(&decided) == 0) {
        bool above = device == WORLD_FOUNDER || device == WORLD_RECOVERY;
        answer.member = above || (oracle->let_in[device] && !oracle->world->needs_label);
        answer.actions = above ? MSY_ACTIONS_ALL : oracle->joined[device];
    }
    answer.actions = answer.member ? answer.actions : 0;
    answer.level = oracle_level(oracle, device, at, MSY_RULES_LEVELS);
    return answer;
}

static void oracle_forces(struct oracle *oracle)
{
    for (uint32_t level = 0; level < MSY_RULES_LEVELS; level++) {
        for (int i = 0; i < oracle->world->count; i++) {
            const struct world_change *change = &oracle->world->changes[i];
            if (set_has(&oracle->set, i) && change->type == WORLD_DECISION &&
                oracle->force[i] == MSY_RULES_LEVELS && change->level > level &&
                oracle_level(oracle, change->device, i, level) == level) {
                oracle->force[i] = level;
            }
        }
    }
}

static bool oracle_let_in(struct oracle *oracle, int device, uint32_t actions)
{
    bool more =
        !oracle->let_in[device] || (oracle->joined[device] | actions) != oracle->joined[device];
    oracle->let_in[device] = true;
    oracle->joined[device] |= actions;
    return more;
}

static bool oracle_invites(struct oracle *oracle, int device, int at)
{
    struct msy_rules_answer answer = oracle_may(oracle, device, at);
    return answer.member && (answer.actions & MSY_ACTION_INVITE) != 0;
}

/* Member records under an invitation. */
static bool oracle_members(struct oracle *oracle, int invite)
{
    const struct world_change *invitation = &oracle->world->changes[invite];
    bool more = false;
    if (!oracle_invites(oracle, invitation->device, invite)) {
        return false;
    }
    const bool opens = oracle_invites(oracle, invitation->device, WORLD_NOW);
    uint32_t actions = oracle_may(oracle, invitation->device, invite).actions;
    for (int i = 0; i < oracle->world->count; i++) {
        const struct world_change *change = &oracle->world->changes[i];
        if (!set_has(&oracle->set, i) || change->type != WORLD_MEMBER ||
            change->subject != invitation->subject) {
            continue;
        }
        struct world_set decided = oracle_decided(oracle, change->device, i, MSY_RULES_LEVELS);
        struct world_set now = oracle_decided(oracle, change->device, WORLD_NOW, MSY_RULES_LEVELS);
        const bool seen = set_count(&decided) == 0 && set_count(&now) > 0;
        if ((opens || seen) &&
            (oracle->without == WORLD_OUT_MAY_JOIN || oracle_all(oracle, &decided).member)) {
            more = oracle_let_in(oracle, change->device, actions) || more;
        }
    }
    return more;
}

static bool oracle_joins(struct oracle *oracle)
{
    bool more = false;
    for (int i = 0; i < oracle->world->count; i++) {
        const struct world_change *change = &oracle->world->changes[i];
        if (!set_has(&oracle->set, i)) {
            continue;
        }
        if (change->type == WORLD_INVITE) {
            more = oracle_members(oracle, i) || more;
        }
        if (change->type == WORLD_DECISION && oracle->force[i] == MSY_RULES_LEVELS &&
            !change->out && change->level == MSY_RULES_LEVEL_OTHERS &&
            set_count(&change->from) == 0) {
            struct msy_rules_answer author = oracle_may(oracle, change->device, i);
            if (author.member && (change->own || (author.actions & MSY_ACTION_INVITE) != 0)) {
                more = oracle_let_in(oracle, change->subject, change->actions & author.actions) ||
                       more;
            }
        }
    }
    return more;
}

void oracle_make(struct oracle *oracle, const struct world *world, const struct world_set *set,
                 enum world_rule without)
{
    memset(oracle, 0, sizeof *oracle);
    oracle->world = world;
    oracle->set = *set;
    oracle->without = without;
    for (int i = 0; i < WORLD_CHANGES_MAX; i++) {
        oracle->force[i] = MSY_RULES_LEVELS;
    }
    oracle_forces(oracle);
    /* Levels were looked up from the top down, so what was kept of them holds. */
    while (oracle_joins(oracle)) {
    }
}

/* ---- For the library ---- */

/* A change goes on with its predecessor's chain, if no other does yet. */
static void fold_chains(struct world_fold *made, const struct world *world,
                        const struct world_set *set)
{
    for (int i = 0; i < world->count; i++) {
        const struct world_change *change = &world->changes[i];
        const struct msy_rules_position *prev =
            change->prev != WORLD_NONE && set_has(set, change->prev) ? &made->places[change->prev]
                                                                     : NULL;
        bool goes_on = prev != NULL && i % 3 != 0;
        for (int k = 0; k < i && goes_on; k++) {
            goes_on = !set_has(set, k) || made->places[k].chain != prev->chain ||
                      made->places[k].seq <= prev->seq;
        }
        if (!set_has(set, i)) {
            continue;
        }
        if (goes_on) {
            made->places[i] = (struct msy_rules_position){prev->chain, prev->seq + 1};
            continue;
        }
        uint32_t number = made->input.chains_count++;
        made->places[i] = (struct msy_rules_position){number, 1};
        made->chains[number] =
            (struct msy_rules_chain){.device = (uint32_t)change->device, .before = MSY_RULES_NONE};
        if (prev != NULL) {
            made->chains[number].before = (int32_t)prev->chain;
            made->chains[number].before_seq = prev->seq;
        }
    }
}

static void fold_decision(struct world_fold *made, const struct world *world,
                          const struct world_set *set, const int *index,
                          struct msy_rules_record *record, const struct world_change *change)
{
    static const enum msy_rules_type types[] = {[WORLD_DECISION] = MSY_RULES_DECISION,
                                                [WORLD_INVITE] = MSY_RULES_INVITATION,
                                                [WORLD_MEMBER] = MSY_RULES_MEMBER};
    uint32_t from = 0;
    uint32_t kills = 0;
    struct msy_rules_position *places = made->from;
    uint32_t *killed = made->kills;
    for (uint32_t i = 0; i < made->input.records_count; i++) { /* Behind those of others. */
        places += made->records[i].from_count;
        killed += made->records[i].kills_count;
    }
    for (int i = 0; i < world->count && change->type == WORLD_DECISION; i++) {
        if (set_has(set, i) && set_has(&change->from, i)) {
            places[from++] = made->places[i];
        }
        if (set_has(set, i) && set_has(&change->kills, i) && index[i] >= 0) {
            killed[kills++] = (uint32_t)index[i];
        }
    }
    *record = (struct msy_rules_record){.type = types[change->type],
                                        .subject = (uint32_t)change->subject,
                                        .actions = change->type == WORLD_INVITE ? MSY_ACTIONS_ALL
                                                                                : change->actions,
                                        .level = change->level,
                                        .revokes = change->out,
                                        .own = change->own,
                                        .labelled = !change->unlabelled,
                                        .from = places,
                                        .from_count = from,
                                        .kills = killed,
                                        .kills_count = kills};
}

void world_fold_make(struct world_fold *made, struct msy_alloc *alloc, const struct world *world,
                     const struct world_set *set, struct msy_prng *order)
{
    int index[WORLD_CHANGES_MAX]; /* Of the change's record. */
    int changes[WORLD_CHANGES_MAX];
    int count = 0;
    made->input = (struct msy_rules_input){.chains = made->chains,
                                           .records = made->records,
                                           .devices_count = WORLD_DEVICES,
                                           .keys_count = WORLD_KEYS,
                                           .founder = WORLD_FOUNDER,
                                           .needs_label = world->needs_label,
                                           .recovery = WORLD_RECOVERY};
    fold_chains(made, world, set);
    for (int i = 0; i < world->count; i++) {
        enum world_type type = world->changes[i].type;
        index[i] = -1;
        if (set_has(set, i) && type != WORLD_EMPTY && type != WORLD_WRITE) {
            int at = (int)msy_prng_below(order, (uint64_t)count + 1);
            changes[count++] = changes[at];
            changes[at] = i;
        }
    }
    for (int k = 0; k < count; k++) {
        index[changes[k]] = k;
    }
    for (int k = 0; k < count; k++) {
        fold_decision(made, world, set, index, &made->records[k], &world->changes[changes[k]]);
        made->records[k].at = made->places[changes[k]];
        made->input.records_count += 1;
    }
    assert_int_equal(msy_rules_new(alloc, &made->input, &made->fold), MESHSYNC_OK);
}

struct msy_rules_answer world_fold_may(struct world_fold *made, int device, int at)
{
    return msy_rules_may(made->fold, (uint32_t)device, at == WORLD_NOW ? NULL : &made->places[at]);
}

struct world_set world_accepted(struct world_fold *made, const struct world *world,
                                const struct world_set *set, enum world_rule without)
{
    struct world_set stands = {{0}};
    for (int i = 0; i < world->count; i++) {
        if (set_has(set, i) && world_fold_may(made, world->changes[i].device, i).member) {
            set_add(&stands, i);
        }
    }
    return without == WORLD_CAUSES_ARE_DROPPED ? stands : world_closure(world, &stands, without);
}

struct world_set world_state(struct world_fold *made, const struct world *world,
                             const struct world_set *accepted)
{
    struct world_set counts = {{0}};
    struct world_set killed = {{0}};
    for (int i = 0; i < world->count; i++) {
        const struct world_change *change = &world->changes[i];
        if (set_has(accepted, i) && change->type == WORLD_WRITE) {
            struct msy_rules_answer answer = world_fold_may(made, change->device, i);
            if (answer.member && (answer.actions & MSY_ACTION_WRITE) != 0) {
                set_add(&counts, i);
                set_join(&killed, &change->kills);
            }
        }
    }
    return set_without(&counts, &killed);
}
