/* SPDX-License-Identifier: Apache-2.0 */
/* Flushes the newest commits from the memtable to the B-tree. */
#ifndef MSY_STORE_MEMTABLE_FLUSH_H
#define MSY_STORE_MEMTABLE_FLUSH_H

#include "store/memtable.h"
#include "store/store.h"

struct journaled_store;

/* Writes all memtable rows, committed or not, into a write transaction of the LMDB store. After an
 * error the transaction is unusable. */
meshsync_status msy_write_back(const struct journaled_store *store, struct msy_store_txn *tree);

/* Makes a small commit after a large one, to limit file growth. LMDB can reuse freed pages only two
 * commits later. The extra commit makes those pages available to the next large commit. It merely
 * rewrites an existing row. Returns E_IO if the disk failed, and ignores other errors. */
meshsync_status msy_write_back_settle(struct msy_store *store);

/* True if the writer must flush now, for msy_store_limit_resident(). */
bool msy_flushes_early(struct journaled_store *store);

#endif
