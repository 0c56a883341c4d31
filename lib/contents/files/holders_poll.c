/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the worker's turn for a folder's survey of peers. */
#include "files/holders_poll.h"

#include "files/holders.h"
#include "files/pack_hooks.h"
#include "files/relayed.h"
#include "files/spaces.h"
#include "files/worker.h"

void msy_holders_poll(meshsync_space *space, uint32_t asker, struct msy_holders_poll *poll)
{
    struct msy_files_space *own = NULL;
    memset(poll->is_kept, 0, sizeof poll->is_kept);
    if (msy_files_acquire(space, true, &own, NULL) == MESHSYNC_OK) {
        msy_files_take_turn(own->files);
        if (own->is_attached) {
            msy_holders_renew(own, (uint64_t)asker + 1, poll);
        }
        msy_files_end_turn(own->files);
        msy_files_release(own);
    }
}

meshsync_status msy_holders_locate(meshsync_space *space, struct msy_holders_poll *poll,
                                   bool *has_relay)
{
    struct msy_files_space *own = NULL;
    meshsync_status status = msy_files_acquire(space, true, &own, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_files_take_turn(own->files);
    status = own->is_attached ? msy_holders_find_any(own, poll) : MESHSYNC_E_CANCELLED;
    *has_relay = (own->relayed.is_on && msy_network_started(space->node->network)) ||
                 msy_pack_hooks.has_storage(space);
    for (uint32_t i = 0; i < poll->count && status == MESHSYNC_OK; i++) {
        const struct msy_transfer_fetch fetch = {
            .root = poll->roots[i], .first = poll->roots[i].size - 1, .count = 1};
        if (!poll->is_kept[i]) {
            msy_relayed_ask(own, &fetch);
        }
    }
    msy_files_end_turn(own->files);
    msy_files_release(own);
    return status;
}
