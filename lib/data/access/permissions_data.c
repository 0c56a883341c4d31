/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the records and the guests of each ticket in a permission snapshot. */
#include "access/permissions_data.h"

void msy_guests_tally(struct msy_perms *perms)
{
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        const struct msy_rules_record *record = &perms->records[i];
        if (record->type == MSY_RULES_INVITATION) {
            perms->tickets[record->subject].records += 1;
        } else if (record->type == MSY_RULES_MEMBER) {
            struct perms_ticket *ticket = &perms->tickets[record->subject];
            ticket->guests += perms->answers[msy_perms_author(perms, i)].joined == i + 1 ? 1 : 0;
            ticket->joined_ms =
                record->time_ms > ticket->joined_ms ? record->time_ms : ticket->joined_ms;
        }
    }
}
