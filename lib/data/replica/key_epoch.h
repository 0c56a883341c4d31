/* SPDX-License-Identifier: Apache-2.0 */
/* Links the epochs of a write key, whose jobs each start with an empty store. */
#ifndef MSY_REPLICA_KEY_EPOCH_H
#define MSY_REPLICA_KEY_EPOCH_H

#include "replica/machine.h"

/* If this device is a write key, makes the first epoch of this store continue an earlier job's, so
 * that it replaces a tip of the version vector instead of adding one. Otherwise does nothing. */
meshsync_status msy_key_epoch_continue(struct msy_replica *replica,
                                       const struct msy_space_state *space,
                                       struct msy_change_header *header);

#endif
