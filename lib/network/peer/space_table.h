/* SPDX-License-Identifier: Apache-2.0 */
/* Lookup and creation of the mesh state machine's entries for the spaces of this node. */
#ifndef MSY_PEER_SPACE_TABLE_H
#define MSY_PEER_SPACE_TABLE_H

#include "peer/machine.h"

struct msy_store_txn;

struct msy_mesh_space *msy_space_find(const struct msy_mesh *mesh, uint32_t number);
/* Returns true if we trust the device when it says that values were erased. The device must
 * have the delete permission, because such claims are unsigned and can make values disappear. If
 * txn is NULL, the function opens its own transaction. */
bool msy_space_trusts(struct msy_mesh *mesh, struct msy_store_txn *txn,
                      const struct msy_mesh_space *space, const uint8_t device[32]);
/* Adds a space whose number is not yet in the table. Returns NULL if out of memory. */
struct msy_mesh_space *msy_space_new(struct msy_mesh *mesh, uint32_t number);
/* Removes the space from the table. The caller must free it. */
void msy_space_detach(struct msy_mesh *mesh, const struct msy_mesh_space *space);
/* Returns the number of the current copy of the space with this first number. */
uint32_t msy_space_current(struct msy_mesh *mesh, uint32_t first);
/* Gives the space and its channels the number of a new copy. */
void msy_space_renumber(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t number);
/* Reloads space->vector from the store if it is stale. txn may be NULL. */
meshsync_status msy_space_vector(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_space *space);
/* Makes a timer of the space fire no later than at_ms. */
void msy_space_wake(struct msy_mesh *mesh, const struct msy_mesh_space *space, uint64_t *timer_ms,
                    uint64_t at_ms);

#endif
