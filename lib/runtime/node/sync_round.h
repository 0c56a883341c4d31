/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a sync round on request. A node on metered links exchanges most changes only during such
 * rounds. Any thread may call this. */
#ifndef MSY_NODE_SYNC_ROUND_H
#define MSY_NODE_SYNC_ROUND_H

#include "node/common.h"

/* Maximum duration of a round: one day. */
enum { MSY_SYNC_ROUND_MS_MAX = 24 * 3600 * 1000 };

/* Who is running a round. */
enum msy_round_owner {
    MSY_ROUND_NOBODY,
    MSY_ROUND_CALLER,
    MSY_ROUND_TIMER,
    MSY_ROUND_YIELDING /* Still the timer, which must end its round for a waiting caller. */
};

/* Runs one sync round and blocks until it ends. A bytes_max of 0 means no limit, and then
 * anything that remains is an E_TIMEOUT with MESHSYNC_REASON_SYNC_INCOMPLETE. */
meshsync_status msy_sync_round_run(meshsync_node *node, uint64_t bytes_max, uint64_t timeout_ms,
                                   meshsync_sync_report *report, meshsync_error *error);
/* The same for a timed round. Returns E_BUSY if it has given way to msy_sync_round_run(). */
meshsync_status msy_sync_round_run_timed(meshsync_node *node, uint64_t timeout_ms,
                                         meshsync_sync_report *report, meshsync_error *error);
/* Gives the dials of a started node some seconds. Returns true once the space has a peer. */
bool msy_sync_round_await_peer(meshsync_space *space);

#endif
