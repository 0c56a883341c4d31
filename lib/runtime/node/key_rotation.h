/* SPDX-License-Identifier: Apache-2.0 */
/* Rotates and discards the keys of a node that is open for writing, and that the caller closes
 * next. */
#ifndef MSY_NODE_KEY_ROTATION_H
#define MSY_NODE_KEY_ROTATION_H

#include "node/rotation_spaces.h"
#include "secure/tier_secrets.h"

meshsync_status msy_key_rotate(meshsync_node *node, bool anyway, meshsync_error *error);
meshsync_status msy_key_discard(meshsync_node *node, bool anyway, uint32_t *count,
                                meshsync_error *error);
/* Gets the seed of an old key of the node, which the caller wipes. Returns false if the node does
 * not keep that key. */
bool msy_key_old_seed(const meshsync_node *node, const uint8_t device[32], uint8_t seed[32]);

struct msy_store_txn;
meshsync_status msy_key_tier_secrets(const meshsync_node *node, struct msy_store_txn *txn,
                                     struct msy_tier_secrets *secrets);

#endif
