/* SPDX-License-Identifier: Apache-2.0 */
/* Creates tickets and their invite records, lists invitations, and withdraws them. */
#include "node/invite_create_withdraw.h"

#include "access/write_key.h"
#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "node/control_write.h"
#include "node/courier_hooks.h"
#include "node/decision_exchange.h"
#include "node/grant_revoke.h"
#include "node/key_rotation.h"
#include "node/node_status.h"
#include "node/storage_hooks.h"
#include "secure/ticket_flags.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

enum {
    INVITES_RECORD_BYTES_MAX = 512,
    INVITES_DEFAULT_MS = 24 * 3600 * 1000, /* Long enough to pass a ticket to a colleague. */
    INVITES_OWN_MS = 10 * 60 * 1000 /* Default lifetime of a ticket for the user's own device. */
};

/* The state that is read before an invitation is created or withdrawn. */
struct invites_facts {
    struct msy_space_row_descriptor row; /* May hold a secret. */
    struct msy_rules_answer now;         /* This device's permissions. Set only for space version
                                            2. */
    bool is_pushed;
};

static uint64_t invites_now_ms(const meshsync_node *node)
{
    return msy_clock_unix_of(node->simulation != NULL ? &node->simulation->clock : NULL);
}

static meshsync_status invites_read_facts(meshsync_space *space, struct msy_store_txn *txn,
                                          struct invites_facts *facts)
{
    struct msy_access access;
    memset(facts, 0, sizeof *facts);
    meshsync_status status = msy_access_row(txn, msy_space_in(txn, space->number), &facts->row);
    if (status == MESHSYNC_OK && facts->row.version >= 2) {
        status = msy_spaces_may(space->node, txn, msy_space_in(txn, space->number), space->node->id,
                                &access);
        facts->now = (struct msy_rules_answer){
            .member = access.member, .actions = access.actions, .level = access.level};
    }
    if (status == MESHSYNC_OK) {
        struct msy_schema versions;
        status = msy_schema_find(txn, msy_space_in(txn, space->number),
                                 msy_key_name(MSY_VERSIONS_COLLECTION), &versions);
        facts->is_pushed = status == MESHSYNC_OK;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status;
}

static meshsync_status invites_read(meshsync_space *space, bool withdraws,
                                    struct invites_facts *facts, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = invites_read_facts(space, txn, facts);
    msy_node_end_read(txn);
    /* A device that was never admitted withdraws its tickets just before it joins again. */
    if (status == MESHSYNC_OK &&
        ((facts->row.left && !(withdraws && facts->row.joining)) || facts->row.detached)) {
        return msy_fail(error, MESHSYNC_E_STATE, "this node %s space \"%s\"",
                        space->local ? "never shares the local" : "has left", space->name);
    }
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

/* ---- Creating a ticket ---- */

static meshsync_status invites_check(const meshsync_space *space, const struct invites_facts *facts,
                                     const struct msy_invite_spec *spec, meshsync_error *error)
{
    if (facts->row.version < 2) {
        return spec->uses == 0 && spec->actions == MSY_ACTIONS_ALL && !spec->own
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_REFUSED,
                              "\"%s\" has space version 1, where tickets cannot limit uses or "
                              "rights: its founder must first do a space upgrade",
                              space->name);
    }
    /* Skip the check of the invite right if this device is still joining, because it does not know
     * its rights yet. If the device turns out to lack the right, its ticket admits nobody. */
    if (!facts->row.joining &&
        (!facts->now.member || (!spec->own && (facts->now.actions & MSY_ACTION_INVITE) == 0))) {
        meshsync_refusal refusal = {.size = sizeof refusal};
        const bool out = !facts->now.member &&
                         msy_wait_refusal(space->node, space->number, &refusal) == MESHSYNC_OK;
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "this device may not invite others to \"%s\": %s", space->name,
                        out ? refusal.message : "ask an administrator for that right");
    }
    return MESHSYNC_OK;
}

