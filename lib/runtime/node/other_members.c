/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the other members of a space, and reads how far each was last known to be in sync. */
#include "node/other_members.h"

#include "base/internal_collections.h"
#include "node/device_keys.h"
#include "state/state.h"

enum { MEMBERS_BYTES_MAX = 32 << 20 }; /* A million devices. */

static uint64_t members_held_lsn(struct msy_store_txn *txn, uint32_t space, const uint8_t *device)
{
    uint8_t key[MSY_PEER_KEY_BYTES];
    meshsync_bytes row;
    if (msy_store_get(txn, MSY_TABLE_PEERS, msy_key_peer(key, space, device), &row) !=
        MESHSYNC_OK) {
        return 0;
    }
    for (size_t at = 0; at + MSY_PEER_BASE_BYTES <= row.len; at += MSY_PEER_BASE_BYTES) {
        if (row.data[at + MSY_PEER_BASE_BYTES - 1] == 1) {
            return msy_get_be64(row.data + at);
        }
    }
    return 0;
}

static meshsync_status members_add(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t *device, struct msy_other_members *members)
{
    struct msy_access access;
    struct msy_key_chain keys = {.count = 0};
    bool departed = false;
    meshsync_status status = msy_spaces_may(node, txn, space, device, &access);
    if (status != MESHSYNC_OK || access.read_key || access.why == MSY_ACCESS_RECOVERY) {
        members->has_recovery_key |= status == MESHSYNC_OK && !access.read_key;
        return status;
    }
    status = msy_device_keys_in(node, txn, space, device, MSY_KEYS_FROM_CURRENT, &keys);
    if (status != MESHSYNC_OK || memcmp(keys.keys[0], node->id, sizeof node->id) == 0) {
        return status;
    }
    status = msy_has_departed(&node->alloc, txn, space, keys.keys[0], &departed);
    members->has_former |= departed || access.why == MSY_ACCESS_REMOVED;
    if (status != MESHSYNC_OK || departed || !access.member) {
        return status;
    }
    const uint64_t held_lsn = members_held_lsn(txn, space, device);
    members->held_lsn = held_lsn > members->held_lsn ? held_lsn : members->held_lsn;
    members->exist = true;
    return msy_buf_append(&members->devices, device, MESHSYNC_NODE_ID_BYTES);
}

meshsync_status msy_other_members_get(meshsync_space *space, struct msy_other_members *members,
                                      meshsync_error *error)
{
    meshsync_node *node = space->node;
    uint8_t device[MESHSYNC_NODE_ID_BYTES] = {0};
    struct msy_store_txn *txn = NULL;
    *members = (struct msy_other_members){.exist = false};
    msy_buf_init(&members->devices, &node->alloc, MEMBERS_BYTES_MAX);
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number);
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK &&
           (status = msy_access_next(txn, number, device)) == MESHSYNC_OK) {
        status = members_add(node, txn, number, device, members);
        msy_store_release(txn, mark);
    }
    /* A push creates the key unasked, so nothing shows that anybody has kept it. */
    struct msy_schema versions;
    members->has_recovery_key = members->has_recovery_key &&
                                msy_schema_find(txn, number, msy_key_name(MSY_VERSIONS_COLLECTION),
                                                &versions) == MESHSYNC_E_NOT_FOUND;
    msy_node_end_read(txn);
    return status == MESHSYNC_E_END ? MESHSYNC_OK
                                    : msy_fail(error, status, "listing the members of \"%s\": %s",
                                               space->name, meshsync_strerror(status));
}

const uint8_t *msy_other_members_at(const struct msy_other_members *members, size_t index)
{
    const size_t at = index * MESHSYNC_NODE_ID_BYTES;
    return at < members->devices.len ? members->devices.data + at : NULL;
}

bool msy_other_members_exist(meshsync_space *space)
{
    struct msy_other_members members;
    const meshsync_status status = msy_other_members_get(space, &members, NULL);
    msy_buf_fini(&members.devices);
    return status != MESHSYNC_OK || members.exist;
}
