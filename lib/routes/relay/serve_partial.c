/* SPDX-License-Identifier: Apache-2.0 */
/* Lists unfinished uploads, and serves exact ranges of uploads and items. The handle of an upload
 * is the number of its file, which the finished item keeps. */
#include "relay/serve_partial.h"

#include "relay/partial.h"

/* A handle stays valid for this many later items. After that, the reader uses the position. */
enum { UPLOADS_RECENT_ITEMS = 256 };

static uint64_t uploads_idle_ms(const struct msy_relay_call *call, const struct msy_relay_row *row)
{
    return row->at.seq == 0 && call->unix_ms > row->time_ms ? call->unix_ms - row->time_ms : 0;
}

meshsync_status msy_relay_serve_uploads(struct msy_relay_call *call)
{
    struct msy_relay_key key = msy_relay_key(MSY_RELAY_UPLOAD, call->request.id, NULL, 0);
    struct msy_relay_row row;
    while (msy_relay_next(call->storage, &key, &row)) {
        const bool is_own = memcmp(key.bytes + MSY_RELAY_PREFIX_BYTES, call->device, 32) == 0;
        const struct msy_mailbox_upload upload = {row.file, is_own ? row.value : 0, row.size,
                                                  uploads_idle_ms(call, &row)};
        if (row.file != 0) {
            msy_mailbox_numbers_put(call->data, &upload, sizeof upload);
        }
    }
    call->reply.fields.flags = 1;
    return MESHSYNC_OK;
}

static bool uploads_find(struct msy_relay_call *call, struct msy_relay_row *row)
{
    const struct msy_mailbox_position at = call->request.fields.at;
    struct msy_relay_key key = msy_relay_number_key(MSY_RELAY_ITEM, call->request.id, at.seq);
    if (at.seq != 0) {
        return msy_relay_get(call->storage, &key, row) && row->at.mark == at.mark;
    }
    key = msy_relay_key(MSY_RELAY_UPLOAD, call->request.id, NULL, 0);
    while (msy_relay_next(call->storage, &key, row)) {
        if (row->file == at.mark) {
            return true;
        }
    }
    key = msy_relay_number_key(MSY_RELAY_ITEM, call->request.id, call->box.last + 1);
    for (int i = 0; i < UPLOADS_RECENT_ITEMS && msy_relay_previous(call->storage, &key, row); i++) {
        if (row->file == at.mark) {
            return true;
        }
    }
    return false;
}

meshsync_status msy_relay_serve_part(struct msy_relay_call *call)
{
    const uint64_t offset = call->request.fields.number;
    const uint64_t len = call->request.fields.flags;
    struct msy_relay_row row;
    if (!uploads_find(call, &row)) {
        return MESHSYNC_E_FORGOTTEN;
    }
    if (row.file == 0 || len > MSY_MAILBOX_PIECE_BYTES_MAX || offset > row.size ||
        len > row.size - offset) {
        return MESHSYNC_E_INVALID;
    }
    if (len > 0 && !msy_relay_read(call->storage, &row, offset, len, call->data)) {
        msy_relay_report_damage(call, &row);
        return MESHSYNC_E_STORE_CORRUPT;
    }
    call->reply.fields = (struct msy_mailbox_fields){
        .at.seq = row.at.seq, .number = row.size, .flags = 1 + uploads_idle_ms(call, &row)};
    return MESHSYNC_OK;
}
