/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, joins and leaves spaces by submitting events to the writer. */
#include "node/space_create_join_leave.h"

#include "base/interrupt.h"
#include "ipc/client.h"
#include "node/catch_up.h"
#include "node/courier_hooks.h"
#include "node/derived_copies.h"
#include "node/files_hooks.h"
#include "node/maintenance_throttle.h"
#include "node/storage_hooks.h"
#include "node/wait_replication.h"
#include "secure/recovery_key.h"
#include "system/clock.h"

/* Submits an event to the writer thread and waits for the result. The string `name` is copied into
 * the event's `bytes` field. */
static meshsync_status admin_call(meshsync_node *node, const struct msy_replica_event *event,
                                  const char *name, struct msy_answer *answer,
                                  meshsync_error *error)
{
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->event = *event;
    meshsync_status status = msy_buf_append(&work->bytes, name, strlen(name));
    if (status != MESHSYNC_OK) {
        work->release(work);
        return msy_fail(error, status, "out of memory");
    }
    work->event.bytes = msy_buf_bytes(&work->bytes);
    status = msy_writer_call(&node->writer, work, answer);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = answer->error;
    }
    return status;
}

/* Lets the folder's owner create or join a space. */
static meshsync_status admin_in_owner(meshsync_node *node, struct msy_client_call *call,
                                      meshsync_space **space, meshsync_error *error)
{
    const meshsync_status status = msy_client_call(node, call, error);
    return status == MESHSYNC_OK ? msy_spaces_by_number(node, call->space, space, error) : status;
}

static meshsync_status admin_create_in_owner(meshsync_node *node, const char *name,
                                             const meshsync_space_plan *plan, char *key,
                                             meshsync_space **space, meshsync_error *error)
{
    const bool compactable = plan != NULL && plan->compactable != 0;
    struct msy_client_call call = {
        .request = {.code = MSY_SHARE_CREATE,
                    .a = plan != NULL ? plan->version : 0,
                    .b = (compactable ? 1u : 0u) | (key != NULL ? 2u : 0u),
                    .text = msy_key_name(name),
                    .data = msy_key_name(plan != NULL && plan->label != NULL ? plan->label : "")},
        .result = key};
    if (key != NULL) {
        memset(key, 0, MESHSYNC_RECOVERY_KEY_BYTES);
        call.result_size = MESHSYNC_RECOVERY_KEY_BYTES - 1;
    }
    return admin_in_owner(node, &call, space, error);
}

meshsync_status msy_admin_create(meshsync_node *node, const char *name,
                                 const meshsync_space_plan *plan, char *key, meshsync_space **space,
                                 meshsync_error *error)
{
    if (node->client != NULL) {
        return admin_create_in_owner(node, name, plan, key, space, error);
    }
    /* If the caller does not choose a space version, create a space with administrators whose
     * members have the same rights as in version 1. */
    const bool is_default =
        plan == NULL || plan->version == 0 || plan->version == 3 || plan->version == 4;
    const bool version2 = is_default || plan->version == 2;
    const bool keyed = version2 && key != NULL;
    struct msy_terms terms = {.has_recovery = keyed,
                              .compactable = is_default || plan->compactable != 0,
                              .totals = true,
                              .lenient = is_default};
    struct msy_replica_event event = {.type = MSY_REPLICA_CREATE,
                                      .version = plan != NULL && plan->version == 3 ? 3
                                                 : is_default ? MSY_SPACE_VERSION_DEFAULT
                                                 : version2   ? 2
                                                              : 1,
                                      .terms = &terms};
    struct msy_answer answer = {.space = 0};
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    if (plan != NULL && plan->label != NULL) {
        memcpy(terms.label, plan->label, strlen(plan->label));
    }
    if (keyed) {
        node->entropy.fill(node->entropy.user, seed, sizeof seed);
        msy_sign_public(terms.recovery, seed);
    }
    meshsync_status status = admin_call(node, &event, name, &answer, error);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_by_number(node, answer.space, space, error);
    }
    if (status == MESHSYNC_OK) {
        atomic_store(&(*space)->is_new, true);
    }
    if (key != NULL) {
        key[0] = '\0';
    }
    if (keyed) {
        if (status == MESHSYNC_OK) {
            msy_recovery_write(seed, key);
        }
        msy_wipe(seed, sizeof seed);
    }
    return status;
}

meshsync_status msy_admin_local(meshsync_node *node, const char *name, meshsync_space **space,
                                meshsync_error *error)
{
    const struct msy_replica_event event = {.type = MSY_REPLICA_CREATE, .detached = true};
    struct msy_answer answer = {.space = 0};
    struct msy_client_call call = {.request = {.code = MSY_SHARE_CREATE,
                                               .b = MSY_ADMIN_CREATE_LOCAL,
                                               .text = msy_key_name(name)}};
    if (node->client != NULL) {
        return admin_in_owner(node, &call, space, error);
    }
    const meshsync_status status = admin_call(node, &event, name, &answer, error);
    return status == MESHSYNC_OK ? msy_spaces_by_number(node, answer.space, space, error) : status;
}

