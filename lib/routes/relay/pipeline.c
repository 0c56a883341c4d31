/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a mailbox client's requests, which are answered in order. Each may be repeated, so after a
 * lost connection the client sends the unanswered ones again. */
#include "relay/pipeline.h"

#include <errno.h>
#include <netdb.h>

#include "base/errno_text.h"
#include "base/error.h"
#include "system/clock.h"

enum { PIPELINE_TRIES = 3 };         /* If the relay accepts connections, but closes them. */
enum { PIPELINE_KEPT_BYTES = 1024 }; /* An answered request frees a larger buffer. */

uint64_t msy_pipeline_random(void)
{
    uint64_t number = 0;
    const struct msy_entropy entropy = msy_crypto_entropy();
    entropy.fill(entropy.user, (uint8_t *)&number, sizeof number);
    return number;
}

/* Returns the text for a status that a relay may report, or NULL. */
static const char *pipeline_refusal(meshsync_status status)
{
    switch (status) {
    case MESHSYNC_E_NOT_FOUND: return "has no such mailbox: ask its operator for a new ticket";
    case MESHSYNC_E_EXISTS: return "uses this mailbox for another space: create another mailbox";
    case MESHSYNC_E_REFUSED:
        return "does not allow this device to do that yet: an administrator must connect to it";
    case MESHSYNC_E_STORE_FULL: return "has a full mailbox: ask its operator to raise the quota";
    case MESHSYNC_E_DISK_FULL: return "has a full disk: tell its operator";
    case MESHSYNC_E_STORE_CORRUPT: return "has damaged data: tell its operator";
    case MESHSYNC_E_IO: return "cannot use its storage: tell its operator";
    case MESHSYNC_E_UNSUPPORTED: return "runs a release without this function: upgrade it";
    case MESHSYNC_E_FORGOTTEN: return "has dropped the envelope";
    case MESHSYNC_E_CONFLICT: return "has a mailbox that changed meanwhile: try again";
    case MESHSYNC_E_LIMIT: return "has a full allow list: an administrator must connect to it";
    case MESHSYNC_E_INVALID: return "rejects the request as invalid";
    default: return NULL;
    }
}

meshsync_status msy_pipeline_explain(const struct msy_mailbox *client, meshsync_status status,
                                     meshsync_error *error)
{
    const struct msy_relay_dial *dial = &client->dial;
    const char *text = pipeline_refusal(status);
    if (status == MESHSYNC_OK) {
        return status;
    }
    if (status == MESHSYNC_E_UNREACHABLE && dial->proxy_problem[0] != '\0') {
        char buffer[64] = "";
        const char *direct = dial->lookup_result != 0 ? "DNS lookup failed"
                             : dial->errno_value != 0
                                 ? msy_errno_text(dial->errno_value, buffer, sizeof buffer)
                                 : "";
        return msy_fail_because(error, status, MESHSYNC_REASON_PROXY,
                                "cannot reach the relay at %.100s: %s%s%s", dial->at.address,
                                direct, direct[0] != '\0' ? "; " : "", dial->proxy_problem);
    }
    if (status == MESHSYNC_E_UNREACHABLE && dial->lookup_result != 0) {
        return msy_fail(error, status, "cannot look up the relay %.100s: %s", dial->at.address,
                        gai_strerror(dial->lookup_result));
    }
    if (status == MESHSYNC_E_UNREACHABLE) {
        return msy_fail_errno(error, status,
                              dial->errno_value != 0 ? dial->errno_value : ECONNRESET,
                              "cannot reach the relay at %.100s", dial->at.address);
    }
    if (status == MESHSYNC_E_AUTH) {
        text = "has another key than its ticket names: if it was replaced, get a new ticket";
    } else if (status == MESHSYNC_E_PROTOCOL) {
        text = "sent an invalid reply: check the address";
    }
    return text != NULL ? msy_fail(error, status, "the relay at %.100s %s", dial->at.address, text)
                        : msy_fail(error, status, "%s", meshsync_strerror(status));
}

struct msy_pipeline_request *msy_pipeline_slot(struct msy_mailbox *client, uint64_t number)
{
    return &client->pending[number % MSY_PIPELINE_WINDOW];
}

uint64_t msy_pipeline_room(const struct msy_mailbox *client, const struct msy_relay_window *window)
{
    const uint64_t bytes = msy_relay_min(window->bytes, client->window_max);
    return client->asked - client->answered < MSY_PIPELINE_WINDOW
               ? bytes - msy_relay_min(bytes, window->in_flight)
               : 0;
}

