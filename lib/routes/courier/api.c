/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync/space_relay.h, in the owner of a folder and for its clients. */
#include <stdio.h>

#include "api/check_arguments.h"
#include "base/interrupt.h"
#include "courier/admission.h"
#include "courier/backlog.h"
#include "courier/courier.h"
#include "courier/receive.h"
#include "courier/worker.h"
#include "ipc/client.h"
#include "node/control_write.h"
#include "node/files_hooks.h"
#include "node/node_stats.h"
#include "node/services.h"

enum relay_op { RELAY_ADD = 1, RELAY_REMOVE = 2, RELAY_GET = 3, RELAY_WAIT = 4, RELAY_FETCH = 5 };
/* A relay can delay a revocation by at most this time. */
enum { RELAY_FETCH_MS = 10000 };
enum { RELAY_SLICE_MS = 100, RELAY_RECORD_BYTES_MAX = 1024 };

/* The result of a request. */
struct relay_reply {
    meshsync_space_relay relay;
    uint64_t serial, done;
};

static meshsync_status relay_none(const meshsync_space *space, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_NOT_FOUND,
                    "\"%s\" has no relay: an administrator can add one", space->name);
}

/* Opens the view if the space has a relay, and otherwise returns E_NOT_FOUND at little cost. */
static meshsync_status relay_find(struct msy_relay_view *view, meshsync_error *error)
{
    const meshsync_space *space = view->space;
    meshsync_status status = msy_node_begin_read(space->node, &view->log.txn, error);
    if (status == MESHSYNC_OK &&
        msy_relay_mentioned(&space->node->alloc, view->log.txn, space->number)) {
        status = msy_relay_view_open(view, error);
    }
    return status == MESHSYNC_OK && view->place.address[0] == '\0' ? relay_none(space, error)
                                                                   : status;
}

static meshsync_status relay_place(meshsync_space *space, struct msy_relay_place *place,
                                   meshsync_error *error)
{
    struct msy_relay_view view;
    meshsync_error inner;
    msy_relay_view_init(&view, space);
    const meshsync_status status = relay_find(&view, msy_check_inner(&inner));
    *place = view.place;
    msy_relay_view_fini(&view);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                          : msy_check_forward(status, &inner, "relay", error);
}

/* ---- Adding and removing ---- */

static meshsync_status relay_record(const struct msy_relay_view *view,
                                    const struct msy_relay_place *place, meshsync_error *error)
{
    const meshsync_bytes path = msy_key_name("relay");
    struct msy_buf array;
    msy_buf_init(&array, &view->space->node->alloc, RELAY_RECORD_BYTES_MAX);
    meshsync_status status = msy_relay_record_write(place, view->label, &array);
    if (status == MESHSYNC_OK) {
        status =
            msy_admin_record(view->space, &path, 1, MESHSYNC_IF_ANY, msy_buf_bytes(&array), error);
    }
    msy_buf_fini(&array);
    return status;
}

static meshsync_status relay_check_admin(struct msy_relay_view *view, meshsync_error *error)
{
    const meshsync_status status = msy_relay_view_open(view, error);
    msy_relay_view_close(view);
    if (status != MESHSYNC_OK || view->admin) {
        return status;
    }
    return msy_fail(error, MESHSYNC_E_REFUSED,
                    view->version < 2 ? "\"%s\" has space version 1, which cannot use a relay: its "
                                        "founder must first do a space upgrade"
                                      : "only an administrator of \"%s\" can change its relay",
                    view->space->name);
}

