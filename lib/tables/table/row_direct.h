/* SPDX-License-Identifier: Apache-2.0 */
/* Copies stored rows of one layout straight to Arrow columns. This is several times faster than
 * making cells, and it does not decode the columns that are not selected. */
#ifndef MSY_TABLE_ROW_DIRECT_H
#define MSY_TABLE_ROW_DIRECT_H

#include "table/arena.h"
#include "table/arrow_builder.h"
#include "table/layout.h"

struct msy_direct_step {
    struct msy_arrow_builder *builder; /* Borrowed, and of the column's type. NULL skips it. */
    uint32_t width;                    /* The stored size, or 0 if a varint comes first. */
    int32_t kind;                      /* NULL if the value is copied by way of a cell. */
};

struct msy_direct {
    const struct msy_layout *layout; /* Borrowed. */
    struct msy_direct_step *steps;   /* Owned. One for each column of the layout. */
    uint32_t count, cap;             /* `count` ends with the last selected column. */
    bool ready;
};

/* Starts a plan that skips all columns. Returns false if memory runs out. */
bool msy_direct_begin(struct msy_direct *direct, struct msy_alloc *alloc,
                      const struct msy_layout *layout);
/* Call this after setting the builders. It sets `ready`. */
void msy_direct_end(struct msy_direct *direct);
void msy_direct_fini(struct msy_direct *direct, struct msy_alloc *alloc);
/* Appends a value as the row with this number. Returns E_NO_MEMORY, or E_TYPE for a value without
 * the layout, which changes nothing, and for a malformed row, which may be copied in part. It
 * may reset the arena. */
meshsync_status msy_direct_copy(const struct msy_direct *direct, const meshsync_value *value,
                                int64_t row, struct msy_arena *arena);

#endif
