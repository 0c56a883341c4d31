/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a device that joined again because its unlimited ticket had closed. */
#ifndef MSY_ACCESS_REPLACED_TICKET_H
#define MSY_ACCESS_REPLACED_TICKET_H

#include "access/dependent_members.h"

/* True if the device also has a member record for an unlimited ticket that was withdrawn, or had
 * expired by `now_ms`, besides the record for its latest ticket. */
bool msy_guests_replaced_ticket(const struct msy_perms *perms, const uint8_t device[32],
                                uint64_t now_ms);

/* Summarizes the member records of a device. */
struct msy_guests_joins {
    uint32_t count;
    uint32_t actions; /* The rights of the latest ticket, or 0 if they are unknown. */
    bool refused;     /* True if the device replaced each earlier ticket before it was admitted. */
};
struct msy_guests_joins msy_guests_joins(const struct msy_perms *perms, const uint8_t device[32]);
/* Returns the most rights that a device may use. The permission rules, which all releases share, add
 * up the tickets of a device until an administrator decides. Until then, this limit keeps a device
 * that joined again to its latest ticket. It never affects which changes are authorized. */
uint32_t msy_guests_limit(struct msy_perms *perms, const uint8_t device[32]);

#endif
