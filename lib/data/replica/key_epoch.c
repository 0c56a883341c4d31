/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the predecessor of a job's epoch among the tips of its write key. */
#include "replica/key_epoch.h"

#include "access/write_key.h"
#include "replica/access_track.h"

/* Returns E_FORGOTTEN for a tip that cannot be a predecessor. */
static meshsync_status key_epoch_follow(struct msy_replica *replica, uint32_t space,
                                        struct msy_tip tip, struct msy_change_header *header)
{
    struct msy_epoch epoch;
    uint64_t stamp = 0, lsn = 0;
    meshsync_status status = msy_history_hash(replica->txn, space, &tip);
    status =
        status == MESHSYNC_OK ? msy_history_epoch(replica->txn, space, &tip.actor, &epoch) : status;
    if (status == MESHSYNC_OK) {
        status = msy_history_find(replica->txn, space, &tip.actor, tip.seq, NULL, &lsn);
    }
    if (status == MESHSYNC_OK) {
        status = msy_control_timestamp(replica->txn, lsn, &stamp);
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status; /* A stub is old. */
    }
    if (status != MESHSYNC_OK || epoch.fork_line || stamp > replica->hlc.last) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    header->ordinal = epoch.ordinal + MSY_EPOCH_ORDINAL_STEP;
    header->has_predecessor = true;
    header->predecessor = tip;
    return MESHSYNC_OK;
}

meshsync_status msy_key_epoch_continue(struct msy_replica *replica,
                                       const struct msy_space_state *space,
                                       struct msy_change_header *header)
{
    struct msy_last_changes all;
    struct msy_last_change own = {.count = 0};
    uint8_t random[4];
    if (msy_perms_write_key(msy_track_latest_perms(space), header->device) == MSY_WRITE_KEY_NONE) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_last_changes_init(&all, replica->alloc, replica->txn, space->number);
    status = status == MESHSYNC_OK ? msy_last_change_of(&all, header->device, &own) : status;
    /* Two jobs that continue the same tip leave two. A random choice makes that ever rarer. */
    replica->entropy.fill(replica->entropy.user, random, sizeof random);
    for (uint64_t i = 0; status == MESHSYNC_OK && !header->has_predecessor && i < own.count; i++) {
        const struct msy_tip *tip = &own.tips[(msy_get_be32(random) + i) % own.count].tip;
        status = key_epoch_follow(replica, space->number, *tip, header);
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    }
    msy_last_changes_fini(&all);
    return status;
}
