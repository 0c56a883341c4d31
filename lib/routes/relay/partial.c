/* SPDX-License-Identifier: Apache-2.0 */
/* Lists, pauses and follows unfinished uploads, as a client. */
#include "relay/partial.h"

#include "relay/pipeline.h"
#include "system/clock.h"

enum { PARTIAL_POLL_MS = 100 };

/* A relay that forwards from a lost mailbox does not forward these operations. */
static meshsync_status partial_status(const struct msy_mailbox *client, meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND ||
                   (status == MESHSYNC_OK && client->reply.fields.flags == 0)
               ? MESHSYNC_E_UNSUPPORTED
               : status;
}

meshsync_status msy_mailbox_uploads(struct msy_mailbox *client, struct msy_buf *list,
                                    uint64_t *arriving, meshsync_error *error)
{
    meshsync_status status = partial_status(
        client, msy_pipeline_call(client, MSY_LIST_UPLOADS, NULL, msy_bytes(NULL, 0), NULL));
    msy_buf_reset(list);
    *arriving = status == MESHSYNC_OK ? client->reply.fields.number : 0;
    for (meshsync_bytes rest = client->reply.data; status == MESHSYNC_OK && rest.len > 0;) {
        struct msy_mailbox_upload upload;
        status = msy_mailbox_numbers_get(rest, &upload, sizeof upload, &rest) &&
                         list->len < MSY_MAILBOX_DEVICES_MAX * sizeof upload
                     ? msy_buf_append(list, &upload, sizeof upload)
                     : msy_pipeline_give_up(client, MESHSYNC_E_PROTOCOL);
    }
    return msy_pipeline_explain(client, status, error);
}

void msy_mailbox_put_seek(struct msy_mailbox *client, uint64_t id, uint64_t offset)
{
    client->upload.at.mark = id;
    client->upload.number = offset;
    /* A file is read at once. An earlier transfer's window could overflow a router's queue, from
     * which TCP takes many round trips to recover. */
    client->up.bytes = msy_relay_min(client->up.bytes, MSY_MAILBOX_PIECE_BYTES_MAX);
}

meshsync_status msy_mailbox_put_pause(struct msy_mailbox *client, meshsync_error *error)
{
    const meshsync_bytes piece = msy_buf_bytes(&client->piece);
    meshsync_status status = client->upload_failed;
    if (status == MESHSYNC_OK && piece.len > MSY_MAILBOX_INLINE_BYTES_MAX) {
        status = msy_pipeline_send(client, MSY_PUT_PIECE, &client->upload, piece);
    }
    status = status == MESHSYNC_OK ? msy_pipeline_drain(client) : status;
    msy_relay_buf_trim(&client->piece);
    return msy_pipeline_explain(
        client, client->upload_failed != MESHSYNC_OK ? client->upload_failed : status, error);
}

struct partial_read {
    struct msy_mailbox *client;
    struct msy_mailbox_part part;
    uint64_t taken, asked; /* Offsets in the envelope. */
    uint64_t oldest;       /* The number of the next request to be answered. */
    uint64_t idle_ms;
    bool is_complete;
};

/* Fills the pipeline. If the relay has nothing more, asks only for the size. */
static meshsync_status partial_ask(struct partial_read *read)
{
    struct msy_mailbox *client = read->client;
    const uint64_t end = msy_relay_min(read->part.size, read->part.until);
    struct msy_mailbox_fields fields = {.at = read->part.at};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && read->asked < end &&
           (client->asked == read->oldest || msy_pipeline_room(client, &client->down) > 0)) {
        fields.number = read->asked;
        fields.flags = msy_relay_min(msy_pipeline_piece(client, &client->down), end - read->asked);
        read->asked += fields.flags;
        status = msy_pipeline_send(client, MSY_READ_PART, &fields, msy_bytes(NULL, 0));
        if (status == MESHSYNC_OK) {
            msy_pipeline_charge(client, &client->down, fields.flags);
        }
    }
    if (status != MESHSYNC_OK || client->asked > read->oldest) {
        return status;
    }
    if (read->idle_ms > MSY_MAILBOX_FOLLOW_MS_MAX) {
        return MESHSYNC_E_TIMEOUT;
    }
    /* The request reports a cancellation. */
    (void)msy_relay_dial_poll(&client->dial, 0,
                              msy_clock_mono_ms() + PARTIAL_POLL_MS + read->idle_ms / 8);
    return msy_pipeline_send(client, MSY_READ_PART, &fields, msy_bytes(NULL, 0));
}

static meshsync_status partial_receive(struct partial_read *read)
{
    struct msy_mailbox *client = read->client;
    const struct msy_mailbox_reply *reply = &client->reply;
    const uint64_t len = msy_pipeline_slot(client, read->oldest++)->fields.flags;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && client->answered < read->oldest) {
        status = msy_pipeline_receive(client);
    }
    status = status == MESHSYNC_OK ? partial_status(client, reply->status) : status;
    if (status != MESHSYNC_OK || reply->data.len != len) {
        return status != MESHSYNC_OK ? status : msy_pipeline_give_up(client, MESHSYNC_E_PROTOCOL);
    }
    read->taken += len;
    if (!read->is_complete) {
        read->part.size = reply->fields.number;
        read->idle_ms = reply->fields.flags - 1;
        read->is_complete = reply->fields.at.seq != 0;
    }
    return status;
}

meshsync_status msy_mailbox_read_part(struct msy_mailbox *client, struct msy_mailbox_part part,
                                      meshsync_error *error)
{
    struct partial_read read = {.client = client,
                                .part = part,
                                .taken = part.from,
                                .asked = part.from,
                                .oldest = client->asked,

                                .is_complete = part.at.seq != 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && read.taken < part.until &&
           (!read.is_complete || read.taken < read.part.size)) {
        status = partial_ask(&read);
        status = status == MESHSYNC_OK ? partial_receive(&read) : status;
        status = status == MESHSYNC_OK ? part.take(part.user, client->reply.data)
                                       : msy_pipeline_explain(client, status, error);
    }
    return status;
}
