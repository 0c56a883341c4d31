/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Introductions (docs/internals/protocol.md, section 5). Two members that each joined while the
 * other was away do not know each other. So a member that is not admitted shows the change by which
 * it joined. That change names no causes and proves itself, so that the other's replica can take it
 * in.
 *
 * In a space of version 2 a member shows a device that was removed the change that says so, if the
 * device has not got it: it is told nothing else, and not heard. A device that holds that change
 * and is in nevertheless knows more than the member. It objects, and the member hears it.
 */
#include "sync/serve_introduction.h"

#include <string.h>

#include "peer/peer.h"
#include "secure/claim.h"
#include "sync/serve.h"
#include "sync/serve_stream.h"

/* Epochs to walk back to the change by which this device joined. */
enum { INTRODUCE_EPOCHS_MAX = 1 << 16, INTRODUCE_BYTES_MAX = 64 << 10 };

/* Finds the actor of the first epoch of this device that is here. E_NOT_FOUND: there is none. */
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
                break; /* The epoch tells nothing until it is mended. */
            }
            if (status != MESHSYNC_OK) {
                return status;
            }
            if (memcmp(epoch.device, mesh->device, sizeof epoch.device) != 0) {
                break;
            }
            if (!epoch.has_predecessor) { /* Later epochs may have no predecessor either. */
                *root = epoch.ordinal < ordinal ? at.actor : *root;
                ordinal = epoch.ordinal < ordinal ? epoch.ordinal : ordinal;
                break;
            }
            at = epoch.predecessor;
        }
    }
    return ordinal != UINT64_MAX ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* The first change of this device in the space, checked. */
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
        return status;
    }
    status = msy_history_record(txn, lsn, record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_actor(txn, space->number, &root, &first.actor);
    return status == MESHSYNC_OK ? msy_serve_check(mesh, record, &first) : status;
}

meshsync_status msy_introduce_send(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_link *link, struct msy_channel *channel,
                                   struct msy_mesh_space *space)
{
    struct msy_record record;
    if (channel->serve->introduced || !channel->has_ours) {
        return MESHSYNC_OK;
    }
    channel->serve->introduced = true;
    meshsync_status status = introduce_first(mesh, txn, space, &record);
    if (status == MESHSYNC_OK && msy_record_full(&record) &&
        record.change.len <= INTRODUCE_BYTES_MAX) {
        status = msy_session_change(link, channel, MSY_CHANGES_INTRODUCTION, record.change);
    }
    /* The session goes on without the change, or if it is damaged: the session may be what mends
     * it. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_introduce_pending(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_channel *channel, struct msy_mesh_space *space)
{
    uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
    struct msy_record record;
    msy_sign_public(invite, space->invite_seed);
    channel->serve->introduced = false;
    const meshsync_status status = introduce_first(mesh, txn, space, &record);
    channel->rejoined = status == MESHSYNC_OK;
    for (size_t i = 0; channel->rejoined && i + sizeof invite <= record.change.len; i++) {
        channel->rejoined = memcmp(record.change.data + i, invite, sizeof invite) != 0;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_introduce_removal(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      struct msy_mesh_link *link, struct msy_channel *channel,
                                      uint64_t lsn)
{
    struct msy_record record;
    if (channel->serve->told_removal || !channel->has_ours) {
        return MESHSYNC_OK;
    }
    channel->serve->told_removal = true;
    meshsync_status status = msy_history_record(txn, lsn, &record);
    if (status == MESHSYNC_OK && msy_record_full(&record) &&
        record.change.len <= INTRODUCE_BYTES_MAX) {
        status = msy_session_change(link, channel, MSY_CHANGES_INTRODUCTION, record.change);
        msy_session_wrote(mesh, link, status);
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

bool msy_introduce_objects(const struct msy_mesh *mesh, struct msy_store_txn *txn,
                           struct msy_channel *channel, const struct msy_mesh_space *space)
{
    const struct msy_mesh_ports *ports = &mesh->ports;
    struct msy_serve_channel *serve = channel->serve;
    const struct msy_tip *tip = &serve->removal;
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    uint64_t lsn = 0;
    bool in = false;
    if (serve->objected || channel->grants) {
        return false;
    }
    if (space->joining && channel->refused == MESHSYNC_REFUSAL_TICKET_UNKNOWN) {
        uint8_t invite[MSY_SIGN_PUBLIC_BYTES];
        uint8_t proof[MSY_SIGN_BYTES];
        const struct msy_join_claim claim = {mesh->device, invite, proof, mesh->unix_ms};
        msy_claim_make(space->id, space->invite_seed, mesh->device, invite, proof);
        status = ports->may_join(ports->user, txn, space->number, &claim, &in);
    } else if (tip->seq != 0 && msy_history_find(txn, space->number, &tip->actor, tip->seq,
                                                 tip->hash, &lsn) == MESHSYNC_OK) {
        status = ports->is_member(ports->user, txn, space->number, mesh->device, &in);
    }
    serve->objected = status == MESHSYNC_OK && in;
    return serve->objected;
}

void msy_introduce_let_in(struct msy_channel *channel, bool they, bool we)
{
    struct msy_serve_channel *serve = channel->serve;
    serve->told_removal = serve->told_removal && !they;
    if (we) {
        serve->removal.seq = 0;
        serve->objected = false;
    }
}

/* Is the change of an introduction not here yet? */
static meshsync_status introduce_is_news(const struct msy_mesh *mesh,
                                         const struct msy_mesh_space *space, const uint8_t *hash,
                                         bool *news)
{
    const struct msy_change_header *header = &mesh->header;
    struct msy_store_txn *txn = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_history_find(txn, space->number, &header->actor, header->seq, hash, &lsn);
    }
    msy_store_abort(txn);
    *news = status == MESHSYNC_E_NOT_FOUND;
    return *news ? MESHSYNC_OK : status;
}

