/* SPDX-License-Identifier: Apache-2.0 */
/* Converts PostgreSQL rows to the operations of a source. The snapshot and the stream both use
 * this code on the same text form, so they produce identical rows. */
#ifndef DRIVERS_POSTGRES_ROWS_H
#define DRIVERS_POSTGRES_ROWS_H

#include "drivers/postgres/pgoutput.h"

enum {
    PG_KEY_COLUMNS_MAX = 32,     /* The server's limit for an index. */
    PG_DIMENSIONS_MAX = 6,       /* The server's limit for an array. */
    PG_VECTOR_ITEMS_MAX = 16000, /* The limit of pgvector for a dense vector. */
    PG_TYPED_KEY_MAX = 8         /* A longer key is plain text, and its columns stay in the row. */
};

enum pg_form {
    PG_TEXT,
    PG_BOOL,
    PG_INTEGER,
    PG_FLOAT,
    PG_DECIMAL,
    PG_BYTES,
    PG_JSON,
    PG_DATE,
    PG_TIMESTAMP,
    PG_VECTOR,
    PG_SPARSE_VECTOR,
    PG_FORMS
};

struct pg_column {
    const char *name;
    struct text member; /* Its name in the collection, as a JSON string. */
    char type[48];      /* Its type in the collection. */
    uint32_t type_oid;
    enum pg_form form;
    int dimensions;
    bool any_depth; /* An array that becomes JSON. It may have fewer dimensions. */
    bool in_key;    /* Part of a typed key, and so not of the row. */
};

struct pg_table {
    uint32_t oid;
    const char *name;       /* Qualified, and quoted for SQL. */
    struct text collection; /* A JSON string. */
    struct pg_column *columns;
    size_t count;
    size_t key[PG_KEY_COLUMNS_MAX], key_count; /* Indexes of columns. */
    bool deferrable;
};

/* Starts as all zeros, except for `out`. */
struct pg_rows {
    struct text *out;
    struct text key, old_key, scalar, item;
    struct text held, held_index;   /* Changes to tables with a deferrable key. */
    const struct pg_column *misfit; /* The last array that had other dimensions. */
    bool updating; /* The change is an UPDATE. A row enters a row filter as an INSERT. */
};

/* Appends the lines for one change. Either tuple may be empty, and `after` is completed from
 * `before`. Returns NULL, or the reason why only a new snapshot can continue. */
const char *pg_rows_change(struct pg_rows *rows, const struct pg_table *table,
                           const struct pg_tuple *before, struct pg_tuple *after);
/* Appends the lines that had to wait for the end of the transaction. */
void pg_rows_commit(struct pg_rows *rows);
/* Appends the line for a row of a snapshot. Returns false if it does not match the table. */
bool pg_rows_copy(struct pg_rows *rows, const struct pg_table *table, const struct pg_tuple *row);
void pg_rows_fini(struct pg_rows *rows);

#endif
