/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the row that records a gap in a space's history. */
#include "replica/catch_up.h"

#include "replica/common.h"

meshsync_status msy_replica_open_gap(struct msy_replica *replica,
                                     const struct msy_space_state *space, meshsync_gap cause,
                                     bool keeps_data)
{
    struct msy_perms_cache perms;
    const struct msy_gap_space at = {&perms, replica->txn, space->number, &space->row};
    msy_perms_cache_init(&perms, replica->alloc, replica->verified);
    const meshsync_status status = msy_gap_open(&at, cause, replica->now_ms, keeps_data);
    msy_perms_cache_fini(&perms);
    return status;
}

meshsync_status msy_replica_caught_up(struct msy_replica *replica,
                                      const struct msy_space_state *space,
                                      const struct msy_replica_event *event)
{
    struct msy_perms_cache perms;
    struct msy_history_gap gap;
    struct msy_gap_report report;
    const struct msy_gap_space at = {&perms, replica->txn, space->number, &space->row};
    bool changed = false;
    memcpy(&report, event->bytes.data, sizeof report);
    msy_perms_cache_init(&perms, replica->alloc, replica->verified);
    meshsync_status status = msy_gap_apply(&at, &report, &gap, &changed);
    msy_perms_cache_fini(&perms);
    if (changed) {
        msy_replica_space_changed(replica, space); /* Peers and folders must learn of it. */
        status = msy_gap_write(replica->txn, space->row.id, &gap);
    }
    return status == MESHSYNC_OK
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL, NULL)
               : status;
}
