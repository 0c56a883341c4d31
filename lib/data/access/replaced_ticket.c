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
