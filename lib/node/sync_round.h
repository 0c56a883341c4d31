/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a sync round on request. A node on metered links exchanges most changes only during such
 * rounds. Any thread may call this. */
#ifndef MSY_NODE_SYNC_ROUND_H
#define MSY_NODE_SYNC_ROUND_H

#include "node/common.h"

/* Maximum duration of a round: one day. */
enum { MSY_SYNC_ROUND_MS_MAX = 24 * 3600 * 1000 };

/* Runs one sync round and blocks until it ends. A bytes_max of 0 means no limit. */
meshsync_status msy_sync_round_run(meshsync_node *node, uint64_t bytes_max, uint64_t timeout_ms,
                                   meshsync_sync_report *report, meshsync_error *error);

#endif
