/* SPDX-License-Identifier: Apache-2.0 */
/* Connects signed snapshots to the events of the replica: the end of a batch, background work,
 * compaction and erasure. */
#include "replica/snapshot_seal.h"

#include "replica/background.h"
#include "replica/common.h"
#include "replica/image_lease.h"
#include "replica/install_job.h"
#include "replica/snapshot_build.h"
#include "replica/snapshot_sign.h"

/* A damaged record must not fail the batch. The work is tried again after its repair. */
static meshsync_status seal_tolerate(struct msy_replica *replica, struct msy_space_state *space,
                                     meshsync_status status)
{
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    msy_replica_log(replica, MSY_LOG_WARN, space->number,
                    "a record of space %u is damaged: snapshots wait until it is repaired",
                    space->first);
    space->seal.retry = true;
    return MESHSYNC_OK;
}

/* ---- The end of a batch ---- */

/* Finds out whether the space needs background work. */
static meshsync_status seal_look(struct msy_replica *replica, struct msy_space_state *space,
                                 bool ticks)
{
    struct msy_seal_state *seal = &space->seal;
    const bool changed = seal->controls != space->controls;
    enum msy_signer_role role = MSY_SIGNER_NONE;
    struct msy_seal_slots slots = {0};
    meshsync_status status = MESHSYNC_OK;
    bool due = false;
    if (!seal->opened || (ticks && seal->retry)) {
        status = msy_seal_slots(replica->txn, space->number, &slots);
        seal->replaced = seal->replaced || slots.held > 1;
        seal->has_work =
            seal->has_work || seal->replaced || slots.building != 0 || slots.releasing != 0;
    }
    /* The first batch after opening answers no old checkpoint, so that a short-lived process does
     * not start an image that it cannot finish. */
    const bool asks = (changed && (seal->opened || space->controls > 1)) || (ticks && seal->retry);
    const bool named =
        ticks && seal->named && (seal->changes != space->changes || seal->since.merge_ms != 0);
    if (status == MESHSYNC_OK && ticks && seal->retry) {
        uint64_t stubs = 0;
        status = msy_sign_unsealed_stubs(replica, space, &stubs);
        seal->considers = seal->considers || stubs != 0;
    }
    seal->retry = !seal->opened || (seal->retry && !ticks);
    seal->opened = true;
    seal->controls = space->controls;
    if (status != MESHSYNC_OK || space->perms == NULL || !(changed || asks || named)) {
        return status;
    }
    status = changed ? msy_seal_check_void(replica, space) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && (asks || named)) {
        status = msy_sign_role(replica, space, &role);
        seal->named = role == MSY_SIGNER_NAMED;
    }
    if (status == MESHSYNC_OK && role != MSY_SIGNER_NONE) {
        status = msy_sign_is_requested(replica, space, role, &due);
    }
    if (ticks && seal->named && seal->changes != space->changes) {
        seal->changes = space->changes;
        due = true; /* The job weighs the new changes. */
    }
    seal->considers = seal->considers || due;
    return status;
}

/* Emits SNAPSHOTS if the held set has changed, or if a deferred offer can now be answered. */
static meshsync_status seal_announce(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_seal_state *seal = &space->seal;
    bool busy = true;
    if (seal->deferred && !seal->announce) {
        const meshsync_status status = msy_build_busy(replica, space, &busy);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    if (!seal->announce && busy) {
        return MESHSYNC_OK;
    }
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_SNAPSHOTS);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = space->first;
    seal->announce = false;
    seal->deferred = false;
    return MESHSYNC_OK;
}

meshsync_status msy_seal_pass(struct msy_replica *replica, bool ticks)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        const struct msy_seal_state *seal = &space->seal;
        if (space->erased || space->row.left || msy_install_adopts(replica, space)) {
            space->seal.controls = 0; /* Look again if the node rejoins. */
            continue;
        }
        if (ticks || seal->controls != space->controls) {
            status = seal_tolerate(replica, space, seal_look(replica, space, ticks));
        }
        if (status == MESHSYNC_OK && (seal->announce || seal->deferred)) {
            status = seal_tolerate(replica, space, seal_announce(replica, space));
        }
        if (seal->has_work || seal->considers) {
            msy_background_request(replica, MSY_JOB_SNAPSHOT);
        }
    }
    return status;
}

