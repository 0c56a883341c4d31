/* SPDX-License-Identifier: Apache-2.0 */
/* What a batch leaves to be judged at its end (replica/standing.h), noted where it happens. */
#ifndef MSY_REPLICA_JUDGING_H
#define MSY_REPLICA_JUDGING_H

#include "replica/machine.h"

/* An op of a control record is applied: it may be one that the judge is made of. */
void msy_judging_touch(struct msy_space_state *space, meshsync_bytes path);
/* A fork was found: changes have other names than those that the judge knows. */
void msy_judging_forked(struct msy_space_state *space);
/* A change was applied that a device signed. */
meshsync_status msy_judging_note(struct msy_replica *replica, struct msy_space_state *space,
                                 const uint8_t device[32], uint64_t lsn);
/* Does a control record count whoever wrote it? */
bool msy_judging_exempts(meshsync_bytes path);
/* Do all changes of whoever may do that count? */
bool msy_judging_frees(struct msy_fold_answer answer);

#endif
