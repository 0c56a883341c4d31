/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of meshsync/relay.h, with which an operator manages mailboxes. */
#include "api/check_arguments.h"
#include "net/address.h"
#include "relay/server.h"

/* Largest quota of a mailbox. Sums of such sizes cannot overflow. */
#define MSY_MAILBOX_QUOTA_BYTES_MAX (UINT64_C(1) << 50)

enum api_action { API_NEXT, API_INFO, API_CREATE, API_TICKET, API_QUOTA, API_DELETE, API_REPAIR };

struct api_call {
    enum api_action action;
    const char *name;
    uint64_t quota_bytes;
    const char *address;
    char *text; /* Receives the ticket, or NULL. */
    struct msy_mailbox_ticket ticket;
    meshsync_mailbox_info info;
    bool rebuilt;
};

static meshsync_status api_check_address(meshsync_node *node, struct api_call *call,
                                         meshsync_error *error)
{
    struct msy_address parsed;
    char *own = call->ticket.at.address;
    if (call->address == NULL) {
        return msy_addrfile_own_at(node->remember, 0, own)
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_STATE,
                              "the node has never listened: give the address for the ticket");
    }
    const meshsync_status status = msy_address_parse(call->address, &parsed, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (strlen(call->address) >= MESHSYNC_ADDRESS_BYTES_MAX ||
        (!parsed.is_unix &&
         (parsed.port == 0 || parsed.host[strspn(parsed.host, "0.:")] == '\0'))) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "devices cannot connect to %.100s: give the relay's host and port",
                        call->address);
    }
    memcpy(own, call->address, strlen(call->address) + 1);
    return MESHSYNC_OK;
}

static meshsync_status api_check(meshsync_node *node, struct api_call *call, meshsync_error *error)
{
    if (call->name == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "name is NULL");
    }
    const size_t len =
        strspn(call->name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
    if (call->name[len] != '\0' || len >= MESHSYNC_MAILBOX_NAME_BYTES_MAX ||
        (len == 0 && call->action != API_NEXT && call->action != API_REPAIR)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "the name of a mailbox must have 1 to 63 letters, digits, '.', '_' or '-'");
    }
    if ((call->action == API_CREATE || call->action == API_QUOTA) &&
        (call->quota_bytes < MESHSYNC_MAILBOX_QUOTA_BYTES_MIN ||
         call->quota_bytes > MSY_MAILBOX_QUOTA_BYTES_MAX)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the quota must be from 64KiB to 1024TiB");
    }
    meshsync_status status = msy_node_not_simulated(node, "a real node", error);
    if (status == MESHSYNC_OK && call->action >= API_CREATE) {
        status = msy_node_may_write(node, error);
        status =
            status == MESHSYNC_OK ? msy_node_not_client(node, "change mailboxes", error) : status;
    }
    status = status == MESHSYNC_OK ? msy_node_may_block(node, false, error) : status;
    return status == MESHSYNC_OK && (call->text != NULL || call->address != NULL)
               ? api_check_address(node, call, error)
               : status;
}

static void api_describe(const struct msy_relay *relay, struct api_call *call,
                         const struct msy_relay_key *name, const struct msy_relay_box *box)
{
    call->info = (meshsync_mailbox_info){.size = sizeof call->info,
                                         .quota_bytes = box->quota_bytes,
                                         .stored_bytes = msy_relay_box_bytes(box),
                                         .envelopes = box->envelopes,
                                         .blobs = box->blobs,
                                         .written_ms = box->written_ms,
                                         .devices = (uint32_t)box->devices,
                                         .administrators = (uint32_t)box->administrators,
                                         .join_requests = (uint32_t)box->joins,
                                         .sessions = msy_relay_sessions(relay, call->ticket.at.id),
                                         .ticket_open = box->has_ticket != 0,
                                         .full = box->is_full != 0};
    memcpy(call->info.name, name->bytes + 1, name->len - 1);
}

static meshsync_status api_execute(struct msy_relay *relay, struct api_call *call)
{
    struct msy_relay_storage *storage = &relay->storage;
    struct msy_relay_key key = msy_relay_key(MSY_RELAY_NAME, NULL, call->name, strlen(call->name));
    struct msy_relay_box box = {0};
    struct msy_relay_row row;
    uint8_t *id = call->ticket.at.id;
    const bool found = call->action == API_NEXT ? msy_relay_next(storage, &key, &row)
                                                : msy_relay_get(storage, &key, &row);
    if (found == (call->action == API_CREATE)) {
        return found ? MESHSYNC_E_EXISTS : MESHSYNC_E_NOT_FOUND;
    }
    if (found) {
        memcpy(id, row.data.data, MSY_MAILBOX_ID_BYTES);
    } else {
        storage->entropy.fill(storage->entropy.user, id, MSY_MAILBOX_ID_BYTES);
        msy_relay_put(storage, &key, &(struct msy_relay_row){.data = {id, MSY_MAILBOX_ID_BYTES}});
    }
    if (call->action == API_DELETE) {
        msy_relay_delete(storage, &key, NULL);
        key = msy_relay_key(MSY_RELAY_BOX, id, NULL, 0);
        msy_relay_delete(storage, &key, NULL);
        key = msy_relay_key(MSY_RELAY_DELETED, id, NULL, 0);
        msy_relay_put(storage, &key, &(struct msy_relay_row){0});
        storage->changed |= msy_relay_box_bit(id);
        return MESHSYNC_OK;
    }
    if (found && !msy_relay_box_get(storage, id, &box)) {
        (void)msy_relay_check(storage, MESHSYNC_E_STORE_CORRUPT);
    }
    if (call->action < API_CREATE) {
        api_describe(relay, call, &key, &box);
        return MESHSYNC_OK;
    }
    if (call->quota_bytes != 0) {
        box.is_full = call->quota_bytes > box.quota_bytes ? 0 : box.is_full;
        box.quota_bytes = call->quota_bytes;
        box.version += 1;
    }
    if (call->text != NULL) {
        storage->entropy.fill(storage->entropy.user, call->ticket.secret,
                              sizeof call->ticket.secret);
        msy_relay_ticket_hash(call->ticket.secret, box.hashes.ticket);
        box.has_ticket = 1;
    }
    msy_relay_box_put(storage, id, &box);
    storage->roster_is_stale = true;
    return MESHSYNC_OK;
}

