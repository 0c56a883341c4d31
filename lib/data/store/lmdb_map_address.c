/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the address of LMDB's memory map, which LMDB does not expose, from the address of the main
 * tree's first key. */
#include <unistd.h>

#include "fs/fs.h"
#include "store/lmdb_store.h"

enum { ADDRESS_TRIES = 16 }; /* An attempt fails if two commits intervene. */

static bool address_read(const struct msy_lmdb_store *store, uint64_t page, size_t offset,
                         void *out, size_t len)
{
    size_t got = 0;
    return msy_fs_read_at(store->data_fd, out, len, page * store->page_bytes + offset, &got) == 0 &&
           got == len;
}

/* Reads from the file where that key lies in its page. Returns 0 on failure. */
static size_t address_read_key_offset(const struct msy_lmdb_store *store, uint64_t commit)
{
    uint8_t head[MSY_PAGE_ROOT_BYTES];
    struct msy_page_root root;
    if (!address_read(store, commit & 1, 0, head, sizeof head) ||
        msy_page_root_read(head, commit & 1, &root) != NULL) {
        return 0;
    }
    uint64_t page = root.tables.root;
    for (int i = 0; i < MSY_PAGE_DEPTH_MAX && address_read(store, page, 0, head, sizeof head);
         i++) {
        const size_t offset = msy_page_key_at(head, 0);
        uint16_t child[3];
        if (msy_page_is(head, page, true)) {
            return offset < store->page_bytes ? offset : 0;
        }
        if (!address_read(store, page, offset - MSY_PAGE_NODE_BYTES, child, sizeof child)) {
            break;
        }
        page = child[0] | (uint64_t)child[1] << 16 | (uint64_t)child[2] << 32;
    }
    return 0;
}

static const uint8_t *address_from_key(const struct msy_lmdb_store *store, uint64_t commit,
                                       const uint8_t *key)
{
    /* The map is aligned only to this system's pages, and a store may come with larger ones. */
    const size_t offset = store->page_bytes <= (uint64_t)sysconf(_SC_PAGESIZE)
                              ? (uintptr_t)key % store->page_bytes
                              : address_read_key_offset(store, commit);
    const uint8_t *page = key - offset;
    const uint64_t number = offset > 0 ? msy_page_u64(page) : 0;
    const bool is_leaf = number >= 2 && msy_page_is(page, number, true);
    MDB_envinfo info;
    msy_lmdb_fence();
    /* The commit after the next may have overwritten what was read. */
    return is_leaf && mdb_env_info(store->env, &info) == MDB_SUCCESS &&
                   info.me_last_txnid <= commit + 1
               ? page - number * store->page_bytes
               : NULL;
}

void msy_tree_map(struct msy_lmdb_store *store)
{
    store->map = NULL;
    for (unsigned i = 0; i < ADDRESS_TRIES && store->map == NULL; i++) {
        MDB_txn *txn = NULL;
        MDB_cursor *cursor = NULL;
        MDB_val key, value;
        if (mdb_txn_begin(store->env, NULL, MDB_RDONLY, &txn) != MDB_SUCCESS) {
            continue;
        }
        if (msy_lmdb_cursor_open(txn, MSY_LMDB_MAIN, &cursor) == MDB_SUCCESS) {
            if (msy_lmdb_cursor_get(cursor, &key, &value, MDB_FIRST) == MDB_SUCCESS) {
                store->map = address_from_key(store, mdb_txn_id(txn), key.mv_data);
            }
            mdb_cursor_close(cursor);
        }
        mdb_txn_abort(txn);
    }
}
