/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the buffered information about peers to the peers table. */
#ifndef MSY_REPLICA_SAVE_PEER_STATE_H
#define MSY_REPLICA_SAVE_PEER_STATE_H

#include "replica/machine.h"

/* Returns true if the buffer is full or its oldest row has waited long enough. */
bool msy_peers_due(const struct msy_replica *replica);
meshsync_status msy_peers_write(struct msy_replica *replica);

#endif
