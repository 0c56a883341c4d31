/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the row that records a gap in a space's history. */
#include "replica/catch_up.h"

#include "base/error.h"
#include "replica/common.h"
#include "state/state.h"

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

static meshsync_status catch_up_count(struct msy_replica *replica,
                                      const struct msy_space_state *space,
                                      const struct msy_gap_report *report)
{
    struct msy_perms_cache perms;
    struct msy_history_gap gap;
    const struct msy_gap_space at = {&perms, replica->txn, space->number, &space->row};
    bool changed = false;
    msy_perms_cache_init(&perms, replica->alloc, replica->verified);
    meshsync_status status = msy_gap_apply(&at, report, &gap, &changed);
    msy_perms_cache_fini(&perms);
    if (changed) {
        msy_replica_space_changed(replica, space); /* Peers and folders must learn of it. */
        /* Devices with a suspended ticket may be waiting for their admission. */
        msy_replica_space(replica, space->number)->admit_controls = UINT64_MAX;
        status = msy_gap_write(replica->txn, space->row.id, &gap);
    }
    return status;
}

static meshsync_status catch_up_alarm(struct msy_replica *replica,
                                      const struct msy_space_state *space)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space->number;
    (void)msy_fail(&effect->error, MESHSYNC_E_PROTOCOL, "space \"%s\": " MSY_UNPROVEN_MESSAGE,
                   space->row.name);
    return MESHSYNC_OK;
}

meshsync_status msy_replica_caught_up(struct msy_replica *replica,
                                      const struct msy_space_state *space,
                                      const struct msy_replica_event *event)
{
    struct msy_gap_report report;
    memcpy(&report, event->bytes.data, sizeof report);
    meshsync_status status = msy_unproven_check(replica->txn, space->row.id, UINT64_MAX);
    if (status == MESHSYNC_E_BUSY && report.route == MESHSYNC_ROUTE_ASSUMED) {
        msy_replica_space_changed(replica, space);
        status = msy_unproven_write(replica->txn, space->row.id, &(struct msy_unproven){0});
    } else if (status == MESHSYNC_E_BUSY) { /* An honest source would have had the erasure. */
        status = catch_up_alarm(replica, space);
    }
    status = status == MESHSYNC_OK ? catch_up_count(replica, space, &report) : status;
    return status == MESHSYNC_OK
               ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, 0, NULL, NULL)
               : status;
}

meshsync_status msy_replica_doubt_alone(struct msy_replica *replica,
                                        const struct msy_space_state *space, uint64_t dated_ms)
{
    static const struct msy_gap_report report = {.source = MSY_SOURCE_AHEAD};
    struct msy_history_gap gap;
    const meshsync_status status = msy_gap_read(replica->txn, space->row.id, &gap);
    return status == MESHSYNC_OK && gap.route == MESHSYNC_ROUTE_ALONE &&
                   dated_ms < msy_get_be64(gap.since_ms)
               ? catch_up_count(replica, space, &report)
               : status;
}

meshsync_status msy_replica_note_redacted(struct msy_replica *replica,
                                          struct msy_space_state *space)
{
    struct msy_unproven range;
    meshsync_status status = msy_unproven_read(replica->txn, space->row.id, &range);
    if (range.first == 0) {
        range = (struct msy_unproven){.space = space->number, .first = replica->lsn_last};
        msy_replica_space_changed(replica, space);
    }
    range.last = replica->lsn_last;
    space->redactions_proven = false;
    return status == MESHSYNC_OK ? msy_unproven_write(replica->txn, space->row.id, &range) : status;
}

meshsync_status msy_replica_prove_redacted(struct msy_replica *replica,
                                           struct msy_space_state *space)
{
    struct msy_unproven stored;
    if (space->redactions_proven || space->erased || space->unevaluated_count > 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_unproven_read(replica->txn, space->row.id, &stored);
    if (status != MESHSYNC_OK || stored.first == 0) {
        space->redactions_proven = status == MESHSYNC_OK;
        return status;
    }
    struct msy_unproven range = stored;
    if (range.space != space->number) { /* A snapshot or a new join has replaced the copy. */
        range = (struct msy_unproven){space->number, 1, replica->lsn_last};
    }
    status = msy_writeset_flush_leaves(&replica->set);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_redactions_prove(replica->alloc, replica->txn, &range);
    if (status != MESHSYNC_OK || (range.first == stored.first && range.space == stored.space)) {
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* Await the repair. */
    }
    replica->worked = true;
    msy_replica_space_changed(replica, space); /* Folders wait, and the mesh fetches range.first. */
    return msy_unproven_write(replica->txn, space->row.id, &range);
}
