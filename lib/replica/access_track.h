/* SPDX-License-Identifier: Apache-2.0 */
/* What a batch leaves to be judged at its end (replica/access_update.h), noted where it happens. */
#ifndef MSY_REPLICA_ACCESS_TRACK_H
#define MSY_REPLICA_ACCESS_TRACK_H

#include "replica/machine.h"

/* The newest judge that was made for a space; NULL: none was. */
struct msy_judge *msy_judging_latest(const struct msy_space_state *space);
/* An op of a control record is applied: it may be one that the judge is made of. */
void msy_judging_touch(struct msy_space_state *space, meshsync_bytes path);
/* The founder's record "upgrade" is applied: the space has version 2 from here on. */
meshsync_status msy_judging_upgrade(struct msy_replica *replica, struct msy_space_state *space);
/* A fork was found: changes have other names than those that the judge knows. */
void msy_judging_forked(struct msy_space_state *space);
/* replica->change was applied, which a device signed. */
meshsync_status msy_judging_note(struct msy_replica *replica, struct msy_space_state *space,
                                 const uint8_t device[32], uint64_t lsn);

/* Powers are the actions of a device (enum msy_action), and one more to change policies. */
enum { MSY_POWER_POLICY = MSY_ACTIONS_ALL + 1, MSY_POWERS_ALL = 2 * MSY_POWER_POLICY - 1 };
/* judge: the one that gave the answer; NULL: none did. */
uint32_t msy_judging_powers(const struct msy_judge *judge, struct msy_fold_answer answer);
/* The power that the author of an op needs; 0: the op counts whoever wrote it. Commits and changes
 * of peers are both judged by this. */
uint32_t msy_judging_needs(meshsync_bytes collection, meshsync_bytes path, bool removes);

#endif