meshsync_status msy_introduce_on(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 struct msy_channel *channel, struct msy_mesh_space *space,
                                 meshsync_bytes list, bool *news)
{
    struct msy_change_header *header = &mesh->header;
    struct msy_cursor cursor;
    meshsync_bytes change;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    *news = false;
    msy_cursor_init(&cursor, list);
    if (!msy_changes_next(&cursor, &change) || msy_cursor_left(&cursor) != 0 ||
        change.len > INTRODUCE_BYTES_MAX ||
        msy_change_parse_header(change, header, &header_bytes, &signature, &body) != MESHSYNC_OK ||
        memcmp(header->space, space->id, sizeof space->id) != 0 ||
        msy_change_form_of(body) != MSY_FORM_FULL) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (header->version == 2) { /* It says why we are let in no more. */
        struct msy_tip *removal = &channel->serve->removal;
        if (removal->seq != 0 || channel->grants) {
            return MESHSYNC_OK;
        }
        *removal = (struct msy_tip){.actor = header->actor, .seq = header->seq};
        msy_change_hash(&msy_hasher_default, header_bytes, signature, removal->hash);
        msy_space_wake(mesh, &space->recheck_at_ms, mesh->now_ms); /* We may have to object. */
        return introduce_is_news(mesh, space, removal->hash, news);
    }
    if (header->seq != 1 || header->has_predecessor || header->heads_count != 0 ||
        memcmp(header->device, link->device, sizeof link->device) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    if ((channel->serve->heard_introduction && channel->refuses != MESHSYNC_REFUSAL_PENDING) ||
        channel->unheard || (msy_channel_is(channel, MSY_WAY_OUT) && !channel->has_invite)) {
        return MESHSYNC_OK; /* Once is enough, and a known member needs no introduction. */
    }
    channel->serve->heard_introduction = true;
    return introduce_is_news(mesh, space, NULL, news);
}
