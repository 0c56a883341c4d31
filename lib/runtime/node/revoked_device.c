/* SPDX-License-Identifier: Apache-2.0 */
/* Searches a device's keys with the cached permissions of the node. */
#include "node/revoked_device.h"

#include "access/revoked_key.h"

meshsync_status msy_device_is_revoked(meshsync_node *node, struct msy_store_txn *txn,
                                      uint32_t space, const uint8_t device[32], uint8_t key[32],
                                      bool *is_revoked)
{
    struct msy_key_source keys = {txn, space, NULL};
    memcpy(key, device, MESHSYNC_NODE_ID_BYTES);
    meshsync_status status = msy_spaces_borrow_perms(node, txn, space, &keys.perms);
    status = status == MESHSYNC_OK ? msy_revoked_key_find(&keys, key, is_revoked) : status;
    msy_spaces_return_perms(node);
    return status;
}
