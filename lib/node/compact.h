/* SPDX-License-Identifier: Apache-2.0 */
/* Forgetting old changes: when the application asks, and by itself. */
#ifndef MSY_NODE_COMPACT_H
#define MSY_NODE_COMPACT_H

#include <meshsync/compact.h>

#include "node/common.h"

/* options and report are whole. Blocks. Failures have words; what was forgotten before one stays
 * so. */
meshsync_status msy_compact_space(meshsync_space *space, const meshsync_compact_options *options,
                                  meshsync_compact_report *report, meshsync_error *error);

/* What erasing shares with it. E_UNSUPPORTED, with words: the space keeps all history. judge: NULL,
 * or gets one that the caller frees; it stays NULL in version 1. */
meshsync_status msy_compact_allowed(meshsync_space *space, struct msy_store_txn *txn,
                                    struct msy_judge **judge, meshsync_error *error);
/* One event for the writer, and its answer. */
meshsync_status msy_compact_step(meshsync_node *node, const struct msy_replica_event *event,
                                 struct msy_answer *answer, meshsync_error *error);
/* Rests while answers of administrators can come. False: that was long enough, or in vain. */
bool msy_compact_rest(meshsync_node *node, uint32_t *waited_ms);

/* The node is started: so is the thread that keeps only so much history as the option history_ms
 * and the policies say, if one of them limits it. */
meshsync_status msy_compact_start(meshsync_node *node, meshsync_error *error);
/* Control records of a space have changed: a policy may need that thread now. */
void msy_compact_look(meshsync_node *node, uint32_t space);
/* Waits until the thread has ended, after msy_news_close() and the end of the writer. */
void msy_compact_join(meshsync_node *node);

#endif
