/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the predecessors of a mailbox, and finds the successor of a lost one. */
#include "relay/forward.h"

/* Maximum number of lost mailboxes that lead to one mailbox. A relay ignores further ones. */
#define MSY_MAILBOX_PREDECESSORS_MAX 64u

meshsync_status msy_relay_forward_add(struct msy_relay_call *call)
{
    const meshsync_bytes ids = call->request.data;
    struct msy_relay_key key = msy_relay_key(MSY_RELAY_PREDECESSOR, call->request.id, NULL, 0);
    struct msy_relay_row row;
    uint32_t count = 0;
    while (msy_relay_next(call->storage, &key, &row)) {
        count += 1;
    }
    for (size_t at = 0; at < ids.len && count < MSY_MAILBOX_PREDECESSORS_MAX;
         at += MSY_MAILBOX_ID_BYTES) {
        key = msy_relay_key(MSY_RELAY_PREDECESSOR, call->request.id, ids.data + at,
                            MSY_MAILBOX_ID_BYTES);
        if (!msy_relay_get(call->storage, &key, &row)) {
            msy_relay_put(call->storage, &key, &row);
            count += 1;
        }
    }
    return MESHSYNC_OK;
}

/* Uploads are bound to a mailbox's id, and a device that has yet to read may not know of a
 * revocation. It may thus only read, and list its own rotated key. */
static bool forward_allows(const struct msy_mailbox_request *request)
{
    return request->op == MSY_LIST_STATE || request->op == MSY_READ_ITEMS ||
           request->op == MSY_READ_RANGE || request->op == MSY_READ_WAIT ||
           (request->op == MSY_ALLOW_ADD && request->data.len == sizeof(struct msy_mailbox_device));
}

bool msy_relay_forward(struct msy_relay_call *call)
{
    struct msy_relay_key name = msy_relay_key(MSY_RELAY_NAME, NULL, NULL, 0);
    struct msy_relay_row row;
    bool found = false;
    bool is_listed = false; /* Of several successors, one that lists the device wins. */
    while (!is_listed && forward_allows(&call->request) &&
           msy_relay_next(call->storage, &name, &row)) {
        struct msy_relay_key key = msy_relay_key(MSY_RELAY_PREDECESSOR, row.data.data,
                                                 call->request.id, MSY_MAILBOX_ID_BYTES);
        if (msy_relay_get(call->storage, &key, &row)) {
            found = true;
            memcpy(call->successor, key.bytes + 1, sizeof call->successor);
            key = msy_relay_key(MSY_RELAY_DEVICE, call->successor, call->device,
                                MSY_SIGN_PUBLIC_BYTES);
            is_listed = msy_relay_get(call->storage, &key, &row);
        }
    }
    call->request.id = found ? call->successor : call->request.id;
    return found && msy_relay_box_get(call->storage, call->successor, &call->box);
}
