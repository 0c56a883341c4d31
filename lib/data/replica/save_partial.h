/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the part of a large message that has arrived (log/partial.h). */
#ifndef MSY_REPLICA_SAVE_PARTIAL_H
#define MSY_REPLICA_SAVE_PARTIAL_H

#include "replica/machine.h"

/* Handles a PARTIAL event. `space` may be NULL. */
meshsync_status msy_replica_save_partial(struct msy_replica *replica,
                                         const struct msy_space_state *space, meshsync_bytes bytes);

#endif
