/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When this device's clock was ahead and is right again (docs/internals/architecture.md). Peers
 * hold what it wrote meanwhile, and would hold all that builds on it. So the device goes on in a
 * new epoch that follows its last change before the jump, and begins by vouching for what is held:
 * whoever understands that takes it at once, and then what comes after.
 */
#include "replica/clock_recover.h"

#include "base/error.h"
#include "replica/clock_skew.h"
#include "replica/commit.h"
#include "replica/common.h"

enum {
    AHEAD_SURE_MS = 3000, /* What peers lack that long after they could have it, they hold back. */
    AHEAD_AGAIN_MS = 10 * 60 * 1000
};

void msy_replica_put_right(struct msy_replica *replica)
{
    replica->puts_right = true;
}

/* A change of ours that is ahead, though peers' clocks agree with ours. When it has had the time to
 * get to them, whoever steps this machine is to find out whether they took it. */
static meshsync_status ahead_suspect(struct msy_replica *replica)
{
    struct msy_suspect *suspect = &replica->suspect;
    const uint64_t limit = msy_ahead_limit(replica);
    meshsync_status status = MESHSYNC_OK;
    if (suspect->space != 0 && replica->now_ms - suspect->since_ms >= AHEAD_SURE_MS) {
        struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_AHEAD);
        if (effect == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        effect->space = suspect->space;
        effect->tip = suspect->tip;
        suspect->space = 0; /* The next time another one may be the last. */
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < replica->spaces_count && suspect->space == 0 && status == MESHSYNC_OK;
         i++) {
        const struct msy_space_state *space = &replica->spaces[i];
        uint64_t stamp = 0;
        if (!space->erased && !space->row.left && space->has_own) {
            status = msy_ahead_stamp(replica, space->number, &space->own.last, &stamp);
        }
        if (stamp > limit) {
            *suspect = (struct msy_suspect){
                .space = space->number, .tip = space->own.last, .since_ms = replica->now_ms};
        }
    }
    return status;
}

/* The greatest stamp that is not ahead: of the heads, and of our own last change. */
static meshsync_status ahead_clock(struct msy_replica *replica, const struct msy_space_state *space,
                                   const struct msy_tip *own, uint64_t *hlc)
{
    const uint64_t limit = msy_ahead_limit(replica);
    uint64_t stamp = 0;
    meshsync_status status =
        own->seq > 0 ? msy_ahead_stamp(replica, space->number, own, &stamp) : MESHSYNC_OK;
    *hlc = stamp > *hlc ? stamp : *hlc;
    for (uint32_t i = 0; i < space->heads.count && status == MESHSYNC_OK; i++) {
        status = msy_ahead_stamp(replica, space->number, &space->heads.tips[i], &stamp);
        *hlc = stamp > *hlc && stamp <= limit ? stamp : *hlc;
    }
    return status;
}

/* The first change of the new epoch. */
static meshsync_status ahead_commit(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_vector *tips)
{
    struct msy_request request;
    struct msy_tip made;
    meshsync_status status = MESHSYNC_OK;
    msy_request_init(&request, replica->alloc);
    for (uint32_t i = 0; i < tips->count && status == MESHSYNC_OK; i++) {
        status = msy_ahead_vouch(replica, &request, &tips->tips[i]);
    }
    if (status == MESHSYNC_OK) {
        status = msy_commit_own(replica, space, &request, &made);
    }
    msy_request_fini(&request);
    return status;
}

static meshsync_status ahead_say(struct msy_replica *replica, uint64_t last_hlc)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const uint64_t ahead_ms = msy_hlc_ms(last_hlc) - replica->now_ms;
    replica->stats.alarms += 1;
    (void)msy_fail(&effect->error, MESHSYNC_E_CLOCK,
                   "this machine's clock was ahead, and is right again: it goes on with the right "
                   "time; peers of earlier versions take what was written meanwhile in %llu s",
                   (unsigned long long)(ahead_ms / 1000));
    return MESHSYNC_OK;
}

/* All spaces at once, for they share one clock. */
static meshsync_status ahead_put_right(struct msy_replica *replica)
{
    struct msy_vector tips;
    struct msy_tip own;
    uint64_t last = replica->hlc.last;
    uint64_t hlc = 0;
    meshsync_status status = MESHSYNC_OK;
    msy_vector_init(&tips, replica->alloc);
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        if (!replica->spaces[i].erased) {
            status = msy_ahead_look(replica, &replica->spaces[i], &tips, &own);
        }
        if (!replica->spaces[i].erased && status == MESHSYNC_OK) {
            status = ahead_clock(replica, &replica->spaces[i], &own, &hlc);
        }
    }
    bool goes = status == MESHSYNC_OK;
    replica->hlc.last = goes ? hlc : last;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        if (space->erased) {
            continue;
        }
        status = msy_ahead_look(replica, space, &tips, &own);
        if (status != MESHSYNC_OK || tips.count == 0) {
            continue;
        }
        space->ahead_hlc = UINT64_MAX;
        if (space->has_own && memcmp(own.hash, space->own.last.hash, sizeof own.hash) != 0) {
            space->has_epoch = false;
            space->has_own = own.seq != 0;
            space->own.last = own;
        }
        status = ahead_commit(replica, space, &tips);
    }
    msy_vector_fini(&tips);
    if (status == MESHSYNC_E_LIMIT && !goes) {
        replica->ahead_at_ms = replica->now_ms + AHEAD_AGAIN_MS;
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? ahead_say(replica, last) : status;
}

meshsync_status msy_ahead_tick(struct msy_replica *replica)
{
    const bool right = replica->puts_right;
    replica->puts_right = false;
    msy_ahead_pass(replica);
    if (!replica->peers_agree || replica->now_ms < replica->ahead_at_ms ||
        replica->hlc.last <= msy_ahead_limit(replica)) {
        return MESHSYNC_OK;
    }
    return right ? ahead_put_right(replica) : ahead_suspect(replica);
}