uint64_t msy_pipeline_piece(const struct msy_mailbox *client, const struct msy_relay_window *window)
{
    return msy_relay_window_piece(msy_relay_min(window->bytes, client->window_max));
}

void msy_pipeline_charge(struct msy_mailbox *client, struct msy_relay_window *window,
                         uint64_t bytes)
{
    struct msy_pipeline_request *newest = msy_pipeline_slot(client, client->asked - 1);
    newest->window = window;
    newest->bytes = bytes;
    newest->departure.delivered = window->delivered;
    msy_relay_window_charge(window, bytes, newest->departure.at_ms);
}

static void pipeline_measure(struct msy_mailbox *client, const struct msy_pipeline_request *request)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    client->rtt_ms = msy_relay_min(client->rtt_ms, now_ms - request->departure.at_ms);
    /* A missing blob takes one byte of a reply. */
    const uint64_t empty =
        request->op == MSY_READ_BLOBS ? client->reply.fields.number : MSY_PIPELINE_MOVING_BYTES;
    if ((request->window == &client->up && client->up.in_flight > MSY_PIPELINE_MOVING_BYTES) ||
        (request->op >> 8 == MSY_MAILBOX_READ && client->reply.data.len > empty)) {
        msy_relay_dial_moved(&client->dial);
    }
    if (request->window != NULL) {
        client->is_moving = request->op != MSY_PUT_PIECE || request->fields.flags == 0;
        msy_relay_window_deliver(request->window, request->departure,
                                 request->window == &client->up ? request->bytes
                                                                : client->reply.data.len,
                                 client->rtt_ms, now_ms);
    }
}

static void pipeline_end_probe(struct msy_mailbox *client, meshsync_status status)
{
    if (status == MESHSYNC_OK && client->reply.data.len != client->probe.count) {
        status = MESHSYNC_E_PROTOCOL;
    }
    for (size_t i = 0; i < client->probe.count && status == MESHSYNC_OK; i++) {
        client->probe.present[i] = client->reply.data.data[i] != 0;
    }
    client->probe.status = client->blobs_failed != MESHSYNC_OK ? client->blobs_failed : status;
    client->probe.present = NULL;
}

void msy_pipeline_retire(struct msy_mailbox *client, meshsync_status status)
{
    struct msy_pipeline_request *oldest = msy_pipeline_slot(client, client->answered++);
    if (status == MESHSYNC_OK) {
        pipeline_measure(client, oldest);
    }
    if (oldest->window != NULL) {
        oldest->window->in_flight -= oldest->bytes;
        oldest->window = NULL;
    }
    if (oldest->message.cap > PIPELINE_KEPT_BYTES) {
        msy_buf_fini(&oldest->message);
    }
    if (oldest->op == MSY_LIST_HAVE && client->probe.present != NULL) {
        pipeline_end_probe(client, status);
    }
    if (oldest->op == MSY_PUT_PIECE && oldest->fields.at.mark == client->upload.at.mark &&
        client->upload_failed == MESHSYNC_OK) {
        client->upload_failed = status;
    } else if (oldest->op == MSY_PUT_BLOBS && client->blobs_failed == MESHSYNC_OK) {
        client->blobs_failed = status;
    }
}

meshsync_status msy_pipeline_give_up(struct msy_mailbox *client, meshsync_status status)
{
    msy_mailbox_disconnect(client);
    client->is_moving = false;
    while (client->answered < client->asked) {
        msy_pipeline_retire(client, status);
    }
    return status;
}

meshsync_status msy_pipeline_take(struct msy_mailbox *client, uint64_t until_ms)
{
    struct msy_mailbox_reply *reply = &client->reply;
    client->dial.is_uploading = client->up.in_flight > MSY_PIPELINE_MOVING_BYTES;
    const meshsync_status status = msy_relay_dial_receive(&client->dial, until_ms, reply);
    client->dial.is_uploading = false;
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A relay must not be able to pass for a local failure, such as a closing node. */
    if (reply->status != MESHSYNC_OK && pipeline_refusal(reply->status) == NULL) {
        reply->status = MESHSYNC_E_IO;
    }
    if (reply->state.version != 0) {
        client->state = reply->state;
    }
    return MESHSYNC_OK;
}

