/* SPDX-License-Identifier: Apache-2.0 */
/* The operations of a mailbox client. */
#include "relay/mailbox.h"

#include <errno.h>
#include <sys/eventfd.h>

#include "base/close_on_fork.h"
#include "base/error.h"
#include "relay/page_delta.h"
#include "relay/pipeline.h"
#include "system/clock.h"

/* A relay accepts no piece that could pass for an inline envelope. */
enum { MAILBOX_PIECE_BYTES_MIN = MSY_MAILBOX_INLINE_BYTES_MAX + 4096 };

/* ---- The client ---- */

meshsync_status msy_mailbox_new(struct msy_alloc *alloc, const struct msy_identity *identity,
                                const struct msy_mailbox_address *at, struct msy_mailbox **client,
                                meshsync_error *error)
{
    struct msy_mailbox *made = msy_new(alloc, sizeof *made);
    *client = NULL;
    if (made == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    made->dial.event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (made->dial.event_fd < 0) {
        (void)msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "cannot connect to the relay");
        msy_free(alloc, made, sizeof *made);
        return MESHSYNC_E_RESOURCE;
    }
    msy_inherit_register(made->dial.event_fd);
    made->dial.alloc = alloc;
    made->dial.identity = identity;
    made->dial.at = *at;
    made->retry_ms = MSY_MAILBOX_RETRY_MS_MIN;
    made->beat_ms = MSY_MAILBOX_HEARTBEAT_MS_MIN;
    made->window_max = MSY_MAILBOX_WINDOW_BYTES_MAX;
    made->up.bytes = made->down.bytes = MSY_MAILBOX_WINDOW_BYTES_FIRST;
    msy_relay_stream_init(&made->dial.stream, alloc);
    msy_buf_init(&made->piece, alloc, MSY_MAILBOX_MESSAGE_BYTES_MAX);
    made->page_bytes = made->block = made->blobs = made->piece;
    for (int i = 0; i < MSY_PIPELINE_WINDOW; i++) {
        made->pending[i].message = made->piece;
    }
    *client = made;
    return MESHSYNC_OK;
}

void msy_mailbox_set_proxy(struct msy_mailbox *client, const struct msy_proxy *proxy)
{
    client->dial.proxy = proxy;
}

void msy_mailbox_set_keepalive(struct msy_mailbox *client, uint64_t keepalive_ms)
{
    client->beat_ms = msy_mailbox_beat_ms(2 * keepalive_ms);
}

void msy_mailbox_set_progress(struct msy_mailbox *client, _Atomic uint64_t *moved_ms)
{
    client->dial.moved_ms = moved_ms;
}

void msy_mailbox_on_connect(struct msy_mailbox *client, msy_mailbox_connect_fn report, void *user)
{
    client->on_connect = report;
    client->user = user;
}

void msy_mailbox_set_budget(struct msy_mailbox *client, uint64_t bytes)
{
    client->window_max = bytes > 0 ? bytes / 4 + 1 : MSY_MAILBOX_WINDOW_BYTES_MAX;
}

struct msy_mailbox_link msy_mailbox_link(const struct msy_mailbox *client)
{
    const bool has_room = msy_pipeline_room(client, &client->down) > 0;
    return (struct msy_mailbox_link){client->rtt_ms, client->up.bytes,
                                     has_room ? msy_pipeline_piece(client, &client->down) : 0};
}

void msy_mailbox_free(struct msy_mailbox *client)
{
    if (client == NULL) {
        return;
    }
    msy_relay_stream_close(&client->dial.stream);
    msy_inherit_close(client->dial.event_fd);
    for (int i = 0; i < MSY_PIPELINE_WINDOW; i++) {
        msy_buf_fini(&client->pending[i].message);
    }
    msy_buf_fini(&client->page_bytes);
    msy_buf_fini(&client->block);
    msy_buf_fini(&client->piece);
    msy_buf_fini(&client->blobs);
    msy_free(client->dial.alloc, client, sizeof *client);
}

void msy_mailbox_wake(struct msy_mailbox *client)
{
    if (!atomic_exchange(&client->dial.woken, true)) {
        msy_relay_dial_signal(&client->dial);
    }
}

void msy_mailbox_cancel(struct msy_mailbox *client)
{
    atomic_store(&client->dial.cancelled, true);
    msy_relay_dial_signal(&client->dial);
}

void msy_mailbox_cancel_at(struct msy_mailbox *client, uint64_t at_ms)
{
    client->dial.cancel_ms = at_ms;
}

