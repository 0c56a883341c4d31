/* SPDX-License-Identifier: Apache-2.0 */
/* The spaces that this node holds, as the mesh machine knows them. */
#ifndef MSY_PEER_SPACE_H
#define MSY_PEER_SPACE_H

#include "peer/machine.h"

struct msy_store_txn;

struct msy_mesh_space *msy_space_find(struct msy_mesh *mesh, uint32_t number);
/* Is a device believed about forgotten changes? Names and roll calls are not signed and can make
 * values vanish, so only one that may delete is. txn: NULL for one of its own. */
bool msy_space_believes(struct msy_mesh *mesh, struct msy_store_txn *txn,
                        const struct msy_mesh_space *space, const uint8_t device[32]);
/* For a number that is not there yet; NULL: no memory. */
struct msy_mesh_space *msy_space_new(struct msy_mesh *mesh, uint32_t number);
/* The list no longer has it; the caller does, and frees it. */
void msy_space_take_out(struct msy_mesh *mesh, const struct msy_mesh_space *space);
/* The durable vector of a space, read again when it must be. */
meshsync_status msy_space_vector(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_space *space);

#endif
