/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the two passes of the permission rules and answers queries on the result. The first pass
 * applies revocations and grants (rules_revocation.c). The second pass applies invitations
 * (rules_invitation.c). */
#include "access/rules.h"

#include "access/rules_invitation.h"
#include "access/rules_revocation.h"

/* ---- Queries ---- */

struct msy_rules_answer msy_rules_may(struct msy_rules *rules, uint32_t device,
                                      const struct msy_rules_position *at)
{
    return msy_rules_rights(rules, device, at);
}

struct msy_rules_why msy_rules_why(struct msy_rules *rules, uint32_t device)
{
    struct msy_rules_why why = {MSY_RULES_NONE, MSY_RULES_NONE, MSY_RULES_NONE};
    const struct rules_view view = msy_rules_evaluate(rules, device, NULL, MSY_RULES_LEVELS);
    for (int32_t i = rules->devices[device].about; i != MSY_RULES_NONE && view.decided;
         i = rules->records[i].next_about) {
        bool counts = rules_applies(&rules->records[i], view.levels) &&
                      rules->records[i].superseded != rules->looks &&
                      rules_revokes(rules, &rules->input.records[i]) == view.revoked;
        why.decided =
            counts && (why.decided == MSY_RULES_NONE || i < why.decided) ? i : why.decided;
    }
    return view.decided ? why : msy_rules_admission(rules, device);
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

/* Sets up the devices, keys and records that the input has in addition to `known`. */
static void rules_link(struct msy_rules *rules, const struct msy_rules_input *known)
{
    rules->queue = MSY_RULES_NONE;
    for (uint32_t i = known->devices_count; i < rules->input.devices_count; i++) {
        rules->devices[i] = (struct rules_device){.about = MSY_RULES_NONE, .by = MSY_RULES_NONE};
    }
    for (uint32_t i = known->keys_count; i < rules->input.keys_count; i++) {
        rules->under[i] = MSY_RULES_NONE;
    }
    for (uint32_t i = known->records_count; i < rules->input.records_count; i++) {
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
    *rules = (struct msy_rules){.alloc = alloc,
                                .input = *input,
                                .records_cap = input->records_count + input->spare + 1,
                                .devices_cap = input->devices_count + input->spare,
                                .under_cap = input->keys_count + input->spare + 1};
    rules->records = msy_new_array(alloc, rules->records_cap, sizeof *rules->records);
    rules->devices = msy_new_array(alloc, rules->devices_cap, sizeof *rules->devices);
    rules->under = msy_new_array(alloc, rules->under_cap, sizeof *rules->under);
    if (rules->records == NULL || rules->devices == NULL || rules->under == NULL) {
        msy_rules_free(rules);
        return MESHSYNC_E_NO_MEMORY;
    }
    rules_link(rules, &(struct msy_rules_input){.records_count = 0});
    msy_rules_find_effective(rules, 0);
    msy_rules_admissions(rules);
    *out = rules;
    return MESHSYNC_OK;
}

bool msy_rules_extend(struct msy_rules *rules, const struct msy_rules_input *input)
{
    const struct msy_rules_input known = rules->input;
    if (input->records_count > rules->records_cap || input->devices_count > rules->devices_cap ||
        input->keys_count > rules->under_cap) {
        return false;
    }
    rules->input = *input;
    rules_link(rules, &known);
    msy_rules_find_effective(rules, known.records_count);
    return msy_rules_admit_last(rules);
}

void msy_rules_free(struct msy_rules *rules)
{
    if (rules != NULL) {
        msy_free(rules->alloc, rules->records, rules->records_cap * sizeof *rules->records);
        msy_free(rules->alloc, rules->devices, rules->devices_cap * sizeof *rules->devices);
        msy_free(rules->alloc, rules->under, rules->under_cap * sizeof *rules->under);
        msy_free(rules->alloc, rules, sizeof *rules);
    }
}
