/* SPDX-License-Identifier: Apache-2.0 */
/* The operations on a mailbox. Each validates its request before it stores anything, and may be
 * repeated. A handler's result is a refusal; failures of the storage end the whole round. */
#include "relay/serve.h"

#include "relay/forward.h"
#include "relay/serve_partial.h"

/* Maximum number of envelopes in a mailbox, since one commit may have to drop them all. */
#define MSY_MAILBOX_ENVELOPES_MAX 1000000u
/* What an envelope or blob counts against the quota besides its bytes, for its row in the index. */
#define MSY_MAILBOX_ROW_BYTES 256u
/* Blobs up to this size are stored in a relay's index. Anything larger takes whole 4 KiB blocks. */
#define MSY_MAILBOX_SMALL_BYTES_MAX 1800u

enum { SERVE_KEY_BYTES = 32, SERVE_ENTRY_BYTES = sizeof(struct msy_mailbox_device) };
enum { SERVE_GUEST_VERSIONS = 3, SERVE_SOURCES = 1024 };

uint64_t msy_relay_cost(uint64_t size)
{
    return MSY_MAILBOX_ROW_BYTES +
           (size <= MSY_MAILBOX_SMALL_BYTES_MAX ? size : msy_relay_whole_blocks(size));
}

/* The key of a device or a blob, or the start of all such keys if `name` is NULL. */
static struct msy_relay_key serve_key(const struct msy_relay_call *call, enum msy_relay_kind kind,
                                      const uint8_t *name)
{
    return msy_relay_key(kind, call->request.id, name, name != NULL ? SERVE_KEY_BYTES : 0);
}

static struct msy_relay_key serve_item_key(const struct msy_relay_call *call, uint64_t seq)
{
    return msy_relay_number_key(MSY_RELAY_ITEM, call->request.id, seq);
}

static bool serve_get(struct msy_relay_call *call, enum msy_relay_kind kind, const uint8_t *name,
                      struct msy_relay_row *row)
{
    const struct msy_relay_key key = serve_key(call, kind, name);
    return msy_relay_get(call->storage, &key, row);
}

static uint64_t serve_role(struct msy_relay_call *call, const uint8_t *device)
{
    struct msy_relay_row row;
    return serve_get(call, MSY_RELAY_DEVICE, device, &row) ? row.value : MSY_MAILBOX_GUEST;
}

/* ---- Space ---- */

static void serve_discard_upload(struct msy_relay_call *call, const struct msy_relay_key *key,
                                 const struct msy_relay_row *upload)
{
    call->box.upload_bytes -= upload->size;
    msy_relay_delete(call->storage, key, upload);
}

/* Discards the uploads of devices that are no longer listed, or that may have given up. One that
 * began before the last drop may hold erased values. */
static void serve_sweep_uploads(struct msy_relay_call *call, bool needs_space)
{
    struct msy_relay_key key = serve_key(call, MSY_RELAY_UPLOAD, NULL);
    struct msy_relay_row upload;
    while (msy_relay_next(call->storage, &key, &upload)) {
        const uint8_t *device = key.bytes + MSY_RELAY_PREFIX_BYTES;
        const bool in_use =
            call->request.op == MSY_PUT_PIECE && memcmp(device, call->device, SERVE_KEY_BYTES) == 0;
        const bool may_rest =
            !needs_space && upload.file != 0 && upload.at.mark == call->box.dropped.seq;
        if (!in_use &&
            (serve_role(call, device) == MSY_MAILBOX_GUEST ||
             (!may_rest && upload.time_ms + MSY_MAILBOX_UPLOAD_IDLE_MS < call->unix_ms))) {
            serve_discard_upload(call, &key, &upload);
        }
    }
}

static meshsync_status serve_admit(struct msy_relay_call *call, uint64_t bytes, uint64_t limit)
{
    if (msy_relay_box_bytes(&call->box) + bytes > limit) {
        serve_sweep_uploads(call, true);
    }
    if (msy_relay_box_bytes(&call->box) + bytes > limit) {
        call->box.is_full = 1;
        return MESHSYNC_E_STORE_FULL;
    }
    return MESHSYNC_OK;
}

/* Files leave an eighth of the quota free, so that they never block changes. */
static meshsync_status serve_admit_ordinary(struct msy_relay_call *call, uint64_t bytes)
{
    const uint64_t quota = call->box.quota_bytes;
    return msy_cs_disk_spare(&call->storage->disk) < (int64_t)bytes
               ? MESHSYNC_E_DISK_FULL
               : serve_admit(call, bytes,
                             call->request.op == MSY_PUT_BLOBS ? quota / 8 * 7 : quota);
}

