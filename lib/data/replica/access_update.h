/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Updates the exclusion marks of a version 2 space (log/excluded.h) at the end of each batch. The
 * marks say which changes are unauthorized, and must agree with the space's permission snapshot
 * (access/permissions_snapshot.h).
 *
 * Only two kinds of changes need to be evaluated: changes after the cutoff of a new access
 * decision, and new changes from devices with restricted permissions.
 */
#ifndef MSY_REPLICA_ACCESS_UPDATE_H
#define MSY_REPLICA_ACCESS_UPDATE_H

#include "replica/access_scan.h"

/* Loads the permission snapshot of each version 2 space that has none yet. Call before a batch. */
meshsync_status msy_authz_begin(struct msy_replica *replica);
/* Gets the current permissions of `device`, including the effects of the batch so far. */
meshsync_status msy_authz_now(struct msy_replica *replica, struct msy_space_state *space,
                              const uint8_t device[32], struct msy_access *access);
/* Makes msy_track_latest_perms() include the batch so far, and flushes the leaves. */
meshsync_status msy_authz_refresh(struct msy_replica *replica, struct msy_space_state *space);
/* Authorizes the excluded changes that a held snapshot seals. A sealed change is authorized
 * forever, but an access decision in it has only the force that the rules give it. */
meshsync_status msy_authz_seal(struct msy_replica *replica, struct msy_space_state *space);
/* Raises the alarm "DEVICE joined SPACE ", followed by the text `how`. */
meshsync_status msy_authz_alarm_guest(struct msy_replica *replica, struct msy_space_state *space,
                                      const uint8_t device[32], const char *how);
/* Updates the stored list of excluded (unauthorized) changes. Call after a batch, before the final
 * flush of its leaves. */
meshsync_status msy_authz_end(struct msy_replica *replica);
/* Does the same for one space, which may be a hidden copy. */
meshsync_status msy_authz_update(struct msy_replica *replica, struct msy_space_state *space);
/* The two halves of msy_authz_update(). The first only fills in scan->marks. Call it again with a
 * new budget after E_BUSY. */
meshsync_status msy_authz_scan(struct msy_access_scan *scan);
meshsync_status msy_authz_finish(struct msy_access_scan *scan);
void msy_authz_fini(struct msy_replica *replica, struct msy_space_state *space);
/* Discards the permission state of a space. Call if the ticket said that the space is version 2,
 * but the space turns out to be version 1. */
meshsync_status msy_authz_drop(struct msy_replica *replica, struct msy_space_state *space);

#endif
