/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the rows of all small tables in LMDB's main tree, next to the roots of the large tables.
 *
 * The rows are ordered by the first bytes of their keys, which identify the space. The small-table
 * rows that one commit changes are therefore usually on one page. Every commit writes that page
 * anyway, to update the roots. With a separate tree per table, a commit would write at least one
 * more page for each table.
 *
 * A key in the main tree has three parts: the first four bytes of the original key (zero-padded),
 * the table number, and the full original key. The names of the large tables are keys of the main
 * tree too. A name cannot be mistaken for a row: it is too short, or has a letter in place of the
 * table number.
 */
#ifndef MSY_STORE_LMDB_SMALL_TABLES_H
#define MSY_STORE_LMDB_SMALL_TABLES_H

#include <string.h>

#include "base/buf.h"
#include "store/lmdb_store.h"

enum { MSY_ROW_HEAD_BYTES = 5, MSY_ROW_KEY_BYTES_MAX = 511 };

enum { MSY_ROW_PREFIX_BYTES = 4 };

static inline void msy_row_head(uint8_t head[MSY_ROW_HEAD_BYTES], enum msy_table table,
                                const void *key, size_t len)
{
    memset(head, 0, MSY_ROW_PREFIX_BYTES);
    if (len > 0) {
        memcpy(head, key, len < MSY_ROW_PREFIX_BYTES ? len : MSY_ROW_PREFIX_BYTES);
    }
    head[MSY_ROW_PREFIX_BYTES] = (uint8_t)table;
}

/* Converts a key of a small table to the key under which LMDB's main tree stores the row. */
MDB_val msy_row_key(uint8_t out[MSY_ROW_KEY_BYTES_MAX], enum msy_table table, meshsync_bytes key);
/* Returns the small table that a key of LMDB's main tree belongs to, or MSY_TABLE_COUNT if there is
 * none. */
static inline enum msy_table msy_row_table(meshsync_bytes key)
{
    uint8_t head[MSY_ROW_HEAD_BYTES];
    if (key.len <= MSY_ROW_HEAD_BYTES || key.data[MSY_ROW_PREFIX_BYTES] >= MSY_TABLE_COUNT) {
        return MSY_TABLE_COUNT;
    }
    enum msy_table table = (enum msy_table)key.data[MSY_ROW_PREFIX_BYTES];
    msy_row_head(head, table, key.data + MSY_ROW_HEAD_BYTES, key.len - MSY_ROW_HEAD_BYTES);
    return msy_table_is_small(table) && memcmp(head, key.data, sizeof head) == 0 ? table
                                                                                 : MSY_TABLE_COUNT;
}

/* Moves a cursor of LMDB's main tree, visiting only the rows of one table. This is the small-table
 * counterpart of msy_lmdb_iter_get(). *key receives the row's key without its storage prefix. */
int msy_row_move(struct msy_lmdb_iter *iter, enum msy_table table, enum msy_store_move move,
                 MDB_val *key, MDB_val *value);
/* Counts the rows of each small table and adds the counts to `entries`. `iter` is a cursor of
 * LMDB's main tree. */
int msy_row_count(struct msy_lmdb_iter *iter, uint64_t entries[MSY_TABLE_COUNT]);

#endif
