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
struct msy_undo_value {
    uint64_t lsn;
    struct msy_sibling_order op;
    meshsync_bytes payload;
    meshsync_bytes reverted; /* The payload without the cells of undone writes. */
};

struct msy_undo_values {
    const struct msy_undo_value *items;
    uint32_t count;
};

/* A value with its place in the row's history. */
struct msy_undo_version {
    struct msy_undo_value value;
    uint64_t time;           /* The op's HLC, or more if that is needed to exceed each parent's. */
    const uint32_t *parents; /* The positions of the earlier versions that it replaced. */
    uint32_t parents_count;
    bool omitted;  /* True if it is undone, or is an undo whose result is computed again. */
    bool undoes;   /* True in the second of those cases. */
    bool toggled;  /* True if this undo disables it, or enables it again. */
    bool affected; /* True if it or an ancestor is omitted. */
    uint8_t mark;  /* Scratch for the hooks, initially 0. */
};

/* The row at the undo's current path. */
struct msy_undo_row {
    void *user;  /* See msy_undo.rows_user. */
    void *state; /* Owned by the hooks. It lasts for one step of the undo. */
    struct msy_store_txn *txn;
    uint32_t space;
    const char *table;
    meshsync_bytes path;
    bool last_writer_wins; /* True if that is the view of the table. */
    uint64_t now_ms;
    struct msy_arena arena;            /* Holds the versions and the results for this row. */
    struct msy_undo_version *versions; /* In the order of the log. */
    uint32_t count;
    bool toggles_delete; /* True if this undo disables a delete of the row, or enables one. */
    bool lost;           /* Output: true if cells stay because their earlier row has expired. */
};

struct msy_undo_row_hooks {
    bool (*is_row)(meshsync_bytes payload);
    /* Prepares for the versions that were just read. */
    meshsync_status (*begin)(struct msy_undo_row *row);
    /* Gets the payload that a version would have without the omitted ones. */
    meshsync_status (*revert)(struct msy_undo_row *row, uint32_t version, meshsync_bytes *payload);
    /* Gets the payload of one op that turns the live values into the wanted ones, or empty bytes if
     * they read alike. Returns E_TYPE unless the table merges these values by cell. */
    meshsync_status (*combine)(struct msy_undo_row *row, struct msy_undo_values live,
                               struct msy_undo_values wanted, meshsync_bytes *payload);
    void (*release)(struct msy_undo_row *row);
};

#endif