/* ---- Items ---- */

static void serve_remove_join(struct msy_relay_call *call, const uint8_t *device)
{
    const struct msy_relay_key key = serve_key(call, MSY_RELAY_JOIN, device);
    struct msy_relay_row join;
    if (msy_relay_get(call->storage, &key, &join)) {
        const struct msy_relay_key item = serve_item_key(call, join.at.seq);
        msy_relay_delete(call->storage, &item, NULL);
        msy_relay_delete(call->storage, &key, NULL);
        call->box.joins -= 1;
    }
}

static meshsync_status serve_drop_items(struct msy_relay_call *call)
{
    struct msy_relay_box *box = &call->box;
    const uint64_t before = call->request.fields.at.seq;
    struct msy_relay_key key = serve_item_key(call, box->dropped.seq);
    struct msy_relay_row item;
    if (before > box->last + 1) {
        return MESHSYNC_E_CONFLICT;
    }
    while (msy_relay_next(call->storage, &key, &item) && item.at.seq < before) {
        box->dropped.mark = item.at.mark;
        if (item.value != 0) {
            serve_remove_join(call, item.data.data);
        } else {
            box->envelopes -= 1;
            box->envelope_bytes -= msy_relay_cost(item.size);
            box->is_full = 0;
            msy_relay_delete(call->storage, &key, &item);
        }
    }
    if (before > box->dropped.seq + 1) {
        box->dropped.seq = before - 1;
        call->storage->roster_is_stale = true;
        box->version += 1;
    }
    return MESHSYNC_OK;
}

/* Appends an item. Without a file, its bytes are those of the request. A forwarded join request
 * starts with the id that it named, from which the members derive its key. */
static void serve_append(struct msy_relay_call *call, struct msy_relay_row *item)
{
    struct msy_relay_box *box = &call->box;
    box->last += 1;
    if (item->value == 0) {
        box->envelope = (struct msy_mailbox_position){box->last, msy_relay_random(call->storage)};
        box->envelopes += 1;
        box->envelope_bytes += msy_relay_cost(item->size);
        box->written_ms = call->unix_ms;
    }
    /* A join request repeats the mark before it, so that its position outlives it. */
    item->at = (struct msy_mailbox_position){box->last, box->envelope.mark};
    (void)msy_buf_append(call->data, call->device, SERVE_KEY_BYTES);
    if (item->file == 0) {
        (void)msy_buf_append(call->data, call->lost_id.data, call->lost_id.len);
        (void)msy_buf_append(call->data, call->request.data.data, item->size - call->lost_id.len);
    }
    item->data = msy_buf_bytes(call->data);
    const struct msy_relay_key key = serve_item_key(call, box->last);
    msy_relay_put(call->storage, &key, item);
    msy_buf_reset(call->data);
}

/* A snapshot is judged without the envelopes that it replaces, and gets an eighth of the quota and
 * the disk's reserve as headroom. Otherwise a full mailbox could never shrink. */
static meshsync_status serve_admit_piece(struct msy_relay_call *call, uint64_t stored)
{
    const struct msy_mailbox_fields *fields = &call->request.fields;
    const struct msy_relay_box *box = &call->box;
    uint64_t bytes = msy_relay_cost(fields->number + call->request.data.len) - stored;
    if (fields->at.seq == 0) {
        return box->envelopes < MSY_MAILBOX_ENVELOPES_MAX ? serve_admit_ordinary(call, bytes)
                                                          : serve_admit(call, bytes, 0);
    }
    if (call->role != MSY_MAILBOX_ADMIN || fields->at.seq > box->last + 1) {
        return call->role != MSY_MAILBOX_ADMIN ? MESHSYNC_E_REFUSED : MESHSYNC_E_CONFLICT;
    }
    struct msy_relay_key key = serve_item_key(call, fields->at.seq - 1);
    struct msy_relay_row kept;
    while (fields->flags != 0 && msy_relay_next(call->storage, &key, &kept)) {
        bytes += kept.value == 0 ? msy_relay_cost(kept.size) : 0;
    }
    return serve_admit(call, bytes, box->quota_bytes + box->quota_bytes / 8 + box->envelope_bytes);
}

