/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Introductions and revocation notices (docs/internals/protocol.md, section 5). If two members each
 * joined while the other was offline, they do not know each other. A member that is refused
 * therefore sends an introduction: the change by which it joined. That change has no dependencies
 * and carries its own proof, so the receiver can apply it.
 *
 * In a space of version 2, a member tells a revoked device of its revocation by sending the
 * revoking change. The member sends nothing else to that device and accepts nothing from it. The
 * device may already have the revoking change and also a later one that readmits it. The device
 * then disputes the refusal, and the member accepts its data.
 */
#include "sync/serve_membership_notices.h"

#include <string.h>

#include "peer/peer.h"
#include "secure/join_proof.h"
#include "sync/serve.h"
#include "sync/serve_catch_up.h"

/* Limits on sending the change by which this device joined. The first is the number of epochs
 * searched to find that change. The second is the size of the change. */
enum { INTRODUCE_EPOCHS_MAX = 1 << 16, INTRODUCE_BYTES_MAX = 64 << 10 };

/* Finds the actor of this device's earliest epoch in the log. Returns E_NOT_FOUND if there is
 * none. */
static meshsync_status introduce_root(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_space *space, struct msy_actor *root)
{
    uint64_t ordinal = UINT64_MAX;
    for (uint32_t i = 0; i < space->vector.count; i++) {
        struct msy_tip at = space->vector.tips[i];
        for (uint32_t k = 0; k < INTRODUCE_EPOCHS_MAX; k++) {
            struct msy_epoch epoch;
            meshsync_status status = msy_history_epoch(txn, space->number, &at.actor, &epoch);
            if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT) {
                break; /* A damaged epoch is unusable until it is repaired. */
            }
            if (status != MESHSYNC_OK) {
                return status;
            }
            if (memcmp(epoch.device, mesh->device, sizeof epoch.device) != 0) {
                break;
            }
            if (!epoch.has_predecessor) { /* Several epochs may lack a predecessor. */
                *root = epoch.ordinal < ordinal ? at.actor : *root;
                ordinal = epoch.ordinal < ordinal ? epoch.ordinal : ordinal;
                break;
            }
            at = epoch.predecessor;
        }
    }
    return ordinal != UINT64_MAX ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* The first change of a rotated key has dependencies, and may hold the application's data. */
static bool introduce_is_join(struct msy_mesh *mesh, const struct msy_record *record)
{
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    return msy_change_parse_header(record->change, &mesh->header, &header_bytes, &signature,
                                   &body) == MESHSYNC_OK &&
           mesh->header.heads_count == 0;
}

