/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the worker's turn for a folder's survey of peers. */
#include "files/holders_poll.h"

#include "files/holders.h"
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
