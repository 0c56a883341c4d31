/* SPDX-License-Identifier: Apache-2.0 */
#include "node/invites.h"

#include "base/path.h"
#include "node/admin.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

enum {
    INVITES_RECORD_BYTES_MAX = 512,
    INVITES_OWN_MS = 10 * 60 * 1000 /* A ticket for a device of one's own is used at once. */
};

/* What is read before an invitation is made or ended. */
struct invites_facts {
    struct msy_space_row_descriptor row; /* It may hold a secret. */
    struct msy_fold_answer now;          /* What this device may do; only in version 2. */
};

static uint64_t invites_now_ms(const meshsync_node *node)
{
    return msy_clock_unix_of(node->simulation != NULL ? &node->simulation->clock : NULL);
}

static meshsync_status invites_look(meshsync_space *space, struct msy_store_txn *txn,
                                    struct invites_facts *facts)
{
    struct msy_access access;
    memset(facts, 0, sizeof *facts);
    meshsync_status status = msy_access_row(txn, space->number, &facts->row);
    if (status == MESHSYNC_OK && facts->row.version == 2) {
        status = msy_spaces_may(space->node, txn, space->number, space->node->id, &access);
        facts->now = (struct msy_fold_answer){
            .member = access.member, .actions = access.actions, .level = access.level};
    }
    return status;
}

static meshsync_status invites_read(meshsync_space *space, struct invites_facts *facts,
                                    meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = invites_look(space, txn, facts);
    msy_node_end_read(txn);
    if (status == MESHSYNC_OK && facts->row.left) {
        return msy_fail(error, MESHSYNC_E_STATE, "space \"%s\" was left", space->name);
    }
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "space \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

/* ---- Making a ticket ---- */

static meshsync_status invites_check(const meshsync_space *space, const struct invites_facts *facts,
                                     const struct msy_invite_wish *wish, meshsync_error *error)
{
    if (facts->row.version != 2) {
        return wish->uses == 0 && wish->actions == MSY_ACTIONS_ALL && !wish->own
                   ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_REFUSED,
                              "\"%s\" is a space of version 1: a ticket lets in any number of "
                              "devices there, with all rights; see 'space upgrade'",
                              space->name);
    }
    /* A joining device does not know its rights yet. If it lacks them, its ticket admits nobody. */
    if (!facts->row.joining &&
        (!facts->now.member || (!wish->own && (facts->now.actions & MSY_ACTION_INVITE) == 0))) {
        meshsync_refusal refusal = {.size = sizeof refusal};
        const bool out = !facts->now.member &&
                         msy_wait_refusal(space->node, space->number, &refusal) == MESHSYNC_OK;
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "this device may not invite others to \"%s\": %s", space->name,
                        out ? refusal.message : "ask an administrator for that right");
    }
    return MESHSYNC_OK;
}

static meshsync_status invites_array(uint32_t version, const struct msy_invite_wish *wish,
                                     struct msy_buf *array)
{
    const struct msy_decision_invite invite = {.expires_ms = wish->expires_ms,
                                               .uses = wish->uses,
                                               .actions = wish->actions,
                                               .own = wish->own};
    const uint64_t fields[] = {1, 0, wish->expires_ms, 0}; /* Version, role, expiry, uses. */
    if (version == 2) {
        return msy_decision_write_invite(&invite, array);
    }
    meshsync_status status = msy_mp_put_array(array, 4);
    for (size_t i = 0; i < 4 && status == MESHSYNC_OK; i++) {
        status = msy_mp_put_uint(array, fields[i]);
    }
    return status;
}

static meshsync_status invites_record(meshsync_space *space, const uint8_t id[32], uint32_t version,
                                      const struct msy_invite_wish *wish, meshsync_error *error)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_buf array;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("invite")); /* Both have room. */
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(id, 32));
    msy_buf_init(&array, &space->node->alloc, INVITES_RECORD_BYTES_MAX);
    meshsync_status status = invites_array(version, wish, &array);
    const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                      .condition = MESHSYNC_IF_ANY,
                                      .path = {path, len},
                                      .payload = msy_buf_bytes(&array)};
    if (status == MESHSYNC_OK) {
        status = msy_admin_write(space, &intent, NULL, error);
    } else {
        (void)msy_fail(error, status, "invitation: %s", meshsync_strerror(status));
    }
    msy_buf_fini(&array);
    return status;
}

