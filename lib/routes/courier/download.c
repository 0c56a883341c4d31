/* SPDX-License-Identifier: Apache-2.0 */
/* Resumes the download of an envelope, limits it to a budget, and starts it during the upload. */
#include "courier/download.h"

#include "archive/bundle_envelope.h"
#include "relay/partial.h"

enum {
    DOWNLOAD_IDENTITY_BYTES = 104, /* The sender, the nonce and the header of the stream. */
    DOWNLOAD_PROBE_BYTES = 2048,   /* It also has the first 34 recipients. */
    DOWNLOAD_POLL_MS = 200,
    DOWNLOAD_LOOK_MS = 5000 /* The relay does not announce uploads. */
};

void msy_download_init(struct msy_download *download, struct msy_courier *courier,
                       const struct msy_mailbox_item *item, bool keeps, meshsync_error *error)
{
    *download = (struct msy_download){.courier = courier,
                                      .item = item,
                                      .keeps = keeps && courier->node->simulation == NULL,
                                      .file.fd = -1,
                                      .error = error};
    msy_buf_init(&download->head, &courier->node->alloc, (size_t)2 * MSY_PARCEL_NOTE_BYTES_MAX);
}

static void download_discard(struct msy_download *download)
{
    if (download->file.fd >= 0) {
        (void)msy_envelope_file_remove(download->courier->view.space, MSY_ENVELOPE_IN);
    }
    msy_envelope_file_close(&download->file);
    download->keeps = false;
}

void msy_download_fini(struct msy_download *download, bool is_done)
{
    if (is_done) {
        download_discard(download);
    }
    msy_envelope_file_close(&download->file);
    msy_buf_fini(&download->head);
}

static uint64_t download_kept(const struct msy_download *download)
{
    return download->file.fd >= 0 ? download->file.size : download->head.len;
}

/* Returns E_DISK_FULL, and stops keeping bytes, if the file does not take them. */
static meshsync_status download_keep(struct msy_download *download, meshsync_bytes bytes)
{
    if (download->file.fd < 0) {
        return msy_buf_append(&download->head, bytes.data, bytes.len);
    }
    if (!msy_envelope_file_append(&download->file, bytes)) {
        download_discard(download);
        return MESHSYNC_E_DISK_FULL;
    }
    return MESHSYNC_OK;
}

static meshsync_status download_take(void *user, meshsync_bytes bytes)
{
    struct msy_download *download = user;
    struct msy_courier *courier = download->courier;
    courier->in_bytes += bytes.len;
    if (bytes.len > 0 && download->is_whole) {
        msy_progress_moved(&courier->node->progress);
    }
    meshsync_status status = download_keep(download, bytes);
    if (status == MESHSYNC_OK && download->item->at.seq == 0) { /* A peer may be faster. */
        status = msy_courier_look(courier, download->error);
        msy_relay_view_close(&courier->view);
        status = status == MESHSYNC_OK && !courier->view.joining ? MESHSYNC_E_FORGOTTEN : status;
    }
    return status;
}

/* Extends the kept bytes without reading ahead, if the relay and the disk allow it. */
static meshsync_status download_extend(struct msy_download *download, uint64_t until)
{
    const struct msy_mailbox_part part = {download->item->at,      download->item->size,
                                          download_kept(download), until,
                                          download_take,           download};
    const meshsync_status status =
        msy_mailbox_read_part(download->courier->client, part, download->error);
    return status == MESHSYNC_E_UNSUPPORTED || !download->keeps ? MESHSYNC_OK : status;
}

/* Reading ahead would exceed a budget, and a joining device needs only the headers of most
 * envelopes. */
static meshsync_status download_prepare(struct msy_download *download, uint64_t end)
{
    const struct msy_courier *courier = download->courier;
    return download->keeps && end > download_kept(download) &&
                   (courier->view.joining || courier->order.bytes_max > 0)
               ? download_extend(download, end > DOWNLOAD_PROBE_BYTES ? end : DOWNLOAD_PROBE_BYTES)
               : MESHSYNC_OK;
}

