/* SPDX-License-Identifier: Apache-2.0 */
/* Parses, applies and prints a collection's column definitions (--fields). */
#ifndef MESHNODE_COLUMNS_H
#define MESHNODE_COLUMNS_H

#include "values/values.h"

/* Returns the columns as an array of {"name","type"}, or NULL if out of memory. */
json_t *columns_json(meshsync_space *space, const char *collection);
/* Adds the member "unpacked" to the JSON object `line`. The member maps each column name to its
 * value in the row. Adds nothing if the collection declares no columns. Returns false if out of
 * memory. */
bool columns_set_row(json_t *line, meshsync_space *space, const char *collection,
                     const meshsync_value *value);
/* Prints "; columns NAME:TYPE,...", or nothing if the collection declares no columns. */
void columns_print(struct cli_context *ctx, meshsync_space *space, const char *collection);
/* Returns true if text is a well-formed list NAME:TYPE,... */
bool columns_valid(const char *text);
/* Returns true if every column in `part` also appears in `list`, in the same order. */
bool columns_include(const char *list, const char *part);
/* Reports an error if columns_set() would reject text. The collection need not exist yet. Returns
 * an exit code. */
int columns_check(struct cli_context *ctx, meshsync_space *space, const char *collection,
                  const char *text);
/* Sets the collection's column definitions from `text`, which must have passed columns_check().
 * Returns an exit code. */
int columns_set(struct cli_context *ctx, meshsync_space *space, const char *collection,
                const char *text);

#endif