/* Reads and verifies this device's first change in the space. */
static meshsync_status introduce_first(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                       struct msy_mesh_space *space, struct msy_record *record)
{
    struct msy_actor root;
    struct msy_tip first = {.seq = 1};
    uint64_t lsn = 0;
    meshsync_status status = msy_space_vector(mesh, txn, space);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = introduce_root(mesh, txn, space, &root);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_find(txn, space->number, &root, 1, NULL, &lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = msy_history_record(txn, lsn, record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_actor(txn, space->number, &root, &first.actor);
    status = status == MESHSYNC_OK ? msy_serve_check(mesh, record, &first) : status;
    return status == MESHSYNC_OK && !introduce_is_join(mesh, record) ? MESHSYNC_E_NOT_FOUND
                                                                     : status;
}

/* True if this device's first change is for another ticket than its current one. */
static bool introduce_is_outdated(const struct msy_mesh_space *space, meshsync_bytes change)
{
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    msy_sign_public(invite, space->invite_seed);
    for (size_t i = 0; i + sizeof invite <= change.len; i++) {
        if (memcmp(change.data + i, invite, sizeof invite) == 0) {
            return false;
        }
    }
    return true;
}

meshsync_status msy_introduce_send(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_link *link, struct msy_channel *channel,
                                   struct msy_mesh_space *space)
{
    struct msy_record record;
    /* Where a label is required, an introduction only serves to ask for it. */
    if (channel->serve->introduced || !channel->has_ours || (space->labelled && !space->joining)) {
        return MESHSYNC_OK;
    }
    channel->serve->introduced = true;
    meshsync_status status = introduce_first(mesh, txn, space, &record);
    /* On its own, the record for a withdrawn ticket would get this device revoked. A peer that
     * accepts the new ticket fetches both records instead. */
    if (status == MESHSYNC_OK && space->joining && !space->labelled &&
        introduce_is_outdated(space, record.change)) {
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && msy_record_full(&record) &&
        record.change.len <= INTRODUCE_BYTES_MAX) {
        status = msy_session_change(link, channel, MSY_CHANGES_INTRODUCTION, record.change);
    }
    /* If the change is missing or damaged, keep the session open. We may need this peer to repair
     * the record. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_introduce_pending(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_channel *channel, struct msy_mesh_space *space)
{
    struct msy_record record;
    channel->serve->introduced = false;
    const meshsync_status status = introduce_first(mesh, txn, space, &record);
    channel->rejoined = status == MESHSYNC_OK && introduce_is_outdated(space, record.change);
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_introduce_revocation(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                         struct msy_mesh_link *link, struct msy_channel *channel,
                                         uint64_t lsn)
{
    struct msy_record record;
    if (channel->serve->revocation_sent || !channel->has_ours) {
        return MESHSYNC_OK;
    }
    channel->serve->revocation_sent = true;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    if (status == MESHSYNC_OK && msy_record_full(&record) &&
        record.change.len <= INTRODUCE_BYTES_MAX) {
        status = msy_session_change(link, channel, MSY_CHANGES_INTRODUCTION, record.change);
        msy_session_wrote(mesh, link, status);
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

bool msy_introduce_disputes(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                            struct msy_channel *channel, const struct msy_mesh_space *space)
{
    const struct msy_mesh_ports *ports = &mesh->ports;
    struct msy_serve_channel *serve = channel->serve;
    const struct msy_tip *tip = &serve->revocation;
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    uint64_t lsn = 0;
    bool admitted = false;
    if (serve->disputed || channel->grants) {
        return false;
    }
    if (space->joining && channel->refused == MESHSYNC_REFUSAL_TICKET_UNKNOWN) {
        uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
        uint8_t proof[MSY_SIGN_BYTES];
        const struct msy_join_claim claim = {mesh->device, invite, proof, mesh->unix_ms};
        msy_join_proof_make(space->id, space->invite_seed, mesh->device, invite, proof);
        status = ports->may_join(ports->user, txn, space->number, &claim, &admitted);
    } else if (tip->seq != 0 && msy_history_find(txn, space->number, &tip->actor, tip->seq,
                                                 tip->hash, &lsn) == MESHSYNC_OK) {
        status = ports->is_member(ports->user, txn, space->number, mesh->device, &admitted);
    }
    serve->disputed = status == MESHSYNC_OK && admitted;
    return serve->disputed;
}

void msy_introduce_granted(struct msy_channel *channel, bool peer_granted, bool self_granted)
{
    struct msy_serve_channel *serve = channel->serve;
    serve->revocation_sent = serve->revocation_sent && !peer_granted;
    if (self_granted) {
        serve->revocation.seq = 0;
        serve->disputed = false;
    }
}

/* Sets *is_new if we lack the change whose header is in mesh->header. */
static meshsync_status introduce_is_new(const struct msy_mesh *mesh,
                                        const struct msy_mesh_space *space, const uint8_t *hash,
                                        bool *is_new)
{
    const struct msy_change_header *header = &mesh->header;
    struct msy_store_txn *txn = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_history_find(txn, space->number, &header->actor, header->seq, hash, &lsn);
    }
    msy_store_abort(txn);
    *is_new = status == MESHSYNC_E_NOT_FOUND;
    return *is_new || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

meshsync_status msy_introduce_on(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 struct msy_channel *channel, struct msy_mesh_space *space,
                                 meshsync_bytes list, bool *is_new)
{
    struct msy_change_header *header = &mesh->header;
    struct msy_cursor cursor;
    meshsync_bytes change;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    *is_new = false;
    msy_cursor_init(&cursor, list);
    if (!msy_changes_next(&cursor, &change) || msy_cursor_left(&cursor) != 0 ||
        change.len > INTRODUCE_BYTES_MAX ||
        msy_change_parse_header(change, header, &header_bytes, &signature, &body) != MESHSYNC_OK ||
        memcmp(header->space, space->id, sizeof space->id) != 0 ||
        msy_change_form_of(body) != MSY_FORM_FULL) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (header->version >= 2) { /* A revocation notice, not an introduction. */
        struct msy_tip *removal = &channel->serve->revocation;
        if (removal->seq != 0 || channel->grants) {
            return MESHSYNC_OK;
        }
        *removal = (struct msy_tip){.actor = header->actor, .seq = header->seq};
        msy_change_hash(&msy_hasher_default, header_bytes, signature, removal->hash);
        msy_space_wake(mesh, space, &space->recheck_at_ms,
                       mesh->now_ms); /* We may have to dispute the
                                                                      revocation. */
        return introduce_is_new(mesh, space, removal->hash, is_new);
    }
    if (header->seq != 1 || header->has_predecessor || header->heads_count != 0 ||
        memcmp(header->device, link->device, sizeof link->device) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    if ((channel->serve->heard_introduction && channel->refuses != MESHSYNC_REFUSAL_PENDING) ||
        channel->ignored || (msy_channel_is(channel, MSY_DIR_OUT) && !channel->has_invite)) {
        return MESHSYNC_OK; /* Ignore the introduction: it is a repeat, or the peer is refused or
                               already known. */
    }
    channel->serve->heard_introduction = true;
    return introduce_is_new(mesh, space, NULL, is_new);
}
