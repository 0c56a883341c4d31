/* SPDX-License-Identifier: Apache-2.0 */
/* Compaction, which discards obsolete history on request or in the background. */
#ifndef MSY_NODE_COMPACT_DRIVER_H
#define MSY_NODE_COMPACT_DRIVER_H

#include <meshsync/compact.h>

#include "node/common.h"

/* Compacts a space and blocks until compaction is done. `options` and `report` must have all the
 * fields of this release's structs. On failure, sets `error` and does not roll back the steps
 * already completed. */
meshsync_status msy_compact_space(meshsync_space *space, const meshsync_compact_options *options,
                                  meshsync_compact_report *report, meshsync_error *error);

/* Checks that the space allows compaction and erasure. Returns E_UNSUPPORTED if the space keeps all
 * history. If `perms` is not NULL and the space has version 2, *perms receives a copy of the
 * permissions. The caller must free that copy. */
meshsync_status msy_compact_allowed(meshsync_space *space, struct msy_store_txn *txn,
                                    struct msy_perms **perms, meshsync_error *error);
/* Submits one event to the writer and waits for the result. */
meshsync_status msy_compact_step(meshsync_node *node, const struct msy_replica_event *event,
                                 struct msy_answer *answer, meshsync_error *error);
/* Sleeps briefly to give administrators time to acknowledge a checkpoint, and adds the time slept
 * to *waited_ms. Returns false if the caller should stop waiting: the time is up, no peer is
 * connected, or the node is closing. */
bool msy_compact_wait(meshsync_node *node, uint32_t *waited_ms);

/* Starts the background compaction thread if the history_ms option or a collection's policy limits
 * history. Called when the node starts. */
meshsync_status msy_compact_start(meshsync_node *node, meshsync_error *error);
/* Starts the background compaction thread if a policy of the space now limits history. Called when
 * the space's control records have changed. */
void msy_compact_recheck(meshsync_node *node, uint32_t space);
/* Waits for the background thread to end. Call this after msy_progress_close(), once the writer has
 * ended. */
void msy_compact_join(meshsync_node *node);

#endif
