/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the tickets that a revocation has withdrawn, or would withdraw. */
#ifndef MESHNODE_COMMANDS_OPEN_TICKETS_H
#define MESHNODE_COMMANDS_OPEN_TICKETS_H

#include "cli.h"

/* The devices that a command revokes. */
struct removed_devices {
    meshsync_access *items; /* Owned. */
    size_t count;
};

struct open_ticket {
    meshsync_invite invite;
    bool would_close; /* Set in a dry run. */
};

struct open_tickets {
    struct open_ticket *items; /* Owned. */
    size_t count;
};

/* Returns the flags of enum meshsync_revoke that the command's options select. */
uint64_t decision_flags(const struct cli_context *ctx);
bool removed_has(const struct removed_devices *removed, const uint8_t *device);
int open_tickets_list(struct cli_context *ctx, meshsync_space *space, struct open_tickets *tickets);
/* Marks the tickets that revoking the device would withdraw. */
int open_tickets_preview(struct cli_context *ctx, meshsync_space *space, const uint8_t *device,
                         struct open_tickets *tickets);
/* Names the tickets of `before` that are no longer open, or that a dry run has marked. */
int open_tickets_report(struct cli_context *ctx, meshsync_space *space,
                        const struct open_tickets *before, const struct removed_devices *removed);

#endif
