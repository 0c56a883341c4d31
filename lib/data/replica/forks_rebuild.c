/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds the leaves that a fork affects. If too many changes are affected, schedules a repair of
 * the whole state instead. */
#include "replica/forks_rebuild.h"

#include "base/limits.h"
#include "log/log.h"
#include "replica/common.h"
#include "replica/rebuild_leaves.h"

/* Maximum number of changes whose paths are rebuilt after a fork. If more changes are affected, the
 * whole state is checked against the log instead. */
#define MSY_FORKED_CHANGES_MAX 4096

/* Lists the LSNs of the affected changes in ascending order. Sets *all to false if there are too
 * many to list. */
static meshsync_status rebuild_list(const struct msy_replica *replica,
                                    const struct msy_forked *forked, struct msy_exclusion *marks,
                                    uint32_t *count, bool *all)
{
    static const uint8_t zero[8];
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    const size_t prefix_len = MSY_BY_ACTOR_KEY_BYTES - sizeof forked->from - sizeof zero;
    const meshsync_bytes from =
        msy_key_by_actor(key, forked->space, &forked->actor, forked->from, zero);
    struct msy_store_each row = {.txn = replica->txn,
                                 .table = MSY_TABLE_BY_ACTOR,
                                 .prefix = msy_bytes(key, prefix_len),
                                 .from = from};
    *count = 0;
    *all = true;
    while (msy_store_each(&row)) {
        if (row.key.len != sizeof key || row.value.len != 8) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
        } else if (msy_get_be64(row.key.data + prefix_len) >= forked->until) {
            row.status = MESHSYNC_E_END;
        } else if (*count == MSY_FORKED_CHANGES_MAX) {
            *all = false;
            row.status = MESHSYNC_E_END;
        } else {
            marks[*count].lsn = msy_get_be64(row.value.data);
            *count += 1;
        }
    }
    return row.status;
}

static meshsync_status rebuild_one(struct msy_replica *replica, const struct msy_forked *forked,
                                   struct msy_exclusion *marks)
{
    struct msy_space_state *space = msy_replica_space(replica, forked->space);
    uint32_t count = 0;
    bool all = false;
    if (space == NULL || space->erased) {
        return MESHSYNC_OK;
    }
    meshsync_status status = rebuild_list(replica, forked, marks, &count, &all);
    if (status == MESHSYNC_OK && !all) {
        msy_store_flag_space(replica->store, forked->space);
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? msy_exclude_rebuild(replica, space, marks, count) : status;
}

meshsync_status msy_forks_rebuild(struct msy_replica *replica)
{
    const size_t bytes = MSY_FORKED_CHANGES_MAX * sizeof(struct msy_exclusion);
    meshsync_status status = MESHSYNC_OK;
    if (replica->forked_count == 0) {
        return MESHSYNC_OK;
    }
    struct msy_exclusion *marks = (struct msy_exclusion *)msy_new(replica->alloc, bytes);
    if (marks == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < replica->forked_count && status == MESHSYNC_OK; i++) {
        status = rebuild_one(replica, &replica->forked[i], marks);
    }
    replica->forked_count = 0;
    msy_free(replica->alloc, marks, bytes);
    return status;
}
