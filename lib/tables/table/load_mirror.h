/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of a load that deletes, and that compares the input with a base.
 *
 * A survey judges each group before it is written, and after the last one it scans the table for
 * the rows that the input lacks. With a base, each transaction repeats the comparison through its
 * own snapshot, so that its commit fails if an edit has arrived in between.
 *
 * The functions that other loads call do nothing for them, unless they clear guarded fields.
 */
#ifndef MSY_TABLE_LOAD_MIRROR_H
#define MSY_TABLE_LOAD_MIRROR_H

#include "table/load.h"
#include "table/load_base.h"
#include "table/table.h"

/* What the history since an outdated base shows about one cell, or about a row's existence. */
struct msy_recalled {
    const char *stored; /* The column's stored name. */
    uint64_t now;       /* The table's fingerprint, or 1 if it has the row. */
    bool was_held;      /* True if the table has had the input's value. */
    bool is_own;        /* True if an earlier mirror of this input has written the table's value. */
    bool has_differed;  /* True if the table has had another value than now. */
    bool is_given;      /* True if the input has the row. */
    bool has_matched;   /* Like was_held, but also if both have lacked the row. */
    bool may_revert;    /* True if the input may have received a value that replaced its own. */
};

struct msy_load_mirror {
    bool has_base;
    struct msy_base base;
    struct msy_buf of_version; /* The bytes of `base`, if they were made from a version. */
    struct msy_buf saved;      /* The next base. */
    struct msy_buf text;
    /* These have an item for each stored column of the load. */
    uint32_t *in_base;             /* Its position in base.names. */
    uint64_t *prints;              /* The fingerprints of the current row. */
    bool *same;                    /* True if the base has that fingerprint too. */
    struct msy_recalled *recalled; /* With one more item, for the row. */
    struct msy_recall *recall;     /* Owned. NULL unless the base is outdated. */
    /* The stored names of the columns to drop. */
    const char **drops;
    uint32_t drops_count;
    /* NULL, or the input's own fields, of which load->schema has renamed those that return. */
    struct ArrowSchema **fields;
};

static inline bool msy_mirror_has_base(const struct msy_load *load)
{
    return load->mirror != NULL && load->mirror->has_base;
}

static inline bool msy_mirror_drops(const struct msy_load *load)
{
    return load->mirror != NULL && load->mirror->drops_count > 0;
}

/* ---- load_mirror_plan.c ---- */

/* Calls msy_load_plan(), and plans the deletions. */
meshsync_status msy_mirror_plan(struct msy_load *load, meshsync_table *table);
/* Passes the next base to the caller. */
meshsync_status msy_mirror_save(struct msy_load *load);
void msy_mirror_free(struct msy_load *load);

/* ---- load_recall.c ---- */

meshsync_status msy_recall_open(struct msy_load *load, const char *table, const char *since);
/* Sets the flags in mirror->recalled, which must be clear. `was` is the base's row, or NULL. */
meshsync_status msy_recall_row(struct msy_load *load, meshsync_bytes key, const uint8_t *was);
void msy_recall_free(struct msy_load *load);

/* ---- load_mirror.c ---- */

/* Returns the cell with this stored name in a row that the table has just read. */
const meshsync_cell *msy_mirror_cell(const meshsync_table *table, const meshsync_table_row *row,
                                     const char *stored);
/* Judges a group without repeated keys, and appends the rows to delete to the last one. */
meshsync_status msy_mirror_survey(struct msy_load *load, bool last);
/* Compares load->cells with the base and the row that `txn` reads. Sets typed->absent and
 * typed->unchanged, or returns E_CONFLICT. */
meshsync_status msy_mirror_select(struct msy_load *load, meshsync_txn *txn,
                                  const struct msy_load_row *row, struct msy_typed_cells *typed);
/* Deletes a row, or marks it as unchanged if it has been edited since the survey. */
meshsync_status msy_mirror_remove(struct msy_load *load, meshsync_txn *txn,
                                  struct msy_load_row *row);
/* Drops and names columns. `txn` is the object of the load's last transaction. */
meshsync_status msy_mirror_alter_columns(struct msy_load *load, meshsync_txn *txn);

#endif
