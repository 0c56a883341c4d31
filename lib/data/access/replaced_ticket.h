/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a device that joined again because its unlimited ticket had closed. */
#ifndef MSY_ACCESS_REPLACED_TICKET_H
#define MSY_ACCESS_REPLACED_TICKET_H

#include "access/dependent_members.h"

/* True if the device also has a member record for an unlimited ticket that was withdrawn, or had
 * expired by `now_ms`, besides the record for its latest ticket. */
bool msy_guests_replaced_ticket(const struct msy_perms *perms, const uint8_t device[32],
                                uint64_t now_ms);

#endif
