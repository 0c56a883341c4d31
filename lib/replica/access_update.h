/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the exclusion marks of a version 2 space (log/excluded.h) consistent with its permission
 * snapshot (access/permissions.h) at the end of each batch.
 *
 * Only changes whose authorization may have changed are evaluated: the changes after the cutoff of
 * a new access decision, and new changes from devices with restricted permissions.
 */
#ifndef MSY_REPLICA_ACCESS_UPDATE_H
#define MSY_REPLICA_ACCESS_UPDATE_H

#include "replica/machine.h"

/* Ensures that each version 2 space has the permission snapshot that matches its exclusion marks.
 * Call before a batch. */
meshsync_status msy_authz_begin(struct msy_replica *replica);
/* Gets the current permissions of `device`, including the effects of the batch so far. */
meshsync_status msy_authz_now(struct msy_replica *replica, struct msy_space_state *space,
                              const uint8_t device[32], struct msy_access *access);
/* Raises the alarm "DEVICE joined SPACE ", followed by the text `how`. */
meshsync_status msy_authz_alarm_guest(struct msy_replica *replica, struct msy_space_state *space,
                                      const uint8_t device[32], const char *how);
/* Updates the exclusion marks. Call after a batch, before the final flush of its leaves. */
meshsync_status msy_authz_end(struct msy_replica *replica);
void msy_authz_fini(struct msy_replica *replica, struct msy_space_state *space);
/* Discards the permission state of a space that has turned out to have version 1. */
meshsync_status msy_authz_drop(struct msy_replica *replica, struct msy_space_state *space);

#endif