static meshsync_status invites_array(uint32_t version, const struct msy_invite_spec *spec,
                                     struct msy_buf *array)
{
    const struct msy_decision_invite invite = {.expires_ms = spec->expires_ms,
                                               .uses = spec->uses,
                                               .actions = spec->actions,
                                               .own = spec->own};
    const uint64_t fields[] = {1, 0, spec->expires_ms, 0}; /* Version, role, expiry, uses. */
    if (version >= 2) {
        return msy_decision_write_invite(&invite, array);
    }
    meshsync_status status = msy_mp_put_array(array, 4);
    for (size_t i = 0; i < 4 && status == MESHSYNC_OK; i++) {
        status = msy_mp_put_uint(array, fields[i]);
    }
    return status;
}

/* An invite record, with the memory that it refers to. */
struct invites_write {
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_buf array;
    struct msy_intent intent;
};

/* Release write->array afterwards, even after a failure. */
static meshsync_status invites_prepare(struct invites_write *write, meshsync_node *node,
                                       const uint8_t id[32], uint32_t version,
                                       const struct msy_invite_spec *spec)
{
    size_t len = 0;
    /* Cannot fail, because the path is short. */
    (void)msy_path_append(write->path, &len, sizeof write->path, msy_key_name("invite"));
    (void)msy_path_append(write->path, &len, sizeof write->path, msy_bytes(id, 32));
    msy_buf_init(&write->array, &node->alloc, INVITES_RECORD_BYTES_MAX);
    const meshsync_status status = invites_array(version, spec, &write->array);
    write->intent = (struct msy_intent){.type = MSY_INTENT_PUT,
                                        .condition = MESHSYNC_IF_ANY,
                                        .path = {write->path, len},
                                        .payload = msy_buf_bytes(&write->array)};
    return status;
}

/* `signer` is the seed of an old key of the node, or NULL for the current key. */
static meshsync_status invites_record(meshsync_space *space, const uint8_t id[32], uint32_t version,
                                      const struct msy_invite_spec *spec, const uint8_t *signer,
                                      meshsync_error *error)
{
    struct invites_write write;
    meshsync_status status = invites_prepare(&write, space->node, id, version, spec);
    if (status == MESHSYNC_OK) {
        status = signer != NULL ? msy_admin_write_as(space, signer, version, &write.intent, error)
                                : msy_admin_write(space, &write.intent, NULL, error);
    } else {
        (void)msy_fail(error, status, "invitation: %s", meshsync_strerror(status));
    }
    msy_buf_fini(&write.array);
    return status;
}

static meshsync_status invites_addresses(meshsync_node *node, struct msy_ticket *ticket,
                                         meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && ticket->addresses_count < MSY_TICKET_ADDRESSES_MAX) {
        status = msy_node_listen_at(node, ticket->addresses_count,
                                    ticket->addresses[ticket->addresses_count]);
        ticket->addresses_count += status == MESHSYNC_OK ? 1 : 0;
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END
               ? MESHSYNC_OK
               : msy_fail(error, status, "cannot get the addresses of the folder's owner: %s",
                          meshsync_strerror(status));
}

static void invites_ticket(meshsync_node *node, const struct msy_space_row_descriptor *row,
                           uint64_t expires_ms, struct msy_ticket *ticket)
{
    memset(ticket, 0, sizeof *ticket);
    ticket->version = row->version;
    memcpy(ticket->space, row->id, sizeof ticket->space);
    memcpy(ticket->founder, row->founder, sizeof ticket->founder);
    memcpy(ticket->nonce, row->nonce, sizeof ticket->nonce);
    memcpy(ticket->discovery, row->discovery, sizeof ticket->discovery);
    memcpy(ticket->label, row->label, sizeof ticket->label);
    memcpy(ticket->name, row->name, sizeof ticket->name);
    ticket->expires_ms = expires_ms;
    node->entropy.fill(node->entropy.user, ticket->invite_seed, sizeof ticket->invite_seed);
    msy_ticket_bind(ticket->invite_seed, node->id);
}

