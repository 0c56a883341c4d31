/* SPDX-License-Identifier: Apache-2.0 */
/* Terms: scalars in a form whose byte order is the order of their values. */
#ifndef MSY_ML_QUERY_TERM_H
#define MSY_ML_QUERY_TERM_H

#include <string.h>

#include <meshsync/cell.h>

#include "base/cell_kinds.h"
#include "ml/common/common.h"

/* Only terms of one family can match each other. */
enum msy_family {
    MSY_FAMILY_FREE, /* The slot holds no row. */
    MSY_FAMILY_MISSING,
    MSY_FAMILY_NAN,
    MSY_FAMILY_BOOL,
    MSY_FAMILY_NUMBER,
    MSY_FAMILY_DECIMAL,
    MSY_FAMILY_TEXT,
    MSY_FAMILY_BYTES,
    MSY_FAMILY_TIME,
    MSY_FAMILY_LOCAL_TIME,
    MSY_FAMILY_DATE,
    MSY_FAMILY_TIME_OF_DAY,
    MSY_FAMILY_DURATION,
    MSY_FAMILY_COMPOSITE, /* JSON or a nested value. Its value is not kept. */
    MSY_FAMILY_ITEMS,     /* The terms of a list's items. */
    MSY_FAMILY_UNFIT      /* The value does not fit its column. */
};

enum { MSY_TERM_INLINE_BYTES = 16, MSY_TERM_SCRATCH_BYTES = 48 };

struct msy_term {
    /* The bytes, padded with zeros. A longer term has its first 8 bytes, and a pointer to all. */
    uint8_t head[MSY_TERM_INLINE_BYTES];
    uint32_t len;
    uint8_t family;
    bool named; /* True if the row has a cell for the column, even a missing one. */
};

static inline meshsync_bytes msy_term_bytes(const struct msy_term *term)
{
    meshsync_bytes bytes = {term->head, term->len};
    if (term->len > MSY_TERM_INLINE_BYTES) {
        memcpy(&bytes.data, term->head + 8, sizeof bytes.data);
    }
    return bytes;
}

static inline int msy_term_compare(const struct msy_term *a, const struct msy_term *b)
{
    if (a->family != b->family) {
        return a->family - b->family;
    }
    const uint64_t x = msy_get_be64(a->head), y = msy_get_be64(b->head);
    return x != y ? (x > y) - (x < y) : msy_bytes_compare(msy_term_bytes(a), msy_term_bytes(b));
}

enum msy_family msy_family_of(const meshsync_type *type);
/* The term borrows the bytes. */
struct msy_term msy_term_of_bytes(enum msy_family family, meshsync_bytes bytes);
/* Converts a valid cell for a column, whose type is all zeros if it has none. The term borrows
 * from the cell or from `scratch`. */
struct msy_term msy_term_of_cell(const meshsync_cell *cell, const meshsync_type *column,
                                 uint8_t scratch[MSY_TERM_SCRATCH_BYTES]);
/* Returns false unless the type is a list of scalars, or all zeros. */
bool msy_list_item_type(const meshsync_type *list, meshsync_type *item);
/* Converts the items of a list to one term that owns its bytes, as after msy_term_own(). */
bool msy_term_of_items(const meshsync_cell *cell, const meshsync_type *column,
                       struct msy_term *term, uint64_t *bytes);
/* Takes the first item from the bytes of such a term, which must not be empty. */
struct msy_term msy_term_next_item(meshsync_bytes *items);
/* Makes a term own its bytes, and adds their cost to *bytes. If out of memory, empties the term and
 * returns false. */
bool msy_term_own(struct msy_term *term, uint64_t *bytes);
/* Overwrites and frees the bytes that a term owns, and subtracts their cost. */
void msy_term_free(const struct msy_term *term, uint64_t *bytes);
/* Sorts terms, moves the distinct ones to the front, and returns their number. */
size_t msy_terms_distinct(struct msy_term *terms, size_t count);

#endif
