/* SPDX-License-Identifier: Apache-2.0 */
/* Records the events of a batch that require permissions to be evaluated again. */
#include "replica/access_track.h"

#include "base/dynamic_array.h"
#include "replica/common.h"

static bool track_has_control(const struct msy_change *change)
{
    for (uint32_t i = 0; i < change->collections_count; i++) {
        if (change->collections[i].len == 0) {
            return true;
        }
    }
    return false;
}

/* Returns true if these permissions allow every write and delete of ordinary data. */
static bool track_allows_all_data(struct msy_rules_answer answer)
{
    const uint32_t edits = MSY_ACTION_WRITE | MSY_ACTION_DELETE;
    return answer.member && (answer.actions & edits) == edits;
}

struct msy_perms *msy_track_latest_perms(const struct msy_space_state *space)
{
    return space->perms_next != NULL ? space->perms_next : space->perms;
}

void msy_track_control(struct msy_space_state *space, meshsync_bytes path, uint64_t lsn)
{
    if (space->row.version < 2) {
        return;
    }
    if (msy_control_is(path, "genesis")) {
        space->perms_stale = true;
        space->recent.count = 0;
    } else if (msy_control_is(path, "access") || msy_control_is(path, "invite") ||
               msy_control_is(path, "member")) {
        space->perms_stale = true;
        msy_access_recent_add(&space->recent, lsn);
    }
}

meshsync_status msy_track_upgrade(struct msy_replica *replica, struct msy_space_state *space,
                                  uint32_t version)
{
    space->row.version = version;
    space->perms_stale = true;
    space->recent.count = 0;
    replica->upgraded = true;
    msy_replica_space_changed(replica, space);
    return msy_replica_put_row(replica, space);
}

void msy_track_fork(struct msy_space_state *space)
{
    space->recent.count = 0;
    space->perms_forked = space->row.version >= 2;
    space->perms_stale = space->perms_stale || space->perms_forked;
}

/* Returns true if all data changes of `device` are authorized. The result is cached in the device's
 * entry of replica->access. msy_replica_is_member() must already have filled that entry. */
static bool track_is_unrestricted(struct msy_replica *replica, const struct msy_space_state *space,
                                  const uint8_t device[32])
{
    uint64_t at = msy_get_be64(device) ^ space->number;
    struct msy_access_slot *slot = &replica->access[at & (MSY_DEVICE_CACHE_SLOTS - 1)];
    if (space->perms == NULL || slot->space != space->number || slot->controls == 0 ||
        memcmp(slot->device, device, sizeof slot->device) != 0) {
        return space->perms != NULL && msy_perms_steady(space->perms, device) &&
               track_allows_all_data(msy_perms_now(space->perms, device));
    }
    if (slot->perms_generation != space->perms_generation) {
        slot->perms_generation = space->perms_generation;
        slot->unrestricted = msy_perms_steady(space->perms, device) &&
                             track_allows_all_data(msy_perms_now(space->perms, device));
    }
    return slot->unrestricted;
}

meshsync_status msy_track_change(struct msy_replica *replica, struct msy_space_state *space,
                                 const uint8_t device[32], uint64_t lsn)
{
    if (space->row.version < 2 ||
        (!track_has_control(&replica->change) && track_is_unrestricted(replica, space, device))) {
        return MESHSYNC_OK; /* The change is authorized. It is evaluated again if the device's
                               permissions change. */
    }
    if (!msy_array_grow(replica->alloc, &space->unevaluated, &space->unevaluated_cap,
                        space->unevaluated_count + 1, sizeof *space->unevaluated)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    space->unevaluated[space->unevaluated_count] = lsn;
    space->unevaluated_count += 1;
    return MESHSYNC_OK;
}