static meshsync_status serve_piece(struct msy_relay_call *call)
{
    const struct msy_mailbox_fields *fields = &call->request.fields;
    meshsync_bytes bytes = call->request.data;
    const bool is_last = fields->flags != 0;
    const struct msy_relay_key key = serve_key(call, MSY_RELAY_UPLOAD, call->device);
    struct msy_relay_row upload;
    if (bytes.len == 0 || bytes.len > MSY_MAILBOX_PIECE_BYTES_MAX ||
        (!is_last && bytes.len <= MSY_MAILBOX_INLINE_BYTES_MAX)) {
        return MESHSYNC_E_INVALID;
    }
    if (!msy_relay_get(call->storage, &key, &upload) || upload.value != fields->at.mark) {
        if (upload.file != 0 && fields->number == 0) {
            serve_discard_upload(call, &key, &upload);
        }
        upload = (struct msy_relay_row){.at.mark = call->box.dropped.seq, .value = fields->at.mark};
    }
    upload.data = msy_bytes(NULL, 0);
    /* A lost session may deliver a piece late, which then overlaps one of the resumed upload. */
    const uint64_t known = fields->number < upload.size ? upload.size - fields->number : 0;
    if (upload.at.seq != 0 || (known >= bytes.len && !is_last)) {
        call->reply.fields.at = upload.at; /* The first reply was lost. */
        return MESHSYNC_OK;
    }
    const meshsync_status status = fields->number > upload.size || known >= bytes.len
                                       ? MESHSYNC_E_CONFLICT
                                       : serve_admit_piece(call, upload.size);
    if (status != MESHSYNC_OK) {
        return status;
    }
    bytes = msy_bytes(bytes.data + known, bytes.len - known);
    if (upload.size + bytes.len > MSY_MAILBOX_INLINE_BYTES_MAX) {
        msy_relay_append(call->storage, &upload, bytes);
        call->box.upload_bytes += bytes.len;
    }
    if (is_last) {
        struct msy_relay_row item = {.file = upload.file,
                                     .size = fields->number + known + bytes.len};
        if (fields->at.seq != 0) {
            (void)serve_drop_items(call); /* The number was checked above. */
        }
        serve_append(call, &item);
        call->box.upload_bytes -= upload.size;
        upload = (struct msy_relay_row){.at = item.at, .value = upload.value};
        call->reply.fields.at = item.at;
    }
    upload.time_ms = call->unix_ms;
    msy_relay_put(call->storage, &key, &upload);
    if (is_last && call->box.upload_bytes > 0) { /* The allow list may not be sent for months. */
        serve_sweep_uploads(call, false);
    }
    return MESHSYNC_OK;
}

static meshsync_status serve_abort(struct msy_relay_call *call)
{
    const struct msy_relay_key key = serve_key(call, MSY_RELAY_UPLOAD, call->device);
    struct msy_relay_row upload;
    if (msy_relay_get(call->storage, &key, &upload) &&
        upload.value == call->request.fields.at.mark) {
        serve_discard_upload(call, &key, &upload);
    }
    return MESHSYNC_OK;
}

/* Keys cost nothing, so a flood is told from honest requests by its network address. */
static void serve_displace_join(struct msy_relay_call *call)
{
    uint16_t counts[SERVE_SOURCES] = {0};
    struct msy_relay_key key = serve_key(call, MSY_RELAY_JOIN, NULL);
    struct msy_relay_key chosen = key;
    struct msy_relay_row join;
    uint16_t most = 0;
    uint64_t oldest = UINT64_MAX;
    while (msy_relay_next(call->storage, &key, &join)) {
        const uint16_t count = ++counts[join.value % SERVE_SOURCES];
        most = count > most ? count : most;
    }
    for (key = chosen; msy_relay_next(call->storage, &key, &join);) {
        if (counts[join.value % SERVE_SOURCES] == most && join.at.seq < oldest) {
            oldest = join.at.seq;
            chosen = key;
        }
    }
    serve_remove_join(call, chosen.bytes + MSY_RELAY_PREFIX_BYTES);
}

