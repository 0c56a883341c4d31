/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the newest commits from memory into the tree. */
#ifndef MSY_STORE_WRITE_BACK_H
#define MSY_STORE_WRITE_BACK_H

#include "store/memtable.h"
#include "store/store.h"

/* Writes all rows in memory, committed or not, into a write transaction of the LMDB store. After an
 * error the transaction is unusable. */
meshsync_status msy_write_back(const struct msy_memtable *memtable, struct msy_store_txn *tree);

/* Makes a small commit after a large one, so that the file grows less. LMDB reuses the pages that a
 * commit freed only from the second commit after it. With a small commit in between, the next large
 * one can reuse them. The commit writes an existing row again. Returns E_IO if the disk failed;
 * other errors do not matter. */
meshsync_status msy_write_back_settle(struct msy_store *store);

#endif
