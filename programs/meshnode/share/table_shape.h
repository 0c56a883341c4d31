/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the key and the types that a shared file shows by itself with those of its table. */
#ifndef MESHNODE_SHARE_TABLE_SHAPE_H
#define MESHNODE_SHARE_TABLE_SHAPE_H

#include "import_export/import_table.h"

/* Start with all zeros. */
struct table_shape {
    meshsync_column *columns; /* Of the file. The first `wider_count` widen a stored column. */
    size_t count, wider_count;
    uint64_t rows;
    bool has_other_key;   /* The key has other columns. */
    bool has_other_types; /* A type differs, and is not wider. The values may still fit. */
    bool loses_booleans;  /* A column of booleans would become text. */
    bool no_memory;
    const struct table_file *file;
};

/* Reads the file as if for a new table, and writes nothing. Returns an exit code. */
int table_shape_find(struct table_shape *shape, struct table_file *file);
void table_shape_fini(struct table_shape *shape);

#endif
