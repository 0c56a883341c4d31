/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which invitations are valid in a version 2 space, and which devices they admit. An
 * admitted device can admit others, so the evaluation repeats until nothing changes. */
#include "access/rules_invitation.h"

#include "access/membership.h"
#include "access/rules_revocation.h"

static void rules_enqueue(struct msy_rules *rules, uint32_t device)
{
    struct rules_device *state = &rules->devices[device];
    if (!state->queued) {
        state->queued = true;
        state->next = rules->queue;
        rules->queue = (int32_t)device;
    }
}

/* Marks a device as admitted. `by` is the admitting record, and `under` is the invitation used, or
 * MSY_RULES_NONE. The device is queued again only if it gains membership or one of the five
 * permissions, so the work queue eventually empties. */
static void rules_admit(struct msy_rules *rules, uint32_t device, uint32_t actions, uint32_t by,
                        int32_t under)
{
    struct rules_device *state = &rules->devices[device];
    if (rules->input.needs_label) {
        return; /* Only an administrator can grant the label. */
    }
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
 * an earlier expiry time of its own choice. Applying that time removes every device that joined
 * after it, so it is applied only if the issuer is an administrator. A withdrawal by any other
 * issuer prevents new joins but removes nobody.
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
            msy_rules_evaluate(rules, author, &other->at, MSY_RULES_LEVELS).level <
                MSY_RULES_LEVELS) {
            end_ms = other->time_ms;
        }
    }
    return end_ms;
}

/* Admits the devices that joined with an invitation. `opens` is false if the issuer has lost the
 * invite permission. In that case, a device is admitted only if an administrator saw it join and
 * then made a decision about it. */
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

static bool rules_is_admission(const struct msy_rules *rules, uint32_t number)
{
    const struct msy_rules_record *record = &rules->input.records[number];
    return record->type == MSY_RULES_DECISION &&
           rules->records[number].effective_level == RULES_NOT_EFFECTIVE && !record->revokes &&
           record->level == MSY_RULES_LEVEL_OTHERS && record->from_count == 0;
}

/* Applies a record if it is an admission or an invitation. `now` is about its author. */
static void rules_apply(struct msy_rules *rules, uint32_t number, struct msy_rules_answer now)
{
    const struct msy_rules_record *record = &rules->input.records[number];
    const bool admits = rules_is_admission(rules, number);
    if (!admits && record->type != MSY_RULES_INVITATION) {
        return;
    }
    const struct msy_rules_answer there =
        msy_rules_rights(rules, rules_author(rules, record), &record->at);
    if (!there.member || (!record->own && (there.actions & MSY_ACTION_INVITE) == 0)) {
        return;
    }
    if (admits) {
        rules_admit(rules, record->subject, record->actions & there.actions, number,
                    MSY_RULES_NONE);
    } else {
        rules_invitation(rules, number, there.actions,
                         now.member && (record->own || (now.actions & MSY_ACTION_INVITE) != 0));
    }
}

/* Applies the records of each queued device. */
static void rules_drain(struct msy_rules *rules)
{
    while (rules->queue != MSY_RULES_NONE) {
        const uint32_t device = (uint32_t)rules->queue;
        rules->queue = rules->devices[device].next;
        rules->devices[device].queued = false;
        const struct msy_rules_answer now = msy_rules_rights(rules, device, NULL);
        for (int32_t i = rules->devices[device].by; i != MSY_RULES_NONE;
             i = rules->records[i].next_by) {
            rules_apply(rules, (uint32_t)i, now);
        }
    }
}

/* Relates a member record to the decisions about its device. */
static void rules_member(struct msy_rules *rules, uint32_t number)
{
    const struct msy_rules_record *record = &rules->input.records[number];
    const uint32_t device = rules_author(rules, record);
    const struct rules_view there =
        msy_rules_evaluate(rules, device, &record->at, MSY_RULES_LEVELS);
    rules->records[number].barred = there.revoked;
    rules->records[number].seen =
        !there.decided && msy_rules_evaluate(rules, device, NULL, MSY_RULES_LEVELS).decided;
}

void msy_rules_admissions(struct msy_rules *rules)
{
    for (uint32_t i = 0; i < rules->input.records_count; i++) {
        if (rules->input.records[i].type == MSY_RULES_MEMBER) {
            rules_member(rules, i);
        }
    }
    for (uint32_t i = 0; i < rules->input.devices_count; i++) {
        rules_enqueue(rules, i);
    }
    rules_drain(rules);
}

/* Returns the only invitation with the key of a member record, or else MSY_RULES_NONE. */
static int32_t rules_sole_invitation(const struct msy_rules *rules, int32_t member)
{
    int32_t found = MSY_RULES_NONE;
    uint32_t count = 0;
    for (int32_t i = rules->under[rules->input.records[member].subject]; i != MSY_RULES_NONE;
         i = rules->records[i].next_under) {
        if (rules->input.records[i].type == MSY_RULES_INVITATION) {
            found = i;
            count += 1;
        }
    }
    return count == 1 ? found : MSY_RULES_NONE;
}

/* Updates the member records of a device after a decision. True if they admit it as before. */
static bool rules_joins_hold(struct msy_rules *rules, uint32_t device)
{
    bool hold = true;
    for (int32_t i = rules->devices[device].by; i != MSY_RULES_NONE && hold;
         i = rules->records[i].next_by) {
        const struct rules_record before = rules->records[i];
        rules_member(rules, (uint32_t)i);
        hold = rules->records[i].barred == before.barred;
        if (hold && rules->records[i].seen != before.seen) {
            const int32_t invitation = rules_sole_invitation(rules, i);
            hold = invitation != MSY_RULES_NONE && rules->records[invitation].admits;
        }
    }
    return hold;
}

/* If several records admit a device, the reported one depends on the order of a full evaluation. */
bool msy_rules_admit_last(struct msy_rules *rules)
{
    const uint32_t last = rules->input.records_count - 1;
    const struct msy_rules_record *record = &rules->input.records[last];
    const int32_t admitting = record->type == MSY_RULES_MEMBER
                                  ? rules_sole_invitation(rules, (int32_t)last)
                                  : (int32_t)last;
    if (admitting == MSY_RULES_NONE ||
        (record->type == MSY_RULES_DECISION && !rules_joins_hold(rules, record->subject)) ||
        (rules_is_admission(rules, last) && rules->devices[record->subject].admitted)) {
        return false;
    }
    const uint32_t author = rules_author(rules, &rules->input.records[admitting]);
    rules_apply(rules, (uint32_t)admitting, msy_rules_rights(rules, author, NULL));
    rules_drain(rules);
    return true;
}

struct msy_rules_why msy_rules_admission(const struct msy_rules *rules, uint32_t device)
{
    const struct rules_device *state = &rules->devices[device];
    return (struct msy_rules_why){MSY_RULES_NONE,
                                  state->admitted ? state->admitted_by : MSY_RULES_NONE,
                                  state->admitted ? state->under : MSY_RULES_NONE};
}
