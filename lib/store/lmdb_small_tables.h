/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the rows of all small tables in LMDB's main tree, next to the roots of the large tables.
 *
 * The rows are ordered by the first bytes of their keys, which identify the space. All rows that a
 * commit changes are therefore usually on one page. Every commit writes that page anyway, to update
 * the roots. With a separate tree per table, a commit would write at least one more page for each
 * table.
 *
 * A row's key consists of the first four bytes of its table key (zero-padded), the table number,
 * and the full table key. The main tree also has the names of the large tables as keys. A name
 * cannot be mistaken for a row's key, because it is either shorter or has a letter in place of the
 * table number.
 */
#ifndef MSY_STORE_LMDB_SMALL_TABLES_H
#define MSY_STORE_LMDB_SMALL_TABLES_H

#include "store/lmdb_store.h"

enum { MSY_ROW_HEAD_BYTES = 5, MSY_ROW_KEY_BYTES_MAX = 511 };

/* Builds the main-tree key for a key of a small table. */
MDB_val msy_row_key(uint8_t out[MSY_ROW_KEY_BYTES_MAX], enum msy_table table, meshsync_bytes key);
/* Returns the table of a main-tree key, or MSY_TABLE_COUNT if the key is not a small-table row. */
enum msy_table msy_row_table(meshsync_bytes key);
/* Moves a cursor of the main tree, visiting only the rows of one table. This is the small-table
 * counterpart of msy_lmdb_iter_get(). *key receives the table key. */
int msy_row_move(struct msy_lmdb_iter *iter, enum msy_table table, enum msy_store_move move,
                 MDB_val *key, MDB_val *value);
/* Adds the number of rows of each small table to entries. iter is a cursor of the main tree. */
int msy_row_count(struct msy_lmdb_iter *iter, uint64_t entries[MSY_TABLE_COUNT]);

#endif
