/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The schemas of rows that identify their columns by position: the Python rows of release 0.2, and
 * ROW values. Such a schema is a last-writer-wins value, so a row may have been written with any of
 * its versions (docs/internals/table-format.md).
 */
#ifndef MSY_TABLE_OLD_SCHEMAS_H
#define MSY_TABLE_OLD_SCHEMAS_H

#include "table/causal_past.h"
#include "table/layout.h"
#include "table/value_cells.h"

/* The author and time of a change. */
struct msy_old_author {
    uint64_t lsn;
    struct msy_sibling_order order;
    struct msy_epoch epoch;
};

/* One write of the schema. */
struct msy_old_version {
    const meshsync_column *columns; /* A type that this release does not know is all zeros. */
    uint32_t columns_count;         /* 0 if the write removed the schema. */
    bool authorized;
    bool extends_lost; /* True if it replaced a compacted version that had its first columns. */
    bool hides_lost;   /* True if it replaced compacted versions that may have had any columns. */
    bool possible;     /* True if the author in msy_old_schemas.asked_lsn can have used it. */
    bool fits;         /* Scratch. */
    struct msy_old_author author;
    struct msy_causal_past past;
};

struct msy_old_schemas {
    struct msy_arena arena;           /* Never reset, so that the names stay valid. */
    bool of_fields;                   /* True for the schemas of ROW values. */
    uint64_t last_lsn;                /* The last write that `versions` reflects. */
    struct msy_old_version *versions; /* Owned. The latest comes first. */
    uint32_t count, cap;
    const struct msy_old_version *longest; /* Set if all versions are certainly its prefixes. */
    uint64_t dated_lsn; /* The last change found to be no older than the schema, or 0. */
    uint64_t asked_lsn; /* The change of the last ambiguous row. */
    size_t asked_count; /* The length of that row. */
    bool lost_possible; /* True if its author can have used a lost version. */
};

void msy_old_schemas_init(struct msy_old_schemas *old, struct msy_alloc *alloc, bool of_fields);
void msy_old_schemas_fini(struct msy_old_schemas *old);
/* Sets a version's columns from an op's payload. It gets none unless that is a schema. */
meshsync_status msy_old_schemas_parse(struct msy_old_schemas *old, meshsync_bytes payload,
                                      struct msy_old_version *version);
/* Reads the versions from the log, if the stored leaf of the schema has changed. */
meshsync_status msy_old_schemas_load(struct msy_old_schemas *old, struct msy_view *view,
                                     meshsync_bytes path, const struct msy_leaf *leaf);

/* A row whose columns are to be determined. */
struct msy_old_row {
    meshsync_bytes collection;
    meshsync_bytes path;
    uint64_t lsn; /* The change that wrote the row, or 0 if it is unknown. */
    struct msy_cells cells;
    struct msy_arena *arena;
};
/* Gets the columns that a row was written with. Returns E_NOT_FOUND if no version has that many
 * columns, and E_CONFLICT if the author can have used versions that differ. */
meshsync_status msy_old_schemas_choose(struct msy_old_schemas *old, struct msy_view *view,
                                       const struct msy_old_row *row,
                                       const meshsync_column **columns);
/* Converts a cell of an old row to its column's type. Times were stored as integers. */
meshsync_status msy_old_cell(meshsync_cell *cell, const meshsync_type *type,
                             struct msy_arena *arena, meshsync_error *error);

#endif
