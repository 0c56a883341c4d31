/* SPDX-License-Identifier: Apache-2.0 */
/* Refills B-tree pages that deletes have left sparse. LMDB merges pages only below a quarter full,
 * so runs of rows are deleted and inserted again. No key or value changes. */
#include <string.h>

#include "base/buf.h"
#include "store/encrypted.h"
#include "store/lmdb_size_limit.h"

enum {
    /* A run ends at either limit. Rewriting it takes about 2 ms. */
    REPACK_RUN_ROWS = 768,
    REPACK_RUN_PAGES = 96,
    REPACK_RUN_PAGES_MIN = 6, /* Shorter runs gain nothing. */
    REPACK_FILL_PERCENT = 65, /* Random inserts alone leave pages about 69% full. */
    /* A pass reads the whole store, so it waits for one delete per this many bytes. */
    REPACK_DELETE_BYTES = 1024,
    REPACK_DELETES_MIN = 512,
    REPACK_FREE_BYTES_MIN = 16 << 20, /* Rewriting needs new pages before it frees the old ones. */
    REPACK_ROW_HEAD_BYTES = 14,       /* LMDB's node header and offset, and the checksum. */
    REPACK_PAGE_HEAD_BYTES = 16
};

static const enum msy_table repack_tables[] = {MSY_TABLE_NAMES, MSY_TABLE_LOG, MSY_TABLE_BY_ACTOR,
                                               MSY_TABLE_STATE};

struct repack_run {
    struct msy_store_txn *txn;
    enum msy_table table;
    size_t page_bytes;
    uintptr_t map; /* Its address need not be a multiple of page_bytes. */
    uint8_t from[MSY_STORE_KEY_BYTES_MAX];
    size_t from_len;
    uint32_t rows;
    struct msy_buf copy; /* Keys and values, each after its be32 length. */
};

/* Returns how many rows of this size fit in a page. Below 2, the value has pages of its own. */
static size_t repack_rows_per_page(const struct repack_run *run, size_t bytes)
{
    return (run->page_bytes - REPACK_PAGE_HEAD_BYTES) / (bytes + REPACK_ROW_HEAD_BYTES);
}

/* Identifies the page of the current row. */
static uintptr_t repack_page(const struct repack_run *run, const struct msy_store_each *row)
{
    return msy_store_decrypts(row->txn)
               ? ((const struct msy_encrypted_iter *)row->iter)->path.pages[0]->id.number
               : ((uintptr_t)row->key.data - run->map) / run->page_bytes;
}

/* Reads the next run from the B-tree, and moves the pass beyond it. Returns true if it is sparse.
 * A damaged table is left as it is. */
static bool repack_next_run(struct repack_run *run, struct msy_store_repack *pass)
{
    struct msy_store_each row = {.txn = msy_store_on_disk(run->txn),
                                 .table = repack_tables[pass->tables_left - 1],
                                 .from = msy_bytes(run->from, pass->key_len)};
    uintptr_t page = 0;
    size_t pages = 0;
    size_t outside = 0; /* Pages of large values that were read. */
    size_t bytes = 0;
    memcpy(run->from, pass->key, pass->key_len);
    run->from_len = pass->key_len;
    run->table = row.table;
    run->rows = 0;
    pass->key_len = 0;
    while (msy_store_each(&row)) {
        if (row.key.len > sizeof pass->key || msy_bytes_compare(row.key, row.from) < (pages > 0)) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
        } else if (run->rows == REPACK_RUN_ROWS || pages + outside >= REPACK_RUN_PAGES) {
            memcpy(pass->key, row.key.data, row.key.len);
            pass->key_len = row.key.len;
            row.status = MESHSYNC_E_END;
        } else {
            const size_t fit = repack_rows_per_page(run, row.key.len + row.value.len);
            pages += page != repack_page(run, &row) ? 1 : 0;
            page = repack_page(run, &row);
            bytes += fit >= 2 ? run->page_bytes / fit : row.key.len + REPACK_ROW_HEAD_BYTES;
            /* A cursor verifies the whole value in NAMES or an encrypted store, and otherwise its
             * first page. */
            outside += fit >= 2 ? 0
                                : 1 + (row.table == MSY_TABLE_NAMES || msy_store_decrypts(row.txn)
                                           ? row.value.len / run->page_bytes
                                           : 0);
            run->rows += 1;
        }
    }
    pass->tables_left -= pass->key_len == 0 ? 1 : 0;
    return row.status == MESHSYNC_OK && pages >= REPACK_RUN_PAGES_MIN &&
           bytes * 100 < pages * run->page_bytes * REPACK_FILL_PERCENT;
}