static meshsync_status download_copy(struct msy_download *download, uint64_t offset, uint8_t *out,
                                     size_t len)
{
    const uint64_t kept = download_kept(download);
    size_t n = offset >= kept ? 0 : kept - offset < len ? (size_t)(kept - offset) : len;
    if (n > 0 && download->file.fd < 0) {
        memcpy(out, download->head.data + offset, n);
    } else if (n > 0 && !msy_envelope_file_read(&download->file, offset, out, n)) {
        download_discard(download);
        n = 0;
    }
    if (n == len) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_mailbox_read_range(download->courier->client, download->item,
                                                    offset + n, out + n, len - n, download->error);
    if (status == MESHSYNC_OK) {
        download->courier->in_bytes += len - n;
        status = download->keeps ? download_keep(download, msy_bytes(out + n, len - n)) : status;
        status = download->keeps ? status : MESHSYNC_OK;
    }
    return status;
}

/* Adopts the file if it is the start of this envelope. */
static meshsync_status download_resume(struct msy_download *download)
{
    struct msy_envelope_file file = {.fd = -1};
    uint8_t stored[DOWNLOAD_IDENTITY_BYTES], served[DOWNLOAD_IDENTITY_BYTES];
    meshsync_status status = MESHSYNC_OK;
    if (msy_envelope_file_open(&file, download->courier->view.space, MSY_ENVELOPE_IN, false) &&
        msy_envelope_file_read(&file, 0, stored, sizeof stored)) {
        status = download_prepare(download, sizeof served);
        status = status == MESHSYNC_OK ? download_copy(download, 0, served, sizeof served) : status;
        download->is_resumed = status == MESHSYNC_OK && memcmp(stored, served, sizeof stored) == 0;
    }
    if (download->is_resumed) {
        download->file = file;
    } else {
        msy_envelope_file_close(&file);
    }
    return status;
}

meshsync_status msy_download_read(void *user, uint64_t offset, void *out, size_t len)
{
    struct msy_download *download = user;
    if (download->item->bytes.len == download->item->size) {
        memcpy(out, download->item->bytes.data + offset, len);
        return MESHSYNC_OK;
    }
    meshsync_status status =
        download->keeps && offset == 0 ? download_resume(download) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !download->is_whole) {
        status = download_prepare(download, offset + len);
    }
    download->status = status == MESHSYNC_OK ? download_copy(download, offset, out, len) : status;
    if (download->status == MESHSYNC_OK &&
        download->is_whole) { /* Verifying the file counts too. */
        msy_progress_moved(&download->courier->node->progress);
    }
    return download->status;
}

meshsync_status msy_download_whole(struct msy_download *download)
{
    struct msy_courier *courier = download->courier;
    const bool grows = download->item->at.seq == 0;
    const uint64_t size = grows ? UINT64_MAX : download->item->size;
    download->is_whole = true;
    if (size <= MSY_RELAY_WHOLE_BYTES_MAX) {
        download->status =
            download->item->bytes.len == 0 ? download_prepare(download, size) : MESHSYNC_OK;
        return download->status;
    }
    if (download->keeps && courier->view.joining) {
        msy_courier_explain(courier, grows ? "a member is uploading the data for this device"
                                           : "downloading the data from the relay");
    }
    if (download->keeps && download->file.fd < 0) {
        courier->has_no_files = false;
        download->keeps =
            msy_envelope_file_open(&download->file, courier->view.space, MSY_ENVELOPE_IN, true) &&
            download_keep(download, msy_buf_bytes(&download->head)) == MESHSYNC_OK;
    }
    const uint64_t kept = download_kept(download);
    if (!download->keeps || kept >= size || (courier->order.bytes_max == 0 && !grows)) {
        return MESHSYNC_OK;
    }
    const uint64_t until =
        kept + msy_courier_allowance(courier, courier->in_bytes, DOWNLOAD_PROBE_BYTES, size - kept);
    download->status = download_extend(download, until);
    return download->status == MESHSYNC_OK && until < size && download_kept(download) == until
               ? MESHSYNC_E_END
               : download->status;
}

/* ---- Following an upload ---- */

