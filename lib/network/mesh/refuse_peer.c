/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether to refuse a peer access to a space, and records why peers refuse this device. */
#include "mesh/refuse_peer.h"

#include <string.h>

#include "mesh/rotated_keys.h"
#include "secure/ticket_format.h"

/*
 * Returns true if we may serve a peer whose membership we cannot check, because this node is still
 * joining the space. We serve the peer if it issued our ticket. In a space of version 1, we also
 * serve a peer that has the same ticket as we do.
 *
 * While our store has no data from members of the space, we also serve the peer in these cases:
 * - The peer has the same ticket as we do.
 * - The peer has an unlimited ticket that we issued.
 * - The peer has any ticket, and the space has version 1, which has no revocation.
 * - We have switched to a new ticket. The peer then needs our earlier changes, because our new
 *   member record depends on them.
 */
static bool refusals_trusts(const struct msy_mesh_space *space, const struct msy_channel *channel,
                            const struct msy_join_claim *claim,
                            const struct msy_mesh_verdict *verdict)
{
    uint8_t own[MSY_SIGN_PUBLIC_BYTES];
    const bool blank = verdict->blank;
    if (verdict->reason == MESHSYNC_REFUSAL_INVITER) {
        return blank && claim->invite != NULL && verdict->recorded;
    }
    if (verdict->reason != MESHSYNC_REFUSAL_TICKET_UNKNOWN &&
        verdict->reason != MESHSYNC_REFUSAL_UNKNOWN_DEVICE) {
        return false;
    }
    if (msy_ticket_issued_by(space->invite_seed, claim->device)) {
        return true;
    }
    if (claim->invite == NULL) {
        return blank && channel->rejoined;
    }
    msy_sign_public(own, space->invite_seed);
    const bool first = space->version == 1;
    return (blank && first) || ((blank || first) && memcmp(own, claim->invite, sizeof own) == 0 &&
                                msy_ticket_check(space->id, own, claim->device, claim->proof));
}

meshsync_status msy_refusals_evaluate(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link,
                                      const struct msy_channel *channel,
                                      struct msy_mesh_space *space, int32_t *reason)
{
    const struct msy_mesh_ports *ports = &mesh->ports;
    const struct msy_join_claim claim = {.device = link->device,
                                         .invite = channel->has_invite ? channel->invite : NULL,
                                         .proof = channel->has_invite ? channel->proof : NULL,
                                         .at_ms = mesh->unix_ms};
    struct msy_mesh_verdict verdict = {.reason = channel->has_invite
                                                     ? MESHSYNC_REFUSAL_TICKET_UNKNOWN
                                                     : MESHSYNC_REFUSAL_UNKNOWN_DEVICE};
    bool may = false;
    meshsync_status status = ports->is_member(ports->user, txn, space->number, link->device, &may);
    const bool member = may;
    if (status == MESHSYNC_OK && !member && ports->refusal != NULL) {
        status = ports->refusal(ports->user, txn, space->number, &claim, &verdict);
    } else if (status == MESHSYNC_OK && !member && channel->has_invite && !space->labelled) {
        status = ports->may_join(ports->user, txn, space->number, &claim, &may);
    }
    if (status == MESHSYNC_OK && !may && !space->labelled &&
        verdict.reason == MESHSYNC_REFUSAL_UNKNOWN_DEVICE) {
        status = msy_rotated_is_member(mesh, txn, link, space->number, &may);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        /* The member records are damaged. A peer that already has access keeps it, because we may
         * need that peer to repair the records. Access is checked again after the repair. */
        msy_mesh_log(mesh, MSY_LOG_WARN, link, space->number,
                     "link %u: cannot read members of space %u: %s", link->number, space->number,
                     meshsync_strerror(status));
        may = msy_channel_is(channel, MSY_DIR_OUT);
        verdict.reason = MESHSYNC_REFUSAL_UNSPECIFIED;
        status = MESHSYNC_OK;
    }
    if (verdict.reason == MESHSYNC_REFUSAL_INVITER && verdict.blank && verdict.limited) {
        verdict.reason = MESHSYNC_REFUSAL_PENDING; /* We can admit the peer after we sync. */
    }
    *reason = verdict.reason;
    if (space->labelled && space->joining) {
        /* The issuer of our ticket, or even the founder, may have lost the label. */
        *reason = *reason == MESHSYNC_REFUSAL_REMOVED ? *reason : MESHSYNC_REFUSAL_STILL_JOINING;
    } else if (may || (space->joining && refusals_trusts(space, channel, &claim, &verdict))) {
        *reason = MESHSYNC_REFUSAL_NONE;
    } else if (space->joining && *reason == MESHSYNC_REFUSAL_UNKNOWN_DEVICE) {
        *reason = MESHSYNC_REFUSAL_STILL_JOINING;
    }
    /* If the peer is not a member, check its access again later. Its ticket can expire without any
     * change to the space. */
    if (!member) {
        uint64_t wait_ms = MSY_RECONSIDER_MS;
        if (verdict.expires_ms != 0 && verdict.expires_ms >= mesh->unix_ms) {
            wait_ms = msy_min_u64(wait_ms, verdict.expires_ms - mesh->unix_ms) + 1;
        }
        msy_space_wake(mesh, space, &space->recheck_at_ms, mesh->now_ms + wait_ms);
    }
    return status;
}