static void invites_addresses(meshsync_node *node, struct msy_ticket *ticket)
{
    while (node->remember != NULL && ticket->addresses_count < MSY_TICKET_ADDRESSES_MAX &&
           msy_remember_listen_at(node->remember, ticket->addresses_count,
                                  ticket->addresses[ticket->addresses_count])) {
        ticket->addresses_count += 1;
    }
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
    memcpy(ticket->name, row->name, sizeof ticket->name);
    ticket->expires_ms = expires_ms;
    node->entropy.fill(node->entropy.user, ticket->invite_seed, sizeof ticket->invite_seed);
    msy_ticket_bind(ticket->invite_seed, node->id);
    invites_addresses(node, ticket);
}

meshsync_status msy_invites_make(meshsync_space *space, const struct msy_invite_wish *wished,
                                 char *text, meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_invite_wish wish = *wished;
    struct invites_facts facts;
    struct msy_ticket ticket;
    uint8_t id[MSY_SIGN_PUBLIC_BYTES];
    if (wish.own) {
        wish.uses = wish.uses == 0 ? 1 : wish.uses;
        wish.expires_ms =
            wish.expires_ms == 0 ? invites_now_ms(node) + INVITES_OWN_MS : wish.expires_ms;
    }
    meshsync_status status = invites_read(space, &facts, error);
    if (status == MESHSYNC_OK) {
        status = invites_check(space, &facts, &wish, error);
    }
    if (status == MESHSYNC_OK) {
        invites_ticket(node, &facts.row, wish.expires_ms, &ticket);
        msy_sign_public(id, ticket.invite_seed);
        status = invites_record(space, id, facts.row.version, &wish, error);
        if (status == MESHSYNC_OK) {
            status = msy_ticket_encode(&ticket, text, error);
        }
        msy_ticket_wipe(&ticket);
    }
    msy_wipe(&facts, sizeof facts);
    return status;
}

/* ---- Looking at them ---- */

/* Counts the devices that an invitation admitted. *last_ms: the latest timestamp of their member
 * records; 0 for a limited ticket, whose guests do not depend on its end. invite->open becomes 0 if
 * its maker lacks the invite right or lacked it then, and otherwise 1. */
static meshsync_status invites_used(meshsync_space *space, struct msy_store_txn *txn,
                                    meshsync_invite *invite, uint64_t *last_ms)
{
    meshsync_node *node = space->node;
    struct msy_judge *judge = NULL;
    struct msy_judge *made = NULL;
    meshsync_status status = msy_spaces_borrow_judge(node, txn, space->number, &judge);
    invite->open = judge == NULL || msy_guests_authorized(judge, invite->id);
    if (status == MESHSYNC_OK && judge == NULL) { /* Version 1 has no cached judge. */
        status = msy_judge_new(&node->alloc, txn, space->number, NULL, NULL, &made);
        judge = made;
    }
    *last_ms = 0;
    if (status == MESHSYNC_OK) {
        invite->used = invite->uses == 0 ? msy_guests_count(judge, invite->id, last_ms)
                                         : msy_judge_used(judge, invite->id);
    }
    msy_spaces_return_judge(node);
    msy_judge_free(made);
    return status;
}

/* Fills in an invitation by its id. *last_ms: as for invites_used(). E_NOT_FOUND. */
static meshsync_status invites_show(meshsync_space *space, struct msy_store_txn *txn,
                                    meshsync_invite *invite, uint64_t *last_ms)
{
    meshsync_node *node = space->node;
    struct msy_space_row_descriptor row;
    struct msy_ruling_invite found;
    struct msy_access maker;
    meshsync_status status = msy_ruling_invite(txn, space->number, invite->id, &found);
    invite->uses = found.uses;
    if (status == MESHSYNC_OK) {
        status = invites_used(space, txn, invite, last_ms);
    }
    if (status == MESHSYNC_OK) {
        status = msy_spaces_may(node, txn, space->number, found.author, &maker);
    }
    if (status == MESHSYNC_OK) {
        status = msy_access_row(txn, space->number, &row);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (row.joining && maker.why != MSY_ACCESS_REMOVED &&
        memcmp(found.author, node->id, sizeof found.author) == 0) {
        maker.actions = MSY_ACTIONS_ALL; /* Not known yet, so the ticket may well admit. */
        invite->open = 1;
    }
    msy_wipe(&row, sizeof row);
    invite->made_ms = found.made_ms;
    invite->expires_ms = found.expires_ms;
    invite->rights = found.actions & maker.actions;
    invite->own = found.own ? 1 : 0;
    invite->open = invite->open != 0 && !found.withdrawn &&
                   (found.expires_ms == 0 || invites_now_ms(node) <= found.expires_ms) &&
                   (found.uses == 0 || invite->used < found.uses) && maker.actions != 0;
    memcpy(invite->inviter, found.author, sizeof invite->inviter);
    return MESHSYNC_OK;
}

meshsync_status msy_invites_next(meshsync_space *space, meshsync_invite *invite,
                                 meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    uint64_t last_ms = 0;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    do { /* What others wrote there may be no invitation. */
        status = msy_ruling_next(txn, space->number, "invite", invite->id);
        if (status == MESHSYNC_OK) {
            status = invites_show(space, txn, invite, &last_ms);
        }
    } while (status == MESHSYNC_E_NOT_FOUND);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "the invitations of \"%s\": %s", space->name,
                          status == MESHSYNC_E_END ? "there are no more"
                                                   : meshsync_strerror(status));
}