/* A short lifetime may run out between the caller's look at the clock and ours. */
enum { INVITES_DELAY_MS = 60000 };

meshsync_status msy_invites_create(meshsync_space *space, const struct msy_invite_spec *requested,
                                   char *text, meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_invite_spec spec = *requested;
    struct invites_facts facts;
    struct msy_ticket ticket;
    uint8_t id[MSY_SIGN_PUBLIC_BYTES];
    spec.uses = spec.own && spec.uses == 0 ? 1 : spec.uses;
    if (spec.expires_ms == 0) {
        spec.expires_ms = invites_now_ms(node) + (spec.own ? INVITES_OWN_MS : INVITES_DEFAULT_MS);
    } else if (spec.expires_ms == MESHSYNC_EXPIRES_NEVER) {
        spec.expires_ms = 0; /* As in records and tickets. */
    } else if (spec.expires_ms < invites_now_ms(node) &&
               invites_now_ms(node) - spec.expires_ms > INVITES_DELAY_MS) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "expires_ms is in the past, so the ticket would admit nobody: it is a Unix "
                        "time in milliseconds, not a duration");
    }
    meshsync_status status = invites_read(space, false, &facts, error);
    if (status == MESHSYNC_OK) {
        status = invites_check(space, &facts, &spec, error);
    }
    if (status == MESHSYNC_OK) {
        invites_ticket(node, &facts.row, spec.expires_ms, &ticket);
        ticket.role = facts.row.version >= 2 && facts.row.label[0] == 0 ? spec.actions : 0;
        ticket.uses_max = facts.is_pushed ? MSY_TICKET_PUSHED : 0;
        msy_sign_public(id, ticket.invite_seed);
        status = invites_addresses(node, &ticket, error);
        status = status == MESHSYNC_OK ? msy_courier_hooks.invite(space, &ticket, error) : status;
        status =
            status == MESHSYNC_OK ? msy_storage_hooks.url(space, ticket.storage, error) : status;
        if (status == MESHSYNC_OK) {
            status = invites_record(space, id, facts.row.version, &spec, NULL, error);
        }
        if (status == MESHSYNC_OK) {
            status = msy_ticket_encode(&ticket, text, error);
        }
        if (status == MESHSYNC_OK && ticket.storage[0] != '\0') {
            msy_storage_hooks.errand(space, MSY_STORAGE_AFTER_INVITING);
        } else if (status == MESHSYNC_OK && ticket.addresses_count == 0 && !ticket.has_mailbox &&
                   node->simulation == NULL) {
            /* A node that was not started may be meant for bundles only. */
            const bool online = node->network != NULL && msy_network_started(node->network);
            msy_log_write(&node->log, online ? MSY_LOG_WARN : MSY_LOG_INFO, "node",
                          "the ticket has no address, because this node has never listened: listen "
                          "and invite again, or give its holder the address of a peer");
        }
        msy_ticket_wipe(&ticket);
    }
    msy_wipe(&facts, sizeof facts);
    return status;
}