static meshsync_status relay_check_place(const struct msy_relay_view *view,
                                         const struct msy_relay_place *place, meshsync_bytes label,
                                         meshsync_error *error)
{
    const meshsync_space *space = view->space;
    meshsync_space *other = NULL;
    struct msy_relay_place used;
    meshsync_status status = msy_relay_view_check_label(view, label, "relay", error);
    status = status == MESHSYNC_OK ? msy_relay_view_check_size(view, error) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        status = msy_spaces_at(space->node, i, &other, error);
        status = status == MESHSYNC_OK ? relay_place(other, &used, error) : status;
        if (status == MESHSYNC_OK && other != space && msy_relay_place_same(&used, place)) {
            return msy_fail(error, MESHSYNC_E_EXISTS,
                            "\"%s\" already uses this mailbox: create one for each space",
                            other->name);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* The ticket's secret stays on this device, which claims the mailbox when it first connects. */
static meshsync_status relay_keep_secret(meshsync_space *space, const struct msy_relay_place *place,
                                         const uint8_t *secret, meshsync_error *error)
{
    struct msy_buf row;
    msy_buf_init(&row, &space->node->alloc, RELAY_RECORD_BYTES_MAX);
    meshsync_status status = msy_buf_append_u8(&row, MSY_RELAY_ROW_TICKET);
    status = status == MESHSYNC_OK ? msy_relay_place_write(place, &row) : status;
    status =
        status == MESHSYNC_OK ? msy_buf_append(&row, secret, MSY_MAILBOX_SECRET_BYTES) : status;
    if (status == MESHSYNC_OK) {
        status = msy_relay_submit(space, MSY_REPLICA_RELAY, msy_buf_bytes(&row), error);
        msy_wipe(row.data, row.len);
    }
    msy_buf_fini(&row);
    return status;
}

static meshsync_status relay_parse(meshsync_bytes given, struct msy_alloc *alloc,
                                   struct msy_mailbox_ticket *ticket, meshsync_error *error)
{
    char *text = msy_new(alloc, given.len + 1);
    if (text == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_share_text(given, text, given.len + 1); /* It stays empty otherwise. */
    const meshsync_status status = msy_mailbox_ticket_parse(text, ticket, error);
    msy_wipe(text, given.len);
    msy_free(alloc, text, given.len + 1);
    return status;
}

static meshsync_status relay_add(struct msy_relay_view *view,
                                 const struct msy_share_message *request, meshsync_error *error)
{
    struct msy_mailbox_ticket ticket = {.secret = {0}};
    struct msy_relay_place place = {.address = ""};
    meshsync_status status = relay_parse(request->data, &view->space->node->alloc, &ticket, error);
    (void)snprintf(place.address, sizeof place.address, "%s", ticket.at.address);
    memcpy(place.relay_key, ticket.at.relay_key, sizeof place.relay_key);
    memcpy(place.id, ticket.at.id, sizeof place.id);
    status = status == MESHSYNC_OK ? relay_check_admin(view, error) : status;
    status = status == MESHSYNC_OK ? relay_check_place(view, &place, request->text, error) : status;
    if (status == MESHSYNC_OK) {
        status = relay_keep_secret(view->space, &place, ticket.secret, error);
    }
    msy_wipe(&ticket, sizeof ticket);
    if (status == MESHSYNC_OK &&
        (!view->recorded || memcmp(&view->place, &place, sizeof place) != 0)) {
        status = relay_record(view, &place, error);
    }
    msy_couriers_changed(view->space->node, NULL);
    return status;
}

static meshsync_status relay_remove(struct msy_relay_view *view, meshsync_error *error)
{
    const struct msy_relay_place none = {.address = ""};
    meshsync_status status = relay_find(view, error);
    status = status == MESHSYNC_OK ? relay_check_admin(view, error) : status;
    return status == MESHSYNC_OK ? relay_record(view, &none, error) : status;
}

/* ---- Status and waiting ---- */

static meshsync_status relay_describe(const struct msy_relay_view *view, struct msy_ledger *ledger,
                                      meshsync_space_relay *relay)
{
    meshsync_status status = msy_relay_view_ledger(view, ledger);
    if (!msy_relay_place_same(&ledger->place, &view->place)) {
        msy_ledger_rewind(ledger);
        ledger->at = (struct msy_ledger_numbers){.cursor = 0};
        ledger->place = view->place;
    }
    relay->problem_reason =
        ledger->refused || ledger->omitted ? MESHSYNC_REASON_NONE : relay->problem_reason;
    if (ledger->refused) {
        (void)snprintf(relay->problem, sizeof relay->problem,
                       "the relay refused this device at the last sync: either it was revoked, or "
                       "another member must sync with the relay first");
    } else if (ledger->omitted) {
        (void)snprintf(relay->problem, sizeof relay->problem, MSY_COURIER_OMITTED);
    }
    status = status == MESHSYNC_OK ? msy_couriers_describe(view->space, ledger, relay) : status;
    relay->stored_bytes = ledger->at.stored_bytes;
    relay->quota_bytes = ledger->at.quota_bytes;
    relay->synced_ms = ledger->at.synced_ms;
    relay->faults = ledger->at.faults;
    relay->fault_ms = ledger->at.fault_ms;
    (void)snprintf(relay->fault, sizeof relay->fault, "%s", msy_fault_text(ledger->at.fault));
    memcpy(relay->relay, view->place.relay_key, sizeof relay->relay);
    memcpy(relay->mailbox, view->place.id, sizeof relay->mailbox);
    memcpy(relay->address, view->place.address, sizeof relay->address);
    return status == MESHSYNC_OK
               ? msy_relay_view_unsent(view, &ledger->held, &relay->unsent_changes)
               : status;
}

static meshsync_status relay_get(struct msy_relay_view *view, meshsync_space_relay *relay,
                                 meshsync_error *error)
{
    struct msy_alloc *alloc = &view->space->node->alloc;
    meshsync_status status = relay_find(view, error);
    struct msy_ledger *ledger = status == MESHSYNC_OK ? msy_new(alloc, sizeof *ledger) : NULL;
    if (ledger == NULL) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    msy_ledger_init(ledger, alloc);
    status = relay_describe(view, ledger, relay);
    msy_ledger_fini(ledger);
    msy_free(alloc, ledger, sizeof *ledger);
    msy_relay_view_close(view);
    return status;
}

static meshsync_status relay_get_changes(meshsync_space *space, meshsync_space_relay *relay)
{
    struct msy_relay_view view;
    msy_relay_view_init(&view, space);
    const meshsync_status status = relay_get(&view, relay, NULL);
    msy_relay_view_fini(&view);
    return status;
}

/* Waits for one slice of time. */
static meshsync_status relay_wait(struct msy_relay_view *view, struct relay_reply *reply,
                                  meshsync_error *error)
{
    struct msy_progress *progress = &view->space->node->progress;
    const uint64_t until_ms = msy_clock_mono_ms() + RELAY_SLICE_MS;
    bool done = false;
    meshsync_status status = relay_find(view, error);
    msy_relay_view_close(view);
    if (status == MESHSYNC_OK && reply->serial == 0) {
        status = msy_files_hooks.commit_folders(view->space, error);
    }
    do {
        const uint64_t version = msy_progress_version(progress);
        if (status == MESHSYNC_OK) {
            status = msy_couriers_ask(view->space, &reply->serial, &done, error);
        }
        if (status == MESHSYNC_OK && !done) {
            status = msy_progress_wait(progress, MSY_PROGRESS_PEERS, version, until_ms);
        }
    } while (status == MESHSYNC_OK && !done && msy_clock_mono_ms() < until_ms);
    reply->done = done;
    return status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

/* ---- Fetching before a revocation ---- */

static meshsync_status relay_read(struct msy_courier *courier, meshsync_error *error)
{
    struct msy_relay_view *view = &courier->view;
    meshsync_status status = relay_find(view, error);
    status = status == MESHSYNC_OK ? msy_relay_view_ledger(view, &courier->ledger) : status;
    msy_relay_view_close(view);
    if (status != MESHSYNC_OK || !view->admin) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (courier->ledger.place.address[0] == '\0' ||
        msy_relay_place_same(&courier->ledger.place, &view->place)) {
        courier->ledger.place = view->place;
    }
    status = msy_courier_new_client(courier, courier->node->identity, &courier->client, error);
    if (status == MESHSYNC_OK) {
        msy_mailbox_cancel_at(courier->client, msy_clock_mono_ms() + RELAY_FETCH_MS);
        status = msy_courier_enter(courier, error);
        status = status == MESHSYNC_OK ? msy_courier_receive(courier, error) : status;
        msy_mailbox_free(courier->client);
    }
    return status == MESHSYNC_E_CANCELLED
               ? msy_fail(error, MESHSYNC_E_TIMEOUT, "the relay is too slow")
               : status;
}

/* Uses a courier of its own, because the node may not be started. */
static meshsync_status relay_fetch_here(meshsync_space *space, meshsync_error *error)
{
    struct msy_courier *courier = msy_new(&space->node->alloc, sizeof *courier);
    if (courier == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_courier_init(courier, space);
    courier->only_reads = true;
    const meshsync_status status = relay_read(courier, error);
    msy_courier_fini(courier);
    msy_free(&space->node->alloc, courier, sizeof *courier);
    return status;
}

/* ---- Requests ---- */

static meshsync_status relay_execute(meshsync_space *space, const struct msy_share_message *request,
                                     struct relay_reply *reply, meshsync_error *error)
{
    struct msy_relay_view view;
    meshsync_error inner;
    meshsync_status status = MESHSYNC_E_PROTOCOL;
    *reply = (struct relay_reply){.relay.size = sizeof reply->relay, .serial = request->b};
    msy_relay_view_init(&view, space);
    (void)msy_check_inner(&inner);
    switch (request->a) {
    case RELAY_ADD: status = relay_add(&view, request, &inner); break;
    case RELAY_REMOVE: status = relay_remove(&view, &inner); break;
    case RELAY_GET:
        status = relay_get(&view, &reply->relay, &inner);
        status = status == MESHSYNC_OK ? msy_backlog_count(space, &reply->relay, &inner) : status;
        break;
    case RELAY_FETCH: status = relay_fetch_here(space, &inner); break;
    case RELAY_WAIT: status = relay_wait(&view, reply, &inner); break;
    default: break;
    }
    msy_relay_view_fini(&view);
    return msy_check_forward(status, &inner, "relay", error);
}

static meshsync_status relay_serve(meshsync_space *space, const struct msy_share_message *request,
                                   struct msy_buf *out, meshsync_error *error)
{
    struct relay_reply reply;
    const meshsync_status status = relay_execute(space, request, &reply, error);
    return status == MESHSYNC_OK ? msy_buf_append(out, &reply, sizeof reply) : status;
}

static meshsync_status relay_call(meshsync_space *space, struct msy_share_message request,
                                  struct relay_reply *reply, meshsync_error *error)
{
    request.code = MSY_SHARE_SPACE_RELAY;
    request.space = space->number;
    struct msy_client_call call = {
        .request = request, .result = reply, .result_size = sizeof *reply};
    return space->node->client != NULL ? msy_client_call(space->node, &call, error)
                                       : relay_execute(space, &request, reply, error);
}

static meshsync_status relay_fetch(meshsync_space *space, meshsync_error *error)
{
    struct msy_relay_place place;
    struct relay_reply reply;
    const meshsync_status status = relay_place(space, &place, error);
    if (status != MESHSYNC_OK || place.address[0] == '\0') {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    return relay_call(space, (struct msy_share_message){.a = RELAY_FETCH}, &reply, error);
}

static meshsync_status relay_change(meshsync_space *space, struct msy_share_message request,
                                    meshsync_error *error)
{
    struct relay_reply reply;
    meshsync_status status = msy_check_enter(space->node, error);
    if (status == MESHSYNC_OK) {
        status = relay_call(space, request, &reply, error);
        msy_progress_leave(&space->node->progress);
    }
    return status;
}

meshsync_status meshsync_space_relay_add(meshsync_space *space, const char *ticket,
                                         const char *label, meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(ticket, "ticket", error) : status;
    if (status == MESHSYNC_OK && label != NULL) {
        status = msy_check_name(label, "label", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_share_message request = {.a = RELAY_ADD,
                                              .text = msy_key_name(label != NULL ? label : ""),
                                              .data = msy_key_name(ticket)};
    return relay_change(space, request, error);
}

meshsync_status meshsync_space_relay_remove(meshsync_space *space, meshsync_error *error)
{
    const meshsync_status status = msy_check_space(space, &space, error);
    return status == MESHSYNC_OK
               ? relay_change(space, (struct msy_share_message){.a = RELAY_REMOVE}, error)
               : status;
}

meshsync_status meshsync_space_relay_get(meshsync_space *space, meshsync_space_relay *relay,
                                         meshsync_error *error)
{
    struct relay_reply reply;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(relay, "relay", error) : status;
    status = status == MESHSYNC_OK ? msy_check_result(relay, "relay", error) : status;
    if (status == MESHSYNC_OK) {
        status = relay_call(space, (struct msy_share_message){.a = RELAY_GET}, &reply, error);
    }
    return status == MESHSYNC_OK
               ? msy_check_write_sized(relay, &reply.relay, sizeof reply.relay, "relay", error)
               : status;
}

static meshsync_status relay_wait_until(meshsync_space *space, struct msy_deadline deadline,
                                        meshsync_error *error)
{
    struct relay_reply reply = {.serial = 0};
    meshsync_status status = MESHSYNC_OK;
    do {
        const struct msy_share_message request = {.a = RELAY_WAIT, .b = reply.serial};
        status = msy_interrupt_poll(error);
        status = status == MESHSYNC_OK ? relay_call(space, request, &reply, error) : status;
    } while (status == MESHSYNC_OK && reply.done == 0 &&
             !msy_node_is_late(space->node, space->number, &deadline));
    if (status != MESHSYNC_OK || reply.done != 0) {
        return status;
    }
    status = relay_call(space, (struct msy_share_message){.a = RELAY_GET}, &reply, error);
    return status != MESHSYNC_OK
               ? status
               : msy_fail(error, MESHSYNC_E_TIMEOUT, "not in sync with the relay: %s",
                          reply.relay.problem[0] != '\0' ? reply.relay.problem
                                                         : "the transfer needs more time");
}

static meshsync_status relay_wait_for(meshsync_space *space, uint64_t timeout_ms,
                                      meshsync_error *error)
{
    return relay_wait_until(space, msy_deadline_of(msy_clock_mono_ms(), timeout_ms), error);
}

meshsync_status meshsync_space_relay_wait(meshsync_space *space, uint64_t timeout_ms,
                                          meshsync_error *error)
{
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_node_may_wait(space->node, true, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_progress_enter(&space->node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    status = relay_wait_for(space, timeout_ms, error);
    msy_progress_leave(&space->node->progress);
    return status;
}

static meshsync_status relay_invite(meshsync_space *space, struct msy_ticket *ticket,
                                    meshsync_error *error)
{
    struct msy_relay_place place;
    const meshsync_status status = relay_place(space, &place, error);
    ticket->has_mailbox = place.address[0] != '\0';
    memcpy(ticket->relay_address, place.address, sizeof place.address);
    memcpy(ticket->relay_key, place.relay_key, sizeof place.relay_key);
    memcpy(ticket->mailbox, place.id, sizeof place.id);
    return status;
}

const struct msy_service msy_courier_service = {.opening = {[MSY_SERVICE_INIT] = msy_couriers_init},
                                                .phase = {[MSY_SERVICE_START] = msy_couriers_start,
                                                          [MSY_SERVICE_STOP] = msy_couriers_stop,
                                                          [MSY_SERVICE_FINI] = msy_couriers_fini}};

const struct msy_courier_hooks msy_courier_hooks = {.changed = msy_couriers_changed,
                                                    .round_begin = msy_couriers_round_begin,
                                                    .round_get = msy_couriers_round_get,
                                                    .describe = relay_get_changes,
                                                    .request = relay_serve,
                                                    .fetch = relay_fetch,
                                                    .wait = relay_wait_for,
                                                    .invite = relay_invite};
