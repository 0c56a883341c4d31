/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites a list as JSON. Besides JSON, it reads what Python and numpy print, such as ['a', 'b']
 * and [0.1 2. nan]. */
#ifndef READER_LISTS_H
#define READER_LISTS_H

#include "reader/records.h"

enum list_items {
    LIST_INTEGERS = 1,
    LIST_FLOATS = 2,
    LIST_STRINGS = 4,
    LIST_BOOLS = 8,
    LIST_NULLS = 16,
    LIST_NESTED = 32
};

struct list_shape {
    unsigned items; /* Mask of enum list_items. */
    size_t count;   /* Number of scalars. */
};

/* Replaces the contents of `json`. Returns false if the text is not a list of scalars and lists, or
 * if memory runs out. The library checks the escapes in strings later. */
bool list_read(const char *text, size_t len, struct text *json, struct list_shape *shape);
/* Returns true for NaN, Infinity and -Infinity, which meshnode writes to JSON as strings. */
bool word_is_nonfinite(const char *text, size_t len);

#endif