/* Copies the run's current rows, which may be newer than those in the B-tree. */
static meshsync_status repack_copy(struct repack_run *run)
{
    struct msy_store_each row = {
        .txn = run->txn, .table = run->table, .from = msy_bytes(run->from, run->from_len)};
    for (uint32_t count = 1; msy_store_each(&row); count++) {
        meshsync_bytes value;
        if (repack_rows_per_page(run, row.key.len + row.value.len) >= 2) {
            (void)msy_buf_append_be32(&run->copy, (uint32_t)row.key.len);
            (void)msy_buf_append(&run->copy, row.key.data, row.key.len);
            (void)msy_buf_append_be32(&run->copy, (uint32_t)row.value.len);
            (void)msy_buf_append(&run->copy, row.value.data, row.value.len);
            /* A row with a damaged key must stay in place, where lookups notice it. */
            row.status = msy_store_get(run->txn, run->table, row.key, &value);
            if (row.status == MESHSYNC_OK && value.data != row.value.data) {
                row.status = MESHSYNC_E_STORE_CORRUPT;
            }
        }
        row.status = row.status == MESHSYNC_OK && count >= run->rows ? MESHSYNC_E_END : row.status;
    }
    return row.status == MESHSYNC_OK ? run->copy.failed : row.status;
}

/* Ascending inserts leave LMDB's pages half full. Three of every seven rows are therefore inserted
 * in a later round, which fills the pages without splitting them again. */
static meshsync_status repack_rewrite(const struct repack_run *run)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t round = 0; round < 3; round++) {
        size_t at = 0;
        for (uint32_t i = 0; at < run->copy.len && status == MESHSYNC_OK; i++) {
            const uint8_t *row = run->copy.data + at;
            const meshsync_bytes key = {row + 4, msy_get_be32(row)};
            const meshsync_bytes value = {row + 8 + key.len, msy_get_be32(row + 4 + key.len)};
            at += 8 + key.len + value.len;
            if (round == 0) {
                status = msy_store_del(run->txn, run->table, key);
            } else if (round == 1 + (msy_store_decrypts(run->txn) ? 0 : i % 7 % 2)) {
                status = msy_store_put(run->txn, run->table, key, value, MSY_PUT_ANY);
            }
        }
    }
    return status;
}

/* Rewrites a run in the B-tree. Skips it if it cannot be copied. */
static meshsync_status repack_move(struct repack_run *run, struct msy_alloc *alloc)
{
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&run->copy, alloc, REPACK_RUN_ROWS * run->page_bytes);
    if (repack_copy(run) == MESHSYNC_OK) {
        msy_store_expect_many(run->txn);
        status = repack_rewrite(run);
    }
    if (status != MESHSYNC_OK) {
        msy_store_fail(run->txn, status); /* Rows may be missing. */
    }
    msy_buf_fini(&run->copy);
    return run->txn->failed;
}

meshsync_status msy_store_repack(struct msy_store_txn *txn, struct msy_alloc *alloc, bool *worked)
{
    struct msy_store_repack *pass = &txn->store->repack;
    const uint64_t deletes = pass->deletes;
    const uint64_t free_bytes =
        pass->tables_left > 0 || deletes >= REPACK_DELETES_MIN ? msy_store_free_bytes(txn) : 0;
    uint64_t used = 0;
    *worked = false;
    if (free_bytes < REPACK_FREE_BYTES_MIN || free_bytes == UINT64_MAX) {
        return MESHSYNC_OK;
    }
    struct msy_lmdb_txn *tree = (struct msy_lmdb_txn *)msy_encrypted_below(msy_store_on_disk(txn));
    struct repack_run run = {.txn = txn,
                             .table = MSY_TABLE_STATE,
                             .page_bytes = msy_store_decrypts(txn) ? MSY_BNODE_BYTES
                                                                   : tree->store->page_bytes,
                             .map = (uintptr_t)tree->store->map,
                             .rows = 1};
    if (pass->tables_left == 0) {
        if (msy_lmdb_used_bytes(tree, &used) != MESHSYNC_OK ||
            deletes < used / REPACK_DELETE_BYTES) {
            return MESHSYNC_OK;
        }
        pass->tables_left = sizeof repack_tables / sizeof *repack_tables;
        *worked = true;
        return repack_move(&run, alloc); /* Moving one row flushes the memtable's deletes. */
    }
    const bool sparse = repack_next_run(&run, pass);
    const meshsync_status status = sparse ? repack_move(&run, alloc) : txn->failed;
    pass->deletes = 0; /* Counting from the end of a pass lets every compaction finish. */
    *worked = true;
    return status;
}
