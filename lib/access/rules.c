/* SPDX-License-Identifier: Apache-2.0 */
/* Evaluates the permission rules in two passes. The first finds the effective decisions, level by
 * level. The second propagates admissions through decisions and invitations until it reaches a
 * fixed point. */
#include "access/rules.h"

#include "access/access.h"

enum { RULES_NOT_EFFECTIVE = MSY_RULES_LEVELS };

/* Evaluation state of a record. Lists are linked by record index and end with MSY_RULES_NONE. */
struct rules_record {
    uint32_t
        effective_level; /* Level from which the decision is effective, or RULES_NOT_EFFECTIVE. */
    uint32_t superseded; /* Value of `looks` when the decision was last found to be superseded. */
    int32_t next_about;  /* Next effective decision about the same device. */
    int32_t next_by;     /* Next record by the same author. */
    int32_t next_under;  /* Next invitation or member record with the same invitation key. */
    bool applies;        /* The decision's cutoff does not cover the change being evaluated. */
    bool barred;         /* The device was revoked at the time it wrote this member record. */
    bool seen;           /* This member record precedes all decisions about its device. */
    bool admits;         /* The author of this invitation may invite. */
};

struct rules_device {
    int32_t about;   /* First effective decision about the device. */
    uint32_t forces; /* Bit n is set if a decision about the device is effective from level n. */
    int32_t by;      /* First record that the device wrote. */
    int32_t next;    /* Next device in the work queue. */
    bool queued;
    bool admitted;
    uint32_t actions;    /* Union of the permissions from all records that admit the device. */
    int32_t admitted_by; /* The first record that admitted the device. */
    int32_t under;       /* The invitation used, if admitted_by is a member record. */
};

struct msy_rules {
    struct msy_alloc *alloc; /* Borrowed. */
    struct msy_rules_input input;
    struct rules_record *records; /* This and the arrays below are owned. */
    struct rules_device *devices;
    int32_t *under; /* For each invitation key, the first record in its list. */
    uint32_t looks;
    int32_t queue; /* Head of the queue of devices whose records must be evaluated again. */
};

/* The combined result of the decisions about a device. */
struct rules_view {
    bool decided;
    bool revoked;
    uint32_t actions;
    uint32_t level;
    uint32_t levels; /* Bit n is set if the decisions effective from level n were applied. */
};

static uint32_t rules_author(const struct msy_rules *rules, const struct msy_rules_record *record)
{
    return rules->input.chains[record->at.chain].device;
}

static bool rules_ignores(const struct msy_rules *rules, uint32_t record)
{
    return rules->input.ignored != NULL && rules->input.ignored[record];
}

/* ---- Decisions ---- */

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

/* True if a decision applies to the change being evaluated, and is effective from one of the levels
 * in the mask `levels`. */
static bool rules_applies(const struct rules_record *state, uint32_t levels)
{
    return state->applies && (levels >> state->effective_level & 1) != 0;
}

/* Combines the decisions about a device. Only decisions that are effective from a level in the mask
 * `levels` are used. */
