/* SPDX-License-Identifier: Apache-2.0 */
/* The types of the members of a collection's rows, if it has no columns. A file's first import
 * gives it columns, which must fit those rows too: a stored "007" must not become a number. */
#ifndef MESHNODE_IMPORT_EXPORT_STORED_TYPES_H
#define MESHNODE_IMPORT_EXPORT_STORED_TYPES_H

#include "import_export/import_table.h"

struct stored_types {
    meshsync_column *columns;
    size_t count;
    json_t *kinds; /* The enum meshsync_kind of each member, by name. It owns the names. */
};

/* Reads all rows of a described table. Returns an exit code. */
int stored_types_find(struct stored_types *types, struct table_file *file);
void stored_types_fini(struct stored_types *types);

#endif