meshsync_status msy_invites_create_key(meshsync_space *space, const char *name, bool writes,
                                       char *text, meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct invites_facts facts;
    struct msy_ticket key;
    uint8_t device[MSY_SIGN_PUBLIC_BYTES];
    const uint32_t actions = writes ? MSY_WRITE_KEY_ACTIONS : MSY_ACTION_READ;
    meshsync_status status = invites_read(space, false, &facts, error);
    if (status == MESHSYNC_OK && facts.row.label[0] != 0) {
        status = msy_fail(error, MESHSYNC_E_REFUSED,
                          "\"%s\" requires the label %s of each device, but a %s key works "
                          "anywhere: use tickets",
                          space->name, facts.row.label, writes ? "write" : "read");
    } else if (status == MESHSYNC_OK && writes &&
               facts.row.version < MSY_WRITE_KEY_SPACE_VERSION_MIN) {
        status = msy_fail(error, MESHSYNC_E_REFUSED,
                          "\"%s\" is too old for write keys: once all members run release 0.6, "
                          "its founder must upgrade it to version 4",
                          space->name);
    }
    if (status == MESHSYNC_OK) {
        invites_ticket(node, &facts.row, 0, &key);
        key.is_read_key = true;
        key.role = writes ? actions : 0;
        node->entropy.fill(node->entropy.user, key.invite_seed, sizeof key.invite_seed);
        msy_sign_public(device, key.invite_seed);
        status = invites_addresses(node, &key, error);
    }
    status = status == MESHSYNC_OK ? msy_courier_hooks.invite(space, &key, error) : status;
    status = status == MESHSYNC_OK ? msy_storage_hooks.url(space, key.storage, error) : status;
    status =
        status == MESHSYNC_OK ? msy_decide_key(space, device, name, actions, 0, error) : status;
    status = status == MESHSYNC_OK ? msy_ticket_encode(&key, text, error) : status;
    if (status == MESHSYNC_OK) {
        msy_storage_hooks.errand(space, MSY_STORAGE_AFTER_INVITING);
    }
    msy_ticket_wipe(&key);
    msy_wipe(&facts, sizeof facts);
    return status;
}

/* ---- Listing invitations ---- */

/*
 * Sets invite->used to the number of devices that joined with the ticket. Sets invite->open to 1 if
 * the inviter had the right to invite when it created the ticket, and still has that right.
 * Otherwise sets it to 0.
 *
 * Sets *last_ms to the latest time at which a device joined with the ticket. If the ticket has a
 * limited number of uses, sets *last_ms to 0. Changing such a ticket's expiry time does not affect
 * devices that have already joined.
 */
static meshsync_status invites_used(meshsync_space *space, struct msy_store_txn *txn,
                                    meshsync_invite *invite, uint64_t *last_ms)
{
    meshsync_node *node = space->node;
    struct msy_perms *perms = NULL;
    struct msy_perms *made = NULL;
    meshsync_status status =
        msy_spaces_borrow_perms(node, txn, msy_space_in(txn, space->number), &perms);
    invite->open = perms == NULL || msy_guests_authorized(perms, invite->id);
    if (status == MESHSYNC_OK && perms == NULL) { /* A version 1 space has no cached permissions, so
                                                     compute them. */
        status =
            msy_perms_new(&node->alloc, txn, msy_space_in(txn, space->number), NULL, NULL, &made);
        perms = made;
    }
    *last_ms = 0;
    if (status == MESHSYNC_OK) {
        invite->used = invite->uses == 0 ? msy_guests_count(perms, invite->id, last_ms)
                                         : msy_perms_used(perms, invite->id);
    }
    msy_spaces_return_perms(node);
    msy_perms_free(made);
    return status;
}

/* Fills in the invitation whose id is invite->id. *last_ms is set as by invites_used(). Returns
 * E_NOT_FOUND if there is no such invitation. */
