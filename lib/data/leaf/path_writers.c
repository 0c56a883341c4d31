/* SPDX-License-Identifier: Apache-2.0 */
/* Searches an in-memory index of the writes that precede the compaction watermark. */
#include "leaf/path_writers.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "leaf/path_writers_build.h"

void msy_writers_init(struct msy_writers *writers, struct msy_alloc *alloc)
{
    *writers = (struct msy_writers){.alloc = alloc, .ops_max = MSY_WRITERS_OPS_MAX};
}

void msy_writers_fini(struct msy_writers *writers)
{
    msy_free(writers->alloc, writers->ops, writers->ops_cap * sizeof *writers->ops);
    writers->ops = NULL;
    writers->ops_cap = 0;
    writers->ops_count = 0;
    writers->horizon = 0;
}

static int writers_order(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

meshsync_status msy_writers_before(struct msy_writers *writers, const struct msy_writers_query *of,
                                   uint64_t lsn, uint64_t *before)
{
    const uint32_t hash = msy_writers_hash(of->collection, of->path);
    uint32_t at = 0;
    *before = 0;
    if (writers->horizon == 0 || !msy_writers_in_partition(writers, hash) ||
        (of->dead_too && !writers->dead_too)) {
        struct msy_watermark watermark;
        meshsync_status status = msy_watermark_read(of->txn, of->space, &watermark);
        if (status != MESHSYNC_OK || watermark.past == 0) {
            return status;
        }
        writers->parts = writers->horizon == 0 ? 1 : writers->parts;
        writers->part = hash & (writers->parts - 1);
        writers->ops_count = 0;
        writers->dead_too = of->dead_too;
        writers->horizon = 0;
        struct msy_writers_build whole = {.left = UINT64_MAX, .lsn = 1};
        status = writers->ops_max == 0
                     ? MESHSYNC_E_BUSY
                     : msy_writers_read(writers, of, watermark.past, hash, &whole);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (writers->ops_count > 1) {
            qsort(writers->ops, writers->ops_count, sizeof *writers->ops, writers_order);
        }
        writers->horizon = watermark.past;
    }
    const uint64_t sought = (uint64_t)hash << MSY_WRITERS_LSN_BITS | (lsn & MSY_WRITERS_LSN_MASK);
    (void)msy_array_find(writers->ops, writers->ops_count, sizeof *writers->ops, &sought,
                         writers_order, &at);
    if (at > 0 && writers->ops[at - 1] >> MSY_WRITERS_LSN_BITS == hash) {
        *before = writers->ops[at - 1] & MSY_WRITERS_LSN_MASK;
    }
    return MESHSYNC_OK;
}