void msy_mailbox_disconnect(struct msy_mailbox *client)
{
    if (msy_mailbox_connected(client) &&
        msy_clock_mono_ms() - client->connected_ms >= client->retry_ms) {
        client->retry_ms = MSY_MAILBOX_RETRY_MS_MIN; /* The connection has lasted. */
    }
    client->was_cut = client->was_cut || msy_relay_queued(&client->dial.stream.plain) > 0;
    msy_relay_stream_close(&client->dial.stream);
    client->is_broken = false;
    client->has_page = false;
}

bool msy_mailbox_connected(const struct msy_mailbox *client)
{
    return client->dial.stream.fd >= 0;
}

void msy_mailbox_traffic(const struct msy_mailbox *client, uint64_t *in, uint64_t *out)
{
    *in = client->dial.stream.bytes_in;
    *out = client->dial.stream.bytes_out;
}

const struct msy_mailbox_state *msy_mailbox_state(const struct msy_mailbox *client)
{
    return &client->state;
}

meshsync_status msy_mailbox_refresh(struct msy_mailbox *client, meshsync_error *error)
{
    return msy_pipeline_call(client, MSY_LIST_STATE, NULL, msy_bytes(NULL, 0), error);
}

meshsync_status msy_mailbox_claim(struct msy_mailbox *client,
                                  const uint8_t secret[MSY_MAILBOX_SECRET_BYTES],
                                  meshsync_bytes purpose, meshsync_error *error)
{
    uint8_t data[MSY_MAILBOX_SECRET_BYTES + MSY_HASH_BYTES];
    const meshsync_bytes parts[] = {msy_key_name("meshsync mailbox purpose"),
                                    msy_bytes(client->dial.at.id, MSY_MAILBOX_ID_BYTES), purpose};
    memcpy(data, secret, MSY_MAILBOX_SECRET_BYTES);
    msy_hash(data + MSY_MAILBOX_SECRET_BYTES, MSY_HASH_BYTES, parts, 3);
    const meshsync_status status =
        msy_pipeline_call(client, MSY_ALLOW_CLAIM, NULL, msy_bytes(data, sizeof data), error);
    msy_wipe(data, sizeof data);
    return status != MESHSYNC_E_REFUSED
               ? status
               : msy_fail(error, status,
                          "the mailbox ticket was already used or replaced: ask the relay's "
                          "operator for a new one");
}

meshsync_status msy_mailbox_allow(struct msy_mailbox *client,
                                  const struct msy_mailbox_device *devices, uint32_t count,
                                  bool replace, meshsync_error *error)
{
    _Static_assert(sizeof *devices == 33, "the struct is the wire format");
    return msy_pipeline_call(client, replace ? MSY_ALLOW_REPLACE : MSY_ALLOW_ADD, NULL,
                             msy_bytes(devices, count * sizeof *devices), error);
}

meshsync_status msy_mailbox_succeed(struct msy_mailbox *client, const struct msy_identity *earlier,
                                    meshsync_error *error)
{
    struct msy_mailbox_device self = {.role = MSY_MAILBOX_ADMIN};
    struct msy_mailbox *other = NULL;
    memcpy(self.key, msy_identity_public(client->dial.identity), sizeof self.key);
    meshsync_status status =
        msy_mailbox_new(client->dial.alloc, earlier, &client->dial.at, &other, error);
    if (other != NULL) {
        other->dial.owner = &client->dial;
        status = msy_mailbox_allow(other, &self, 1, false, error);
        msy_mailbox_free(other);
    }
    return status;
}

meshsync_status msy_mailbox_forward(struct msy_mailbox *client, meshsync_bytes ids,
                                    meshsync_error *error)
{
    return msy_pipeline_call(client, MSY_ALLOW_FORWARD, NULL, ids, error);
}

/* ---- Reading and waiting ---- */

static meshsync_status mailbox_keep_page(struct msy_mailbox *client,
                                         struct msy_mailbox_position after)
{
    struct msy_mailbox_reply *reply = &client->reply;
    msy_buf_reset(&client->page_bytes);
    client->page = (struct msy_mailbox_page){.more = false};
    const meshsync_status status = msy_page_delta_expand(reply->data, &client->page_bytes);
    if (status == MESHSYNC_E_PROTOCOL) {
        return msy_pipeline_give_up(client, status);
    }
    reply->data = msy_buf_bytes(&client->page_bytes);
    client->page_after = after;
    return status != MESHSYNC_OK || msy_mailbox_page_get(reply, after.seq, &client->page)
               ? status
               : msy_pipeline_give_up(client, MESHSYNC_E_PROTOCOL);
}

