/* SPDX-License-Identifier: Apache-2.0 */
/* Answers queries on a permission snapshot. */
#include "access/permissions_snapshot.h"

#include "access/permissions_data.h"

struct msy_rules_answer msy_perms_now(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    return found != NULL ? found->now : (struct msy_rules_answer){.level = MSY_RULES_LEVEL_OTHERS};
}

bool msy_perms_upgraded(const struct msy_perms *perms)
{
    return perms->upgraded;
}

const char *msy_perms_label(const struct msy_perms *perms)
{
    return perms->source.label;
}

bool msy_perms_lenient(const struct msy_perms *perms)
{
    return perms->lenient;
}

bool msy_perms_steady(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    return found == NULL || found->steady;
}

bool msy_perms_has_issued(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    return found != NULL && found->has_issued;
}

struct msy_rules_answer msy_perms_at(struct msy_perms *perms, const uint8_t device[32],
                                     const struct msy_actor *chain, uint64_t seq)
{
    uint32_t index = 0;
    struct msy_rules_position place = {.seq = seq};
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->steady || !msy_perms_chain(perms, chain, &place.chain)) {
        return msy_perms_now(perms, device); /* No decision exempts this change, so the current
                                                permissions apply. */
    }
    return msy_rules_may(perms->rules, index, &place);
}

uint64_t msy_perms_cutoff(const struct msy_perms *perms, const uint8_t device[32],
                          const struct msy_actor *chain, uint64_t seq)
{
    uint32_t index = 0;
    uint32_t number = 0;
    uint64_t cut = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->steady || !msy_perms_chain(perms, chain, &number)) {
        return 0;
    }
    for (uint32_t i = 0; i < found->about_count; i++) {
        const struct msy_rules_record *record =
            &perms->records[perms->about[found->about_first + i]];
        for (uint32_t k = 0; k < record->from_count; k++) {
            const struct msy_rules_position *tip = &record->from[k];
            cut = tip->chain == number && tip->seq < seq && tip->seq > cut ? tip->seq : cut;
        }
    }
    /* If a later chain branches off this chain, a cutoff in the later chain covers this chain up to
     * the branch point. */
    for (uint32_t i = 0; i < perms->chains_count; i++) {
        const struct msy_rules_chain *later = &perms->chains[i];
        const bool behind = later->before == (int32_t)number && later->before_seq < seq;
        cut = behind && later->before_seq > cut ? later->before_seq : cut;
    }
    return cut;
}

/* Returns the next access decision about a device that takes effect, or NULL if there is none. The
 * search starts at index *at. */
static const struct msy_records_entry *perms_next_effective(const struct msy_perms *perms,
                                                            const struct perms_device *device,
                                                            uint32_t *at, uint32_t *force)
{
    while (device != NULL && *at < device->about_count) {
        uint32_t record = perms->about[device->about_first + *at];
        *at += 1;
        *force = msy_rules_effective_level(perms->rules, record);
        if (*force < MSY_RULES_LEVELS) {
            return &perms->source.records[record];
        }
    }
    return NULL;
}

bool msy_perms_same(const struct msy_perms *a, const struct msy_perms *b, const uint8_t device[32])
{
    uint32_t index_a = 0;
    uint32_t index_b = 0;
    uint32_t at_a = 0;
    uint32_t at_b = 0;
    uint32_t force_a = 0;
    uint32_t force_b = 0;
    const struct msy_records_entry *next_a = NULL;
    const struct msy_records_entry *next_b = NULL;
    struct msy_rules_answer joined_a = {.member = false};
    struct msy_rules_answer joined_b = {.member = false};
    const struct perms_device *found_a = msy_perms_find(a, device, &index_a);
    const struct perms_device *found_b = msy_perms_find(b, device, &index_b);
    if (found_a != NULL) {
        joined_a = msy_rules_joined(a->rules, index_a);
    }
    if (found_b != NULL) {
        joined_b = msy_rules_joined(b->rules, index_b);
    }
    if (joined_a.member != joined_b.member || joined_a.actions != joined_b.actions) {
        return false;
    }
    do {
        next_a = perms_next_effective(a, found_a, &at_a, &force_a);
        next_b = perms_next_effective(b, found_b, &at_b, &force_b);
        if ((next_a == NULL) != (next_b == NULL) ||
            (next_a != NULL &&
             (force_a != force_b || msy_records_order(&next_a->dot, &next_b->dot) != 0))) {
            return false;
        }
    } while (next_a != NULL);
    return true;
}

const uint8_t *msy_perms_device(const struct msy_perms *perms, uint32_t index)
{
    return index < perms->devices_count ? perms->devices[perms->device_order[index]] : NULL;
}

const uint8_t *msy_perms_next_applicant(const struct msy_perms *perms, uint32_t *index)
{
    while (*index < perms->devices_count) {
        const struct perms_device *device = &perms->answers[perms->device_order[(*index)++]];
        if (device->joined != 0 && (!device->now.member || device->rejoined)) {
            return msy_perms_device(perms, *index - 1);
        }
    }
    return NULL;
}