static meshsync_status invites_describe(meshsync_space *space, struct msy_store_txn *txn,
                                        meshsync_invite *invite, uint64_t *last_ms)
{
    meshsync_node *node = space->node;
    struct msy_space_row_descriptor row;
    struct msy_query_invite found = {.uses = 0};
    struct msy_access inviter;
    struct msy_perms *perms = NULL;
    const uint32_t number = msy_space_in(txn, space->number);
    meshsync_status status = msy_spaces_borrow_perms(node, txn, number, &perms);
    if (status == MESHSYNC_OK) {
        status = msy_query_invite_with(perms, txn, number, invite->id, &found);
    }
    msy_spaces_return_perms(node);
    invite->uses = found.uses;
    if (status == MESHSYNC_OK) {
        status = invites_used(space, txn, invite, last_ms);
    }
    if (status == MESHSYNC_OK) {
        status =
            msy_spaces_may(node, txn, msy_space_in(txn, space->number), found.author, &inviter);
    }
    if (status == MESHSYNC_OK) {
        status = msy_access_row(txn, msy_space_in(txn, space->number), &row);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (row.joining && inviter.why != MSY_ACCESS_REMOVED &&
        memcmp(found.author, node->id, sizeof found.author) == 0) {
        inviter.actions =
            MSY_ACTIONS_ALL; /* This device is still joining and does not know its rights, so assume
                                that its ticket works. */
        invite->open = 1;
    }
    msy_wipe(&row, sizeof row);
    invite->made_ms = found.made_ms;
    invite->expires_ms = found.expires_ms;
    invite->rights = found.actions & inviter.actions;
    invite->own = found.own ? 1 : 0;
    invite->open = invite->open != 0 && !found.withdrawn &&
                   (found.expires_ms == 0 || invites_now_ms(node) <= found.expires_ms) &&
                   (found.uses == 0 || invite->used < found.uses) && inviter.actions != 0;
    memcpy(invite->inviter, found.author, sizeof invite->inviter);
    return MESHSYNC_OK;
}

static meshsync_status invites_next_id(meshsync_space *space, struct msy_store_txn *txn,
                                       bool only_open, uint8_t id[32])
{
    const uint32_t number = msy_space_in(txn, space->number);
    struct msy_perms *perms = NULL;
    meshsync_status status = msy_spaces_borrow_perms(space->node, txn, number, &perms);
    if (status == MESHSYNC_OK) {
        status = only_open && perms != NULL
                     ? msy_query_next_usable(perms, invites_now_ms(space->node), id)
                     : msy_query_next(txn, number, "invite", id);
    }
    msy_spaces_return_perms(space->node);
    return status;
}

meshsync_status msy_invites_next(meshsync_space *space, bool only_open, meshsync_invite *invite,
                                 meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    uint64_t last_ms = 0;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    do { /* Skip records that are not valid invitations. */
        status = invites_next_id(space, txn, only_open, invite->id);
        if (status == MESHSYNC_OK) {
            status = invites_describe(space, txn, invite, &last_ms);
        }
    } while (status == MESHSYNC_E_NOT_FOUND ||
             (status == MESHSYNC_OK && only_open && invite->open == 0));
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "listing the invitations of \"%s\": %s", space->name,
                          status == MESHSYNC_E_END ? "end of list" : meshsync_strerror(status));
}

const char *msy_invites_why_closed(struct msy_store_txn *txn, const meshsync_space *space,
                                   const uint8_t ticket[32])
{
    struct msy_perms *perms = NULL;
    struct msy_query_invite invite;
    int32_t reason = MESHSYNC_REFUSAL_PENDING;
    if (msy_spaces_borrow_perms(space->node, txn, msy_space_in(txn, space->number), &perms) !=
            MESHSYNC_OK ||
        perms == NULL ||
        msy_query_invite(txn, msy_space_in(txn, space->number), ticket, &invite) != MESHSYNC_OK) {
        reason = MESHSYNC_REFUSAL_TICKET_UNKNOWN;
    } else if (msy_guests_withdrawn(perms, ticket)) {
        reason = MESHSYNC_REFUSAL_TICKET_WITHDRAWN;
    } else if (!msy_guests_authorized(perms, ticket)) {
        reason = MESHSYNC_REFUSAL_INVITER;
    } else if (invite.expires_ms != 0 && invites_now_ms(space->node) > invite.expires_ms) {
        reason = MESHSYNC_REFUSAL_TICKET_EXPIRED;
    } else if (msy_perms_used(perms, ticket) >= invite.uses) {
        reason = MESHSYNC_REFUSAL_TICKET_USED_UP;
    }
    msy_spaces_return_perms(space->node);
    return msy_refusal_text(reason);
}

/* ---- Withdrawing an invitation ---- */

/* The record with which an administrator withdraws the invitation of another device. `own` lets it
 * write the record even without the invite right. */
static struct msy_invite_spec invites_foreign_end(const struct msy_query_invite *found)
{
    return (struct msy_invite_spec){
        .expires_ms = MSY_INVITE_ENDED_MS, .uses = found->uses, .own = true};
}