static bool mailbox_is_inline(struct msy_mailbox_page page)
{
    struct msy_mailbox_item item;
    while (msy_mailbox_item_get(&page, &item)) {
        if (item.bytes.len == 0) {
            return false;
        }
    }
    return true;
}

meshsync_status msy_mailbox_read(struct msy_mailbox *client, struct msy_mailbox_position after,
                                 struct msy_mailbox_page *page, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    if (!client->has_page || memcmp(&after, &client->page_after, sizeof after) != 0) {
        const struct msy_mailbox_fields fields = {.at = after};
        status = msy_pipeline_is_pending(client, client->asked - 1, MSY_READ_ITEMS, &fields)
                     ? msy_pipeline_drain(client)
                     : msy_pipeline_call(client, MSY_READ_ITEMS, &fields, msy_bytes(NULL, 0), NULL);
        status = status == MESHSYNC_OK ? mailbox_keep_page(client, after) : status;
    }
    client->has_page = false;
    *page = status == MESHSYNC_OK ? client->page : (struct msy_mailbox_page){.end = after};
    /* The next page travels while the caller works, unless reading a large item would discard it.
     * Its read reports failures. */
    if (page->more && mailbox_is_inline(*page)) {
        const struct msy_mailbox_fields next = {.at = page->end};
        (void)msy_pipeline_send(client, MSY_READ_ITEMS, &next, msy_bytes(NULL, 0));
    }
    return msy_pipeline_explain(client, status, error);
}

bool msy_mailbox_page_next(struct msy_mailbox_page *page, struct msy_mailbox_item *item)
{
    return msy_mailbox_item_get(page, item);
}

static meshsync_status mailbox_sleep(struct msy_mailbox *client, uint64_t until_ms)
{
    meshsync_status status = MESHSYNC_E_BUSY;
    while (status == MESHSYNC_E_BUSY) {
        status =
            !atomic_load(&client->dial.cancelled) && atomic_exchange(&client->dial.woken, false)
                ? MESHSYNC_OK
                : msy_relay_dial_poll(&client->dial, 0, until_ms);
    }
    return status;
}

meshsync_status msy_mailbox_sleep(struct msy_mailbox *client, uint64_t timeout_ms)
{
    client->has_page = false; /* It would be out of date. */
    return mailbox_sleep(client, msy_clock_after(msy_clock_mono_ms(), timeout_ms));
}

/* Frees the buffers of large transfers. */
static void mailbox_trim(struct msy_mailbox *client)
{
    client->page = (struct msy_mailbox_page){.more = false};
    msy_relay_buf_trim(&client->page_bytes);
    msy_relay_buf_trim(&client->block);
    msy_relay_stream_trim(&client->dial.stream);
}

/* Takes one reply while a WAIT is the newest request. Returns E_BUSY if there is no news. */
static meshsync_status mailbox_listen(struct msy_mailbox *client,
                                      const struct msy_mailbox_position *after, uint64_t until_ms)
{
    struct msy_mailbox_fields fields = {.number = client->seen_version, .flags = after != NULL};
    fields.at = after != NULL ? *after : fields.at;
    meshsync_status status =
        msy_pipeline_is_pending(client, client->asked - 1, MSY_READ_WAIT, &fields)
            ? MESHSYNC_OK
            : msy_pipeline_send(client, MSY_READ_WAIT, &fields, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK) {
        status = client->is_broken ? MESHSYNC_E_UNREACHABLE : msy_pipeline_take(client, until_ms);
    }
    if (status == MESHSYNC_E_TIMEOUT) {
        return atomic_exchange(&client->dial.woken, false) ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK) {
        return msy_pipeline_give_up(client, status) == MESHSYNC_E_UNREACHABLE ? MESHSYNC_E_BUSY
                                                                              : status;
    }
    msy_pipeline_retire(client, client->reply.status);
    if (client->answered < client->asked) {
        return MESHSYNC_E_BUSY;
    }
    if (client->reply.status != MESHSYNC_OK) {
        return msy_pipeline_give_up(client, client->reply.status);
    }
    if (after != NULL && client->state.role != MSY_MAILBOX_GUEST) {
        status = mailbox_keep_page(client, *after);
        client->has_page = status == MESHSYNC_OK;
        if (status != MESHSYNC_OK || client->page.reset || client->page.end.seq != after->seq) {
            return status;
        }
    }
    return MESHSYNC_E_BUSY;
}

