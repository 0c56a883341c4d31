/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the parts of the PostgreSQL source share. */
#ifndef DRIVERS_POSTGRES_SOURCE_H
#define DRIVERS_POSTGRES_SOURCE_H

#include "drivers/postgres/client.h"
#include "drivers/postgres/rows.h"

/* An LSN in PostgreSQL's notation, for printf(). */
#define PG_LSN "%X/%X"
#define PG_LSN_PARTS(lsn) (unsigned)((lsn) >> 32), (unsigned)(lsn)

enum { PG_FLUSH_BYTES = 64 << 10 /* The capacity of a pipe. */ };

struct pg_position {
    uint64_t lsn; /* Every transaction that committed before it has been sent. */
    /* The commit record of the last such transaction. After a snapshot, its LSN and 0. */
    uint64_t last_lsn, last_time_us;
};

struct pg_source {
    struct driver *driver;
    const char *conninfo, *publication, *prefix, *exclude_tables, *text_columns, *float_columns;
    int64_t check_ms;
    PGconn *sql, *stream;
    char slot[64], system[24];
    PGresult *catalog;       /* The tables borrow names from it. */
    struct pg_table *tables; /* Ordered by oid. */
    struct pg_column *columns;
    size_t count;
    struct text excluded; /* The oids of published tables that are not captured, in order. */
    uint64_t fingerprint;
    uint64_t refresh_lsn; /* Of the snapshot of a refresh that has begun, or 0. */
    struct pg_position position;
    struct pg_rows rows;
    struct pg_message message;
};

/* Reads the published tables, and fails if one cannot be captured. Those that are new or changed
 * since the last call are stale. */
void pg_catalog_load(struct pg_source *source);
bool pg_catalog_changed(struct pg_source *source);
/* Returns NULL if the table is not captured. */
struct pg_table *pg_catalog_find(const struct pg_source *source, uint32_t oid);
bool pg_catalog_excludes(const struct pg_source *source, uint32_t oid);

/* Returns the LSN in a member of a position, or 0. */
uint64_t pg_position_lsn(struct span position, const char *member);
/* Appends the commit line for source->position. */
void pg_source_commit(struct pg_source *source);
_Noreturn void pg_source_resync(struct pg_source *source, const char *reason);
uint64_t pg_source_wal_end(struct pg_source *source);
/* Begins a refresh, unless one has begun. This invalidates all pointers to tables. */
void pg_source_refresh(struct pg_source *source);

/* Follows the started stream. Returns true at refresh_lsn, and false when the node closes the
 * input. With `replay`, the stream must begin with the last transaction of the position. */
bool pg_stream_follow(struct pg_source *source, bool replay);
/* Keeps the server from ending a stream that is not being read. */
void pg_stream_keep_alive(struct pg_source *source);

#endif