bool msy_refusals_noted(struct msy_store_txn *txn, const struct msy_mesh_space *space)
{
    uint8_t key[5];
    meshsync_bytes row;
    return msy_store_get(txn, MSY_TABLE_SPACES,
                         msy_key_space(key, space->number, MSY_SPACE_ROW_REFUSAL),
                         &row) != MESHSYNC_E_NOT_FOUND;
}

/* Returns true if the peer refuses us because of this device's status, such as a revocation.
 * Returns false if the peer refuses only because it lacks information. */
static bool refusals_concern(const struct msy_mesh_space *space, const struct msy_channel *channel)
{
    if (!space->joining) {
        return channel->refused >= MESHSYNC_REFUSAL_INVITER;
    }
    return channel->refused == MESHSYNC_REFUSAL_UNSPECIFIED ||
           channel->refused > MESHSYNC_REFUSAL_TICKET_UNKNOWN ||
           (channel->refused == MESHSYNC_REFUSAL_TICKET_UNKNOWN && !channel->has_invite);
}

void msy_refusals_report(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         const struct msy_mesh_space *space)
{
    uint8_t report[1 + MSY_DEVICE_BYTES] = {MESHSYNC_REFUSAL_NONE};
    struct msy_mesh_link *link = NULL;
    const struct msy_channel *channel = NULL;
    uint32_t at = 0;
    bool admitted = false;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_ANY, &at, &link)) != NULL) {
        admitted = admitted || (channel->state == MSY_CHANNEL_OPEN && !channel->has_invite);
        if (refusals_concern(space, channel) && channel->refused > report[0]) {
            report[0] = channel->refused;
            memcpy(report + 1, link->device, MSY_DEVICE_BYTES);
        }
    }
    /* If any member grants us access, disregard all refusals, because refusals cannot be verified.
     * If no peer grants or refuses access, keep the stored refusal. */
    report[0] = admitted ? MESHSYNC_REFUSAL_NONE : report[0];
    if (report[0] == MESHSYNC_REFUSAL_NONE && !(admitted && msy_refusals_noted(txn, space))) {
        return;
    }
    uint8_t *bytes = msy_effect_alloc(mesh, sizeof report);
    struct msy_mesh_effect *effect = bytes != NULL ? msy_effect_add(mesh, MSY_MESH_REMEMBER) : NULL;
    if (effect != NULL) {
        memcpy(bytes, report, sizeof report);
        effect->load = MSY_MESH_LOAD_REFUSAL;
        effect->space = space->number;
        effect->bytes = (meshsync_bytes){bytes, sizeof report};
    }
}