meshsync_status msy_mailbox_wait(struct msy_mailbox *client,
                                 const struct msy_mailbox_position *after, uint64_t timeout_ms,
                                 meshsync_error *error)
{
    const uint64_t until_ms = msy_clock_after(msy_clock_mono_ms(), timeout_ms);
    meshsync_status status =
        atomic_load(&client->dial.cancelled) ? MESHSYNC_E_CANCELLED : MESHSYNC_E_BUSY;
    client->has_page = false;
    client->is_moving = client->is_moving && timeout_ms == 0;
    mailbox_trim(client);
    while (status == MESHSYNC_E_BUSY && msy_mailbox_connected(client)) {
        status = client->seen_version != client->state.version
                     ? MESHSYNC_OK
                     : mailbox_listen(client, after, until_ms);
    }
    if (status == MESHSYNC_E_BUSY) {
        status = mailbox_sleep(client, msy_relay_min(until_ms, client->retry_at_ms));
        if (status == MESHSYNC_E_TIMEOUT && client->retry_at_ms <= until_ms) {
            client->is_broken = false;
            status = msy_pipeline_connect(client);
            status = status == MESHSYNC_OK ? status : msy_pipeline_give_up(client, status);
        }
    }
    client->seen_version = status == MESHSYNC_OK ? client->state.version : client->seen_version;
    return msy_pipeline_explain(client, status, error);
}

/* ---- Writing ---- */

void msy_mailbox_put_begin(struct msy_mailbox *client, uint64_t replace_before)
{
    client->upload = (struct msy_mailbox_fields){.at = {replace_before, msy_pipeline_random()}};
    client->upload_failed = MESHSYNC_OK;
    msy_buf_reset(&client->piece);
}

meshsync_status msy_mailbox_put_write(struct msy_mailbox *client, meshsync_bytes bytes,
                                      meshsync_error *error)
{
    struct msy_buf *piece = &client->piece;
    for (size_t done = 0; done < bytes.len && client->upload_failed == MESHSYNC_OK;) {
        const size_t fit = msy_pipeline_piece(client, &client->up);
        const size_t size = fit > MAILBOX_PIECE_BYTES_MIN ? fit : MAILBOX_PIECE_BYTES_MIN;
        const size_t n = msy_relay_min(bytes.len - done, size - msy_relay_min(size, piece->len));
        meshsync_status status;
        if (n > 0) {
            status = msy_buf_append(piece, bytes.data + done, n);
            done += n;
        } else {
            status =
                msy_pipeline_send(client, MSY_PUT_PIECE, &client->upload, msy_buf_bytes(piece));
            client->upload.number += piece->len;
            msy_buf_reset(piece);
        }
        client->upload_failed = status != MESHSYNC_OK ? status : client->upload_failed;
    }
    return msy_pipeline_explain(client, client->upload_failed, error);
}

meshsync_status msy_mailbox_put_commit(struct msy_mailbox *client, struct msy_mailbox_position *at,
                                       meshsync_error *error)
{
    meshsync_status status = client->upload_failed;
    client->upload.flags = 1;
    if (status == MESHSYNC_OK) {
        status = msy_pipeline_call(client, MSY_PUT_PIECE, &client->upload,
                                   msy_buf_bytes(&client->piece), NULL);
        status = client->upload_failed != MESHSYNC_OK ? client->upload_failed : status;
    }
    if (status == MESHSYNC_OK) {
        *at = client->reply.fields.at;
        client->uploaded_seq = at->seq;
        client->upload.number = 0;
    }
    (void)msy_pipeline_explain(client, status, error);
    msy_mailbox_put_abort(client);
    return status;
}

void msy_mailbox_put_abort(struct msy_mailbox *client)
{
    if (client->upload.number > 0 && msy_mailbox_connected(client)) {
        /* If this fails, the next upload or the need for space discards the pieces. */
        (void)msy_pipeline_call(client, MSY_PUT_ABORT, &client->upload, msy_bytes(NULL, 0), NULL);
    } else if (client->upload.number > 0) {
        (void)msy_pipeline_give_up(client, MESHSYNC_E_UNREACHABLE);
    }
    client->upload.number = 0;
    msy_relay_buf_trim(&client->piece);
}

meshsync_status msy_mailbox_join(struct msy_mailbox *client, meshsync_bytes request,
                                 meshsync_error *error)
{
    return msy_pipeline_call(client, MSY_PUT_JOIN, NULL, request, error);
}

meshsync_status msy_mailbox_drop(struct msy_mailbox *client, uint64_t before, meshsync_error *error)
{
    const struct msy_mailbox_fields fields = {.at.seq = before};
    return msy_pipeline_call(client, MSY_DROP_ITEMS, &fields, msy_bytes(NULL, 0), error);
}
