/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which revocations and grants take effect, and which changes of a device they apply to.
 * Each of these decisions has a cutoff, which exempts the device's earlier changes. The decision
 * applies to all other changes, normally including those that are concurrent with it. */
#include "access/rules_revocation.h"

#include "access/membership.h"

/* True if the history that ends at `tip` contains the change. */
static bool rules_contains(const struct msy_rules *rules, struct msy_rules_position tip,
                           const struct msy_rules_position *change)
{
    while (tip.chain > change->chain) { /* Earlier chains have smaller indexes. */
        const struct msy_rules_chain *chain = &rules->input.chains[tip.chain];
        if (chain->before == MSY_RULES_NONE) {
            return false;
        }
        tip =
            (struct msy_rules_position){.chain = (uint32_t)chain->before, .seq = chain->before_seq};
    }
    return tip.chain == change->chain && change->seq <= tip.seq;
}

static bool rules_covers(const struct msy_rules *rules, const struct msy_rules_record *record,
                         const struct msy_rules_position *at)
{
    for (uint32_t i = 0; at != NULL && i < record->from_count; i++) {
        if (rules_contains(rules, record->from[i], at)) {
            return true;
        }
    }
    return false;
}

/* Combines the access decisions about a device. A decision is used only if its author's
 * administrator level is in the bitmask `levels`. */
static struct rules_view rules_combine(struct msy_rules *rules, uint32_t device, uint32_t levels)
{
    struct rules_view view = {.signer = true, .actions = MSY_ACTIONS_ALL, .levels = levels};
    uint64_t first_live = 0;
    rules->looks += 1;
    for (int32_t i = rules->devices[device].about; i != MSY_RULES_NONE;
         i = rules->records[i].next_about) {
        const struct msy_rules_record *record = &rules->input.records[i];
        uint32_t kills_count = rules_applies(&rules->records[i], levels) ? record->kills_count : 0;
        for (uint32_t k = 0; k < kills_count; k++) {
            rules->records[record->kills[k]].superseded = rules->looks;
        }
        if (record->kills_earlier && record->order > first_live &&
            rules_applies(&rules->records[i], levels)) {
            first_live = record->order;
        }
    }
    for (int32_t i = rules->devices[device].about; i != MSY_RULES_NONE;
         i = rules->records[i].next_about) {
        const struct msy_rules_record *record = &rules->input.records[i];
        if (record->order != 0 && record->order < first_live) {
            rules->records[i].superseded = rules->looks;
        }
        if (rules_applies(&rules->records[i], levels) &&
            rules->records[i].superseded != rules->looks) {
            view.decided = true;
            view.revoked = view.revoked || rules_revokes(rules, record);
            view.signer = view.signer && record->signer;
            view.actions &= record->actions;
            view.level = view.level > record->level ? view.level : record->level;
        }
    }
    if (view.revoked) {
        view.level = MSY_RULES_LEVEL_OTHERS;
    } else if (!view.decided) {
        view.level = device == rules->input.founder ? 1 : MSY_RULES_LEVEL_OTHERS;
    }
    return view;
}

struct rules_view msy_rules_evaluate(struct msy_rules *rules, uint32_t device,
                                     const struct msy_rules_position *at, uint32_t below)
{
    uint32_t levels = 0;
    if (rules->input.recovery != MSY_RULES_NONE && device == (uint32_t)rules->input.recovery) {
        return (struct rules_view){.level = 0}; /* No device outranks the recovery key. */
    }
    for (int32_t i = rules->devices[device].about; i != MSY_RULES_NONE;
         i = rules->records[i].next_about) {
        rules->records[i].applies = !rules_covers(rules, &rules->input.records[i], at);
    }
    struct rules_view view = rules_combine(rules, device, levels);
    for (uint32_t level = 0; level < below && rules->devices[device].forces >> level != 0;
         level++) {
        /* A decision applies only if its author outranks the device. Here, view.level is the
         * device's level according to the higher-ranking decisions. */
        if ((rules->devices[device].forces >> level & 1) != 0 && view.level > level) {
            levels |= 1u << level;
            view = rules_combine(rules, device, levels);
        }
    }
    return view;
}

void msy_rules_find_effective(struct msy_rules *rules, uint32_t first)
{
    for (uint32_t level = 0; level < MSY_RULES_LEVELS; level++) {
        for (uint32_t i = first; i < rules->input.records_count; i++) {
            const struct msy_rules_record *record = &rules->input.records[i];
            struct rules_record *state = &rules->records[i];
            if (record->type != MSY_RULES_DECISION ||
                state->effective_level != RULES_NOT_EFFECTIVE || record->level <= level ||
                rules_ignores(rules, i) ||
                msy_rules_evaluate(rules, rules_author(rules, record), &record->at, level).level !=
                    level) {
                continue;
            }
            state->effective_level = level;
            state->next_about = rules->devices[record->subject].about;
            rules->devices[record->subject].about = (int32_t)i;
            rules->devices[record->subject].forces |= 1u << level;
        }
    }
}

struct msy_rules_answer msy_rules_rights(struct msy_rules *rules, uint32_t device,
                                         const struct msy_rules_position *at)
{
    struct rules_view view = msy_rules_evaluate(rules, device, at, MSY_RULES_LEVELS);
    struct msy_rules_answer answer = {.level = view.level};
    if (view.revoked) {
        return answer;
    }
    if (view.decided) {
        answer.member = true;
        answer.signer = view.signer;
        answer.actions = view.actions;
    } else if (view.level < MSY_RULES_LEVELS) { /* The founder, or the recovery key. */
        answer.member = true;
        answer.actions = MSY_ACTIONS_ALL;
    } else {
        answer.member = rules->devices[device].admitted;
        answer.actions = rules->devices[device].actions;
    }
    return answer;
}
