/* SPDX-License-Identifier: Apache-2.0 */
/* The values of an Arrow dictionary, in their order. Rows store values and not their positions, so
 * nodes need not agree on this list. */
#ifndef MSY_TABLE_CATEGORIES_H
#define MSY_TABLE_CATEGORIES_H

#include "table/arena.h"
#include "table/cell_type.h"
#include "table/name_index.h"

struct msy_category {
    meshsync_bytes value; /* Encoded as by msy_cell_encode(). */
    const char *run;      /* With `index`, this names its record. NULL until it gets one. */
    uint32_t index;
    bool spare;  /* True if it is ordered, and its record says that no row has held it. */
    bool taken;  /* True if a write is using a spare one. */
    bool sought; /* Scratch for an erasure. */
};

struct msy_categories {
    struct msy_categories *next; /* The next of the same form. */
    struct msy_arena *arena;     /* Borrowed. It receives the values that are added. */
    struct msy_buf scratch;
    struct msy_category *items;
    uint32_t count, cap;
    uint32_t recorded; /* The values from here on are not in the table's form. */
    uint32_t stored;   /* This many of those have a committed record already. */
    uint32_t lost;     /* Number of recorded values that were erased. */
    struct msy_name_index index;
    bool ordered;
    bool disordered; /* True if concurrent loads gave orders that do not determine one. */
    bool replaces;   /* True if the values that are not recorded replace all earlier ones. */
    bool open;       /* True if writers have stopped recording new values. */
    bool defined;    /* True if the current load gives the dictionary its values. */
};

/* Returns an empty list in the arena, or NULL. */
struct msy_categories *msy_categories_new(struct msy_arena *arena);
void msy_categories_fini(struct msy_categories *list);
/* Gets the position of a valid cell. An unknown one is appended if `add` is set, and otherwise has
 * the position MSY_NAME_ABSENT. Returns E_NO_MEMORY or OK. */
meshsync_status msy_categories_find(struct msy_categories *list, const meshsync_cell *cell,
                                    bool add, uint32_t *position);
/* Removes the values that are not recorded. */
meshsync_status msy_categories_revert(struct msy_categories *list);

#endif
