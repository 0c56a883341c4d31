/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recovers after this device's clock has run ahead and been corrected (docs/internals/design.md).
 *
 * Peers do not apply a future-dated change or its dependents until the change's timestamp is
 * reached. The device therefore starts a new epoch from its last change before the clock jump. The
 * first change of the new epoch vouches for the future-dated changes: it tells peers to accept them
 * despite their timestamps. A peer that supports vouching applies the future-dated changes
 * immediately, and then the new epoch.
 */
#include "replica/clock_recover.h"

#include "base/error.h"
#include "replica/clock_skew.h"
#include "replica/commit.h"
#include "replica/common.h"

enum {
    RECOVER_WAIT_MS = 3000, /* If peers have not applied a change after this time, assume that they
                               are holding it back. */
    RECOVER_RETRY_MS = 10 * 60 * 1000
};

void msy_replica_recover_clock(struct msy_replica *replica)
{
    replica->recovers_clock = true;
}

/* Looks for a future-dated local change. Call only while the peers' clocks agree with the local
 * clock. Once such a change has had time to reach the peers, emits an AHEAD effect. The caller then
 * checks whether the peers accepted the change. */
static meshsync_status recover_suspect(struct msy_replica *replica)
{
    struct msy_suspect *suspect = &replica->suspect;
    const uint64_t limit = msy_skew_limit(replica);
    meshsync_status status = MESHSYNC_OK;
    if (suspect->space != 0 && replica->now_ms - suspect->since_ms >= RECOVER_WAIT_MS) {
        struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_AHEAD);
        if (effect == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        effect->space = suspect->space;
        effect->tip = suspect->tip;
        suspect->space = 0; /* The next check may find a different last change. */
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < replica->spaces_count && suspect->space == 0 && status == MESHSYNC_OK;
         i++) {
        const struct msy_space_state *space = &replica->spaces[i];
        uint64_t stamp = 0;
        if (!space->erased && !space->row.left && !space->row.detached && space->has_own) {
            status = msy_skew_timestamp(replica, space->number, &space->own.last, &stamp);
        }
        if (stamp > limit) {
            *suspect = (struct msy_suspect){
                .space = space->number, .tip = space->own.last, .since_ms = replica->now_ms};
        }
    }
    return status;
}

/* Raises *hlc to the greatest timestamp among the heads and the local change `own`. Future-dated
 * heads are ignored. */
static meshsync_status recover_clock(struct msy_replica *replica,
                                     const struct msy_space_state *space, const struct msy_tip *own,
                                     uint64_t *hlc)
{
    const uint64_t limit = msy_skew_limit(replica);
    uint64_t stamp = 0;
    meshsync_status status =
        own->seq > 0 ? msy_skew_timestamp(replica, space->number, own, &stamp) : MESHSYNC_OK;
    *hlc = stamp > *hlc ? stamp : *hlc;
    for (uint32_t i = 0; i < space->heads.count && status == MESHSYNC_OK; i++) {
        status = msy_skew_timestamp(replica, space->number, &space->heads.tips[i], &stamp);
        *hlc = stamp > *hlc && stamp <= limit ? stamp : *hlc;
    }
    return status;
}

/* Commits the first change of the new epoch, which vouches for `tips`. */
static meshsync_status recover_commit(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_vector *tips)
{
    struct msy_request request;
    struct msy_tip made;
    meshsync_status status = MESHSYNC_OK;
    msy_request_init(&request, replica->alloc);
    for (uint32_t i = 0; i < tips->count && status == MESHSYNC_OK; i++) {
        status = msy_skew_vouch(replica, &request, &tips->tips[i]);
    }
    if (status == MESHSYNC_OK) {
        status = msy_commit_own(replica, space, &request, &made);
    }
    msy_request_fini(&request);
    return status;
}

static meshsync_status recover_alarm(struct msy_replica *replica, uint64_t last_hlc)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const uint64_t recover_ms = msy_hlc_ms(last_hlc) - replica->now_ms;
    (void)msy_fail(&effect->error, MESHSYNC_E_CLOCK,
                   "this machine's clock was ahead and is right again; peers with an earlier "
                   "release will accept the changes from that period in %llu s",
                   (unsigned long long)(recover_ms / 1000));
    return MESHSYNC_OK;
}

/* Performs clock recovery in every space. The spaces must recover together, because they share one
 * HLC. */
static meshsync_status recover_all(struct msy_replica *replica)
{
    struct msy_vector tips;
    struct msy_tip own;
    uint64_t last = replica->hlc.last;
    uint64_t hlc = 0;
    meshsync_status status = MESHSYNC_OK;
    msy_vector_init(&tips, replica->alloc);
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        if (!replica->spaces[i].erased) {
            status = msy_skew_collect(replica, &replica->spaces[i], &tips, &own);
        }
        if (!replica->spaces[i].erased && status == MESHSYNC_OK) {
            status = recover_clock(replica, &replica->spaces[i], &own, &hlc);
        }
    }
    replica->active.only = false;
    bool proceeds = status == MESHSYNC_OK;
    replica->hlc.last = proceeds ? hlc : last;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        if (space->erased) {
            continue;
        }
        status = msy_skew_collect(replica, space, &tips, &own);
        if (status != MESHSYNC_OK || tips.count == 0) {
            continue;
        }
        space->ahead_hlc = UINT64_MAX;
        if (space->has_own && memcmp(own.hash, space->own.last.hash, sizeof own.hash) != 0) {
            space->has_epoch = false;
            space->has_own = own.seq != 0;
            space->own.last = own;
        }
        status = recover_commit(replica, space, &tips);
    }
    msy_vector_fini(&tips);
    if (status == MESHSYNC_E_LIMIT && !proceeds) {
        replica->ahead_at_ms = replica->now_ms + RECOVER_RETRY_MS;
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? recover_alarm(replica, last) : status;
}

meshsync_status msy_clock_recover_tick(struct msy_replica *replica)
{
    const bool right = replica->recovers_clock;
    replica->recovers_clock = false;
    msy_skew_expire(replica);
    if (!replica->peers_agree || replica->now_ms < replica->ahead_at_ms ||
        replica->hlc.last <= msy_skew_limit(replica)) {
        return MESHSYNC_OK;
    }
    return right ? recover_all(replica) : recover_suspect(replica);
}

meshsync_status msy_clock_hear_storage(struct msy_replica *replica,
                                       const struct msy_space_state *space, uint64_t storage_ms)
{
    const uint64_t off_ms =
        storage_ms > replica->now_ms ? storage_ms - replica->now_ms : replica->now_ms - storage_ms;
    uint64_t stamp = 0;
    replica->storage_at_least_ms = storage_ms;
    replica->storage_space = space->first;
    if (off_ms > replica->clock_ahead_ms_max || !space->has_own ||
        replica->now_ms < replica->ahead_at_ms) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_skew_timestamp(replica, space->number, &space->own.last, &stamp);
    return status == MESHSYNC_OK && stamp > msy_skew_limit(replica) ? recover_all(replica) : status;
}