static meshsync_status serve_join(struct msy_relay_call *call)
{
    struct msy_relay_row item = {.size = call->lost_id.len + call->request.data.len, .value = 1};
    if (call->request.data.len == 0 || item.size > MSY_MAILBOX_JOIN_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    serve_remove_join(call, call->device);
    if (call->box.joins >= MSY_MAILBOX_JOINS_MAX) {
        serve_displace_join(call);
    }
    serve_append(call, &item);
    const struct msy_relay_key key = serve_key(call, MSY_RELAY_JOIN, call->device);
    msy_relay_put(call->storage, &key,
                  &(struct msy_relay_row){.at = item.at, .value = call->source});
    call->box.joins += 1;
    return MESHSYNC_OK;
}

/* The request stays, because another member may still admit the device. */
static meshsync_status serve_answer(struct msy_relay_call *call)
{
    const meshsync_bytes data = call->request.data;
    struct msy_relay_row join;
    if (data.len != SERVE_KEY_BYTES + MSY_MAILBOX_ANSWER_BYTES) {
        return MESHSYNC_E_INVALID;
    }
    const struct msy_relay_key key = serve_key(call, MSY_RELAY_JOIN, data.data);
    if (msy_relay_get(call->storage, &key, &join)) {
        join.data = msy_bytes(data.data + SERVE_KEY_BYTES, MSY_MAILBOX_ANSWER_BYTES);
        msy_relay_put(call->storage, &key, &join);
        call->storage->changed |= msy_relay_box_bit(call->request.id); /* Ends the guest's wait. */
    }
    return MESHSYNC_OK;
}

static meshsync_status serve_read_answer(struct msy_relay_call *call)
{
    struct msy_relay_row join;
    if (call->role == MSY_MAILBOX_GUEST && serve_get(call, MSY_RELAY_JOIN, call->device, &join)) {
        (void)msy_buf_append(call->data, join.data.data, join.data.len);
    }
    return MESHSYNC_OK;
}

static bool serve_has_position(struct msy_relay_call *call, struct msy_mailbox_position at)
{
    const struct msy_relay_box *box = &call->box;
    if (at.seq == 0 || at.seq < box->dropped.seq) {
        return true; /* The reader gets every item anyway. */
    }
    if (at.seq >= box->envelope.seq) {
        return at.seq <= box->last && at.mark == box->envelope.mark;
    }
    struct msy_relay_key key = serve_item_key(call, at.seq + 1);
    struct msy_relay_row item;
    return at.mark ==
           (msy_relay_previous(call->storage, &key, &item) ? item.at.mark : box->dropped.mark);
}

static meshsync_status serve_items(struct msy_relay_call *call)
{
    struct msy_mailbox_fields *result = &call->reply.fields;
    struct msy_relay_row row;
    result->at = call->request.fields.at;
    if (!serve_has_position(call, result->at)) {
        *result = (struct msy_mailbox_fields){.flags = MSY_MAILBOX_RESET};
    }
    if (result->at.seq < call->box.dropped.seq) {
        result->at = call->box.dropped;
        result->flags |= MSY_MAILBOX_SKIPPED;
    }
    struct msy_relay_key key = serve_item_key(call, result->at.seq);
    while (result->at.seq < call->box.last && msy_relay_next(call->storage, &key, &row)) {
        if (call->data->len + row.data.len > MSY_MAILBOX_PIECE_BYTES_MAX ||
            (call->page_bytes != 0 && call->data->len >= call->page_bytes)) {
            result->flags |= MSY_MAILBOX_MORE;
            return MESHSYNC_OK;
        }
        const struct msy_mailbox_item item = {
            row.at, row.value != 0, row.data.data, row.size,
            msy_bytes(row.data.data + SERVE_KEY_BYTES, row.data.len - SERVE_KEY_BYTES)};
        msy_mailbox_item_put(call->data, &item);
        result->at = row.at;
    }
    result->at = (struct msy_mailbox_position){call->box.last, call->box.envelope.mark};
    return MESHSYNC_OK;
}

static meshsync_status serve_wait(struct msy_relay_call *call)
{
    call->may_wait = true;
    if (call->request.fields.flags != 0 && call->role != MSY_MAILBOX_GUEST) {
        (void)serve_items(call);
        call->may_wait = call->reply.fields.flags == 0 &&
                         call->reply.fields.at.seq == call->request.fields.at.seq;
    }
    return MESHSYNC_OK;
}

void msy_relay_report_damage(const struct msy_relay_call *call, const struct msy_relay_row *row)
{
    char name[MSY_CS_NAME_BYTES];
    msy_cs_file_name(&call->storage->disk, row->file, name);
    if (call->storage->failed == MESHSYNC_OK) {
        msy_log_write(call->storage->log, MSY_LOG_ERROR, "relay",
                      "mailboxes/%s is missing or damaged: check the disk", name);
    }
}

static meshsync_status serve_range(struct msy_relay_call *call)
{
    const struct msy_mailbox_fields *fields = &call->request.fields;
    const struct msy_relay_key key = serve_item_key(call, fields->at.seq);
    struct msy_relay_row item;
    if (!msy_relay_get(call->storage, &key, &item) || item.at.mark != fields->at.mark) {
        return MESHSYNC_E_FORGOTTEN;
    }
    if (item.file == 0 || fields->number >= item.size) {
        return MESHSYNC_E_INVALID;
    }
    uint64_t left = item.size - fields->number;
    left = fields->flags != 0 && fields->flags < left ? fields->flags : left;
    if (!msy_relay_read(call->storage, &item, fields->number,
                        left < MSY_MAILBOX_PIECE_BYTES_MAX ? left : MSY_MAILBOX_PIECE_BYTES_MAX,
                        call->data)) {
        msy_relay_report_damage(call, &item);
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return MESHSYNC_OK;
}

/* ---- Blobs ---- */

static bool serve_remove_blob(struct msy_relay_call *call, const uint8_t *name)
{
    const struct msy_relay_key key = serve_key(call, MSY_RELAY_BLOB, name);
    struct msy_relay_row blob;
    if (!msy_relay_get(call->storage, &key, &blob)) {
        return false;
    }
    call->box.blobs -= 1;
    call->box.blob_bytes -= msy_relay_cost(blob.size);
    call->box.version += 1;
    msy_relay_delete(call->storage, &key, &blob);
    return true;
}

static meshsync_status serve_put_blobs(struct msy_relay_call *call)
{
    struct msy_cursor cursor;
    meshsync_bytes bytes;
    uint64_t cost = 0;
    for (msy_cursor_init(&cursor, call->request.data); msy_cursor_left(&cursor) > 0;) {
        if (msy_cursor_take(&cursor, MSY_BLOB_NAME_BYTES) == NULL ||
            !msy_mailbox_sized_get(&cursor, &bytes) || bytes.len == 0) {
            return MESHSYNC_E_INVALID;
        }
        cost += msy_relay_cost(bytes.len);
    }
    const meshsync_status status = serve_admit_ordinary(call, cost);
    msy_cursor_init(&cursor, call->request.data);
    while (status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0) {
        const uint8_t *name = msy_cursor_take(&cursor, MSY_BLOB_NAME_BYTES);
        const struct msy_relay_key key = serve_key(call, MSY_RELAY_BLOB, name);
        (void)msy_mailbox_sized_get(&cursor, &bytes);
        struct msy_relay_row blob = {.size = bytes.len};
        (void)serve_remove_blob(call, name);
        if (bytes.len <= MSY_MAILBOX_SMALL_BYTES_MAX) {
            blob.data = bytes;
        } else {
            blob.value = msy_crc32c(0, bytes.data, bytes.len);
            msy_relay_pack(call->storage, &call->box.pack, &blob, bytes);
        }
        msy_relay_put(call->storage, &key, &blob);
        call->box.blobs += 1;
        call->box.blob_bytes += msy_relay_cost(bytes.len);
        call->box.version += 1;
        call->box.written_ms = call->unix_ms;
    }
    return status;
}

static meshsync_status serve_have(struct msy_relay_call *call)
{
    const meshsync_bytes names = call->request.data;
    for (size_t at = 0; at < names.len; at += MSY_BLOB_NAME_BYTES) {
        struct msy_relay_row blob;
        (void)msy_buf_append_u8(call->data,
                                serve_get(call, MSY_RELAY_BLOB, names.data + at, &blob));
    }
    return MESHSYNC_OK;
}

static meshsync_status serve_names(struct msy_relay_call *call)
{
    const meshsync_bytes after = call->request.data;
    struct msy_relay_key key = serve_key(call, MSY_RELAY_BLOB, after.len > 0 ? after.data : NULL);
    struct msy_relay_row blob;
    for (uint32_t i = 0; i < MSY_MAILBOX_NAMES_MAX && msy_relay_next(call->storage, &key, &blob);
         i++) {
        (void)msy_buf_append(call->data, key.bytes + MSY_RELAY_PREFIX_BYTES, MSY_BLOB_NAME_BYTES);
    }
    return MESHSYNC_OK;
}

static meshsync_status serve_get_blobs(struct msy_relay_call *call)
{
    const meshsync_bytes names = call->request.data;
    struct msy_buf *out = call->data;
    for (size_t at = 0; at < names.len; at += MSY_BLOB_NAME_BYTES) {
        const size_t start = out->len;
        struct msy_relay_row blob;
        const bool found = serve_get(call, MSY_RELAY_BLOB, names.data + at, &blob);
        if (start + blob.size > MSY_MAILBOX_PIECE_BYTES_MAX) {
            break;
        }
        (void)msy_buf_append_varint(out, blob.size);
        (void)msy_buf_append(out, blob.data.data, blob.data.len);
        if (found && blob.file != 0 &&
            !(msy_relay_read(call->storage, &blob, 0, blob.size, out) &&
              msy_crc32c(0, out->data + out->len - blob.size, blob.size) == blob.value)) {
            /* Dropping it makes a device that has the file upload it again. */
            msy_relay_report_damage(call, &blob);
            call->box.blob_drops += serve_remove_blob(call, names.data + at);
            out->len = start;
            (void)msy_buf_append_varint(out, 0);
        }
        call->reply.fields.number += 1;
    }
    return MESHSYNC_OK;
}

static meshsync_status serve_drop_blobs(struct msy_relay_call *call)
{
    const meshsync_bytes names = call->request.data;
    const uint64_t version = call->request.fields.number;
    if (call->box.envelope.seq > call->request.fields.at.seq ||
        (version != 0 && version != SERVE_GUEST_VERSIONS + call->box.version)) {
        return MESHSYNC_E_CONFLICT;
    }
    for (size_t at = 0; at < names.len; at += MSY_BLOB_NAME_BYTES) {
        if (serve_remove_blob(call, names.data + at)) {
            call->box.blob_drops += 1;
            call->box.is_full = 0;
        }
    }
    return MESHSYNC_OK;
}

/* ---- The allow list ---- */

static void serve_set_role(struct msy_relay_call *call, const uint8_t *device, uint64_t role)
{
    struct msy_relay_box *box = &call->box;
    const struct msy_relay_key key = serve_key(call, MSY_RELAY_DEVICE, device);
    const uint64_t old = serve_role(call, device);
    if (role == old) {
        return;
    }
    box->devices = box->devices + (role != MSY_MAILBOX_GUEST) - (old != MSY_MAILBOX_GUEST);
    box->administrators =
        box->administrators + (role == MSY_MAILBOX_ADMIN) - (old == MSY_MAILBOX_ADMIN);
    box->version += 1;
    if (role == MSY_MAILBOX_GUEST) {
        msy_relay_delete(call->storage, &key, NULL);
    } else {
        msy_relay_put(call->storage, &key, &(struct msy_relay_row){.value = role});
    }
    call->role = memcmp(device, call->device, SERVE_KEY_BYTES) == 0 ? role : call->role;
}

/* Lifts the bars of the caller and of former administrators, and bars the guests in `entries`. */
static void serve_replace_bars(struct msy_relay_call *call, meshsync_bytes entries)
{
    struct msy_relay_key key = serve_key(call, MSY_RELAY_BAR, NULL);
    struct msy_relay_row bar;
    uint32_t count = 0;
    while (msy_relay_next(call->storage, &key, &bar)) {
        if (memcmp(bar.data.data, call->device, SERVE_KEY_BYTES) == 0 ||
            serve_role(call, bar.data.data) != MSY_MAILBOX_ADMIN) {
            msy_relay_delete(call->storage, &key, NULL);
        } else {
            count += 1;
        }
    }
    for (size_t at = 0; at < entries.len && count < MSY_MAILBOX_DEVICES_MAX;
         at += SERVE_ENTRY_BYTES) {
        key = serve_key(call, MSY_RELAY_BAR, entries.data + at);
        if (call->role == MSY_MAILBOX_ADMIN &&
            entries.data[at + SERVE_KEY_BYTES] == MSY_MAILBOX_GUEST &&
            serve_role(call, entries.data + at) == MSY_MAILBOX_GUEST &&
            !msy_relay_get(call->storage, &key, &bar)) {
            bar = (struct msy_relay_row){.data = msy_bytes(call->device, SERVE_KEY_BYTES)};
            msy_relay_put(call->storage, &key, &bar);
            count += 1;
        }
    }
}

/* Lowers each listed device to the role that it has in `entries`. */
static void serve_restrict(struct msy_relay_call *call, meshsync_bytes entries)
{
    struct msy_relay_key key = serve_key(call, MSY_RELAY_DEVICE, NULL);
    struct msy_relay_row row;
    while (msy_relay_next(call->storage, &key, &row)) {
        const uint8_t *device = key.bytes + MSY_RELAY_PREFIX_BYTES;
        uint64_t role = MSY_MAILBOX_GUEST;
        for (size_t at = 0; at < entries.len && role < row.value; at += SERVE_ENTRY_BYTES) {
            if (memcmp(entries.data + at, device, SERVE_KEY_BYTES) == 0) {
                role = entries.data[at + SERVE_KEY_BYTES];
            }
        }
        serve_set_role(call, device, role);
    }
    serve_replace_bars(call, entries);
    serve_sweep_uploads(call, false);
}

static meshsync_status serve_allow(struct msy_relay_call *call)
{
    const meshsync_bytes entries = call->request.data;
    const bool replaces = call->request.op == MSY_ALLOW_REPLACE;
    const uint64_t own = call->role;
    uint64_t count = replaces ? 0 : call->box.devices;
    bool has_administrator = !replaces;
    for (size_t at = 0; at < entries.len; at += SERVE_ENTRY_BYTES) {
        const uint8_t role = entries.data[at + SERVE_KEY_BYTES];
        if (role > MSY_MAILBOX_ADMIN || (role == MSY_MAILBOX_GUEST && !replaces)) {
            return MESHSYNC_E_INVALID;
        }
        has_administrator = has_administrator || role == MSY_MAILBOX_ADMIN;
        count += replaces || serve_role(call, entries.data + at) == MSY_MAILBOX_GUEST;
    }
    if (!has_administrator || count > MSY_MAILBOX_DEVICES_MAX) {
        return has_administrator ? MESHSYNC_E_LIMIT : MESHSYNC_E_INVALID;
    }
    if (replaces) {
        serve_restrict(call, entries);
    }
    for (size_t at = 0; at < entries.len; at += SERVE_ENTRY_BYTES) {
        const uint64_t asked = entries.data[at + SERVE_KEY_BYTES];
        const uint64_t role = asked < own ? asked : own;
        struct msy_relay_row bar;
        if (role > serve_role(call, entries.data + at) &&
            !serve_get(call, MSY_RELAY_BAR, entries.data + at, &bar)) {
            serve_set_role(call, entries.data + at, role);
        }
    }
    return MESHSYNC_OK;
}

void msy_relay_ticket_hash(const uint8_t *secret, uint8_t hash[MSY_HASH_BYTES])
{
    const meshsync_bytes parts[] = {msy_key_name("meshsync mailbox ticket"),
                                    msy_bytes(secret, MSY_MAILBOX_SECRET_BYTES)};
    msy_hash(hash, MSY_HASH_BYTES, parts, 2);
}

static meshsync_status serve_claim(struct msy_relay_call *call)
{
    struct msy_relay_box *box = &call->box;
    uint8_t hash[MSY_HASH_BYTES];
    if (call->request.data.len != MSY_MAILBOX_SECRET_BYTES + sizeof hash) {
        return MESHSYNC_E_INVALID;
    }
    const uint8_t *purpose = call->request.data.data + MSY_MAILBOX_SECRET_BYTES;
    msy_relay_ticket_hash(call->request.data.data, hash);
    const bool is_open =
        box->has_ticket != 0 && msy_secret_equal(hash, box->hashes.ticket, sizeof hash);
    if (!is_open && call->role != MSY_MAILBOX_ADMIN) {
        return MESHSYNC_E_REFUSED;
    }
    static const uint8_t lost[MSY_HASH_BYTES]; /* A repair may not have found the purpose. */
    if (box->devices > 0 && !msy_secret_equal(lost, box->hashes.purpose, sizeof hash) &&
        !msy_secret_equal(purpose, box->hashes.purpose, sizeof hash)) {
        return MESHSYNC_E_EXISTS;
    }
    if (is_open) {
        box->has_ticket = 0;
        memcpy(box->hashes.purpose, purpose, sizeof hash);
        serve_restrict(call, msy_bytes(NULL, 0));
        serve_set_role(call, call->device, MSY_MAILBOX_ADMIN);
    }
    return MESHSYNC_OK;
}

/* ---- Dispatch ---- */

static const struct {
    uint16_t op;
    uint8_t role;
    uint8_t entry_bytes; /* If not 0, the data is a list of entries of this size. */
    meshsync_status (*run)(struct msy_relay_call *call);
} serve_operations[] = {
    {MSY_PUT_PIECE, MSY_MAILBOX_LISTED, 0, serve_piece},
    {MSY_PUT_ABORT, MSY_MAILBOX_LISTED, 0, serve_abort},
    {MSY_PUT_JOIN, MSY_MAILBOX_GUEST, 0, serve_join},
    {MSY_PUT_BLOBS, MSY_MAILBOX_LISTED, 0, serve_put_blobs},
    {MSY_PUT_ANSWER, MSY_MAILBOX_LISTED, 0, serve_answer},
    {MSY_LIST_STATE, MSY_MAILBOX_GUEST, 0, serve_read_answer},
    {MSY_LIST_HAVE, MSY_MAILBOX_LISTED, MSY_BLOB_NAME_BYTES, serve_have},
    {MSY_LIST_NAMES, MSY_MAILBOX_LISTED, MSY_BLOB_NAME_BYTES, serve_names},
    {MSY_READ_ITEMS, MSY_MAILBOX_LISTED, 0, serve_items},
    {MSY_READ_WAIT, MSY_MAILBOX_GUEST, 0, serve_wait},
    {MSY_READ_RANGE, MSY_MAILBOX_LISTED, 0, serve_range},
    {MSY_READ_BLOBS, MSY_MAILBOX_LISTED, MSY_BLOB_NAME_BYTES, serve_get_blobs},
    {MSY_DROP_ITEMS, MSY_MAILBOX_ADMIN, 0, serve_drop_items},
    {MSY_DROP_BLOBS, MSY_MAILBOX_ADMIN, MSY_BLOB_NAME_BYTES, serve_drop_blobs},
    {MSY_ALLOW_CLAIM, MSY_MAILBOX_GUEST, 0, serve_claim},
    {MSY_ALLOW_ADD, MSY_MAILBOX_LISTED, SERVE_ENTRY_BYTES, serve_allow},
    {MSY_ALLOW_REPLACE, MSY_MAILBOX_ADMIN, SERVE_ENTRY_BYTES, serve_allow},
    {MSY_ALLOW_FORWARD, MSY_MAILBOX_ADMIN, MSY_MAILBOX_ID_BYTES, msy_relay_forward_add},
    {MSY_LIST_UPLOADS, MSY_MAILBOX_LISTED, 0, msy_relay_serve_uploads},
    {MSY_READ_PART, MSY_MAILBOX_LISTED, 0, msy_relay_serve_part},
};

static meshsync_status serve_dispatch(struct msy_relay_call *call)
{
    const size_t len = call->request.data.len;
    for (size_t i = 0; i < sizeof serve_operations / sizeof serve_operations[0]; i++) {
        const size_t entry = serve_operations[i].entry_bytes;
        if (serve_operations[i].op != call->request.op) {
            continue;
        }
        if (call->role < serve_operations[i].role) {
            return MESHSYNC_E_REFUSED;
        }
        if (entry != 0 && (len % entry != 0 || len / entry > MSY_MAILBOX_NAMES_MAX)) {
            return MESHSYNC_E_INVALID;
        }
        return serve_operations[i].run(call);
    }
    return MESHSYNC_E_UNSUPPORTED;
}

static struct msy_mailbox_state serve_state(struct msy_relay_call *call)
{
    const struct msy_relay_box *box = &call->box;
    if (call->role == MSY_MAILBOX_GUEST) {
        struct msy_relay_row join;
        const uint64_t has_request = !serve_get(call, MSY_RELAY_JOIN, call->device, &join) ? 0
                                     : join.data.len > 0 ? MSY_MAILBOX_ANSWERED
                                                         : 1;
        return (struct msy_mailbox_state){.has_request = has_request, .version = 1 + has_request};
    }
    return (struct msy_mailbox_state){.role = call->role,
                                      .version = SERVE_GUEST_VERSIONS + box->version,
                                      .run = call->storage->run,
                                      .first = box->dropped.seq + 1,
                                      .last = box->last,
                                      .quota_bytes = box->quota_bytes,
                                      .envelope_bytes = box->envelope_bytes,
                                      .blob_bytes = box->blob_bytes,
                                      .envelopes = box->envelopes,
                                      .blobs = box->blobs,
                                      .blob_drops = box->blob_drops};
}

void msy_relay_serve(struct msy_relay_call *call)
{
    call->reply = (struct msy_mailbox_reply){.status = MESHSYNC_E_NOT_FOUND};
    call->may_wait = false;
    call->lost_id = msy_bytes(NULL, 0);
    call->role = MSY_MAILBOX_GUEST;
    if (!msy_relay_box_get(call->storage, call->request.id, &call->box) &&
        !msy_relay_forward(call)) {
        return;
    }
    const struct msy_relay_box before = call->box;
    call->role = serve_role(call, call->device);
    msy_buf_reset(call->data);
    const size_t start = msy_buf_begin(call->data);
    call->reply.status = serve_dispatch(call);
    (void)msy_relay_check(call->storage, msy_buf_end(call->data, start));
    if (memcmp(&before, &call->box, sizeof before) != 0) {
        msy_relay_box_put(call->storage, call->request.id, &call->box);
    }
    call->reply.state = serve_state(call);
    call->reply.data = msy_buf_bytes(call->data);
    call->may_wait = call->may_wait && call->reply.state.version == call->request.fields.number;
}
