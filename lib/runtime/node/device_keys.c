/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the keys of a device for application threads. */
#include "node/device_keys.h"

#include "node/common.h"

meshsync_status msy_device_keys_in(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t device[32], enum msy_keys_from from,
                                   struct msy_key_chain *chain)
{
    struct msy_key_source at = {.txn = txn, .space = space};
    uint8_t key[32];
    memcpy(key, device, sizeof key);
    meshsync_status status = msy_spaces_borrow_perms(node, txn, space, &at.perms);
    if (status == MESHSYNC_OK && from == MSY_KEYS_FROM_CURRENT) {
        status = msy_keys_current(&at, key);
    }
    status = status == MESHSYNC_OK ? msy_keys_inherited(&at, key, chain) : status;
    msy_spaces_return_perms(node);
    return status;
}

meshsync_status msy_device_keys(meshsync_node *node, uint32_t space, const uint8_t device[32],
                                enum msy_keys_from from, struct msy_key_chain *chain,
                                meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_device_keys_in(node, txn, msy_space_in(txn, space), device, from, chain);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        (void)msy_fail(error, status, "cannot read the keys of a device: %s",
                       meshsync_strerror(status));
    }
    return status;
}
