/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the large items of a mailbox in pieces, and keeps a window of them in flight. */
#include "base/error.h"
#include "relay/pipeline.h"

/* A piece of this size usually has the header and the note of an envelope. */
enum { RANGE_BYTES_MIN = 32 << 10 };

static bool range_is_of(const struct msy_mailbox_fields *fields,
                        const struct msy_mailbox_item *item)
{
    return fields->at.seq == item->at.seq && fields->at.mark == item->at.mark;
}

static meshsync_status range_ask(struct msy_mailbox *client, const struct msy_mailbox_item *item,
                                 uint64_t offset)
{
    /* A relay without heartbeats also ignores the length. */
    const uint64_t fit = client->dial.beat_ms != 0 ? msy_pipeline_piece(client, &client->down)
                                                   : MSY_MAILBOX_PIECE_BYTES_MAX;
    const struct msy_mailbox_fields fields = {
        item->at, offset,
        msy_relay_min(fit > RANGE_BYTES_MIN ? fit : RANGE_BYTES_MIN, item->size - offset)};
    const meshsync_status status =
        msy_pipeline_send(client, MSY_READ_RANGE, &fields, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK) {
        msy_pipeline_charge(client, &client->down, fields.flags);
    }
    return status;
}

/* Fills the window with the pieces after the newest request, also of the page's later items. The
 * reader may skip a long item after its first piece, so the rest waits until `reads_on`. */
static meshsync_status range_ask_ahead(struct msy_mailbox *client, struct msy_mailbox_item item,
                                       bool reads_on)
{
    struct msy_mailbox_page page = client->page;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_pipeline_room(client, &client->down) > 0) {
        const struct msy_pipeline_request *newest = msy_pipeline_slot(client, client->asked - 1);
        const uint64_t offset =
            range_is_of(&newest->fields, &item) ? newest->fields.number + newest->fields.flags : 0;
        if (item.bytes.len > 0 || item.at.seq < newest->fields.at.seq || offset >= item.size ||
            (offset == 0 && item.at.seq == client->uploaded_seq)) {
            reads_on = false;
            if (!msy_mailbox_item_get(&page, &item)) {
                break;
            }
        } else if (offset == 0 || reads_on || item.size <= MSY_MAILBOX_PIECE_BYTES_MAX) {
            status = range_ask(client, &item, offset);
        } else {
            break;
        }
    }
    return status;
}

/* Returns the number of the unanswered request that covers an offset, or else of the next one. */
static uint64_t range_find(struct msy_mailbox *client, const struct msy_mailbox_item *item,
                           uint64_t offset)
{
    for (uint64_t i = client->asked; i > client->answered; i--) {
        const struct msy_pipeline_request *slot = msy_pipeline_slot(client, i - 1);
        if (slot->op != MSY_READ_RANGE) {
            break;
        }
        if (range_is_of(&slot->fields, item) && offset - slot->fields.number < slot->fields.flags) {
            return i - 1;
        }
    }
    return client->asked;
}

/* Makes the block cover an offset. */
static meshsync_status range_fetch(struct msy_mailbox *client, const struct msy_mailbox_item *item,
                                   uint64_t offset)
{
    struct msy_buf *block = &client->block;
    const uint64_t end =
        range_is_of(&client->block_of, item) ? client->block_of.number + block->len : UINT64_MAX;
    const uint64_t number = range_find(client, item, offset);
    meshsync_status status =
        number == client->asked ? range_ask(client, item, offset) : MESHSYNC_OK;
    const struct msy_mailbox_fields asked = msy_pipeline_slot(client, number)->fields;
    while (status == MESHSYNC_OK && client->answered <= number) {
        status = range_ask_ahead(client, *item, offset == end);
        status = status == MESHSYNC_OK ? msy_pipeline_receive(client) : status;
    }
    status = status == MESHSYNC_OK ? client->reply.status : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (client->reply.data.len < asked.flags) {
        return msy_pipeline_give_up(client, MESHSYNC_E_PROTOCOL);
    }
    if (asked.number != end || block->len + asked.flags > MSY_MAILBOX_PIECE_BYTES_MAX) {
        msy_buf_reset(block);
        client->block_of = asked;
    }
    return msy_buf_append(block, client->reply.data.data, asked.flags);
}

meshsync_status msy_mailbox_read_range(struct msy_mailbox *client,
                                       const struct msy_mailbox_item *item, uint64_t offset,
                                       void *out, size_t len, meshsync_error *error)
{
    if (offset > item->size || len > item->size - offset) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the envelope is truncated");
    }
    const bool is_inline = item->bytes.len > 0;
    for (size_t done = 0; done < len;) {
        if (!is_inline && (!range_is_of(&client->block_of, item) ||
                           offset + done - client->block_of.number >= client->block.len)) {
            const meshsync_status status = range_fetch(client, item, offset + done);
            if (status != MESHSYNC_OK) {
                return msy_pipeline_explain(client, status, error);
            }
        }
        const meshsync_bytes from = is_inline ? item->bytes : msy_buf_bytes(&client->block);
        const uint64_t within = offset + done - (is_inline ? 0 : client->block_of.number);
        const size_t n = msy_relay_min(len - done, from.len - within);
        memcpy((uint8_t *)out + done, from.data + within, n);
        done += n;
    }
    return MESHSYNC_OK;
}
