/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the JSON values of a nested column into one example, from which a load takes the column's
 * new members (docs/reference/arrow-types.md). */
#ifndef READER_EXAMPLE_H
#define READER_EXAMPLE_H

#include <meshsync/table.h>

#include "reader/json_text.h"

/* An example that is all zeros is empty. Release `value` with json_decref(). */
struct example {
    json_t *value;
    size_t members;
};

/* Ignores text that is not JSON. Returns false if memory runs out. */
bool example_add(struct example *example, const meshsync_type *type, const char *text, size_t len);

#endif
