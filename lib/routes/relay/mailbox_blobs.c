/* SPDX-License-Identifier: Apache-2.0 */
/* The operations of a mailbox client on blobs. */
#include "base/error.h"
#include "relay/pipeline.h"
#include "system/clock.h"

enum { MAILBOX_GET_NAMES = 512 }; /* Names whose blobs do not fit in the reply are sent again. */

static meshsync_status mailbox_invalid(struct msy_mailbox *client, meshsync_error *error)
{
    return msy_pipeline_explain(client, msy_pipeline_give_up(client, MESHSYNC_E_PROTOCOL), error);
}

static meshsync_bytes mailbox_names(const uint8_t *names, size_t from, size_t count, size_t most)
{
    return msy_bytes(names + from * MSY_BLOB_NAME_BYTES,
                     msy_relay_min(count - from, most) * MSY_BLOB_NAME_BYTES);
}

static meshsync_status mailbox_send_batch(struct msy_mailbox *client)
{
    const meshsync_bytes batch = msy_buf_bytes(&client->blobs);
    const meshsync_status status =
        batch.len > 0 ? msy_pipeline_send(client, MSY_PUT_BLOBS, NULL, batch) : MESHSYNC_OK;
    msy_buf_reset(&client->blobs);
    return status;
}

meshsync_status msy_mailbox_probe_begin(struct msy_mailbox *client, const uint8_t *names,
                                        size_t count, uint8_t *present, meshsync_error *error)
{
    meshsync_status status = mailbox_send_batch(client);
    if (status == MESHSYNC_OK) {
        status =
            msy_pipeline_send(client, MSY_LIST_HAVE, NULL, mailbox_names(names, 0, count, count));
    }
    client->probe.present = status == MESHSYNC_OK ? present : NULL;
    client->probe.count = count;
    return msy_pipeline_explain(client, status, error);
}

meshsync_status msy_mailbox_probe_end(struct msy_mailbox *client, meshsync_error *error)
{
    while (client->probe.present != NULL) {
        (void)msy_pipeline_receive(client); /* A failure also retires the probe. */
    }
    return client->probe.status == MESHSYNC_E_PROTOCOL
               ? mailbox_invalid(client, error)
               : msy_pipeline_explain(client, client->probe.status, error);
}

meshsync_status msy_mailbox_blobs_have(struct msy_mailbox *client, const uint8_t *names,
                                       size_t count, uint8_t *present, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t done = 0; done < count && status == MESHSYNC_OK; done += MSY_MAILBOX_NAMES_MAX) {
        status = msy_mailbox_probe_begin(client, names + done * MSY_BLOB_NAME_BYTES,
                                         msy_relay_min(count - done, MSY_MAILBOX_NAMES_MAX),
                                         present + done, error);
        status = status == MESHSYNC_OK ? msy_mailbox_probe_end(client, error) : status;
    }
    return status;
}

static meshsync_status mailbox_await_uploads(struct msy_mailbox *client)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && client->up.in_flight > 0) {
        status = msy_pipeline_receive(client);
    }
    return status;
}

/* Reports the first failure of the batches so far, once. */
static meshsync_status mailbox_blobs_end(struct msy_mailbox *client, meshsync_status status,
                                         meshsync_error *error)
{
    if (client->blobs_failed != MESHSYNC_OK) {
        status = client->blobs_failed;
        (void)mailbox_await_uploads(client);
    }
    client->blobs_failed = MESHSYNC_OK;
    msy_relay_buf_trim(&client->blobs);
    return msy_pipeline_explain(client, status, error);
}

meshsync_status msy_mailbox_blob_put(struct msy_mailbox *client, const uint8_t *name,
                                     meshsync_bytes bytes, meshsync_error *error)
{
    struct msy_buf *batch = &client->blobs;
    meshsync_status status = MESHSYNC_OK;
    if (batch->len + bytes.len > MSY_MAILBOX_PIECE_BYTES_MAX) {
        status = mailbox_send_batch(client);
    }
    if (status == MESHSYNC_OK) {
        const size_t start = msy_buf_begin(batch);
        (void)msy_buf_append(batch, name, MSY_BLOB_NAME_BYTES);
        (void)msy_buf_append_varint(batch, bytes.len);
        (void)msy_buf_append(batch, bytes.data, bytes.len);
        status = msy_buf_end(batch, start);
    }
    if (status == MESHSYNC_OK && batch->len >= msy_pipeline_piece(client, &client->up)) {
        status = mailbox_send_batch(client);
    }
    /* The caller learns of news before it chooses a blob that would have to wait. */
    while (status == MESHSYNC_OK && msy_pipeline_room(client, &client->up) == 0) {
        status = msy_pipeline_receive(client);
    }
    return status != MESHSYNC_OK || client->blobs_failed != MESHSYNC_OK
               ? mailbox_blobs_end(client, status, error)
               : status;
}

meshsync_status msy_mailbox_blobs_flush(struct msy_mailbox *client, meshsync_error *error)
{
    const meshsync_status status = mailbox_send_batch(client);
    return mailbox_blobs_end(client, status == MESHSYNC_OK ? mailbox_await_uploads(client) : status,
                             error);
}

