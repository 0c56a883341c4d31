/* SPDX-License-Identifier: Apache-2.0 */
/* Sends, verifies and applies the SUCCESSION message. */
#include "mesh/rotated_keys.h"

#include "peer/peer.h"
#include "secure/succession.h"

void msy_rotated_send(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes links;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_SUCCESSION), &links);
    }
    if (status == MESHSYNC_OK) {
        const size_t start = msy_buf_begin(&link->plain);
        (void)msy_buf_append_u8(&link->plain, MSY_MESSAGE_SUCCESSION);
        (void)msy_buf_append_be32(&link->plain, (uint32_t)links.len);
        (void)msy_buf_append(&link->plain, links.data, links.len);
        status = msy_buf_end(&link->plain, start);
    }
    msy_store_abort(txn);
    if (status != MESHSYNC_E_NOT_FOUND) {
        msy_session_wrote(mesh, link, status);
    }
}

meshsync_status msy_rotated_on_message(struct msy_mesh_link *link, meshsync_bytes content)
{
    if (link->former.len > 0 || content.len == 0 || content.len % MSY_SUCCESSION_LINK_BYTES != 0 ||
        content.len / MSY_SUCCESSION_LINK_BYTES > MSY_SUCCESSION_LINKS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    return msy_buf_append(&link->former, content.data, content.len);
}

meshsync_status msy_rotated_is_member(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link, uint32_t space, bool *may)
{
    const struct msy_mesh_ports *ports = &mesh->ports;
    meshsync_status status = MESHSYNC_OK;
    uint64_t revoked = 0;
    *may = false;
    /* The newest known key decides, so that a revoked key cannot rely on a still older one. */
    for (size_t at = 0; status == MESHSYNC_OK && revoked == 0 && at < link->former.len;
         at += MSY_SUCCESSION_LINK_BYTES) {
        const uint8_t *key = link->former.data + at;
        bool member = false;
        status = ports->is_member(ports->user, txn, space, key, &member);
        if (status == MESHSYNC_OK && member) {
            *may = msy_succession_proves(msy_buf_bytes(&link->former), link->device, key);
            break;
        }
        if (status == MESHSYNC_OK && ports->revocation != NULL) {
            status = ports->revocation(ports->user, txn, space, key, &revoked);
        }
    }
    return status;
}
