/* SPDX-License-Identifier: Apache-2.0 */
/* Tickets with which the owner of a removed device could join again. */
#ifndef MESHNODE_COMMANDS_OPEN_TICKETS_H
#define MESHNODE_COMMANDS_OPEN_TICKETS_H

#include <jansson.h>

#include "cli.h"

/* The devices that a command removes. */
struct removed_devices {
    meshsync_access *items; /* Owned. */
    size_t count;
};

bool removed_has(const struct removed_devices *removed, const uint8_t *device);
/* Warns about each ticket that stays open. With --withdraw-tickets it withdraws those that this
 * device made, or with --dry-run lists them. name: of the space. */
int open_tickets_report(struct cli_context *ctx, meshsync_space *space, const char *name,
                        const struct removed_devices *removed);
/* commands_invite.c: a line of `space invite --list`. NULL: no memory. */
json_t *invite_json(const meshsync_invite *invite);

#endif
