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
 * revocation. It may thus only read, take part in a join, and list its own rotated key. */
static bool forward_allows(const struct msy_mailbox_request *request)
{
    return request->op == MSY_LIST_STATE || request->op == MSY_READ_ITEMS ||
           request->op == MSY_READ_RANGE || request->op == MSY_READ_WAIT ||
           request->op == MSY_PUT_JOIN || request->op == MSY_PUT_ANSWER ||
           (request->op == MSY_ALLOW_ADD && request->data.len == sizeof(struct msy_mailbox_device));
}

static bool forward_succeeds(struct msy_relay_call *call, const uint8_t *id, const uint8_t *earlier)
{
    const struct msy_relay_key key =
        msy_relay_key(MSY_RELAY_PREDECESSOR, id, earlier, MSY_MAILBOX_ID_BYTES);
    struct msy_relay_row row;
    return msy_relay_get(call->storage, &key, &row);
}

/* Moves `name` to the next successor of the requested mailbox, and gets its id. */
static bool forward_next(struct msy_relay_call *call, struct msy_relay_key *name, uint8_t *id)
{
    struct msy_relay_row row;
    while (msy_relay_next(call->storage, name, &row)) {
        memcpy(id, row.data.data, MSY_MAILBOX_ID_BYTES);
        if (forward_succeeds(call, id, call->request.id)) {
            return true;
        }
    }
    return false;
}

/* The administrator of any mailbox can name a predecessor, so a rival may serve another space. */
static bool forward_has_rival(struct msy_relay_call *call)
{
    struct msy_relay_key name = msy_relay_key(MSY_RELAY_NAME, NULL, NULL, 0);
    uint8_t id[MSY_MAILBOX_ID_BYTES];
    while (forward_next(call, &name, id)) {
        if (memcmp(id, call->successor, sizeof id) != 0 &&
            !forward_succeeds(call, call->successor, id)) {
            return true;
        }
    }
    return false;
}

/* Of several successors, one that lists the device wins, and otherwise the latest. */
bool msy_relay_forward(struct msy_relay_call *call)
{
    struct msy_relay_key name = msy_relay_key(MSY_RELAY_NAME, NULL, NULL, 0);
    struct msy_relay_row row;
    uint8_t id[MSY_MAILBOX_ID_BYTES];
    bool found = false;
    bool is_listed = false;
    while (!is_listed && forward_allows(&call->request) && forward_next(call, &name, id)) {
        const struct msy_relay_key key =
            msy_relay_key(MSY_RELAY_DEVICE, id, call->device, MSY_SIGN_PUBLIC_BYTES);
        is_listed = msy_relay_get(call->storage, &key, &row);
        if (is_listed || !found || forward_succeeds(call, id, call->successor)) {
            memcpy(call->successor, id, sizeof id);
        }
        found = true;
    }
    if (!found || (call->request.op == MSY_PUT_JOIN && forward_has_rival(call))) {
        return false;
    }
    call->lost_id = msy_bytes(call->request.id, MSY_MAILBOX_ID_BYTES);
    call->request.id = call->successor;
    return msy_relay_box_get(call->storage, call->successor, &call->box);
}
