/* SPDX-License-Identifier: Apache-2.0 */
/* Signs, adopts and holds signed snapshots. */
#include "replica/snapshot_seal.h"

#include "replica/common.h"
#include "replica/compact_checkpoint.h"

meshsync_status msy_seal_offer(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_RECEIVED);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->id = event->id;
    effect->space = space->number;
    effect->offer = MSY_OFFER_SKIPPED;
    return MESHSYNC_OK;
}

meshsync_status msy_seal_work(struct msy_replica *replica, const struct msy_replica_event *event,
                              bool *more)
{
    (void)replica;
    (void)event;
    *more = false;
    return MESHSYNC_OK;
}

meshsync_status msy_seal_for_compaction(struct msy_replica *replica, struct msy_space_state *space,
                                        const struct msy_replica_event *event, uint64_t *end,
                                        bool *more)
{
    *more = false;
    return msy_checkpoint_limit(replica, space, event->ask_bytes, end);
}

meshsync_status msy_seal_hold(struct msy_replica *replica, struct msy_space_state *space,
                              uint32_t slot)
{
    (void)replica;
    (void)space;
    (void)slot;
    return MESHSYNC_E_UNSUPPORTED;
}

meshsync_status msy_seal_signer_valid(struct msy_replica *replica, struct msy_space_state *space,
                                      const struct msy_cert *cert, bool *valid)
{
    (void)replica;
    (void)space;
    (void)cert;
    *valid = false;
    return MESHSYNC_E_UNSUPPORTED;
}
