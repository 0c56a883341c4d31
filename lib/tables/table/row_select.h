/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a scan decode only the columns that meshsync_cache_select() has named. */
#ifndef MSY_TABLE_ROW_SELECT_H
#define MSY_TABLE_ROW_SELECT_H

#include "table/row_read.h"

struct msy_selection {
    struct msy_arena arena; /* Holds the names and both arrays. */
    struct msy_name_index names;
    const struct msy_layout *layout; /* Borrowed, or NULL. */
    uint64_t build;                  /* The build of the catalog under which it was read. */
    uint32_t *picks;                 /* The selected columns of the layout, in ascending order. */
    meshsync_cell *cells;            /* NULL if all columns are wanted. */
    uint32_t count;
};

/* Frees the selection, which then wants all columns. */
void msy_selection_clear(struct msy_selection *selection, struct msy_alloc *alloc);
/* Adds names to a cleared selection, which must be cleared again after a failure. */
meshsync_status msy_selection_fill(struct msy_selection *selection, struct msy_alloc *alloc,
                                   const char *const *columns, size_t count, meshsync_error *error);
/* Prepares for further rows with the layout of the row that was just read without an error. */
void msy_selection_plan(struct msy_selection *selection, const struct msy_row_reader *reader);
/* Decodes a value into selection->cells. Returns false if it needs the general reader. */
bool msy_selection_read(const struct msy_selection *selection, struct msy_row_reader *reader,
                        const meshsync_value *value);

#endif
