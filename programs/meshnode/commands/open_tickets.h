/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the tickets that are still valid after a revocation. The user of the revoked device could
 * rejoin with one of them. */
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
/* Warns about each ticket that is still valid. With --withdraw-tickets, this device's own tickets
 * are withdrawn instead; a dry run only lists them. `name` is the space name. */
int open_tickets_report(struct cli_context *ctx, meshsync_space *space, const char *name,
                        const struct removed_devices *removed);
/* Returns one line of 'space invite --list', or NULL if out of memory. */
json_t *invite_json(const meshsync_invite *invite);

#endif
