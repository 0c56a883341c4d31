/* SPDX-License-Identifier: Apache-2.0 */
/* A layout is the immutable list of columns that a row was written with, together with the columns
 * of the typed key (docs/internals/table-format.md). */
#ifndef MSY_TABLE_LAYOUT_H
#define MSY_TABLE_LAYOUT_H

#include <meshsync/table.h>

#include "table/cell_type.h"
#include "table/name_index.h"

enum { MSY_LAYOUT_ID_BYTES = 16, MSY_LAYOUT_COLUMNS_MAX = MESHSYNC_FIELDS_MAX };

/* A layout owns all the memory that it points to. */
struct msy_layout {
    uint8_t id[MSY_LAYOUT_ID_BYTES]; /* The hash of `encoding`, with the first bit set. */
    meshsync_bytes encoding;         /* The canonical encoding. It fits in a value. */
    meshsync_bytes form; /* The end of the encoding: a part of the table's form, if any. */
    const meshsync_column *columns; /* There may be none. */
    const meshsync_column *key;
    uint32_t columns_count;
    uint32_t key_count;
    struct msy_name_index index; /* Key column i has the position columns_count + i. */
    struct msy_alloc *alloc;
    size_t bytes; /* The size of the allocation. */
};

/* Columns that a caller provides. */
struct msy_columns {
    const meshsync_column *items;
    size_t count;
};

/* Validates the columns and makes a layout. Returns E_INVALID for a name that is NULL, repeated,
 * reserved or not UTF-8, and for a type that a column or key cannot have. Returns E_LIMIT for too
 * many columns or too long names. */
meshsync_status msy_layout_new(struct msy_alloc *alloc, struct msy_columns columns,
                               struct msy_columns key, struct msy_layout **layout,
                               meshsync_error *error);
/* Makes a layout from untrusted bytes, and computes its id. Returns E_INVALID unless they are a
 * canonical encoding, or E_NO_MEMORY. */
meshsync_status msy_layout_parse(struct msy_alloc *alloc, meshsync_bytes encoding,
                                 struct msy_layout **layout);
/* Initializes `out` with the encoding of a layout that has these columns, up to its form. */
void msy_layout_begin_form(const struct msy_layout *layout, struct msy_buf *out);
/* layout may be NULL. */
void msy_layout_free(struct msy_layout *layout);

/* Returns the position of a column that is not part of the key, or MSY_NAME_ABSENT. */
static inline uint32_t msy_layout_find(const struct msy_layout *layout, meshsync_bytes name)
{
    uint32_t position = msy_name_index_find(&layout->index, name);
    return position < layout->columns_count ? position : MSY_NAME_ABSENT;
}

/* The message for a column "key" in a table whose keys are text. */
extern const char msy_key_name_reserved[];

#endif
