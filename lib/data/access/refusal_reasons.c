/* SPDX-License-Identifier: Apache-2.0 */
/* Determines why a device is not admitted to a space, stores refusals that peers report, and
 * formats the messages. */
#include "access/refusal_reasons.h"

#include <stdio.h>

#include "access/device_name.h"
#include "access/recent_changes.h"
#include "access/revoked_key.h"
#include "access/suspended_ticket.h"
#include "base/date.h"
#include "base/error.h"
#include "secure/join_proof.h"

enum { REFUSAL_ROW_BYTES = 1 + 32 + 8 + 16 + 8 + 8 };

const char *msy_refusal_text(int32_t reason)
{
    switch (reason) {
    case MESHSYNC_REFUSAL_NOT_SYNCED: return "it has not synced with a member yet";
    case MESHSYNC_REFUSAL_STILL_JOINING:
        return "the refusing node is still joining and must first sync with a member";
    case MESHSYNC_REFUSAL_UNKNOWN_DEVICE:
        return "it is not a known member; one of the two nodes must sync with another member";
    case MESHSYNC_REFUSAL_OUTDATED: return "its release is too old for the space; update meshsync";
    case MESHSYNC_REFUSAL_TICKET_UNKNOWN:
        return "its ticket is unknown; the device that made the ticket must sync first, or a "
               "restored node must catch up";
    case MESHSYNC_REFUSAL_PENDING:
        return "it is waiting for a member with the invite right to admit it, or for a required "
               "label";
    case MESHSYNC_REFUSAL_TICKET_USED_UP:
        return "its ticket is used up; it must join again with a new ticket";
    case MESHSYNC_REFUSAL_TICKET_EXPIRED:
        return "its ticket has expired; it must join again with a new ticket";
    case MESHSYNC_REFUSAL_TICKET_WITHDRAWN:
        return "its ticket was withdrawn; it must join again with a new ticket";
    case MESHSYNC_REFUSAL_INVITER:
        return "its ticket is from a device that may not invite, or had no such right at the time; "
               "use a new ticket, or ask an administrator";
    case MESHSYNC_REFUSAL_REMOVED: return "it was removed; an administrator can reinstate it";
    default: return "no reason was given; see the log of the refusing node";
    }
}

/* ---- Reasons derived from the local records ---- */

