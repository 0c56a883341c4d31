/* SPDX-License-Identifier: Apache-2.0 */
/* Maintains the stored record of why peers refuse this device (access/refusal_reasons.h). */
#ifndef MSY_REPLICA_REFUSAL_NOTE_H
#define MSY_REPLICA_REFUSAL_NOTE_H

#include "replica/machine.h"

/* Like msy_refusal_own(), but uses the transaction of the current batch. */
meshsync_status msy_refusal_now(struct msy_replica *replica, const struct msy_space_state *space,
                                meshsync_refusal *refusal);
/* Handles a REFUSAL event. A peer's report never replaces a signed revocation that is still in
 * effect. */
meshsync_status msy_refusal_reported(struct msy_replica *replica, struct msy_space_state *space,
                                     meshsync_bytes report);
/* Records a revocation of this device that cannot be applied because its dependencies are missing.
 * The revocation is recorded only if its signer is an administrator that outranks this device. The
 * change must be in replica->change, and its ops must match its header. */
meshsync_status msy_refusal_signed(struct msy_replica *replica, struct msy_space_state *space,
                                   meshsync_bytes change);

#endif
