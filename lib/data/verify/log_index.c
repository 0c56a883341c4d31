/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and searches an in-memory index of the log's LSNs by space. */
#include "verify/log_index.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "log/log.h"

static meshsync_status log_index_add(struct msy_log_index *log_index, struct msy_alloc *alloc,
                                     uint32_t space, uint64_t lsn)
{
    if (!msy_array_grow(alloc, &log_index->steps, &log_index->cap, log_index->count + 1,
                        sizeof *log_index->steps)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    log_index->steps[log_index->count] = (struct msy_log_index_entry){.lsn = lsn, .space = space};
    log_index->count += 1;
    return MESHSYNC_OK;
}

static int log_index_compare(const void *a, const void *b)
{
    const struct msy_log_index_entry *left = (const struct msy_log_index_entry *)a;
    const struct msy_log_index_entry *right = (const struct msy_log_index_entry *)b;
    if (left->space != right->space) {
        return left->space < right->space ? -1 : 1;
    }
    return left->lsn < right->lsn ? -1 : left->lsn > right->lsn;
}

meshsync_status msy_log_index_read(struct msy_log_index *log_index, struct msy_alloc *alloc,
                                   struct msy_store_txn *txn)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t lsn = 1; status == MESHSYNC_OK; lsn++) {
        msy_store_release(txn, mark);
        struct msy_record record;
        status = msy_history_record_from(txn, &lsn, &record);
        if (status == MESHSYNC_OK) {
            status = log_index_add(log_index, alloc, record.space, lsn);
        }
    }
    log_index->known = status == MESHSYNC_E_END;
    if (log_index->known && log_index->count > 1) {
        qsort(log_index->steps, log_index->count, sizeof *log_index->steps, log_index_compare);
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

void msy_log_index_fini(struct msy_log_index *log_index, struct msy_alloc *alloc)
{
    msy_free(alloc, log_index->steps, log_index->cap * sizeof *log_index->steps);
}

uint64_t msy_log_index_from(const struct msy_log_index *log_index, uint32_t space, uint64_t lsn)
{
    const struct msy_log_index_entry sought = {.lsn = lsn, .space = space};
    uint32_t at = 0;
    if (log_index == NULL || !log_index->known) {
        return lsn;
    }
    (void)msy_array_find(log_index->steps, log_index->count, sizeof *log_index->steps, &sought,
                         log_index_compare, &at);
    return at < log_index->count && log_index->steps[at].space == space ? log_index->steps[at].lsn
                                                                        : UINT64_MAX;
}
