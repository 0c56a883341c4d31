/* SPDX-License-Identifier: Apache-2.0 */
/* LMDB keeps the buffers of the pages that it has written, and reuses them without clearing them.
 * A later commit would write their old bytes to the file again, in the slack of other pages. LMDB
 * has no function that frees these buffers, except closing the environment. */
#include "store/lmdb_store.h"

struct buffers_page {
    struct buffers_page *next;
};

/* The start of MDB_env in LMDB 0.9. */
struct buffers_env {
    int fds[3];
    uint32_t flags, page_bytes, os_page_bytes, readers[2], tables[2];
    pid_t pid;
    void *path, *map, *reader_table, *metas[2], *scratch;
    MDB_txn *txn, *txn0;
    size_t map_bytes;
    off_t file_bytes;
    size_t pages_max;
    void *table_arrays[3];
    pthread_key_t key;
    size_t oldest;
    void *reclaimed;
    size_t reclaimed_last;
    struct buffers_page *spare;
    void *freed, *dirty;
    int freed_per_page;
};

/* Confirms the layout without following a pointer, by values that LMDB's functions report and by
 * those that a new write transaction must have. They lie before, beside and after `spare`. */
static bool buffers_is_known(const struct msy_lmdb_store *store, const struct buffers_env *env)
{
    const size_t body_bytes = (size_t)store->page_bytes - MSY_PAGE_HEAD_BYTES;
    return env->page_bytes == (uint32_t)store->page_bytes && env->txn == store->writer.txn &&
           env->pages_max == env->map_bytes / store->page_bytes &&
           env->oldest < mdb_txn_id(store->writer.txn) && env->reclaimed == NULL &&
           env->reclaimed_last == 0 && env->freed != NULL && env->dirty != NULL &&
           env->freed_per_page == (int)(body_bytes / sizeof(size_t)) - 1;
}

bool msy_lmdb_wipe_buffers(struct msy_lmdb_store *store)
{
    const struct buffers_env *env = (const struct buffers_env *)store->env;
    const size_t body_bytes = (size_t)store->page_bytes - MSY_PAGE_HEAD_BYTES;
    if (!buffers_is_known(store, env)) {
        return false;
    }
    for (struct buffers_page *page = env->spare; page != NULL; page = page->next) {
        memset((uint8_t *)page + MSY_PAGE_HEAD_BYTES, 0, body_bytes);
    }
    return true;
}
