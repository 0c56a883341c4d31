/* SPDX-License-Identifier: Apache-2.0 */
/* Installs signed snapshots. For now, every image is postponed. */
#include "replica/install.h"

#include "replica/common.h"

meshsync_status msy_install_stage(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_RECEIVED);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->id = event->id;
    effect->space = space->number;
    effect->staged = MSY_STAGED_LATER;
    effect->lsn_last = 1000;
    return MESHSYNC_OK;
}

meshsync_status msy_install_work(struct msy_replica *replica, const struct msy_replica_event *event,
                                 bool *more)
{
    (void)replica;
    (void)event;
    *more = false;
    return MESHSYNC_OK;
}

meshsync_status msy_install_open(struct msy_replica *replica)
{
    (void)replica;
    return MESHSYNC_OK;
}

void msy_install_close(struct msy_replica *replica)
{
    (void)replica;
}

meshsync_status msy_install_tick(struct msy_replica *replica)
{
    (void)replica;
    return MESHSYNC_OK;
}

meshsync_status msy_install_leave(struct msy_replica *replica, struct msy_space_state *space,
                                  bool erase)
{
    (void)replica;
    (void)space;
    (void)erase;
    return MESHSYNC_OK;
}
