/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges the proof that a device's key replaces earlier keys (secure/succession.h). Without it,
 * two members that rotate their keys at the same time would refuse each other forever. */
#ifndef MSY_MESH_ROTATED_KEYS_H
#define MSY_MESH_ROTATED_KEYS_H

#include "peer/peer.h"

/* Sends this device's succession, if it has one. */
void msy_rotated_send(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_rotated_on_message(struct msy_mesh_link *link, meshsync_bytes content);
/* Sets *may if the peer, whose key is unknown in the space, succeeds a current member. */
meshsync_status msy_rotated_is_member(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link, uint32_t space, bool *may);

#endif
