/* SPDX-License-Identifier: Apache-2.0 */
/* Flushes the newest commits from the memtable to the B-tree. */
#ifndef MSY_STORE_MEMTABLE_FLUSH_H
#define MSY_STORE_MEMTABLE_FLUSH_H

#include "store/memtable.h"
#include "store/resident.h"
#include "store/store.h"

struct journaled_store;

/* A pass over the committed rows of a memtable. Set the first three members and zero the others. */
struct msy_write_back {
    const struct msy_memtable *memtable;
    uint64_t dirty_bytes_max;
    bool limits_resident;
    uint32_t table; /* MSY_TABLE_COUNT at the end. */
    bool has_row;
    struct msy_memtable_row row; /* The next row to write. */
    uint64_t work;               /* So far; see msy_write_back_work(). */
    struct msy_store_resident resident;
    /* Zero these for each transaction. */
    uint64_t dirty_bytes; /* An estimate of its changed pages. */
    uint32_t deleted;     /* A bit for each table from which it has deleted. */
};

/* Estimates the time to flush rows, in arbitrary units. Finding a row's page costs the most. */
static inline uint64_t msy_write_back_work(uint64_t rows_count, uint64_t bytes)
{
    return rows_count * 2048 + bytes;
}

/* Writes the next few rows into a write transaction of the B-tree. After an error of either
 * function the transaction is unusable. */
meshsync_status msy_write_back(struct msy_write_back *pass, struct msy_store_txn *tree);
/* Writes the rows that are not committed yet. */
meshsync_status msy_write_back_uncommitted(const struct msy_memtable *memtable,
                                           struct msy_store_txn *tree);

/* Makes a small commit after a large one, to limit file growth. LMDB can reuse freed pages only two
 * commits later. The extra commit makes those pages available to the next large commit. It merely
 * rewrites an existing row. Returns E_IO if the disk failed, and ignores other errors. */
meshsync_status msy_write_back_settle(struct msy_store *store);

/* True if the writer must flush now, for msy_store_limit_resident(). */
bool msy_flushes_early(struct journaled_store *store);

#endif
