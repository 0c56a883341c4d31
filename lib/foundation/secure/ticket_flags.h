/* SPDX-License-Identifier: Apache-2.0 */
/* Hints in msy_ticket.uses_max, a field that earlier releases ignore. */
#ifndef MSY_SECURE_TICKET_FLAGS_H
#define MSY_SECURE_TICKET_FLAGS_H

/* The space holds a pushed path, so 'meshnode clone' pulls a version. */
#define MSY_TICKET_PUSHED 0x80000000u
/* The share is a folder, so 'meshnode clone' can refuse an occupied path before it joins. */
#define MSY_TICKET_FOLDER 0x40000000u
/* The ticket's name is also the default path of a clone. */
#define MSY_TICKET_NAMES_PATH 0x20000000u

#endif