meshsync_status msy_admin_adopt(meshsync_node *node, const struct msy_ticket *origin,
                                const char *name, meshsync_space **space, meshsync_error *error)
{
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_JOIN, .ticket = origin, .detached = true};
    struct msy_answer answer = {.space = 0};
    if (node->client != NULL) {
        return msy_fail(error, MESHSYNC_E_READ_ONLY,
                        "a client cannot adopt a bundle: use the folder's owner, or a new node");
    }
    const meshsync_status status = admin_call(node, &event, name, &answer, error);
    return status == MESHSYNC_OK ? msy_spaces_by_number(node, answer.space, space, error) : status;
}

/* Not inlined, because the ticket nearly fills the caller's stack frame. */
__attribute__((noinline)) static bool admin_is_isolated(meshsync_node *node)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    return node->simulation == NULL && node->remember != NULL &&
           !msy_addrfile_peer_at(node->remember, 0, peer.address) &&
           msy_network_peer_at(node->network, 0, &peer) == MESHSYNC_E_END;
}

static void admin_dial_ticket(meshsync_node *node, const struct msy_ticket *ticket)
{
    if (ticket->addresses_count == 0 && !ticket->has_mailbox && ticket->storage[0] == '\0' &&
        admin_is_isolated(node)) {
        /* This is no warning, because programs often add the peer next. */
        msy_log_write(&node->log, MSY_LOG_INFO, "node",
                      "the ticket has no address, and this node has no peer: add a member's "
                      "address as a peer");
    }
    for (uint32_t i = 0; i < ticket->addresses_count; i++) {
        meshsync_error error;
        /* An address that cannot be dialled is ignored. */
        (void)msy_network_dial(node->network, ticket->addresses[i], &error);
    }
}

static bool admin_knows_peer(struct msy_addrfile *remember, const char *address)
{
    char known[MESHSYNC_ADDRESS_BYTES_MAX];
    for (uint32_t i = 0; msy_addrfile_peer_at(remember, i, known); i++) {
        if (strcmp(known, address) == 0) {
            return true;
        }
    }
    return false;
}

/* Joins the ticket's space. Saves the ticket's addresses first, so that the node still knows its
 * peers if it crashes right after joining. If the join fails, the addresses are removed again.
 * Not inlined, because the ticket nearly fills the caller's stack frame. */
__attribute__((noinline)) static meshsync_status
admin_join_ticket(meshsync_node *node, const struct msy_ticket *ticket, const char *name, bool asks,
                  struct msy_answer *answer, meshsync_error *error)
{
    const struct msy_replica_event event = {.type = MSY_REPLICA_JOIN,
                                            .ticket = ticket,
                                            .erase = asks ? 1 : 0,
                                            .gap = msy_catch_up_join_cause(node)};
    const uint32_t count = node->remember != NULL ? ticket->addresses_count : 0;
    bool added[MSY_TICKET_ADDRESSES_MAX];
    for (uint32_t i = 0; i < count; i++) {
        added[i] = !admin_knows_peer(node->remember, ticket->addresses[i]);
        msy_addrfile_add_peer(node->remember, ticket->addresses[i]);
    }
    meshsync_status status =
        node->remember != NULL ? msy_addrfile_save(node->remember, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = admin_call(node, &event, name, answer, error);
    }
    if (status != MESHSYNC_OK && count > 0) {
        meshsync_error logged;
        for (uint32_t i = 0; i < count; i++) {
            if (added[i]) {
                msy_addrfile_remove_peer(node->remember, ticket->addresses[i]);
            }
        }
        (void)msy_addrfile_save(node->remember, &logged); /* If saving fails, it is retried when the
                                                             node closes. */
    }
    return status;
}

meshsync_status msy_admin_join(meshsync_node *node, const char *text, const char *name, bool asks,
                               meshsync_space **space, meshsync_error *error)
{
    struct msy_answer answer = {.space = 0};
    if (node->client != NULL) {
        struct msy_client_call call = {.request = {.code = MSY_SHARE_JOIN,
                                                   .a = asks ? 1 : 0,
                                                   .text = msy_key_name(name),
                                                   .data = msy_key_name(text)}};
        return admin_in_owner(node, &call, space, error);
    }
    struct msy_ticket *ticket = msy_new(&node->alloc, sizeof *ticket);
    if (ticket == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = msy_ticket_decode(text, strlen(text), ticket, error);
    if (status == MESHSYNC_OK) {
        status = admin_join_ticket(node, ticket, name, asks, &answer, error);
    }
    if (status == MESHSYNC_OK) {
        admin_dial_ticket(node, ticket);
        status = msy_spaces_by_number(node, answer.space, space, error);
    }
    msy_ticket_wipe(ticket);
    msy_free(&node->alloc, ticket, sizeof *ticket);
    return status;
}

meshsync_status msy_admin_join_key(meshsync_node *node, struct msy_ticket *key,
                                   meshsync_space **space, meshsync_error *error)
{
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_JOIN, .ticket = key, .gap = MESHSYNC_GAP_JOINED};
    struct msy_answer answer = {.space = 0};
    node->entropy.fill(node->entropy.user, key->invite_seed, sizeof key->invite_seed);
    const meshsync_status status = admin_call(node, &event, "", &answer, error);
    return status == MESHSYNC_OK ? msy_spaces_by_number(node, answer.space, space, error) : status;
}