static struct rules_view rules_combine(struct msy_rules *rules, uint32_t device, uint32_t levels)
{
    struct rules_view view = {.actions = MSY_ACTIONS_ALL, .levels = levels};
    rules->looks += 1;
    for (int32_t i = rules->devices[device].about; i != MSY_RULES_NONE;
         i = rules->records[i].next_about) {
        const struct msy_rules_record *record = &rules->input.records[i];
        uint32_t kills_count = rules_applies(&rules->records[i], levels) ? record->kills_count : 0;
        for (uint32_t k = 0; k < kills_count; k++) {
            rules->records[record->kills[k]].superseded = rules->looks;
        }
    }
    for (int32_t i = rules->devices[device].about; i != MSY_RULES_NONE;
         i = rules->records[i].next_about) {
        const struct msy_rules_record *record = &rules->input.records[i];
        if (rules_applies(&rules->records[i], levels) &&
            rules->records[i].superseded != rules->looks) {
            view.decided = true;
            view.revoked = view.revoked || record->revokes;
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

/* Computes a device's level and the combined decisions about it at the change `at`.
 * docs/internals/format.md calls these level(d, q, below) and decided(d, q, below). */
static struct rules_view rules_evaluate(struct msy_rules *rules, uint32_t device,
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
    for (uint32_t level = 0; level < below; level++) {
        /* A decision applies only if its author outranks the device. Here, view.level is the
         * device's level according to the higher-ranking decisions. */
        if ((rules->devices[device].forces >> level & 1) != 0 && view.level > level) {
            levels |= 1u << level;
            view = rules_combine(rules, device, levels);
        }
    }
    return view;
}

/* Finds the effective decisions, starting with the authors at level 0. The decisions made at each
 * level determine which devices hold the lower ranks. */
static void rules_find_effective(struct msy_rules *rules)
{
    for (uint32_t level = 0; level < MSY_RULES_LEVELS; level++) {
        for (uint32_t i = 0; i < rules->input.records_count; i++) {
            const struct msy_rules_record *record = &rules->input.records[i];
            struct rules_record *state = &rules->records[i];
            if (record->type != MSY_RULES_DECISION ||
                state->effective_level != RULES_NOT_EFFECTIVE || record->level <= level ||
                rules_ignores(rules, i) ||
                rules_evaluate(rules, rules_author(rules, record), &record->at, level).level !=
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

/* ---- Admission ---- */

struct msy_rules_answer msy_rules_may(struct msy_rules *rules, uint32_t device,
                                      const struct msy_rules_position *at)
{
    struct rules_view view = rules_evaluate(rules, device, at, MSY_RULES_LEVELS);
    struct msy_rules_answer answer = {.level = view.level};
    if (view.revoked) {
        return answer;
    }
    if (view.decided) {
        answer.member = true;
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

static void rules_enqueue(struct msy_rules *rules, uint32_t device)
{
    struct rules_device *state = &rules->devices[device];
    if (!state->queued) {
        state->queued = true;
        state->next = rules->queue;
        rules->queue = (int32_t)device;
    }
}

/* Admits a device through the record `by`. `under` is the invitation used, or MSY_RULES_NONE. The
 * device is queued again only if it gains membership or one of the five permissions, so the work
 * queue eventually empties. */
static void rules_admit(struct msy_rules *rules, uint32_t device, uint32_t actions, uint32_t by,
                        int32_t under)
{
    struct rules_device *state = &rules->devices[device];
    if (!state->admitted) {
        state->admitted_by = (int32_t)by;
        state->under = under;
    }
    if (!state->admitted || (state->actions | actions) != state->actions) {
        state->admitted = true;
        state->actions |= actions;
        rules_enqueue(rules, device);
    }
}

/*
 * Returns the effective expiry time of an invitation. The issuer withdraws an invitation by writing
 * an earlier expiry time, and can choose any time. That would remove every device that joined after
 * the chosen time, so the earlier time is used only if the issuer is an administrator. A withdrawal
 * by any other issuer prevents new joins but removes nobody.
 */
static uint64_t rules_expiry(struct msy_rules *rules, const struct msy_rules_record *invitation)
{
    const uint32_t author = rules_author(rules, invitation);
    uint64_t end_ms = invitation->time_ms != 0 ? invitation->time_ms : UINT64_MAX;
    for (int32_t i = rules->under[invitation->subject]; i != MSY_RULES_NONE;
         i = rules->records[i].next_under) {
        const struct msy_rules_record *other = &rules->input.records[i];
        if (other->type == MSY_RULES_INVITATION && other->time_ms != 0 && other->time_ms < end_ms &&
            rules_author(rules, other) == author &&
            rules_evaluate(rules, author, &other->at, MSY_RULES_LEVELS).level < MSY_RULES_LEVELS) {
            end_ms = other->time_ms;
        }
    }
    return end_ms;
}

/* Admits the devices that joined with an invitation. `opens` is false if the issuer has lost the
 * invite permission. In that case, a device is admitted only if an administrator had seen its
 * member record when making a decision about the device. */
static void rules_invitation(struct msy_rules *rules, uint32_t number, uint32_t actions, bool opens)
{
    const struct msy_rules_record *invitation = &rules->input.records[number];
    const uint64_t end_ms = rules_expiry(rules, invitation);
    rules->records[number].admits = opens;
    for (int32_t i = rules->under[invitation->subject]; i != MSY_RULES_NONE && !invitation->limited;
         i = rules->records[i].next_under) {
        const struct msy_rules_record *member = &rules->input.records[i];
        if (member->type == MSY_RULES_MEMBER && !rules->records[i].barred &&
            (opens || rules->records[i].seen) && member->time_ms <= end_ms) {
            rules_admit(rules, rules_author(rules, member), actions & invitation->actions,
                        (uint32_t)i, (int32_t)number);
        }
    }
}

/* Applies the admissions and invitations that `device` has written. */
static void rules_records_by(struct msy_rules *rules, uint32_t device)
{
    const struct msy_rules_answer now = msy_rules_may(rules, device, NULL);
    for (int32_t i = rules->devices[device].by; i != MSY_RULES_NONE;
         i = rules->records[i].next_by) {
        const struct msy_rules_record *record = &rules->input.records[i];
        bool admits = record->type == MSY_RULES_DECISION &&
                      rules->records[i].effective_level == RULES_NOT_EFFECTIVE &&
                      !record->revokes && record->level == MSY_RULES_LEVEL_OTHERS &&
                      record->from_count == 0;
        if (!admits && record->type != MSY_RULES_INVITATION) {
            continue;
        }
        const struct msy_rules_answer there = msy_rules_may(rules, device, &record->at);
        if (!there.member || (!record->own && (there.actions & MSY_ACTION_INVITE) == 0)) {
            continue;
        }
        if (admits) {
            rules_admit(rules, record->subject, record->actions & there.actions, (uint32_t)i,
                        MSY_RULES_NONE);
        } else {
            rules_invitation(rules, (uint32_t)i, there.actions,
                             now.member && (record->own || (now.actions & MSY_ACTION_INVITE) != 0));
        }
    }
}

static void rules_admissions(struct msy_rules *rules)
{
    for (uint32_t i = 0; i < rules->input.records_count; i++) {
        const struct msy_rules_record *record = &rules->input.records[i];
        if (record->type == MSY_RULES_MEMBER) {
            const uint32_t device = rules_author(rules, record);
            const struct rules_view there =
                rules_evaluate(rules, device, &record->at, MSY_RULES_LEVELS);
            rules->records[i].barred = there.revoked;
            rules->records[i].seen =
                !there.decided && rules_evaluate(rules, device, NULL, MSY_RULES_LEVELS).decided;
        }
    }
    for (uint32_t i = 0; i < rules->input.devices_count; i++) {
        rules_enqueue(rules, i);
    }
    while (rules->queue != MSY_RULES_NONE) {
        uint32_t device = (uint32_t)rules->queue;
        rules->queue = rules->devices[device].next;
        rules->devices[device].queued = false;
        rules_records_by(rules, device);
    }
}

struct msy_rules_why msy_rules_why(struct msy_rules *rules, uint32_t device)
{
    struct msy_rules_why why = {MSY_RULES_NONE, MSY_RULES_NONE, MSY_RULES_NONE};
    const struct rules_view view = rules_evaluate(rules, device, NULL, MSY_RULES_LEVELS);
    for (int32_t i = rules->devices[device].about; i != MSY_RULES_NONE && view.decided;
         i = rules->records[i].next_about) {
        bool counts = rules_applies(&rules->records[i], view.levels) &&
                      rules->records[i].superseded != rules->looks &&
                      rules->input.records[i].revokes == view.revoked;
        why.decided =
            counts && (why.decided == MSY_RULES_NONE || i < why.decided) ? i : why.decided;
    }
    if (!view.decided && rules->devices[device].admitted) {
        why.admitted_by = rules->devices[device].admitted_by;
        why.invitation = rules->devices[device].under;
    }
    return why;
}

bool msy_rules_admits(const struct msy_rules *rules, uint32_t invitation)
{
    return rules->records[invitation].admits;
}

uint32_t msy_rules_effective_level(const struct msy_rules *rules, uint32_t record)
{
    return rules->records[record].effective_level;
}

struct msy_rules_answer msy_rules_joined(const struct msy_rules *rules, uint32_t device)
{
    return (struct msy_rules_answer){.member = rules->devices[device].admitted,
                                     .actions = rules->devices[device].actions,
                                     .level = MSY_RULES_LEVEL_OTHERS};
}

/* ---- Construction ---- */

static bool rules_position_valid(const struct msy_rules_input *input,
                                 const struct msy_rules_position *place)
{
    return place->chain < input->chains_count;
}

static bool rules_record_valid(const struct msy_rules_input *input,
                               const struct msy_rules_record *record)
{
    bool good = rules_position_valid(input, &record->at) &&
                record->subject <
                    (record->type == MSY_RULES_DECISION ? input->devices_count : input->keys_count);
    for (uint32_t i = 0; i < record->from_count && good; i++) {
        good = rules_position_valid(input, &record->from[i]);
    }
    for (uint32_t i = 0; i < record->kills_count && good; i++) {
        good = record->kills[i] < input->records_count;
    }
    return good;
}

static bool rules_input_valid(const struct msy_rules_input *input)
{
    bool good = input->founder < input->devices_count && input->records_count <= INT32_MAX &&
                input->devices_count <= INT32_MAX && input->recovery >= MSY_RULES_NONE &&
                input->recovery < (int32_t)input->devices_count;
    for (uint32_t i = 0; i < input->chains_count && good; i++) {
        const struct msy_rules_chain *chain = &input->chains[i];
        good = chain->device < input->devices_count && chain->before >= MSY_RULES_NONE &&
               chain->before < (int32_t)i &&
               (chain->before == MSY_RULES_NONE ||
                input->chains[chain->before].device == chain->device);
    }
    for (uint32_t i = 0; i < input->records_count && good; i++) {
        good = rules_record_valid(input, &input->records[i]);
    }
    return good;
}

static void rules_link(struct msy_rules *rules)
{
    rules->queue = MSY_RULES_NONE;
    for (uint32_t i = 0; i < rules->input.devices_count; i++) {
        rules->devices[i] = (struct rules_device){.about = MSY_RULES_NONE, .by = MSY_RULES_NONE};
    }
    for (uint32_t i = 0; i < rules->input.keys_count; i++) {
        rules->under[i] = MSY_RULES_NONE;
    }
    for (uint32_t i = 0; i < rules->input.records_count; i++) {
        const struct msy_rules_record *record = &rules->input.records[i];
        struct rules_device *author = &rules->devices[rules_author(rules, record)];
        rules->records[i] =
            (struct rules_record){.effective_level = RULES_NOT_EFFECTIVE, .next_by = author->by};
        if (rules_ignores(rules, i)) {
            continue;
        }
        author->by = (int32_t)i;
        if (record->type != MSY_RULES_DECISION) {
            rules->records[i].next_under = rules->under[record->subject];
            rules->under[record->subject] = (int32_t)i;
        }
    }
}

meshsync_status msy_rules_new(struct msy_alloc *alloc, const struct msy_rules_input *input,
                              struct msy_rules **out)
{
    *out = NULL;
    if (!rules_input_valid(input)) {
        return MESHSYNC_E_INVALID;
    }
    struct msy_rules *rules = msy_new(alloc, sizeof *rules);
    if (rules == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *rules = (struct msy_rules){.alloc = alloc, .input = *input};
    rules->records = msy_new_array(alloc, input->records_count + 1u, sizeof *rules->records);
    rules->devices = msy_new_array(alloc, input->devices_count, sizeof *rules->devices);
    rules->under = msy_new_array(alloc, input->keys_count + 1u, sizeof *rules->under);
    if (rules->records == NULL || rules->devices == NULL || rules->under == NULL) {
        msy_rules_free(rules);
        return MESHSYNC_E_NO_MEMORY;
    }
    rules_link(rules);
    rules_find_effective(rules);
    rules_admissions(rules);
    *out = rules;
    return MESHSYNC_OK;
}

void msy_rules_free(struct msy_rules *rules)
{
    if (rules != NULL) {
        const struct msy_rules_input *input = &rules->input;
        msy_free(rules->alloc, rules->records,
                 (input->records_count + 1u) * sizeof *rules->records);
        msy_free(rules->alloc, rules->devices, input->devices_count * sizeof *rules->devices);
        msy_free(rules->alloc, rules->under, (input->keys_count + 1u) * sizeof *rules->under);
        msy_free(rules->alloc, rules, sizeof *rules);
    }
}
