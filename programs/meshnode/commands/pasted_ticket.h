/* SPDX-License-Identifier: Apache-2.0 */
/* Accepts tickets as users paste them: quoted, wrapped, or inside the output of --json. */
#ifndef MESHNODE_COMMANDS_PASTED_TICKET_H
#define MESHNODE_COMMANDS_PASTED_TICKET_H

#include "cli.h"

/* Maximum size of the standard input that contains a ticket. The limit leaves room for multi-byte
 * encodings and surrounding text. */
enum { PASTED_TICKET_BYTES_MAX = 4 * MESHSYNC_TICKET_TEXT_BYTES_MAX };

/* Takes the first word, or joins all words if `is_wrapped`. Returns a string that the caller frees,
 * or NULL if out of memory. */
char *pasted_ticket(const char *text, bool is_wrapped);
/* True for a valid ticket that names neither a node nor a relay. */
bool pasted_ticket_lacks_address(const char *text);
/* Like meshsync_space_join() and meshsync_space_relay_add(), but these try both forms. */
meshsync_status space_join_pasted(meshsync_node *node, const char *text, const char *name,
                                  meshsync_space **space, meshsync_error *error);
meshsync_status space_relay_add_pasted(meshsync_space *space, const char *text, const char *label,
                                       meshsync_error *error);

#endif
