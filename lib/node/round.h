/* SPDX-License-Identifier: Apache-2.0 */
/* Rounds of syncing over metered links, for callers on any thread. */
#ifndef MSY_NODE_ROUND_H
#define MSY_NODE_ROUND_H

#include "node/common.h"

/* Runs one round and blocks until it ends. bytes_max 0: no limit. */
meshsync_status msy_round_run(meshsync_node *node, uint64_t bytes_max, uint64_t timeout_ms,
                              meshsync_sync_report *report, meshsync_error *error);

#endif