/* ---- Background work ---- */

static meshsync_status seal_work_on(struct msy_replica *replica, struct msy_space_state *space,
                                    struct msy_replica_limiter *limiter)
{
    struct msy_seal_state *seal = &space->seal;
    bool idle = true;
    meshsync_status status =
        seal->has_work ? msy_build_step(replica, space, limiter, &idle) : MESHSYNC_OK;
    seal->has_work = status == MESHSYNC_OK && !idle;
    if (status == MESHSYNC_OK && idle && seal->replaced) {
        seal->replaced = false;
        status = msy_seal_release_replaced(replica, space);
    } else if (status == MESHSYNC_OK && idle && seal->considers) {
        status = msy_sign_unasked(replica, space, limiter, &seal->considers);
    }
    seal->considers = seal->considers && status == MESHSYNC_OK;
    return seal_tolerate(replica, space, status);
}

meshsync_status msy_seal_work(struct msy_replica *replica, const struct msy_replica_event *event,
                              bool *more)
{
    *more = false;                       /* msy_seal_pass() requests the job again. */
    msy_store_use_reserve(replica->txn); /* A full store needs a snapshot to discard anything. */
    for (uint32_t i = 0; replica->leases_ended && i < replica->spaces_count; i++) {
        replica->spaces[i].seal.replaced = true;
        replica->spaces[i].seal.has_work = true;
    }
    replica->leases_ended = false;
    for (uint32_t i = 0; i < replica->spaces_count; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        if (!space->erased && (space->seal.has_work || space->seal.considers)) {
            *more = space->row.left; /* The pass skips such a space. */
            return seal_work_on(replica, space, event->limiter);
        }
    }
    return MESHSYNC_OK;
}

/* ---- Compaction and erasure ---- */

meshsync_status msy_seal_for_compaction(struct msy_replica *replica, struct msy_space_state *space,
                                        const struct msy_replica_event *event, uint64_t *end,
                                        bool *more)
{
    uint64_t sealed = 0;
    bool idle = false;
    meshsync_status status = msy_build_step(replica, space, event->limiter, &idle);
    *more = !idle;
    space->seal.compact_ms = 0;
    if (status == MESHSYNC_OK && idle && event->ask_bytes != 0) {
        status = msy_sign_for_compaction(replica, space, event, more);
    }
    if (status == MESHSYNC_OK) {
        status = msy_sign_sealed_lsn(replica, space, &sealed);
    }
    /* A peer that downloads a replaced image needs the changes after its cut. */
    *end = msy_lease_blocker(replica, space) != NULL ? 0 : *end < sealed ? *end : sealed;
    space->seal.compact_ms = *more ? 0 : replica->now_ms;
    return status;
}

meshsync_status msy_seal_for_erasure(struct msy_replica *replica, struct msy_space_state *space,
                                     struct msy_replica_limiter *limiter, bool *more)
{
    enum msy_signer_role role = MSY_SIGNER_NONE;
    struct msy_seal_slots slots = {0};
    bool idle = true;
    bool weighing = false;
    *more = false;
    meshsync_status status =
        space->erasure_lsn != 0 ? msy_sign_role(replica, space, &role) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || role != MSY_SIGNER_NAMED) {
        return status;
    }
    status = msy_build_step(replica, space, limiter, &idle);
    if (status == MESHSYNC_OK && idle) {
        status = msy_sign_unasked(replica, space, limiter, &weighing);
    }
    if (status == MESHSYNC_OK) {
        status = msy_seal_slots(replica->txn, space->number, &slots);
    }
    *more = !idle || slots.building != 0;
    return status;
}
