/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the reason why peers refuse this device, based on a peer's report or on a signed
 * revocation. */
#include "replica/refusal_note.h"

#include "replica/common.h"
#include "state/state.h"

meshsync_status msy_refusal_now(struct msy_replica *replica, const struct msy_space_state *space,
                                meshsync_refusal *refusal)
{
    const struct msy_join_claim self = {.device = msy_identity_public(replica->identity),
                                        .at_ms = replica->now_ms};
    struct msy_perms_cache perms_cache;
    msy_perms_cache_init(&perms_cache, replica->alloc, replica->verified);
    meshsync_status status =
        msy_refusal_own(&perms_cache, replica->txn, space->number, &self, refusal);
    msy_perms_cache_fini(&perms_cache);
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* If the store is damaged,
                                                                         report no reason. */
}

/* Stores why peers refuse this device, unless `note` adds nothing to the stored reason. Also logs
 * the refusal. */
static meshsync_status refusal_store(struct msy_replica *replica, struct msy_space_state *space,
                                     const struct msy_refusal_note *note)
{
    struct msy_refusal_note old;
    meshsync_refusal now = {.size = sizeof now};
    meshsync_status status = msy_refusal_read(replica->txn, space->number, &old);
    const bool damaged = status == MESHSYNC_E_STORE_CORRUPT; /* If the stored reason is damaged,
                                                                overwrite it. */
    status = damaged ? MESHSYNC_OK : status;
    if (status == MESHSYNC_OK && old.seq != 0) {
        status = msy_refusal_now(replica, space, &now);
    }
    const bool proven =
        now.reason == MESHSYNC_REFUSAL_REMOVED && now.direction == MESHSYNC_REFUSED_HERE;
    const bool same =
        !damaged && old.reason == note->reason && old.basis == note->basis && old.seq == 0;
    if (status != MESHSYNC_OK || proven || (same && note->seq == 0)) {
        return status;
    }
    replica->note_written = true;
    space->warned = false;
    status = msy_refusal_write(replica->txn, space->number, note);
    if (status == MESHSYNC_OK && note->reason != MESHSYNC_REFUSAL_NONE) {
        status = msy_refusal_now(replica, space, &now);
        if (now.reason != MESHSYNC_REFUSAL_NONE) {
            /* Every device with a valid limited-use ticket waits for its admission. */
            const bool normal = now.reason == MESHSYNC_REFUSAL_PENDING;
            msy_replica_log(replica, normal ? MSY_LOG_INFO : MSY_LOG_WARN, space->number, "%s",
                            now.message);
        }
    }
    return status;
}

meshsync_status msy_refusal_reported(struct msy_replica *replica, struct msy_space_state *space,
                                     meshsync_bytes report)
{
    struct msy_refusal_note note = {.reason = MESHSYNC_REFUSAL_NONE};
    struct msy_access own;
    meshsync_status status = MESHSYNC_OK;
    if (report.len == 1 + sizeof note.device && report.data[0] != MESHSYNC_REFUSAL_NONE) {
        note.reason = report.data[0];
        memcpy(note.device, report.data + 1, sizeof note.device);
        status = msy_access_may(replica->txn, space->number, msy_identity_public(replica->identity),
                                replica->verified, &own);
        note.basis = msy_refusal_basis(&space->row, &own);
        if (!space->row.joining && note.reason < MESHSYNC_REFUSAL_INVITER) {
            return MESHSYNC_OK; /* The device was admitted while the report was in transit. */
        }
    }
    if (status == MESHSYNC_OK) {
        status = refusal_store(replica, space, &note);
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

/* Finds the administrator that signed the bytes in replica->record. Only the first change of an
 * epoch contains the signer's key, and that change may be missing. The function therefore tries the
 * key of every administrator that outranks this device. Returns E_END if no key matches. */
static meshsync_status refusal_signer(struct msy_replica *replica,
                                      struct msy_perms_cache *perms_cache,
                                      const struct msy_space_state *space, const uint8_t *signature,
                                      struct msy_refusal_note *note)
{
    struct msy_access own;
    struct msy_access other;
    meshsync_status status = msy_perms_cache_may(perms_cache, replica->txn, space->number,
                                                 msy_identity_public(replica->identity), &own);
    note->basis = msy_refusal_basis(&space->row, &own);
    while (status == MESHSYNC_OK) {
        status = msy_access_next(replica->txn, space->number, note->device);
        if (status == MESHSYNC_OK) {
            status =
                msy_perms_cache_may(perms_cache, replica->txn, space->number, note->device, &other);
        }
        if (status == MESHSYNC_OK && msy_refusal_outranks(&other, &own) &&
            msy_verify_cached(replica->verified, signature, msy_buf_bytes(&replica->record),
                              note->device)) {
            break;
        }
    }
    return status;
}

meshsync_status msy_refusal_signed(struct msy_replica *replica, struct msy_space_state *space,
                                   meshsync_bytes change)
{
    struct msy_change_header *header = &replica->header;
    struct msy_refusal_note note = {.reason = MESHSYNC_REFUSAL_REMOVED};
    struct msy_perms_cache perms_cache;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    msy_perms_cache_init(&perms_cache, replica->alloc, replica->verified);
    msy_buf_reset(&replica->record);
    meshsync_status status =
        msy_change_parse_header(change, header, &header_bytes, &signature, &body);
    if (status == MESHSYNC_OK) {
        note.actor = header->actor;
        note.seq = header->seq;
        note.at_ms = msy_hlc_ms(header->hlc);
        status = msy_change_signed_bytes(header_bytes, &replica->record);
    }
    if (status == MESHSYNC_OK) {
        status = refusal_signer(replica, &perms_cache, space, signature, &note);
    }
    msy_perms_cache_fini(&perms_cache);
    if (status == MESHSYNC_OK) {
        status = refusal_store(replica, space, &note);
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}
