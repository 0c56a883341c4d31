/* SPDX-License-Identifier: Apache-2.0 */
/* The options of 'collection' that declare, list and drop tables. Functions that return int report
 * a failure and return the exit code. */
#ifndef MESHNODE_TABLES_DECLARE_H
#define MESHNODE_TABLES_DECLARE_H

#include "values/values.h"

/* Returns true if --columns, --key or --by-column was given. */
bool declare_given(const struct cli_context *ctx);
/* Creates the table, or adds columns to it. `type` is the collection type that it must have, or 0
 * for any. With `write` unset, only checks that this is possible. */
int declare_table(struct cli_context *ctx, const char *name, int32_t type, bool write);
/* True if --by-column was given in a space whose other tables do not merge by cell. */
bool declare_by_column(const struct cli_context *ctx, meshsync_space *space);
int declare_drop(struct cli_context *ctx, const char *name);
/* Returns true if --drop-column, --rename-column, --add-column or --nullable was given. */
bool declare_alters(const struct cli_context *ctx);
int declare_alter(struct cli_context *ctx, const char *name);
/* Says that dropping a column has erased nothing. */
void declare_warn_of_drop(struct cli_context *ctx, const char *column);
/* Adds "columns", "key" and "clashes" to `line`, or prints them as text if `line` is NULL. Does
 * nothing for a collection that has no such columns. */
int declare_show(struct cli_context *ctx, const char *name, json_t *line);

#endif