static meshsync_status api_perform(meshsync_node *node, struct api_call *call,
                                   meshsync_error *error)
{
    struct msy_relay *relay = NULL;
    meshsync_status status = msy_relay_of(node, call->action == API_CREATE, &relay, error);
    if (status == MESHSYNC_OK) {
        msy_relay_enter(relay);
        status = api_execute(relay, call);
        const meshsync_status stored = msy_relay_leave(relay, error);
        status = stored != MESHSYNC_OK ? stored : status;
    }
    /* The mailbox is gone already. If this is interrupted, the next start frees the rest. */
    for (bool more = status == MESHSYNC_OK && call->action == API_DELETE; more;) {
        msy_relay_enter(relay);
        more = msy_relay_purge(&relay->storage);
        more = msy_relay_leave(relay, NULL) == MESHSYNC_OK && more &&
               !msy_progress_closing(&node->progress);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return call->action == API_NEXT
                   ? msy_fail(error, MESHSYNC_E_END, "no more mailboxes")
                   : msy_fail(error, status, "there is no mailbox \"%s\"", call->name);
    }
    if (status == MESHSYNC_E_EXISTS) {
        return msy_fail(error, status, "the mailbox \"%s\" exists: choose another name",
                        call->name);
    }
    if (status == MESHSYNC_OK && call->text != NULL) {
        memcpy(call->ticket.at.relay_key, node->id, sizeof node->id);
        msy_mailbox_ticket_format(&call->ticket, call->text);
    }
    return status;
}

static meshsync_status api_repair(meshsync_node *node, struct api_call *call, meshsync_error *error)
{
    struct msy_relay *relay = NULL;
    meshsync_error inner;
    meshsync_status status = msy_relay_of(node, false, &relay, error);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_relay_repair(relay, &call->rebuilt, msy_check_inner(&inner));
    return msy_check_forward(status, &inner, "repairing the mailboxes", error);
}

static meshsync_status api_run(meshsync_node *node, struct api_call *call, meshsync_error *error)
{
    struct msy_thread_guard guard;
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? api_check(node, call, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_progress_enter(&node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    msy_thread_guard_files(&guard);
    status =
        call->action == API_REPAIR ? api_repair(node, call, error) : api_perform(node, call, error);
    msy_thread_unguard(&guard);
    msy_wipe(call->ticket.secret, sizeof call->ticket.secret);
    msy_progress_leave(&node->progress);
    return status;
}

meshsync_status meshsync_mailbox_create(meshsync_node *node, const char *name, uint64_t quota_bytes,
                                        const char *address, char *ticket, meshsync_error *error)
{
    struct api_call call = {
        .action = API_CREATE, .name = name, .quota_bytes = quota_bytes, .address = address};
    call.text = ticket;
    return api_run(node, &call, error);
}

meshsync_status meshsync_mailbox_ticket(meshsync_node *node, const char *name, const char *address,
                                        char *ticket, meshsync_error *error)
{
    struct api_call call = {.action = API_TICKET, .name = name, .address = address};
    const meshsync_status status = msy_check_given(ticket, "ticket", error);
    call.text = ticket;
    return status == MESHSYNC_OK ? api_run(node, &call, error) : status;
}

meshsync_status meshsync_mailbox_set_quota(meshsync_node *node, const char *name,
                                           uint64_t quota_bytes, meshsync_error *error)
{
    struct api_call call = {.action = API_QUOTA, .name = name, .quota_bytes = quota_bytes};
    return api_run(node, &call, error);
}

meshsync_status meshsync_mailbox_delete(meshsync_node *node, const char *name,
                                        meshsync_error *error)
{
    struct api_call call = {.action = API_DELETE, .name = name};
    return api_run(node, &call, error);
}

meshsync_status meshsync_mailbox_repair(meshsync_node *node, int32_t *rebuilt,
                                        meshsync_error *error)
{
    struct api_call call = {.action = API_REPAIR, .name = ""};
    const meshsync_status status = api_run(node, &call, error);
    if (rebuilt != NULL) {
        *rebuilt = status == MESHSYNC_OK && call.rebuilt;
    }
    return status;
}

static meshsync_status api_inspect(meshsync_node *node, enum api_action action, const char *name,
                                   meshsync_mailbox_info *info, meshsync_error *error)
{
    struct api_call call = {.action = action, .name = name};
    meshsync_status status = msy_check_given(info, "info", error);
    status = status == MESHSYNC_OK ? msy_check_result(info, "info", error) : status;
    status = status == MESHSYNC_OK ? api_run(node, &call, error) : status;
    return status == MESHSYNC_OK
               ? msy_check_write_sized(info, &call.info, sizeof call.info, "info", error)
               : status;
}

meshsync_status meshsync_mailbox_get_info(meshsync_node *node, const char *name,
                                          meshsync_mailbox_info *info, meshsync_error *error)
{
    return api_inspect(node, API_INFO, name, info, error);
}

meshsync_status meshsync_mailbox_next(meshsync_node *node, const char *after,
                                      meshsync_mailbox_info *info, meshsync_error *error)
{
    return api_inspect(node, API_NEXT, after, info, error);
}
