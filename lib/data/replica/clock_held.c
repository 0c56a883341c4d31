/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks the actors whose changes are held (not applied yet) because their timestamps are too far
 * in the future. The changes themselves stay in the pending queue if they fit
 * (replica/pending_queue.h). A held change and its dependents should not be requested again until
 * the change can be applied.
 */
#include "replica/clock_held.h"

#include <stdio.h>

#include "base/date.h"
#include "base/error.h"
#include "replica/common.h"

static struct msy_held *held_find(struct msy_replica *replica, uint32_t space,
                                  const struct msy_actor *actor)
{
    for (uint32_t i = 0; i < replica->held_count; i++) {
        struct msy_held *held = &replica->held[i];
        if (held->space == space && msy_actor_equal(&held->actor, actor)) {
            return held;
        }
    }
    return NULL;
}

uint64_t msy_held_until(struct msy_replica *replica, uint32_t space, const struct msy_tip *tip)
{
    const struct msy_held *held = held_find(replica, space, &tip->actor);
    return held != NULL && held->seq <= tip->seq ? held->until_ms : 0;
}

/* Writes a message that says which device's changes are held, and until when. Called once per
 * actor. */
static void held_describe(struct msy_replica *replica, const struct msy_held *held,
                          struct msy_replica_effect *effect)
{
    char date[MSY_DATE_TEXT_BYTES];
    uint8_t device[32];
    if (msy_replica_device(replica, held->space, &held->actor, device) == MESHSYNC_OK) {
        (void)msy_date_format(held->until_ms - held->until_ms % 1000, date);
        (void)msy_fail(&effect->error, MESHSYNC_E_CLOCK,
                       "changes of device %02x%02x%02x%02x are held until %s: its clock was ahead",
                       device[0], device[1], device[2], device[3], date);
    }
}

/* Emits a HELD effect. Consecutive changes of one actor share a single effect. */
static meshsync_status held_report(struct msy_replica *replica, const struct msy_held *held,
                                   const struct msy_tip *tip, bool is_new)
{
    const struct msy_replica_effects *effects = replica->effects;
    struct msy_replica_effect *effect =
        effects->count > 0 ? &effects->items[effects->count - 1] : NULL;
    if (effect == NULL || effect->type != MSY_REPLICA_HELD || effect->space != held->space ||
        !msy_actor_equal(&effect->tip.actor, &tip->actor)) {
        effect = msy_replica_effect(replica, MSY_REPLICA_HELD);
    }
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (is_new) {
        held_describe(replica, held, effect);
    }
    uint64_t now_ms = msy_replica_accept_ms(replica);
    uint64_t at_ms = held->again_ms != 0 ? held->again_ms : held->until_ms;
    effect->space = held->space;
    effect->tip = effect->tip.seq > tip->seq ? effect->tip : *tip;
    effect->lsn_last = at_ms > now_ms ? at_ms - now_ms : 0;
    return MESHSYNC_OK;
}

meshsync_status msy_held_add(struct msy_replica *replica, uint32_t space, const struct msy_tip *tip,
                             uint64_t until_ms, bool kept)
{
    struct msy_held *held = held_find(replica, space, &tip->actor);
    const bool is_new = held == NULL;
    if (held == NULL) {
        /* If the list is full, evict the oldest entry. That actor's changes may then be requested
         * again. */
        if (replica->held_count == MSY_HELD_MAX) {
            memmove(replica->held, replica->held + 1, (MSY_HELD_MAX - 1) * sizeof *held);
            replica->held_count -= 1;
        }
        held = &replica->held[replica->held_count];
        replica->held_count += 1;
        *held = (struct msy_held){.space = space, .actor = tip->actor, .seq = tip->seq};
    }
    held->seq = tip->seq < held->seq ? tip->seq : held->seq;
    held->until_ms = until_ms > held->until_ms ? until_ms : held->until_ms;
    if (!kept && (held->again_ms == 0 || until_ms < held->again_ms)) {
        held->again_ms = until_ms;
    }
    return held_report(replica, held, tip, is_new);
}

void msy_held_clear(struct msy_replica *replica, uint32_t space)
{
    for (uint32_t i = 0; i < replica->held_count; i++) {
        replica->held[i].until_ms = replica->held[i].space == space ? 0 : replica->held[i].until_ms;
    }
    msy_held_expire(replica, 0);
}

void msy_held_expire(struct msy_replica *replica, uint64_t now_ms)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < replica->held_count; i++) {
        const struct msy_held *held = &replica->held[i];
        if (held->until_ms > now_ms && (held->again_ms == 0 || held->again_ms > now_ms)) {
            replica->held[kept] = *held;
            kept += 1;
        }
    }
    replica->held_count = kept;
}