static meshsync_status pipeline_transmit(struct msy_mailbox *client, const struct msy_buf *message)
{
    if (client->state.role == MSY_MAILBOX_GUEST && message->len > MSY_MAILBOX_GUEST_BYTES_MAX) {
        return MESHSYNC_E_REFUSED;
    }
    client->dial.active_ms = msy_clock_mono_ms();
    return msy_relay_stream_send(&client->dial.stream, msy_buf_bytes(message));
}

/* Sends the unanswered requests before the number `end` again. */
static meshsync_status pipeline_repeat(struct msy_mailbox *client, uint64_t end)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t i = client->answered; i < end && status == MESHSYNC_OK; i++) {
        struct msy_pipeline_request *slot = msy_pipeline_slot(client, i);
        slot->departure = (struct msy_relay_departure){
            msy_clock_mono_ms(), slot->window != NULL ? slot->window->delivered : 0};
        status = pipeline_transmit(client, &slot->message);
    }
    return status;
}

static meshsync_status pipeline_connect(struct msy_mailbox *client, uint64_t end)
{
    const struct msy_mailbox_request request = {
        .op = MSY_LIST_STATE,
        .id = client->dial.at.id,
        .fields = {.number = client->beat_ms, .flags = client->was_cut}};
    struct msy_buf message;
    client->dial.beat_ms = client->beat_ms;
    msy_buf_init(&message, client->dial.alloc, MSY_MAILBOX_GUEST_BYTES_MAX);
    meshsync_status status = msy_mailbox_request_put(&message, &request);
    status = status == MESHSYNC_OK ? msy_relay_dial_open(&client->dial) : status;
    const uint64_t asked_ms = msy_clock_mono_ms();
    status = status == MESHSYNC_OK ? pipeline_transmit(client, &message) : status;
    status = status == MESHSYNC_OK ? msy_pipeline_take(client, 0) : status;
    status = status == MESHSYNC_OK ? client->reply.status : status;
    msy_buf_fini(&message);
    if (status == MESHSYNC_OK) { /* The device may be on another link now. */
        client->dial.beat_ms = client->reply.fields.number != 0 ? client->beat_ms : 0;
        client->rtt_ms = msy_clock_mono_ms() - asked_ms;
        client->up.bytes = client->down.bytes = MSY_MAILBOX_WINDOW_BYTES_FIRST;
        client->was_cut = false;
    }
    status = status == MESHSYNC_OK ? pipeline_repeat(client, end) : status;
    client->seen_version = UINT64_MAX;
    client->connected_ms = msy_clock_mono_ms();
    client->retry_at_ms =
        client->connected_ms + client->retry_ms - msy_pipeline_random() % (client->retry_ms / 2);
    client->retry_ms = msy_relay_min(2 * client->retry_ms, MSY_MAILBOX_RETRY_MS_MAX);
    if (client->on_connect != NULL) {
        meshsync_error outcome = {.status = MESHSYNC_OK};
        (void)msy_pipeline_explain(client, status, &outcome);
        client->on_connect(client->user, &outcome);
    }
    return status;
}

meshsync_status msy_pipeline_connect(struct msy_mailbox *client)
{
    return pipeline_connect(client, client->asked);
}

/* True if a failed attempt to connect is not worth repeating at once. A short outage or a new
 * address says nothing about the relay. */
static bool pipeline_is_down(const struct msy_relay_dial *dial)
{
    if (dial->lookup_result != 0 || dial->proxy_problem[0] != '\0') {
        return true;
    }
    return dial->errno_value == ETIMEDOUT
               ? dial->timeouts > 0 && dial->timeouts % 2 == 0 /* The long attempt has failed. */
               : dial->errno_value != 0 && dial->errno_value != ENETRESET;
}

