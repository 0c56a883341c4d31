/* SPDX-License-Identifier: Apache-2.0 */
/* Decides for every wait and acknowledgement whether peers keep its files. A wait only polls, so it
 * may run on any thread. The worker asks the peers, and wakes the waits when it has an answer. */
#ifndef MSY_FILES_DELIVERY_H
#define MSY_FILES_DELIVERY_H

#include "files/common.h"

/* Implements the `delivered` hook. Needs no turn. */
meshsync_status msy_deliveries_poll(meshsync_node *node, uint32_t space,
                                    const struct msy_wait *wait);
/* Advances the deliveries that a wait has polled, and lowers *due_ms to the next step's time. */
meshsync_status msy_deliveries_step(struct msy_files_space *own, uint64_t *due_ms);
/* A peer has connected or sent a summary, which may show that it has lost files. */
void msy_deliveries_review(struct msy_files_space *own, bool is_new_peer);
/* Call this before msy_holders_close(). */
void msy_deliveries_close(struct msy_files_space *own);

#endif