/* Sets *is_mine if the upload is addressed to this device, and has not stalled. */
static meshsync_status download_upload(struct msy_courier *courier,
                                       const struct msy_mailbox_upload *upload, bool *is_mine,
                                       meshsync_error *error)
{
    const struct msy_mailbox_item item = {.at.mark = upload->handle, .size = upload->size};
    struct msy_envelope_reading reading;
    struct msy_download download;
    const struct msy_envelope_io io = {
        .read = msy_download_read, .user = &download, .size = item.size};
    msy_download_init(&download, courier, &item, true, error);
    meshsync_status status = msy_envelope_open(courier->envelope, io, &reading);
    *is_mine = status == MESHSYNC_OK && reading.state == MSY_ENVELOPE_OPEN;
    status = *is_mine ? msy_download_whole(&download) : status;
    if (status == MESHSYNC_E_TIMEOUT) { /* Its next piece may be arriving. */
        *is_mine = false;
        courier->upload_due_ms = msy_node_mono_ms(courier->node) + DOWNLOAD_POLL_MS;
    }
    courier->cannot_follow = !download.keeps;
    msy_download_fini(&download, false);
    return status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_FORGOTTEN ||
                   status == MESHSYNC_E_STORE_CORRUPT
               ? MESHSYNC_OK
               : status;
}

/* Notes a sign that a member is working for this device. */
static void download_expect(struct msy_courier *courier)
{
    courier->upload_due_ms = msy_node_mono_ms(courier->node) + MSY_MAILBOX_FOLLOW_MS_MAX;
    msy_progress_moved(&courier->node->progress);
}

static meshsync_status download_any_upload(struct msy_courier *courier, bool *found,
                                           meshsync_error *error)
{
    struct msy_buf list;
    msy_buf_init(&list, &courier->node->alloc, UINT32_MAX);
    const uint64_t before = courier->arriving;
    meshsync_status status = msy_mailbox_uploads(courier->client, &list, &courier->arriving, error);
    if (courier->arriving != 0 && courier->arriving != before) {
        download_expect(courier);
    }
    const struct msy_mailbox_upload *uploads = (const void *)list.data;
    /* A finished envelope goes first, because the file may hold its start. */
    *found = msy_mailbox_state(courier->client)->last > courier->ledger.at.cursor;
    for (size_t i = 0; status == MESHSYNC_OK && !*found && i < list.len / sizeof *uploads; i++) {
        if (!courier->cannot_follow && uploads[i].idle_ms < MSY_MAILBOX_FOLLOW_MS_MAX) {
            status = download_upload(courier, &uploads[i], found, error);
        }
    }
    msy_buf_fini(&list);
    return status;
}

meshsync_status msy_download_follow(struct msy_courier *courier, bool *has_news,
                                    meshsync_error *error)
{
    meshsync_node *node = courier->node;
    meshsync_status status = MESHSYNC_OK;
    *has_news = false;
    /* A metered member's upload pauses, and a metered reader must not pay for waiting. */
    if (node->simulation != NULL || courier->order.bytes_max > 0) {
        return status;
    }
    if (courier->was_guest) { /* A member has just listed this device, so it is online. */
        courier->was_guest = false;
        download_expect(courier);
    }
    for (bool found = false; status == MESHSYNC_OK && courier->view.joining;) {
        msy_courier_explain(courier, MSY_COURIER_ADMITTED);
        status = download_any_upload(courier, &found, error);
        const uint64_t now_ms = msy_node_mono_ms(node);
        if (status != MESHSYNC_OK || found || now_ms >= courier->upload_due_ms) {
            break;
        }
        status = msy_progress_sleep(&node->progress, DOWNLOAD_POLL_MS)
                     ? msy_courier_look(courier, error)
                     : MESHSYNC_E_CANCELLED;
        msy_relay_view_close(&courier->view);
    }
    if (status == MESHSYNC_OK) {
        *has_news = msy_mailbox_state(courier->client)->last > courier->ledger.at.cursor;
        msy_courier_due(courier, msy_node_mono_ms(node) + DOWNLOAD_LOOK_MS);
    }
    return status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK : status;
}
