/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves a device's keys (access/key_lineage.h) with the node's permission cache. */
#ifndef MSY_NODE_DEVICE_KEYS_H
#define MSY_NODE_DEVICE_KEYS_H

#include "node/space_table.h"
#include "state/state.h"

enum msy_keys_from {
    MSY_KEYS_FROM_GIVEN,  /* The chain starts at the given key. */
    MSY_KEYS_FROM_CURRENT /* It starts at the key that the device uses now. */
};

/* `space` is the number of the space in `txn`. */
meshsync_status msy_device_keys_in(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t device[32], enum msy_keys_from from,
                                   struct msy_key_chain *chain);
/* The same in a transaction of its own, for the number of a space's handle. */
meshsync_status msy_device_keys(meshsync_node *node, uint32_t space, const uint8_t device[32],
                                enum msy_keys_from from, struct msy_key_chain *chain,
                                meshsync_error *error);

#endif