uint64_t msy_perms_used(const struct msy_perms *perms, const uint8_t invite[32])
{
    const struct perms_ticket *ticket = msy_perms_ticket(perms, invite);
    return ticket != NULL ? ticket->used : 0;
}

bool msy_perms_overuse(const struct msy_perms *perms, const uint8_t device[32],
                       struct msy_perms_overuse *over)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->about_count == 0 || !found->steady) {
        return false;
    }
    const struct msy_records_entry *decision =
        &perms->source.records[perms->about[found->about_first]];
    const struct perms_ticket *ticket = msy_perms_ticket(perms, decision->invite);
    if (ticket == NULL || ticket->uses == 0 || ticket->used <= ticket->uses) {
        return false;
    }
    *over = (struct msy_perms_overuse){
        .admitter = decision->author, .uses = ticket->uses, .used = ticket->used};
    return true;
}

bool msy_perms_admits(const struct msy_perms *perms, const uint8_t device[32],
                      const uint8_t invite[32], uint64_t at_ms)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found != NULL && !found->now.member &&
        msy_rules_why(perms->rules, index).decided != MSY_RULES_NONE) {
        return false; /* An administrator revoked the device. */
    }
    const struct perms_ticket *ticket = msy_perms_ticket(perms, invite);
    if (ticket != NULL && ticket->withdrawn != 0 &&
        perms->source.records[ticket->withdrawn - 1].time_ms == MSY_INVITE_ENDED_MS) {
        return false; /* `open_ms` covers only the issuer's own records. */
    }
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        const struct msy_records_entry *record = &perms->source.records[i];
        if (record->type == MSY_RULES_INVITATION && msy_rules_admits(perms->rules, i) &&
            (record->open_ms == 0 || at_ms <= record->open_ms) &&
            memcmp(record->subject, invite, sizeof record->subject) == 0 &&
            (record->uses == 0 || perms->tickets[perms->records[i].subject].used < record->uses)) {
            return true;
        }
    }
    return false;
}

void msy_perms_why(struct msy_perms *perms, const uint8_t device[32], struct msy_access *access)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    *access = (struct msy_access){.why = MSY_ACCESS_STRANGER, .level = MSY_RULES_LEVEL_OTHERS};
    if (found == NULL) {
        return;
    }
    const struct msy_rules_why why = msy_rules_why(perms->rules, index);
    access->actions = found->now.member ? found->now.actions & msy_guests_limit(perms, device) : 0;
    access->member = found->now.member;
    access->signer = found->now.signer;
    access->read_key = msy_perms_key_grant(perms, found) != 0;
    access->level = found->now.level;
    if (index == perms->recovery) {
        access->why = MSY_ACCESS_RECOVERY;
    } else if (why.decided != MSY_RULES_NONE) {
        access->why = found->now.member ? MSY_ACCESS_DECIDED : MSY_ACCESS_REMOVED;
        access->decision_lsn = perms->source.records[why.decided].lsn;
    } else if (found->now.level == 1) {
        access->why = MSY_ACCESS_FOUNDER;
    } else if (why.invitation != MSY_RULES_NONE) {
        access->why = MSY_ACCESS_INVITED;
        access->member_lsn = perms->source.records[why.admitted_by].lsn;
        access->invite_lsn = perms->source.records[why.invitation].lsn;
    } else if (why.admitted_by != MSY_RULES_NONE) {
        access->why = MSY_ACCESS_ADMITTED;
        access->decision_lsn = perms->source.records[why.admitted_by].lsn;
    }
}

struct msy_guests_joins msy_guests_joins(const struct msy_perms *perms, const uint8_t device[32])
{
    struct msy_guests_joins joins = {.count = 0};
    const struct msy_records_entry *records = perms->source.records;
    const struct msy_records_entry *latest = NULL;
    uint32_t retries = 0, index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->joined == 0) {
        return joins;
    }
    const uint32_t end = found->rejoined ? perms->source.records_count : found->joined;
    for (uint32_t i = found->rejoined ? 0 : end - 1; i < end; i++) {
        if (records[i].type != MSY_RULES_MEMBER || memcmp(records[i].author, device, 32) != 0) {
            continue;
        }
        joins.count += 1;
        retries += records[i].retries ? 1 : 0;
        /* A device that erased the space receives its older record after it wrote the new one. */
        if (latest == NULL || records[i].time_ms > latest->time_ms ||
            (records[i].time_ms == latest->time_ms && records[i].lsn > latest->lsn)) {
            const uint32_t made = perms->tickets[perms->records[i].subject].made;
            latest = &records[i];
            joins.actions = made != 0 ? records[made - 1].actions : latest->stated;
        }
    }
    joins.refused = retries > 0 && retries + 1 == joins.count;
    return joins;
}

uint32_t msy_guests_limit(struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || !found->rejoined || found->now.level < MSY_RULES_LEVELS ||
        perms->input.needs_label || msy_rules_why(perms->rules, index).decided != MSY_RULES_NONE) {
        return MSY_ACTIONS_ALL;
    }
    const uint32_t actions = msy_guests_joins(perms, device).actions;
    return actions != 0 ? actions : MSY_ACTIONS_ALL;
}
