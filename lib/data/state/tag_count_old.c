/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the changes of old releases outside a tag. Declared in state/tag_lookup.h. */
#include "state/tag_lookup.h"

/* Follows a device's epochs back to the one in which the tag ends. */
static meshsync_status tag_count_old_from(struct msy_store_txn *txn, uint32_t space,
                                          const struct msy_vector *tagged, struct msy_tip tip,
                                          uint64_t *count)
{
    const uint32_t mark = msy_store_mark(txn);
    struct msy_epoch epoch;
    meshsync_status status = msy_history_epoch(txn, space, &tip.actor, &epoch);
    for (bool more = true; more && status == MESHSYNC_OK;) {
        const struct msy_tip *end = msy_vector_get(tagged, &tip.actor);
        const uint64_t included = end != NULL ? end->seq : 0;
        struct msy_epoch before = {.ordinal = 0};
        msy_store_release(txn, mark);
        if (epoch.has_predecessor) {
            status = msy_history_epoch(txn, space, &epoch.predecessor.actor, &before);
        }
        if (epoch.ordinal != before.ordinal + MSY_EPOCH_ORDINAL_STEP && tip.seq > included) {
            *count += tip.seq - included;
        }
        more = end == NULL && epoch.has_predecessor &&
               (epoch.fork_line || before.ordinal < epoch.ordinal);
        tip = epoch.predecessor;
        epoch = before;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_tag_count_old(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, const char *name, uint64_t *count)
{
    struct msy_vector tagged;
    struct msy_vector now;
    struct msy_tag tag;
    struct msy_tip tip;
    msy_vector_init(&tagged, alloc);
    msy_vector_init(&now, alloc);
    meshsync_status status = msy_tag_resolve(txn, space, name, &tag, NULL);
    while (status == MESHSYNC_OK && msy_decision_next_tip(&tag.tips, &tip)) {
        status = msy_vector_raise(&tagged, &tip);
    }
    status = status == MESHSYNC_OK ? msy_history_vector(txn, space, &now) : status;
    for (uint32_t i = 0; i < now.count && status == MESHSYNC_OK; i++) {
        status = tag_count_old_from(txn, space, &tagged, now.tips[i], count);
    }
    msy_vector_fini(&now);
    msy_vector_fini(&tagged);
    return status;
}
