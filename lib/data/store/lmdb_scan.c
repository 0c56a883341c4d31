/* SPDX-License-Identifier: Apache-2.0 */
/* Fast path for forward scans: steps through the entries of a leaf page directly, and meanwhile
 * prefetches the next leaf page. */
#include "store/lmdb_page_check.h"
#include "store/lmdb_store.h"

enum { STEP_LINE_BYTES = 64 };
/* A scan that has passed this many leaf pages will probably go on. */
enum { STEP_LONG_LEAVES = 16 };

/* Returns the leaf page that is `distance` after the current one, if both have the same parent, and
 * otherwise NULL. */
static const uint8_t *step_sibling(const struct msy_lmdb_position *way, uint32_t distance)
{
    const struct msy_lmdb_store *store = way->txn->store;
    const uint8_t *parent = way->pages[way->depth - 2];
    const uint32_t index = way->indexes[way->depth - 2] + distance;
    uint64_t number = 0;
    return index < msy_page_count_within(parent, store->page_bytes) &&
                   msy_page_child(parent, store->page_bytes, index, &number) &&
                   number <= way->txn->root.last_page
               ? store->map + number * store->page_bytes
               : NULL;
}

/* Requests the remaining children of the current branch page from the disk, in runs. */
static void step_read_ahead(const struct msy_lmdb_position *way)
{
    meshsync_bytes run = {step_sibling(way, 1), 0};
    for (uint32_t distance = 2; run.data != NULL; distance++) {
        const uint8_t *page = step_sibling(way, distance);
        run.len += (size_t)way->txn->store->page_bytes;
        if (page != run.data + run.len) {
            msy_store_read_ahead(run);
            run = (meshsync_bytes){page, 0};
        }
    }
}

/* Plans the prefetching when a scan enters a leaf page. The processor cannot predict a scan,
 * because neither the pages nor their entries lie in key order. It also fetches only a few lines at
 * once, so the next page is spread over the steps through this one. */
static void step_plan(struct msy_lmdb_iter *iter)
{
    const struct msy_lmdb_position *way = &iter->way;
    const uint32_t page_bytes = (uint32_t)way->txn->store->page_bytes;
    const uint32_t count = msy_page_count(way->pages[way->depth - 1]);
    const uint64_t leaves = ++iter->leaves_count;
    if (leaves == STEP_LONG_LEAVES / 2) {
        (void)msy_store_reads_disk(&iter->disk_reads);
    } else if ((leaves == STEP_LONG_LEAVES ||
                (leaves > STEP_LONG_LEAVES && way->indexes[way->depth - 2] == 0)) &&
               msy_store_reads_disk(&iter->disk_reads)) {
        step_read_ahead(way);
    }
    __builtin_prefetch(step_sibling(way, 2)); /* Starts the translation of its address. */
    iter->ahead = step_sibling(way, 1);
    if (iter->ahead != NULL && count > 1) {
        iter->ahead_bytes = page_bytes;
        iter->step_bytes = (page_bytes / (count - 1) / STEP_LINE_BYTES + 1) * STEP_LINE_BYTES;
    }
}

static __attribute__((noinline)) meshsync_status
step_slowly(struct msy_lmdb_iter *iter, enum msy_store_move move, meshsync_bytes key,
            meshsync_bytes *found_key, meshsync_bytes *value)
{
    const struct msy_lmdb_position *way = &iter->way;
    const meshsync_status status = msy_lmdb_move_slowly(&iter->head, move, key, found_key, value);
    iter->ahead_bytes = 0;
    iter->leaves_count = move == MSY_MOVE_NEXT ? iter->leaves_count : 0;
    iter->steps = status == MESHSYNC_OK && way->txn != NULL &&
                  !msy_lmdb_is_row(way->txn->store, iter->head.table);
    if (iter->steps && move == MSY_MOVE_NEXT && way->depth > 1 &&
        way->indexes[way->depth - 1] == 0) {
        step_plan(iter);
    }
    return status;
}

meshsync_status msy_lmdb_move(struct msy_store_iter *base, enum msy_store_move move,
                              meshsync_bytes key, meshsync_bytes *found_key, meshsync_bytes *value)
{
    struct msy_lmdb_iter *iter = (struct msy_lmdb_iter *)base;
    struct msy_lmdb_position *way = &iter->way;
    const uint32_t level = way->depth - 1;
    if (move != MSY_MOVE_NEXT || !iter->steps ||
        !msy_page_entry(way->pages[level], way->txn->store->page_bytes, way->indexes[level] + 1,
                        found_key, value)) {
        return step_slowly(iter, move, key, found_key, value);
    }
    way->indexes[level] += 1;
    /* LMDB fills a page from its end. */
    const size_t rest =
        iter->ahead_bytes > iter->step_bytes ? iter->ahead_bytes - iter->step_bytes : 0;
    for (size_t at = iter->ahead_bytes; at > rest; at -= STEP_LINE_BYTES) {
        __builtin_prefetch(iter->ahead + at - STEP_LINE_BYTES);
    }
    iter->ahead_bytes = (uint32_t)rest;
    return MESHSYNC_OK;
}
