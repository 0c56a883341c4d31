/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which earlier writes a stamp implies. Declared in table/merged_row.h. */
#include "table/merged_row.h"

enum { MERGED_DEVICE_UNKNOWN = 1 };

static meshsync_status merged_find_device(const struct msy_view *view, struct msy_stamp *stamp)
{
    struct msy_epoch epoch;
    if (stamp->device != 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_history_epoch(view->txn, view->space, &stamp->actor, &epoch);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        stamp->device =
            status == MESHSYNC_OK ? msy_get_be32(epoch.device) | 2 : MERGED_DEVICE_UNKNOWN;
        return MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_stamp_implies(const struct msy_view *view, struct msy_stamp *later,
                                  struct msy_stamp *earlier, bool *implies)
{
    const bool same = msy_actor_equal(&later->actor, &earlier->actor);
    *implies = same && earlier->seq != 0 && later->seq >= earlier->seq;
    if (same || later->seq == 0 || earlier->seq == 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = merged_find_device(view, later);
    status = status == MESHSYNC_OK ? merged_find_device(view, earlier) : status;
    if (status != MESHSYNC_OK || later->device != earlier->device ||
        later->device == MERGED_DEVICE_UNKNOWN) {
        return status;
    }
    /* The vector has one tip, because the tip of an actor would override those of later epochs. */
    struct msy_tip tip = {.actor = later->actor, .seq = later->seq};
    const struct msy_vector vector = {.tips = &tip, .count = 1};
    return msy_history_includes(view->txn, view->space, &vector, &earlier->actor, earlier->seq,
                                implies);
}

bool msy_stamps_share(const struct msy_stamps *a, const struct msy_stamps *b, bool unset_counts)
{
    for (uint32_t i = 0, k = 0; i + 1 < a->count && k + 1 < b->count;) {
        const int order = msy_stamp_compare(&a->entries[i].stamp, &b->entries[k].stamp);
        if (order == 0 && (unset_counts || !msy_stamp_is_unset(&a->entries[i].stamp))) {
            return true;
        }
        i += order <= 0;
        k += order >= 0;
    }
    return false;
}

meshsync_status msy_stamps_prune(const struct msy_view *view, struct msy_stamps *stamps)
{
    struct msy_stamp_entry *entries = stamps->entries;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i + 1 < stamps->count && status == MESHSYNC_OK; i++) {
        /* The unset stamp stays, because it may be all that two edits of one row share. */
        const bool held = msy_stamps_owns_cell(stamps, i) || msy_stamp_is_unset(&entries[i].stamp);
        entries[i].omitted = false;
        for (uint32_t k = stamps->count - 1;
             k-- > 0 && !held && !entries[i].omitted && status == MESHSYNC_OK;) {
            if (k != i && !entries[k].omitted) {
                status = msy_stamp_implies(view, &entries[k].stamp, &entries[i].stamp,
                                           &entries[i].omitted);
            }
        }
    }
    return status;
}
