/* SPDX-License-Identifier: Apache-2.0 */
/* Searches a device's earlier member records for a closed ticket. */
#include "access/replaced_ticket.h"

#include "access/permissions_data.h"

bool msy_guests_replaced_ticket(const struct msy_perms *perms, const uint8_t device[32],
                                uint64_t now_ms)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    for (uint32_t i = 0; found != NULL && found->rejoined && i < perms->source.records_count; i++) {
        const struct msy_rules_record *record = &perms->records[i];
        if (record->type != MSY_RULES_MEMBER || msy_perms_author(perms, i) != index ||
            record->subject == perms->records[found->joined - 1].subject) {
            continue;
        }
        const struct perms_ticket *ticket = &perms->tickets[record->subject];
        const uint64_t end_ms = ticket->made != 0 ? perms->records[ticket->made - 1].time_ms : 0;
        if (ticket->uses == 0 && (ticket->withdrawn != 0 || (end_ms != 0 && now_ms > end_ms))) {
            return true;
        }
    }
    return false;
}

struct msy_guests_joins msy_guests_joins(const struct msy_perms *perms, const uint8_t device[32])
{
    struct msy_guests_joins joins = {.count = 0};
    const struct msy_records_entry *records = perms->source.records;
    const struct msy_records_entry *latest = NULL;
    uint32_t retries = 0;
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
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
