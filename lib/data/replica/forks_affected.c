/* SPDX-License-Identifier: Apache-2.0 */
/* Records which changes are affected by a newly detected fork. The paths that those changes wrote
 * are rebuilt at the end of the batch. */
#include "replica/forks_affected.h"

#include "log/log.h"
#include "replica/common.h"

/* Looks up the actor's first known fork. Sets *before if the fork's sequence number is at most
 * `seq`. If the fork comes later than `seq`, sets *until to the fork's sequence number. Otherwise
 * *until is UINT64_MAX. */
static meshsync_status affected_first_fork(struct msy_store_txn *txn, uint32_t space,
                                           const struct msy_actor *actor, uint64_t seq,
                                           uint64_t *until, bool *before)
{
    uint8_t key[MSY_POINT_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    row.prefix = msy_key_point(key, space, actor, 0);
    row.prefix.len -= sizeof seq;
    *until = UINT64_MAX;
    *before = false;
    while (msy_store_each(&row)) {
        if (row.key.len != sizeof key) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
            continue;
        }
        const uint64_t at = msy_get_be64(row.key.data + sizeof key - sizeof seq);
        *before = at <= seq;
        *until = at > seq ? at : *until;
        row.status = MESHSYNC_E_END; /* Only the first fork matters, because all later changes are
                                        already on a branch. */
    }
    return row.status;
}

meshsync_status msy_forks_note_affected(struct msy_replica *replica, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq)
{
    uint64_t until = UINT64_MAX;
    bool before = false;
    meshsync_status status = affected_first_fork(replica->txn, space, actor, seq, &until, &before);
    if (status != MESHSYNC_OK || before) {
        return status;
    }
    /* If there are too many forks, or the store is compacted, schedule a repair of the whole space.
     * Rebuilding a single path needs the path's complete history. */
    if (replica->forked_count == MSY_FORKED_MAX || msy_store_has_compacted(replica->txn)) {
        msy_store_flag_space(replica->store, space);
        return MESHSYNC_OK;
    }
    replica->forked[replica->forked_count] =
        (struct msy_forked){.space = space, .actor = *actor, .from = seq, .until = until};
    replica->forked_count += 1;
    return MESHSYNC_OK;
}
