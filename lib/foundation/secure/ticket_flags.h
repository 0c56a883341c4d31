/* SPDX-License-Identifier: Apache-2.0 */
/* Hints in msy_ticket.uses_max, a field that earlier releases ignore. */
#ifndef MSY_SECURE_TICKET_FLAGS_H
#define MSY_SECURE_TICKET_FLAGS_H

/* The space holds a pushed path, so 'meshnode clone' pulls a version. */
#define MSY_TICKET_PUSHED 0x80000000u

#endif
