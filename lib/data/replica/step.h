/* SPDX-License-Identifier: Apache-2.0 */
/* The two halves of msy_replica_step(), for a host that pipelines its commits. A failure of either
 * half is a failure of the step. */
#ifndef MSY_REPLICA_STEP_H
#define MSY_REPLICA_STEP_H

#include "replica/replica.h"

/* Runs the events without committing. After OK, call msy_replica_finish(). */
meshsync_status msy_replica_prepare(struct msy_replica *replica,
                                    const struct msy_replica_event *events, uint32_t count,
                                    uint64_t now_ms, struct msy_replica_effects *effects);
/* Commits. If `ticket` is not NULL, the commit may be deferred, which sets *ticket. The effects
 * then hold only once msy_store_await() has succeeded; its failure is also one of the next step. */
meshsync_status msy_replica_finish(struct msy_replica *replica, msy_replica_early_fn early,
                                   void *user, uint64_t *ticket);
/* Returns true while WORK events only build a hidden copy (replica/install.h). */
bool msy_replica_is_installing(const struct msy_replica *replica);
/* Returns true if an erasure may have arrived or finished since the last call. */
bool msy_replica_take_erasures(struct msy_replica *replica);

#endif
