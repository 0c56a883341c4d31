/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the note on why peers refuse this device (access/refusal.h) up to date. */
#ifndef MSY_REPLICA_REFUSAL_H
#define MSY_REPLICA_REFUSAL_H

#include "replica/machine.h"

/* As msy_refusal_own(), within the current batch. */
meshsync_status msy_refusal_now(struct msy_replica *replica, const struct msy_space_state *space,
                                meshsync_refusal *refusal);
/* Handles a REFUSAL event. A report never replaces a signed removal that still holds. */
meshsync_status msy_refusal_reported(struct msy_replica *replica, struct msy_space_state *space,
                                     meshsync_bytes report);
/* replica->change removes this device, its ops match its header, and its causes are missing. Notes
 * the removal if an administrator that outranks this device signed it. */
meshsync_status msy_refusal_shown(struct msy_replica *replica, struct msy_space_state *space,
                                  meshsync_bytes change);

#endif
