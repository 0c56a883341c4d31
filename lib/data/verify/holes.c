/* SPDX-License-Identifier: Apache-2.0 */
/* Derives from epochs, floors and the index what verification cannot see in a log with holes. */
#include "verify/holes.h"

#include <stdlib.h>

#include "base/dynamic_array.h"

static int holes_order(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

static meshsync_status holes_follow(struct msy_holes *holes, struct msy_actor chain)
{
    const uint32_t mark = msy_store_mark(holes->txn);
    for (;;) {
        msy_store_release(holes->txn, mark);
        struct msy_epoch epoch;
        const meshsync_status status = msy_history_epoch(holes->txn, holes->space, &chain, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            return status;
        }
        if (!msy_array_grow(holes->alloc, &holes->continued, &holes->cap, holes->count + 1,
                            sizeof *holes->continued)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        holes->continued[holes->count++] = msy_get_be64(epoch.predecessor.hash);
        chain = epoch.predecessor.actor;
    }
}

meshsync_status msy_holes_init(struct msy_holes *holes, struct msy_alloc *alloc,
                               struct msy_store_txn *txn, uint32_t space, uint64_t *damaged)
{
    struct msy_watermark watermark;
    struct msy_vector tips;
    *holes = (struct msy_holes){.alloc = alloc, .txn = txn, .space = space};
    msy_vector_init(&tips, alloc);
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    holes->until = watermark.past;
    if (status == MESHSYNC_OK && holes->until > 0) {
        status = msy_history_vector(txn, space, &tips);
    }
    for (uint32_t i = 0; i < tips.count && status == MESHSYNC_OK; i++) {
        status = holes_follow(holes, tips.tips[i].actor);
        if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT) {
            *damaged += 1;
            status = MESHSYNC_OK;
        }
    }
    msy_vector_fini(&tips);
    if (holes->count > 1) {
        qsort(holes->continued, holes->count, sizeof *holes->continued, holes_order);
    }
    /* Later checks report a damaged watermark or vector. */
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

void msy_holes_fini(struct msy_holes *holes)
{
    msy_free(holes->alloc, holes->continued, holes->cap * sizeof *holes->continued);
}

meshsync_status msy_holes_continued(const struct msy_holes *holes, const struct msy_tip *tip,
                                    bool *continued)
{
    const uint64_t prefix = msy_get_be64(tip->hash);
    struct msy_actor path;
    uint64_t lsn = 0;
    uint32_t at = 0;
    *continued = msy_array_find(holes->continued, holes->count, sizeof *holes->continued, &prefix,
                                holes_order, &at);
    if (*continued) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_history_path(holes->txn, holes->space, tip, &path);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_indexed(holes->txn, holes->space, &path, tip->seq + 1, NULL, &lsn);
    *continued = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_history_below_floor(holes->txn, holes->space, &path, tip->seq + 1, continued)
               : status;
}

meshsync_status msy_holes_check_index(const struct msy_holes *holes, meshsync_verify_report *report)
{
    uint8_t prefix[4];
    struct msy_store_each row = {.txn = holes->txn,
                                 .table = MSY_TABLE_BY_ACTOR,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .releases = true};
    msy_put_be32(prefix, holes->space);
    while (msy_store_each(&row)) {
        struct msy_record record;
        const uint64_t lsn = row.value.len == 8 ? msy_get_be64(row.value.data) : 0;
        const meshsync_status status = msy_history_record_head(holes->txn, lsn, &record);
        if (status == MESHSYNC_E_NOT_FOUND) {
            const bool first = report->first_damaged_lsn == 0 || lsn < report->first_damaged_lsn;
            report->first_damaged_lsn = first ? lsn : report->first_damaged_lsn;
            report->damaged_changes += 1;
        } else if (status != MESHSYNC_E_STORE_CORRUPT) { /* A damaged record is already counted. */
            row.status = status;
        }
    }
    report->damaged_indexes += row.status == MESHSYNC_E_STORE_CORRUPT ? 1 : 0;
    return row.status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : row.status;
}
