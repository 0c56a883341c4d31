/* SPDX-License-Identifier: Apache-2.0 */
/* Holds and releases signed snapshots, and reacts to the theft of their signers. */
#include "replica/snapshot_hold.h"

#include "base/error.h"
#include "replica/access_track.h"
#include "replica/access_update.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/image_lease.h"
#include "replica/repair_state.h"

meshsync_status msy_seal_alarm(struct msy_replica *replica, const struct msy_space_state *space,
                               const uint8_t signer[32], const char *what)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space->first;
    (void)msy_fail(&effect->error, MESHSYNC_E_REFUSED, "a snapshot of \"%s\" signed by %016llx %s",
                   space->row.name, (unsigned long long)msy_get_be64(signer), what);
    return MESHSYNC_OK;
}

meshsync_status msy_seal_perms(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_perms **perms)
{
    const meshsync_status status = space->row.version >= 2
                                       ? msy_authz_refresh(replica, space)
                                       : msy_writeset_flush_leaves(&replica->set);
    *perms = space->row.version >= 2 ? msy_track_latest_perms(space) : NULL;
    return status;
}

meshsync_status msy_seal_signer_valid(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_cert *cert, bool *valid)
{
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    const struct msy_perms *perms = NULL;
    *valid = false;
    const meshsync_status status = msy_seal_perms(replica, space, &perms);
    return status == MESHSYNC_OK ? msy_signer_valid(&in, perms, cert, valid) : status;
}

meshsync_status msy_seal_release(struct msy_replica *replica, struct msy_space_state *space,
                                 uint32_t slot)
{
    const struct msy_pins pins = {replica->txn, space->number, slot};
    replica->worked = true;
    space->seal.has_work = true;
    msy_background_request(replica, MSY_JOB_SNAPSHOT);
    return msy_pins_set_state(&pins, MSY_SLOT_RELEASING, replica->alloc);
}

meshsync_status msy_seal_release_replaced(struct msy_replica *replica,
                                          struct msy_space_state *space)
{
    struct msy_pins pins = {replica->txn, space->number, 0};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_seal_next_replaced(&pins, &slot)) == MESHSYNC_OK) {
        if (!msy_lease_keeps(replica, space, slot.cert.digest)) {
            space->seal.announce = true;
            space->seal.since.merge_ms = 0;
            status = msy_seal_release(replica, space, pins.slot);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status hold_alarm_revoked(struct msy_replica *replica,
                                          struct msy_space_state *space,
                                          const struct msy_pins *pins)
{
    const struct msy_perms *perms = NULL;
    struct msy_slot slot;
    meshsync_status status = msy_seal_perms(replica, space, &perms);
    if (status == MESHSYNC_OK) {
        status = msy_pins_get_slot(pins, &slot);
    }
    return status == MESHSYNC_OK && perms != NULL && !msy_perms_now(perms, slot.cert.signer).member
               ? msy_seal_alarm(replica, space, slot.cert.signer,
                                "was accepted although that device has been revoked since: if it "
                                "was stolen, revoke it as stolen")
               : status;
}

meshsync_status msy_seal_hold(struct msy_replica *replica, struct msy_space_state *space,
                              uint32_t slot)
{
    const struct msy_pins pins = {replica->txn, space->number, slot};
    replica->worked = true;
    space->seal.announce = true;
    space->seal.controls = 0; /* Another snapshot may be due at once. */
    memset(&space->seal.since, 0, sizeof space->seal.since);
    meshsync_status status = msy_pins_set_state(&pins, MSY_SLOT_HELD, replica->alloc);
    if (status == MESHSYNC_OK) {
        status = hold_alarm_revoked(replica, space, &pins);
    }
    if (status == MESHSYNC_OK) {
        status = msy_seal_release_replaced(replica, space);
    }
    msy_repair_drop(replica);    /* A running repair reads the sums of the held snapshots. */
    space->erasure_controls = 0; /* An erasure may have waited for this snapshot. */
    return status;
}

meshsync_status msy_seal_check_void(struct msy_replica *replica, struct msy_space_state *space)
{
    const struct msy_checkpoints in = msy_seal_context(replica, space);
    uint8_t signer[32];
    bool found = false;
    meshsync_status status = msy_theft_find_held(&in, space->perms, signer, &found);
    if (status != MESHSYNC_OK || !found) {
        return status;
    }
    space->row.left = true;
    space->row.detached = false;
    msy_replica_space_changed(replica, space);
    status = msy_replica_put_row(replica, space);
    return status == MESHSYNC_OK
               ? msy_seal_alarm(replica, space, signer,
                                "is void: that device was stolen. This node has stopped "
                                "syncing: resync the space with a member")
               : status;
}