/*
 * The issuer withdraws a ticket by moving its expiry time into the past. Subtract 1 ms, because a
 * ticket is still valid at its expiry time. A device with a fast clock may have recorded a join
 * time, `last_ms`, that is later than now. In that case the join time becomes the expiry time, so
 * that the device stays a member.
 */
static struct msy_invite_spec
invites_own_end(const meshsync_node *node, const struct msy_query_invite *found, uint64_t last_ms)
{
    const uint64_t ago_ms = invites_now_ms(node) - 1;
    return (struct msy_invite_spec){.expires_ms = last_ms > ago_ms ? last_ms : ago_ms,
                                    .uses = found->uses,
                                    .actions = found->actions,
                                    .own = found->own};
}

/* Sets *selected if a revoked device knows the ticket, under any of its keys. The revocation itself
 * closes the tickets that such a device has issued. */
static meshsync_status invites_select(const struct msy_invites_closing *closing,
                                      const uint8_t id[32], const struct msy_query_invite *found,
                                      bool *selected)
{
    const struct msy_key_source keys = {
        closing->txn, msy_space_in(closing->txn, closing->space->number), closing->perms};
    *selected = closing->all || (closing->unlimited && found->uses == 0);
    for (size_t at = 0; at < closing->revoked.len; at += 32) {
        struct msy_key_chain chain = {.count = 0};
        if (memcmp(closing->revoked.data + at, found->author, sizeof found->author) == 0) {
            *selected = false;
            return MESHSYNC_OK;
        }
        const meshsync_status status =
            *selected ? MESHSYNC_OK : msy_keys_inherited(&keys, closing->revoked.data + at, &chain);
        if (status != MESHSYNC_OK) {
            return status;
        }
        for (uint32_t i = 0; i < chain.count && !*selected; i++) {
            *selected = msy_guests_used(closing->perms, chain.keys[i], id);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status invites_add_end(const struct msy_invites_closing *closing,
                                       const uint8_t id[32], const struct msy_query_invite *found,
                                       struct msy_request *request)
{
    meshsync_node *node = closing->space->node;
    struct invites_write write;
    uint64_t last_ms = 0;
    if (found->uses == 0) {
        (void)msy_guests_count(closing->perms, id, &last_ms);
    }
    const struct msy_invite_spec spec = memcmp(found->author, closing->author, 32) == 0
                                            ? invites_own_end(node, found, last_ms)
                                            : invites_foreign_end(found);
    meshsync_status status = invites_prepare(&write, node, id, 2, &spec);
    status = status == MESHSYNC_OK ? msy_admin_add(request, &write.intent, NULL) : status;
    msy_buf_fini(&write.array);
    return status;
}

meshsync_status msy_invites_close_next(const struct msy_invites_closing *closing, uint8_t id[32],
                                       struct msy_request *request)
{
    const uint32_t number = msy_space_in(closing->txn, closing->space->number);
    const uint64_t now_ms = invites_now_ms(closing->space->node);
    struct msy_query_invite found;
    meshsync_status status = MESHSYNC_OK;
    bool selected = false;
    while (status == MESHSYNC_OK && !selected &&
           (status = msy_query_next_usable(closing->perms, now_ms, id)) == MESHSYNC_OK) {
        if (!msy_guests_authorized(closing->perms, id)) {
            continue;
        }
        status = msy_query_invite_with(closing->perms, closing->txn, number, id, &found);
        if (status == MESHSYNC_OK && !found.withdrawn) {
            status = invites_select(closing, id, &found, &selected);
        }
    }
    return status == MESHSYNC_OK && request != NULL ? invites_add_end(closing, id, &found, request)
                                                    : status;
}

/* An invitation that is about to be withdrawn. */
struct invites_target {
    struct msy_query_invite found;
    meshsync_invite state;
    uint64_t last_ms; /* As in invites_used(). */
};

static meshsync_status invites_find(meshsync_space *space, const uint8_t id[32],
                                    struct invites_target *target, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_perms *perms = NULL;
    char text[17];
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number);
    status = msy_spaces_borrow_perms(space->node, txn, number, &perms);
    if (status == MESHSYNC_OK) {
        status = msy_query_invite_with(perms, txn, number, id, &target->found);
    }
    msy_spaces_return_perms(space->node);
    if (status == MESHSYNC_OK) {
        target->state = (meshsync_invite){.uses = target->found.uses};
        memcpy(target->state.id, id, sizeof target->state.id);
        status = invites_used(space, txn, &target->state, &target->last_ms);
    }
    msy_node_end_read(txn);
    msy_hex_encode(text, id, 8);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "invitation %s: %s", text, meshsync_strerror(status));
}

/* An administrator revokes the guests of an unlimited ticket that it has not seen before the
 * withdrawal, which excludes their writes. */
static meshsync_status invites_find_synced(meshsync_space *space, const uint8_t id[32],
                                           uint32_t flags, struct invites_target *target,
                                           meshsync_error *error)
{
    meshsync_status status = invites_find(space, id, target, error);
    if (status != MESHSYNC_OK || target->found.uses != 0 || target->found.withdrawn) {
        return status;
    }
    const struct msy_stakes stakes = {
        .excludes = (target->found.actions & ~(uint32_t)MSY_ACTION_READ) != 0};
    status = msy_exchange_before(space, &stakes, flags, error);
    return status == MESHSYNC_OK ? invites_find(space, id, target, error) : status;
}

static meshsync_status invites_end(meshsync_space *space, const struct invites_target *target,
                                   const struct msy_rules_answer *now, meshsync_error *error)
{
    const struct msy_query_invite *found = &target->found;
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    char text[17];
    const bool rotated = msy_key_old_seed(space->node, found->author, seed);
    if (!rotated && memcmp(found->author, space->node->id, sizeof found->author) != 0) {
        const struct msy_invite_spec spec = invites_foreign_end(found);
        msy_hex_encode(text, found->author, 8);
        return now->member && now->level < MSY_RULES_LEVELS
                   ? invites_record(space, target->state.id, 2, &spec, NULL, error)
                   : msy_fail(error, MESHSYNC_E_REFUSED,
                              "%s made this ticket, and only that device or an administrator can "
                              "withdraw it",
                              text);
    }
    struct msy_invite_spec spec = invites_own_end(space->node, found, target->last_ms);
    /*
     * Withdrawing a ticket writes a new invite record. Suppose that this device lacked the right to
     * invite when it created the ticket, but has that right now. The new record would then make the
     * ticket valid retroactively. To prevent this, set the expiry time to just before the ticket
     * was created.
     */
    if (target->state.open == 0 && (now->actions & MSY_ACTION_INVITE) != 0) {
        spec.expires_ms = found->made_ms - 1;
    }
    const meshsync_status status =
        invites_record(space, target->state.id, 2, &spec, rotated ? seed : NULL, error);
    msy_wipe(seed, sizeof seed);
    return status;
}

meshsync_status msy_invites_withdraw(meshsync_space *space, const uint8_t id[32], uint32_t flags,
                                     meshsync_error *error)
{
    struct invites_facts facts;
    struct invites_target target;
    meshsync_status status = invites_read(space, true, &facts, error);
    msy_wipe(&facts.row.invite_seed, sizeof facts.row.invite_seed);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (facts.row.version < 2) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "\"%s\" has space version 1, where tickets cannot be withdrawn: its "
                        "founder must first do a space upgrade",
                        space->name);
    }
    const bool syncs = facts.now.member && facts.now.level < MSY_RULES_LEVELS &&
                       (flags & MESHSYNC_REVOKE_OFFLINE) == 0;
    status = syncs ? invites_find_synced(space, id, flags, &target, error)
                   : invites_find(space, id, &target, error);
    status = status == MESHSYNC_OK ? invites_end(space, &target, &facts.now, error) : status;
    const struct msy_stakes stakes = {.takes = true};
    return status == MESHSYNC_OK ? msy_exchange_after(space, &stakes, flags, error) : status;
}
