/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether a device was revoked, under its current key or an earlier one. */
#ifndef MSY_NODE_REVOKED_DEVICE_H
#define MSY_NODE_REVOKED_DEVICE_H

#include "node/node.h"

/* `key` gets the revoked key, or else `device`. */
meshsync_status msy_device_is_revoked(meshsync_node *node, struct msy_store_txn *txn,
                                      uint32_t space, const uint8_t device[32], uint8_t key[32],
                                      bool *is_revoked);

#endif
