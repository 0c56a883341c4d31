/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an undo needs from tables to work by cell.
 *
 * Each write of a row stores all its cells, so a later write carries on the values of an undone
 * one. The undo therefore hands the row's history to the table layer, which traces each cell to the
 * write that set it.
 */
#ifndef MSY_UNDO_ROWS_H
#define MSY_UNDO_ROWS_H

#include "base/arena.h"
#include "leaf/lww_order.h"
#include "store/store.h"

/* One value that the row has had. */
struct msy_undo_version {
    uint64_t lsn;
    struct msy_sibling_order order; /* Its time exceeds that of each parent. */
    meshsync_bytes payload;
    const uint32_t *parents; /* The positions of the earlier versions that it replaced. */
    uint32_t parents_count;
    bool omitted; /* True if it is undone, or is an undo whose result is computed again. */
};

/* The row at the undo's current path. */
struct msy_undo_row {
    void *user;  /* See msy_undo.rows_user. */
    void *state; /* Owned by the hooks. It lasts for one step of the undo. */
    struct msy_store_txn *txn;
    uint32_t space;
    const char *table;
    uint64_t now_ms;
    struct msy_arena arena;            /* Holds the versions and the results for this row. */
    struct msy_undo_version *versions; /* In the order of the log. */
    uint32_t count;
    bool lost; /* Output: true if cells stay because their earlier row has expired. */
};

struct msy_undo_row_hooks {
    bool (*is_row)(meshsync_bytes payload);
    /* Traces the cells of all versions. Call it before revert(). */
    meshsync_status (*trace)(struct msy_undo_row *row);
    /* Gets the payload that a version would have without the omitted ones. */
    meshsync_status (*revert)(struct msy_undo_row *row, uint32_t version, meshsync_bytes *payload);
    void (*release)(struct msy_undo_row *row);
};

#endif