meshsync_status msy_pipeline_receive(struct msy_mailbox *client)
{
    const struct msy_pipeline_request *oldest = msy_pipeline_slot(client, client->answered);
    /* A new connection gets one piece across before it carries more. Otherwise a link that fails
     * within a window could lose every reply. */
    const bool is_piece = oldest->op == MSY_PUT_PIECE || oldest->op == MSY_READ_RANGE;
    const bool is_bulk = is_piece || oldest->op == MSY_PUT_BLOBS || oldest->op == MSY_READ_BLOBS;
    /* Connecting gets the state anyway. */
    const bool is_state = oldest->op == MSY_LIST_STATE && client->answered + 1 == client->asked;
    const uint64_t end = is_state  ? client->answered
                         : is_bulk ? client->answered + 1
                                   : client->asked;
    const bool resumes = (is_piece && oldest->fields.number > 0) ||
                         (client->up.in_flight + client->down.in_flight > 0 && client->is_moving);
    uint64_t until_ms = 0;
    meshsync_status status = MESHSYNC_OK;
    if (client->is_broken) {
        msy_mailbox_disconnect(client);
    }
    for (int tries = 1; status == MESHSYNC_OK || status == MESHSYNC_E_TIMEOUT; tries++) {
        const bool connects = !msy_mailbox_connected(client);
        status = connects ? pipeline_connect(client, end) : MESHSYNC_OK;
        const bool is_down = status != MESHSYNC_OK && pipeline_is_down(&client->dial);
        if (status == MESHSYNC_OK && !(connects && is_state)) {
            status = msy_pipeline_take(client, 0);
        }
        client->dial.failures = status == MESHSYNC_OK ? 0 : (uint32_t)tries;
        if (status == MESHSYNC_OK) {
            msy_pipeline_retire(client, client->reply.status);
            if (connects && is_bulk) {
                client->retry_ms = MSY_MAILBOX_RETRY_MS_MIN;
                client->is_broken = pipeline_repeat(client, client->asked) != MESHSYNC_OK;
            }
            return status;
        }
        const uint64_t now_ms = msy_clock_mono_ms();
        until_ms = tries == 1 ? now_ms + MSY_MAILBOX_RESUME_MS_MAX : until_ms;
        if (status != MESHSYNC_E_UNREACHABLE ||
            (resumes ? now_ms >= until_ms : is_down || tries == PIPELINE_TRIES)) {
            break;
        }
        msy_mailbox_disconnect(client);
        status = resumes && tries > 1 ? MESHSYNC_E_BUSY : MESHSYNC_OK;
        while (status == MESHSYNC_E_BUSY) {
            status = msy_relay_dial_poll(&client->dial, 0, client->retry_at_ms);
        }
    }
    return msy_pipeline_give_up(client, status);
}

meshsync_status msy_pipeline_send(struct msy_mailbox *client, uint32_t op,
                                  const struct msy_mailbox_fields *fields, meshsync_bytes data)
{
    struct msy_mailbox_request request = {.op = op, .id = client->dial.at.id, .data = data};
    request.fields = fields != NULL ? *fields : request.fields;
    const bool uploads = op == MSY_PUT_PIECE || op == MSY_PUT_BLOBS;
    meshsync_status status =
        atomic_load(&client->dial.cancelled) ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
    while (status == MESHSYNC_OK && (client->asked - client->answered == MSY_PIPELINE_WINDOW ||
                                     (uploads && msy_pipeline_room(client, &client->up) == 0))) {
        status = msy_pipeline_receive(client);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_pipeline_request *slot = msy_pipeline_slot(client, client->asked);
    slot->op = op;
    slot->fields = request.fields;
    slot->blobs = 0;
    slot->departure.at_ms = msy_clock_mono_ms();
    msy_buf_reset(&slot->message);
    status = msy_mailbox_request_put(&slot->message, &request);
    if (status == MESHSYNC_OK) {
        client->asked += 1;
        if (uploads) {
            msy_pipeline_charge(client, &client->up, data.len);
        }
        client->has_page = false;
        client->is_broken = client->is_broken || !msy_mailbox_connected(client) ||
                            pipeline_transmit(client, &slot->message) != MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_pipeline_drain(struct msy_mailbox *client)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && client->answered < client->asked) {
        status = msy_pipeline_receive(client);
    }
    return status == MESHSYNC_OK ? client->reply.status : status;
}

meshsync_status msy_pipeline_call(struct msy_mailbox *client, uint32_t op,
                                  const struct msy_mailbox_fields *fields, meshsync_bytes data,
                                  meshsync_error *error)
{
    const meshsync_status status = msy_pipeline_send(client, op, fields, data);
    return msy_pipeline_explain(client, status == MESHSYNC_OK ? msy_pipeline_drain(client) : status,
                                error);
}

bool msy_pipeline_is_pending(struct msy_mailbox *client, uint64_t number, uint32_t op,
                             const struct msy_mailbox_fields *fields)
{
    const struct msy_pipeline_request *slot = msy_pipeline_slot(client, number);
    return number >= client->answered && number < client->asked && slot->op == op &&
           memcmp(&slot->fields, fields, sizeof *fields) == 0;
}
