/* SPDX-License-Identifier: Apache-2.0 */
#include "verify/log_index.h"

#include <stdlib.h>

#include "base/array.h"
#include "log/log.h"

static meshsync_status trail_add(struct msy_trail *trail, struct msy_alloc *alloc, uint32_t space,
                                 uint64_t lsn)
{
    if (!msy_array_grow(alloc, &trail->steps, &trail->cap, trail->count + 1,
                        sizeof *trail->steps)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    trail->steps[trail->count] = (struct msy_trail_step){.lsn = lsn, .space = space};
    trail->count += 1;
    return MESHSYNC_OK;
}

static int trail_compare(const void *a, const void *b)
{
    const struct msy_trail_step *left = (const struct msy_trail_step *)a;
    const struct msy_trail_step *right = (const struct msy_trail_step *)b;
    if (left->space != right->space) {
        return left->space < right->space ? -1 : 1;
    }
    return left->lsn < right->lsn ? -1 : left->lsn > right->lsn;
}

meshsync_status msy_trail_read(struct msy_trail *trail, struct msy_alloc *alloc,
                               struct msy_store_txn *txn)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t lsn = 1; status == MESHSYNC_OK; lsn++) {
        struct msy_record record;
        status = msy_history_record_from(txn, &lsn, &record);
        if (status == MESHSYNC_OK) {
            status = trail_add(trail, alloc, record.space, lsn);
        }
    }
    trail->known = status == MESHSYNC_E_END;
    if (trail->known && trail->count > 1) {
        qsort(trail->steps, trail->count, sizeof *trail->steps, trail_compare);
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

void msy_trail_fini(struct msy_trail *trail, struct msy_alloc *alloc)
{
    msy_free(alloc, trail->steps, trail->cap * sizeof *trail->steps);
}

uint64_t msy_trail_from(const struct msy_trail *trail, uint32_t space, uint64_t lsn)
{
    const struct msy_trail_step sought = {.lsn = lsn, .space = space};
    uint32_t at = 0;
    if (trail == NULL || !trail->known) {
        return lsn;
    }
    (void)msy_array_find(trail->steps, trail->count, sizeof *trail->steps, &sought, trail_compare,
                         &at);
    return at < trail->count && trail->steps[at].space == space ? trail->steps[at].lsn : UINT64_MAX;
}
