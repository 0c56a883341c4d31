/* SPDX-License-Identifier: Apache-2.0 */
/* Fast path for forward scans: steps through the entries of a leaf page directly, and prefetches
 * the next entry and page. */
#include <string.h>

#include "store/lmdb_page_check.h"
#include "store/lmdb_store.h"

/* Size of a cache line, and the number of bytes of the next entry to prefetch. */
enum { STEP_LINE_BYTES = 64, STEP_PREFETCH_BYTES = 256 };

/* Finds the next entry of a scan and prefetches it while the caller uses the current one. Otherwise
 * a scan of a large store would wait for memory at each entry. */
static void step_prefetch(struct msy_lmdb_iter *iter, size_t page_bytes)
{
    if (!msy_page_entry(iter->page, page_bytes, iter->index + 1, &iter->next_key,
                        &iter->next_value)) {
        iter->next_key.data = NULL;
        return;
    }
    for (size_t line = 0; line < STEP_PREFETCH_BYTES; line += STEP_LINE_BYTES) {
        __builtin_prefetch(iter->next_key.data + line);
    }
}

bool msy_lmdb_step(struct msy_lmdb_iter *iter, size_t page_bytes, meshsync_bytes *key,
                   meshsync_bytes *value)
{
    if (iter->page == NULL || iter->next_key.data == NULL) {
        return false;
    }
    *key = iter->next_key;
    *value = iter->next_value;
    iter->index += 1;
    iter->ahead = true;
    step_prefetch(iter, page_bytes);
    return true;
}

int msy_lmdb_follow(struct msy_lmdb_iter *iter, size_t page_bytes, enum msy_store_move move)
{
    meshsync_bytes key;
    meshsync_bytes value;
    bool follows = iter->ahead && (move == MSY_MOVE_NEXT || move == MSY_MOVE_PREV) &&
                   msy_page_entry(iter->page, page_bytes, iter->index, &key, &value);
    iter->page = NULL;
    iter->ahead = false;
    if (!follows) {
        return MDB_SUCCESS;
    }
    uint8_t bytes[MSY_PAGE_KEY_MAX]; /* Copy the key, because LMDB's key pointer is not const. */
    if (key.len > sizeof bytes) {
        return MDB_CORRUPTED;
    }
    memcpy(bytes, key.data, key.len);
    MDB_val key_val = {key.len, bytes};
    MDB_val value_val = {0, NULL};
    return msy_lmdb_iter_get(iter, &key_val, &value_val, MDB_SET);
}

/* Prefetches the following page of the file. If the data was written in key order, that page is
 * often the next one in the scan. The page's end is prefetched too, because LMDB fills pages from
 * the end. Prefetching an unmapped address is harmless. */
static void step_prefetch_page(const uint8_t *page, size_t page_bytes)
{
    __builtin_prefetch(page + page_bytes);
    for (size_t line = STEP_LINE_BYTES; line <= STEP_PREFETCH_BYTES; line += STEP_LINE_BYTES) {
        __builtin_prefetch(page + 2 * page_bytes - line);
    }
}

void msy_lmdb_settle(struct msy_lmdb_iter *iter, size_t page_bytes, const uint8_t *key)
{
    size_t at = (uintptr_t)key & (page_bytes - 1);
    iter->index = msy_page_find(key - at, page_bytes, at);
    if (iter->index != UINT32_MAX) {
        iter->page = key - at;
        step_prefetch(iter, page_bytes);
        step_prefetch_page(iter->page, page_bytes);
    }
}
