/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Translates between the stored and the current names of columns.
 *
 * Rows, layouts and the catalog keep the first name of each column, including a dropped one. Names
 * are translated only where they enter or leave a handle.
 */
#ifndef MSY_TABLE_COLUMN_NAMES_H
#define MSY_TABLE_COLUMN_NAMES_H

#include "table/alterations.h"

struct msy_catalog;

/* The names of the columns that have records. Any other column has its stored name. */
struct msy_column_names {
    meshsync_column_name *items; /* Owned. The current names come first. */
    uint32_t count, cap;
    struct msy_name_index by_name, by_stored; /* Each finds the first item. */
    uint32_t dropped_count;                   /* Number of typed slots that are dropped. */
    struct msy_layout *stored_declared;       /* Owned, or NULL. With stored names. */
    struct msy_layout *shown_declared;        /* Owned, or NULL. With current names. */
    meshsync_table_info info;                 /* Only its columns and their counts are set. */
    struct msy_arena arena;                   /* Holds those columns. */
};

void msy_names_clear(struct msy_column_names *names, struct msy_alloc *alloc);
/* Derives the names from the records and the slots of a catalog without declared columns. */
meshsync_status msy_names_resolve(struct msy_catalog *catalog);
/* Sets catalog->declared to the given columns with their stored names. If two of them are one
 * column, this uses the first and describes that in `mismatch`. */
meshsync_status msy_names_declare(struct msy_catalog *catalog, meshsync_error *mismatch);
/* Completes the slots and catalog->names.info. */
meshsync_status msy_names_finish(struct msy_catalog *catalog);

/* Returns the column that a current or former name refers to, or NULL if it has no records. */
const meshsync_column_name *msy_names_find(const struct msy_catalog *catalog, const char *name);
/* Returns the current name for a stored one, or NULL if the column was dropped. */
const char *msy_names_current(const struct msy_catalog *catalog, const char *stored);
/* Unlike msy_names_current(), this also knows the dropped columns that a handle still shows. */
bool msy_names_is_dropped(const struct msy_catalog *catalog, const char *stored);
/* Returns the stored name for a name that was given to the handle. */
const char *msy_names_stored(const struct msy_catalog *catalog, const char *name);
/* Returns true if a column has an alteration of this kind, even a cancelled one. */
bool msy_names_ever(const struct msy_catalog *catalog, enum msy_alteration_kind kind,
                    const char *stored);
/* Returns the name with which a message refers to a stored name. */
const char *msy_names_label(const struct msy_catalog *catalog, const char *stored);
/* Gets the stored name for a name in a write. A former name must have been declared, and a
 * dropped column takes no value. */
meshsync_status msy_names_for_write(const struct msy_catalog *catalog, const char *name,
                                    bool has_value, const char **stored, meshsync_error *error);
/* Returns `name` with the first of the suffixes _2, _3 and so on that makes it a name that no
 * column has or had, or NULL without memory. */
const char *msy_names_unused(struct msy_catalog *catalog, const char *name);

/* Replaces the columns of `info` with copies that have the current names. */
meshsync_status msy_names_show_info(const struct msy_catalog *catalog, struct msy_arena *arena,
                                    meshsync_table_info *info);
/* Replaces the cells of a row likewise. */
meshsync_status msy_names_show_cells(struct msy_catalog *catalog, struct msy_arena *arena,
                                     const meshsync_cell **cells, size_t *count);

#endif