meshsync_status msy_admin_read_ticket(const char *text, uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                                      uint32_t *role, meshsync_error *error)
{
    struct msy_ticket ticket;
    const meshsync_status status = msy_ticket_decode(text, strlen(text), &ticket, error);
    if (status == MESHSYNC_OK) {
        memcpy(space, ticket.space, sizeof ticket.space);
        *role = ticket.role;
    }
    msy_ticket_wipe(&ticket);
    return status;
}

/* Deletes the remaining data of erased spaces. */
static meshsync_status admin_sweep(meshsync_node *node, struct msy_answer *answer,
                                   meshsync_error *error)
{
    struct msy_throttle steps;
    msy_throttle_init(&steps, node);
    const struct msy_replica_event event = {.type = MSY_REPLICA_SWEEP, .limiter = &steps.brake};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && answer->space != 0) {
        if (msy_interrupt_poll(error) != MESHSYNC_OK) {
            return MESHSYNC_E_CANCELLED; /* The node deletes the rest later. */
        }
        msy_throttle_begin(&steps);
        status = admin_call(node, &event, "", answer, error);
        msy_throttle_end(&steps, 0);
    }
    return status;
}

/* Tells the other members that this device leaves. If that fails, they treat it as silent. */
__attribute__((noinline)) static void admin_announce_departure(meshsync_space *space)
{
    enum { DELIVERY_MS = 3000 }; /* Some round trips and a disk sync. */
    meshsync_node *node = space->node;
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_LEAVE, .space = space->number, .announces = true};
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_space_relay relay = {.size = sizeof relay};
    struct msy_answer answer = {.space = 0};
    if (space->local || node->client != NULL || node->simulation != NULL ||
        msy_network_metered(node->network) != MESHSYNC_METERED_NOT) {
        return;
    }
    /* Leaving must not publish writes that the user means to discard. */
    if (msy_storage_hooks.has_all(space) &&
        admin_call(node, &event, "", &answer, NULL) == MESHSYNC_OK && answer.space != 0) {
        msy_storage_hooks.errand(space, MSY_STORAGE_AFTER_DECIDING);
    }
    if (!msy_network_started(node->network)) {
        return;
    }
    const bool direct =
        msy_network_space_peer_at(node->network, space->number, 0, &peer) == MESHSYNC_OK;
    if ((!direct && msy_courier_hooks.describe(space, &relay) != MESHSYNC_OK) ||
        (answer.space == 0 && admin_call(node, &event, "", &answer, NULL) != MESHSYNC_OK) ||
        answer.space == 0) {
        return;
    }
    const struct msy_wait wait = {.k = 1, .deadline_ms = msy_clock_mono_ms() + DELIVERY_MS};
    (void)(direct ? msy_wait_for(space, &wait, &answer.error)
                  : msy_courier_hooks.wait(space, DELIVERY_MS, &answer.error));
}

meshsync_status msy_admin_leave(meshsync_space *space, bool erase, meshsync_error *error)
{
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_LEAVE,
        .space = space->number,
        .erase = erase ? 1 : 0,
        .gap = space->node->simulation == NULL ? MESHSYNC_GAP_REJOINED : MESHSYNC_GAP_NONE};
    struct msy_answer answer = {.space = 0};
    struct msy_client_call call = {
        .request = {.code = MSY_SHARE_LEAVE, .space = space->number, .a = erase ? 1 : 0}};
    if (erase && !space->local) {
        const meshsync_status refusal = msy_files_hooks.leaving(space, error);
        if (refusal != MESHSYNC_OK) {
            return refusal;
        }
        (void)msy_derived_remove_space(space, false, NULL); /* In case of a crash below. */
    }
    admin_announce_departure(space);
    meshsync_status status = space->node->client != NULL
                                 ? msy_client_call(space->node, &call, error)
                                 : admin_call(space->node, &event, "", &answer, error);
    if (status != MESHSYNC_OK || !erase) {
        return status;
    }
    atomic_store(&space->erased, true);
    status = space->local ? MESHSYNC_OK : msy_files_hooks.left(space, error);
    status = status == MESHSYNC_OK ? admin_sweep(space->node, &answer, error) : status;
    status = status == MESHSYNC_OK ? msy_derived_remove_space(space, true, error) : status;
    return status == MESHSYNC_OK && !space->local ? msy_files_hooks.await_left(space, error)
                                                  : status;
}