meshsync_status msy_mailbox_blobs_ask(struct msy_mailbox *client, const uint8_t *names,
                                      size_t count, uint64_t bytes, meshsync_error *error)
{
    const meshsync_status status =
        msy_pipeline_send(client, MSY_READ_BLOBS, NULL, mailbox_names(names, 0, count, count));
    if (status == MESHSYNC_OK) {
        msy_pipeline_charge(client, &client->down, bytes);
        msy_pipeline_slot(client, client->asked - 1)->blobs = count;
    }
    return msy_pipeline_explain(client, status, error);
}

void msy_mailbox_blobs_abandon(struct msy_mailbox *client)
{
    for (uint64_t i = client->answered; i < client->asked; i++) {
        msy_pipeline_slot(client, i)->blobs = 0;
    }
}

meshsync_status msy_mailbox_blobs_take(struct msy_mailbox *client, uint64_t wait_ms,
                                       msy_mailbox_blob_fn each, void *user, meshsync_error *error)
{
    if (client->answered == client->asked) {
        return msy_fail(error, MESHSYNC_E_INVALID, "no blobs were requested");
    }
    if (msy_mailbox_connected(client) && !client->is_broken) {
        const meshsync_status ready =
            msy_relay_dial_ready(&client->dial, msy_clock_mono_ms() + wait_ms);
        if (ready == MESHSYNC_E_TIMEOUT) {
            return MESHSYNC_E_BUSY;
        }
        client->is_broken = ready != MESHSYNC_OK;
    }
    const size_t count = msy_pipeline_slot(client, client->answered)->blobs;
    meshsync_status status = msy_pipeline_receive(client);
    status = status == MESHSYNC_OK && count > 0 ? client->reply.status : status;
    if (status != MESHSYNC_OK) {
        return msy_pipeline_explain(client, status, error);
    }
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, client->reply.data);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        meshsync_bytes bytes = {NULL, 0};
        if ((i == 0 || i < client->reply.fields.number) &&
            !msy_mailbox_sized_get(&cursor, &bytes)) {
            return mailbox_invalid(client, error);
        }
        status = each(user, i, bytes);
    }
    return status;
}

static meshsync_status mailbox_blobs_ask(struct msy_mailbox *client, const uint8_t *names,
                                         size_t from, size_t count)
{
    return from == count ? MESHSYNC_OK
                         : msy_pipeline_send(client, MSY_READ_BLOBS, NULL,
                                             mailbox_names(names, from, count, MAILBOX_GET_NAMES));
}

meshsync_status msy_mailbox_blobs_get(struct msy_mailbox *client, const uint8_t *names,
                                      size_t count, msy_mailbox_blob_fn each, void *user,
                                      meshsync_error *error)
{
    meshsync_status status = mailbox_blobs_ask(client, names, 0, count);
    for (size_t done = 0; done < count && status == MESHSYNC_OK;) {
        status = msy_pipeline_drain(client);
        if (status != MESHSYNC_OK) {
            break;
        }
        const uint64_t got = client->reply.fields.number;
        if (got == 0 || got > count - done) {
            return mailbox_invalid(client, error);
        }
        const size_t end = done + got;
        struct msy_cursor cursor;
        msy_cursor_init(&cursor, client->reply.data);
        status = mailbox_blobs_ask(client, names, end, count); /* They arrive meanwhile. */
        for (; done < end; done++) {
            meshsync_bytes bytes;
            if (!msy_mailbox_sized_get(&cursor, &bytes)) {
                return mailbox_invalid(client, error);
            }
            const meshsync_status used = each(user, done, bytes);
            if (used != MESHSYNC_OK) {
                return used;
            }
        }
    }
    return msy_pipeline_explain(client, status, error);
}

meshsync_status msy_mailbox_blobs_list(struct msy_mailbox *client, const uint8_t *after,
                                       struct msy_buf *names, meshsync_error *error)
{
    const size_t width = MSY_BLOB_NAME_BYTES;
    meshsync_status status = msy_pipeline_call(client, MSY_LIST_NAMES, NULL,
                                               msy_bytes(after, after != NULL ? width : 0), error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes data = client->reply.data;
    bool good = data.len % width == 0 && data.len <= MSY_MAILBOX_NAMES_MAX * width;
    for (size_t at = 0; good && at < data.len; at += width) {
        good = after == NULL || memcmp(after, data.data + at, width) < 0;
        after = data.data + at;
    }
    if (!good) {
        return mailbox_invalid(client, error);
    }
    status = msy_buf_append(names, data.data, data.len);
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "cannot list the blobs");
}

meshsync_status msy_mailbox_blobs_drop(struct msy_mailbox *client, const uint8_t *names,
                                       size_t count, uint64_t read_to, uint64_t version,
                                       meshsync_error *error)
{
    struct msy_mailbox_fields fields = {.at.seq = read_to, .number = version};
    meshsync_status status = MESHSYNC_OK;
    for (size_t done = 0; done < count && status == MESHSYNC_OK; done += MSY_MAILBOX_NAMES_MAX) {
        status = msy_pipeline_call(client, MSY_DROP_BLOBS, &fields,
                                   mailbox_names(names, done, count, MSY_MAILBOX_NAMES_MAX), error);
        fields.number = version != 0 ? client->state.version : 0; /* The drop changed it. */
    }
    return status;
}