/* Determines whether a device's ticket gives a reason to refuse the device. */
static meshsync_status refusal_ticket(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                      uint32_t space, const struct msy_join_claim *claim,
                                      struct msy_query_invite *invite, int32_t *reason)
{
    struct msy_perms *perms = NULL;
    bool valid = false;
    bool open = false;
    char label[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_status status = msy_access_label(txn, space, label);
    if (status == MESHSYNC_OK && claim->proof != NULL) {
        status = msy_perms_cache_may_join(cache, txn, space, claim, &open);
    }
    if (status == MESHSYNC_OK) {
        status = msy_query_invite(txn, space, claim->invite, invite);
    }
    if (open && status == MESHSYNC_OK) {
        bool suspended = false;
        status = msy_ticket_suspended(cache, txn, space, claim->invite, &suspended);
        if (suspended || status != MESHSYNC_OK) {
            return status; /* The reason stays TICKET_UNKNOWN, which waiting can end. */
        }
    }
    if (open) { /* A use limit or a required label still calls for an access decision. */
        *reason =
            invite->uses != 0 || label[0] != 0 ? MESHSYNC_REFUSAL_PENDING : MESHSYNC_REFUSAL_NONE;
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_perms_cache_get(cache, txn, space, &perms);
    }
    if (status == MESHSYNC_OK && claim->proof != NULL) {
        /* Check the proof and the original expiry time, to tell withdrawal from expiry. */
        status = msy_access_may_join(txn, space, claim, cache->verified, &valid);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const bool issuer_may = perms == NULL || msy_guests_authorized(perms, claim->invite);
    if (claim->proof == NULL) { /* Without a proof, only the issuer is checked. The device may have
                                   been admitted by a decision that this node lacks. */
        *reason = issuer_may ? *reason : MESHSYNC_REFUSAL_INVITER;
    } else if ((invite->expires_ms != 0 && claim->at_ms > invite->expires_ms) ||
               (valid && perms != NULL && msy_guests_withdrawn(perms, claim->invite))) {
        *reason = valid ? MESHSYNC_REFUSAL_TICKET_WITHDRAWN : MESHSYNC_REFUSAL_TICKET_EXPIRED;
    } else if (valid) {
        *reason = issuer_may && invite->uses != 0 ? MESHSYNC_REFUSAL_TICKET_USED_UP
                                                  : MESHSYNC_REFUSAL_INVITER;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_refusal_of(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                               uint32_t space, const struct msy_join_claim *claim,
                               struct msy_query_invite *invite, int32_t *reason)
{
    struct msy_access access;
    struct msy_query query;
    *reason =
        claim->invite != NULL ? MESHSYNC_REFUSAL_TICKET_UNKNOWN : MESHSYNC_REFUSAL_UNKNOWN_DEVICE;
    meshsync_status status = msy_perms_cache_may(cache, txn, space, claim->device, &access);
    bool is_revoked = status == MESHSYNC_OK && access.why == MSY_ACCESS_REMOVED;
    if (status == MESHSYNC_OK && !is_revoked && claim->invite == NULL) {
        struct msy_key_source keys = {txn, space, NULL};
        uint8_t key[32];
        memcpy(key, claim->device, sizeof key);
        status = msy_perms_cache_get(cache, txn, space, &keys.perms);
        status = status == MESHSYNC_OK ? msy_revoked_key_find(&keys, key, &is_revoked) : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (is_revoked) {
        *reason = MESHSYNC_REFUSAL_REMOVED;
        return MESHSYNC_OK;
    }
    if (claim->invite != NULL) {
        return refusal_ticket(cache, txn, space, claim, invite, reason);
    }
    msy_query_init(&query, cache->alloc);
    if (access.why == MSY_ACCESS_CLOSED) {
        status = msy_query_read(&query, txn, space, claim->device);
    }
    if (status == MESHSYNC_OK && query.has_invite) {
        const struct msy_join_claim recorded = {.invite = query.invite};
        status = refusal_ticket(cache, txn, space, &recorded, invite, reason);
    }
    msy_query_fini(&query);
    return status;
}

/* ---- The stored refusal note ---- */

meshsync_status msy_refusal_read(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_refusal_note *note)
{
    uint8_t key[5];
    meshsync_bytes row;
    memset(note, 0, sizeof *note);
    meshsync_status status = msy_store_get(txn, MSY_TABLE_SPACES,
                                           msy_key_space(key, space, MSY_SPACE_ROW_REFUSAL), &row);
    if (status == MESHSYNC_OK && row.len == REFUSAL_ROW_BYTES) {
        note->reason = row.data[0];
        memcpy(note->device, row.data + 1, 32);
        note->basis = msy_get_be64(row.data + 33);
        memcpy(note->actor.id, row.data + 41, 16);
        note->seq = msy_get_be64(row.data + 57);
        note->at_ms = msy_get_be64(row.data + 65);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_refusal_write(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_refusal_note *note)
{
    uint8_t bytes[5];
    uint8_t row[REFUSAL_ROW_BYTES] = {note->reason};
    const meshsync_bytes key = msy_key_space(bytes, space, MSY_SPACE_ROW_REFUSAL);
    if (note->reason == MESHSYNC_REFUSAL_NONE) {
        return msy_store_del(txn, MSY_TABLE_SPACES, key);
    }
    memcpy(row + 1, note->device, 32);
    msy_put_be64(row + 33, note->basis);
    memcpy(row + 41, note->actor.id, 16);
    msy_put_be64(row + 57, note->seq);
    msy_put_be64(row + 65, note->at_ms);
    return msy_store_put(txn, MSY_TABLE_SPACES, key, msy_bytes(row, sizeof row), MSY_PUT_ANY);
}

meshsync_status msy_refusal_shared(struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t invite[32], int32_t *reason)
{
    struct msy_refusal_note note;
    const meshsync_status status = msy_refusal_read(txn, space, &note);
    if (note.basis == msy_get_be64(invite) && note.reason > *reason &&
        note.reason >= MESHSYNC_REFUSAL_PENDING && note.reason <= MESHSYNC_REFUSAL_INVITER) {
        *reason = note.reason;
    }
    return status;
}

uint64_t msy_refusal_basis(const struct msy_space_row_descriptor *row, const struct msy_access *own)
{
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES] = {0};
    if (row->joining) {
        msy_sign_public(invite, row->invite_seed);
    }
    return msy_get_be64(invite) ^ own->decision_lsn;
}

bool msy_refusal_outranks(const struct msy_access *signer, const struct msy_access *device)
{
    return signer->member && signer->level < MSY_RULES_LEVELS &&
           (!device->member || signer->level < device->level);
}

/* ---- This device ---- */

void msy_refusal_by(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                    uint64_t at_ms, char text[MSY_REFUSAL_BY_BYTES])
{
    char name[MSY_DEVICE_LABEL_BYTES];
    char date[MSY_DATE_TEXT_BYTES];
    (void)snprintf(text, MSY_REFUSAL_BY_BYTES, " by %s on %.10s",
                   msy_device_label(txn, space, device, name),
                   msy_date_format(at_ms - at_ms % MSY_DAY_MS, date));
}

struct refusal_self {
    struct msy_perms_cache *cache;
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_space_row_descriptor row;
    struct msy_join_claim claim;
    struct msy_access access;
    struct msy_refusal_note note;
};

/* Reads the refusal that a peer last reported to this device, and clears at->note if the report is
 * obsolete. A report of a signed revocation is obsolete once the revocation has reached the log. It
 * is also obsolete once the signer no longer outranks this device. */
static meshsync_status refusal_note(struct refusal_self *at)
{
    struct msy_refusal_note *note = &at->note;
    struct msy_access signer;
    uint64_t lsn = 0;
    meshsync_status status = msy_refusal_read(at->txn, at->space, note);
    bool holds = note->reason != MESHSYNC_REFUSAL_NONE &&
                 note->basis == msy_refusal_basis(&at->row, &at->access);
    if (holds && note->seq != 0) {
        status = msy_history_find(at->txn, at->space, &note->actor, note->seq, NULL, &lsn);
        holds = status == MESHSYNC_E_NOT_FOUND;
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
        if (holds) {
            status = msy_perms_cache_may(at->cache, at->txn, at->space, note->device, &signer);
            holds = status == MESHSYNC_OK && msy_refusal_outranks(&signer, &at->access);
        }
    }
    if (!holds) {
        memset(note, 0, sizeof *note);
    }
    return status;
}

/* Determines from the local records why this device's own ticket has not admitted it yet. */
static meshsync_status refusal_joining(struct refusal_self *at, int32_t *reason)
{
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    uint8_t proof[MSY_SIGN_BYTES];
    struct msy_join_claim claim = at->claim;
    struct msy_query_invite record = {.uses = 0};
    msy_join_proof_make(at->row.id, at->row.invite_seed, claim.device, invite, proof);
    claim.invite = invite;
    claim.proof = proof;
    const meshsync_status status =
        msy_refusal_of(at->cache, at->txn, at->space, &claim, &record, reason);
    if (*reason == MESHSYNC_REFUSAL_NONE || *reason == MESHSYNC_REFUSAL_TICKET_UNKNOWN) {
        *reason = MESHSYNC_REFUSAL_NOT_SYNCED;
    }
    return status;
}

/* Names the label and the full id, which an administrator needs for a device it has not seen. */
static void refusal_unlabelled(const struct refusal_self *at, meshsync_error *text)
{
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    msy_hex_encode(id, at->claim.device, MESHSYNC_NODE_ID_BYTES);
    (void)msy_fail(
        text, MESHSYNC_E_REFUSED,
        "waiting for an administrator to grant the label %s to this device, %s, in \"%s\"",
        at->row.label, id, at->row.name);
}

static meshsync_status refusal_explain(struct refusal_self *at, meshsync_refusal *refusal)
{
    struct msy_refusal_note *note = &at->note;
    meshsync_error text = {.status = MESHSYNC_OK};
    char by[MSY_REFUSAL_BY_BYTES] = "";
    meshsync_status status = MESHSYNC_OK;
    const bool removed = at->access.why == MSY_ACCESS_REMOVED;
    if (removed || note->seq != 0) {
        if (!removed || msy_access_author(at->txn, at->space, at->access.decision_lsn, note->device,
                                          &note->at_ms) == MESHSYNC_OK) {
            msy_refusal_by(at->txn, at->space, note->device, note->at_ms, by);
        }
        refusal->reason = MESHSYNC_REFUSAL_REMOVED;
        (void)msy_fail(&text, MESHSYNC_E_REFUSED,
                       "this device was removed from \"%s\"%s; its local data stays readable",
                       at->row.name, by);
    } else if (!at->row.joining && !at->access.member && at->row.label[0] != 0) {
        refusal->reason = MESHSYNC_REFUSAL_PENDING;
        refusal_unlabelled(at, &text);
    } else if (!at->row.joining && !at->access.member) {
        refusal->reason = MESHSYNC_REFUSAL_INVITER;
        (void)msy_fail(&text, MESHSYNC_E_REFUSED,
                       "this device is not in \"%s\" any more: its inviter may no longer invite; "
                       "an administrator can readmit it",
                       at->row.name);
    } else {
        status = at->row.joining ? refusal_joining(at, &refusal->reason) : MESHSYNC_OK;
        if (note->reason > refusal->reason) {
            refusal->reason = note->reason;
            refusal->direction = MESHSYNC_REFUSED_BY_PEER;
            memcpy(refusal->peer, note->device, sizeof refusal->peer);
            (void)snprintf(by, sizeof by, ", according to peer %016llx",
                           (unsigned long long)msy_get_be64(note->device));
        }
        if (at->row.joining && at->row.label[0] != 0 &&
            refusal->reason <= MESHSYNC_REFUSAL_PENDING) {
            refusal_unlabelled(at, &text);
        } else if (refusal->reason != MESHSYNC_REFUSAL_NONE) {
            (void)msy_fail(&text, MESHSYNC_E_REFUSED, "this device is not admitted to \"%s\"%s: %s",
                           at->row.name, by, msy_refusal_text(refusal->reason));
        }
    }
    memcpy(refusal->message, text.message, sizeof refusal->message);
    return status;
}

/* True for a member that no peer has refused. That is known without a permission snapshot. */
static bool refusal_is_undisputed(struct refusal_self *at)
{
    struct msy_access_recent recent;
    msy_access_recent_load(&recent, at->txn, at->space);
    return !at->row.joining && memcmp(recent.member, at->claim.device, sizeof recent.member) == 0 &&
           msy_refusal_read(at->txn, at->space, &at->note) == MESHSYNC_OK &&
           at->note.reason == MESHSYNC_REFUSAL_NONE;
}

meshsync_status msy_refusal_own(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                uint32_t space, const struct msy_join_claim *self,
                                meshsync_refusal *refusal)
{
    struct refusal_self at = {.cache = cache, .txn = txn, .space = space, .claim = *self};
    *refusal = (meshsync_refusal){.size = refusal->size, .direction = MESHSYNC_REFUSED_HERE};
    meshsync_status status = msy_access_row(txn, space, &at.row);
    memcpy(refusal->space, at.row.name, sizeof refusal->space);
    if (status == MESHSYNC_OK && (at.row.left || at.row.detached)) {
        refusal->reason = MESHSYNC_REFUSAL_LEFT;
        (void)snprintf(refusal->message, sizeof refusal->message,
                       "this device has left \"%s\"; join it with a ticket to sync again",
                       at.row.name);
    } else if (status == MESHSYNC_OK && !refusal_is_undisputed(&at)) {
        status = msy_perms_cache_may(cache, txn, space, self->device, &at.access);
        if (status == MESHSYNC_OK) {
            status = refusal_note(&at);
        }
        if (status == MESHSYNC_OK) {
            status = refusal_explain(&at, refusal);
        }
    }
    msy_wipe(&at.row, sizeof at.row);
    return status;
}