const char *msy_invites_why_closed(struct msy_store_txn *txn, const meshsync_space *space,
                                   const uint8_t ticket[32])
{
    struct msy_judge *judge = NULL;
    struct msy_ruling_invite invite;
    int32_t reason = MESHSYNC_REFUSAL_PENDING;
    if (msy_spaces_borrow_judge(space->node, txn, space->number, &judge) != MESHSYNC_OK ||
        judge == NULL || msy_ruling_invite(txn, space->number, ticket, &invite) != MESHSYNC_OK) {
        reason = MESHSYNC_REFUSAL_TICKET_UNKNOWN;
    } else if (invite.withdrawn) {
        reason = MESHSYNC_REFUSAL_TICKET_WITHDRAWN;
    } else if (!msy_guests_authorized(judge, ticket)) {
        reason = MESHSYNC_REFUSAL_INVITER;
    } else if (invite.expires_ms != 0 && invites_now_ms(space->node) > invite.expires_ms) {
        reason = MESHSYNC_REFUSAL_TICKET_EXPIRED;
    } else if (msy_judge_used(judge, ticket) >= invite.uses) {
        reason = MESHSYNC_REFUSAL_TICKET_USED_UP;
    }
    msy_spaces_return_judge(space->node);
    return msy_refusal_text(reason);
}

/* ---- Ending one ---- */

meshsync_status msy_invites_withdraw(meshsync_space *space, const uint8_t id[32],
                                     meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_store_txn *txn = NULL;
    struct invites_facts facts;
    struct msy_ruling_invite found;
    char text[17];
    meshsync_status status = invites_read(space, &facts, error);
    msy_wipe(&facts.row.invite_seed, sizeof facts.row.invite_seed);
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (facts.row.version != 2) {
        msy_node_end_read(txn);
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "\"%s\" is a space of version 1: tickets cannot be withdrawn there",
                        space->name);
    }
    meshsync_invite invite = {.uses = 0};
    uint64_t last_ms = 0;
    memcpy(invite.id, id, sizeof invite.id);
    status = msy_ruling_invite(txn, space->number, id, &found);
    if (status == MESHSYNC_OK) {
        invite.uses = found.uses;
        status = invites_used(space, txn, &invite, &last_ms);
    }
    msy_node_end_read(txn);
    meshsync_hex_format(id, 8, text);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "invitation %s: %s", text, meshsync_strerror(status));
    }
    if (memcmp(found.author, node->id, sizeof found.author) != 0) {
        meshsync_hex_format(found.author, 8, text);
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "%s made this ticket, and only that device can withdraw it", text);
    }
    /* It is valid to the end of the millisecond that it names. A guest's clock may be ahead. */
    const uint64_t ago_ms = invites_now_ms(node) - 1;
    /* A withdrawal is an invitation too. It must not admit the holders of one that was made without
     * the invite right. */
    const bool unauthorized = invite.open == 0 && (facts.now.actions & MSY_ACTION_INVITE) != 0;
    const uint64_t end_ms = last_ms > ago_ms ? last_ms : ago_ms;
    const struct msy_invite_wish wish = {.expires_ms = unauthorized ? found.made_ms - 1 : end_ms,
                                         .uses = found.uses,
                                         .actions = found.actions,
                                         .own = found.own};
    return invites_record(space, id, 2, &wish, error);
}
