/* SPDX-License-Identifier: Apache-2.0 */
/* How an open node calls lib/routes/courier, which lies above it. */
#ifndef MSY_NODE_COURIER_HOOKS_H
#define MSY_NODE_COURIER_HOOKS_H

#include <meshsync/space_relay.h>
#include <meshsync/sync.h>

#include "ipc/protocol.h"

/* The part that relays play in a sync round. */
struct msy_relay_round {
    uint32_t relays;             /* Number of spaces that have one. */
    uint32_t busy;               /* Number of those whose exchange has not ended. */
    meshsync_sync_report report; /* `peers` counts the relays that answered. */
    meshsync_error error;        /* One of the failures, if there are any. */
};

struct msy_courier_hooks {
    /* Reports the effects of a batch or, with NULL, any other news. Never blocks. */
    void (*changed)(meshsync_node *node, const struct msy_replica_effects *effects);
    /* Begins an exchange with each relay, of up to about `bytes_max` in each direction in all. */
    void (*round_begin)(meshsync_node *node, uint64_t bytes_max);
    /* Describes those exchanges. If `ends` is set, also cancels the unfinished ones. */
    void (*round_get)(meshsync_node *node, bool ends, struct msy_relay_round *round);
    /* Like meshsync_space_relay_get(), but counts no files and therefore never waits. */
    meshsync_status (*describe)(meshsync_space *space, meshsync_space_relay *relay);
    /* Executes a client's MSY_SHARE_SPACE_RELAY request. */
    meshsync_status (*request)(meshsync_space *space, const struct msy_share_message *message,
                               struct msy_buf *reply, meshsync_error *error);
    /* Applies what waits in the space's mailbox, and sends nothing. It blocks for some seconds at
     * most. Returns E_END if the space has no mailbox. */
    meshsync_status (*fetch)(meshsync_space *space, meshsync_error *error);
    /* meshsync_space_relay_wait(). */
    meshsync_status (*wait)(meshsync_space *space, uint64_t timeout_ms, meshsync_error *error);
    /* Names the space's mailbox in a ticket, if it has one. */
    meshsync_status (*invite)(meshsync_space *space, struct msy_ticket *ticket,
                              meshsync_error *error);
};
extern const struct msy_courier_hooks msy_courier_hooks;

#endif
