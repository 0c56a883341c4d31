/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the tickets with which the owner of a revoked device could rejoin. */
#ifndef MESHNODE_COMMANDS_OPEN_TICKETS_H
#define MESHNODE_COMMANDS_OPEN_TICKETS_H

#include <jansson.h>

#include "cli.h"

/* The devices that a command revokes. */
struct removed_devices {
    meshsync_access *items; /* Owned. */
    size_t count;
};

bool removed_has(const struct removed_devices *removed, const uint8_t *device);
/* Warns about each ticket that remains open. With --withdraw-tickets, withdraws the tickets that
 * this device issued instead, or only lists them in a dry run. `name` is the space name. */
int open_tickets_report(struct cli_context *ctx, meshsync_space *space, const char *name,
                        const struct removed_devices *removed);
/* Returns one line of 'space invite --list', or NULL if out of memory. */
json_t *invite_json(const meshsync_invite *invite);

#endif
