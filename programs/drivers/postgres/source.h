/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the parts of the PostgreSQL source share. */
#ifndef DRIVERS_POSTGRES_SOURCE_H
#define DRIVERS_POSTGRES_SOURCE_H

#include <jansson.h>

#include "drivers/postgres/client.h"
#include "drivers/postgres/rows.h"

/* An LSN in PostgreSQL's notation, for printf(). */
#define PG_LSN "%X/%X"
#define PG_LSN_PARTS(lsn) (unsigned)((lsn) >> 32), (unsigned)(lsn)

/* The stream ignores policies, so a read that they would filter must fail. A wait for a lock would
 * stall the stream, and could make a migration fail with a deadlock. */
#define PG_READER_SETTINGS                                                                         \
    "SET row_security = off; SET lock_timeout = '100ms'; SET synchronous_commit = local"

#define PG_UNMATCHED "no table matches %s in exclude_tables"
#define PG_UNMATCHED_REMEDY "correct the pattern, or move it to exclude_if_present"

#define PG_ORPHANS "no published table updates these collections, so they are stale: %s"
#define PG_ORPHANS_REMEDY                                                                          \
    "each table was dropped, renamed, detached, made unlogged or left out of the publication: "    \
    "publish a logged table of that name (ALTER PUBLICATION ... ADD TABLE), and the source reads " \
    "it by itself; or list the collection in retired_collections and reload; or drop the "         \
    "collection and restart the connector"

enum { PG_FLUSH_BYTES = 64 << 10 /* The capacity of a pipe. */ };

struct pg_position {
    uint64_t lsn; /* Every transaction that committed before it has been sent. */
    /* The commit record of the last such transaction. After a snapshot, its LSN and 0. */
    uint64_t last_lsn, last_time_us;
};

/* How a table's collection relates to the stream. */
enum pg_status {
    PG_EXCLUDED,
    PG_UNFIT,     /* It cannot be captured until its `trouble` is corrected. */
    PG_STALE,     /* It must be read, and its changes until then are skipped. */
    PG_EXTENDED,  /* Only its attached partitions must be read. */
    PG_REWRITTEN, /* It has a new file. It is stale, unless the stream brings a TRUNCATE. */
    PG_CURRENT
};

/* What the source has learned about a table since it started. */
struct pg_progress {
    uint64_t described; /* The layout in the last PG_RELATION, or 0. */
    uint32_t truncated_by;
    bool reading, refused;
    int failures;
    int64_t retry_ms;
    char failure[400];
};

/* A published table. */
struct pg_capture {
    struct pg_table table;
    enum pg_status status;
    int row;                                        /* Its first in the catalog. */
    const char *id, *filter, *attributes, *omitted; /* `id` is its oid. */
    const char *plain_name;                         /* As the settings have it. */
    struct text collection, select_list, trouble;
    /* Changes when the table leaves the schema or the parent through which it is published. */
    const char *route;
    bool listed; /* The publication names the table itself. */
    bool partitioned, misnamed;
    uint32_t changed_by; /* The transaction that last wrote its row of pg_class. */
    int64_t estimate;    /* Of its rows. */
    /* Hashes of all that the catalog says, of that without files, and of names and types. */
    uint64_t fingerprint, shape, layout;
    json_t *parts; /* Maps its oid and those of its partitions to [stamp, origin]. */
    struct pg_progress progress;
};

struct pg_snapshot {
    uint32_t xmax;       /* It sees no transaction from this one on. */
    struct text running; /* The earlier ones that it does not see. */
    char pid[16];        /* Of its server process. */
};

enum pg_phase { PG_IDLE, PG_AWAIT_WRITERS, PG_AWAIT_STREAM, PG_PROBING, PG_COPYING };

/* Reads a group of tables beside the stream. */
struct pg_refresh {
    enum pg_phase phase;
    PGconn *connection;
    uint64_t lsn; /* The phase waits for the stream to reach it. */
    uint32_t oid; /* Of the table whose query runs. */
    struct pg_snapshot snapshot;
    struct text oids, writers; /* SQL arrays. */
    struct text held;          /* The group's changes since the refresh began. */
    bool additive, announced, in_piece, needs_input;
    int64_t due_ms, patience_ms, turn_ms;
};

struct pg_source {
    struct driver *driver;
    const char *conninfo, *publication, *prefix, *exclude_tables, *exclude_if_present;
    const char *allow_tables, *text_columns, *float_columns, *json_columns, *retired;
    int64_t check_ms;
    PGconn *sql, *stream;
    char slot[64], system[24];
    PGresult *catalog;         /* The tables borrow names from it. */
    struct pg_capture *tables; /* Ordered by oid. */
    struct pg_column *columns;
    size_t count;
    uint64_t fingerprint;  /* Of the tables that are not excluded, as in release 0.3. */
    uint64_t catalog_hash; /* 0 makes the next check load the tables again. */
    uint64_t loaded_lsn;   /* While a table is rewritten, the end of the WAL at that load. */
    json_t *known;         /* By oid: the tables as their collections have them. */
    json_t *followed;      /* By pattern: the tables that it excludes. */
    json_t *excluded;      /* By oid: the pattern, or false for a table above such a partition. */
    json_t *doubted;       /* By oid: the name of the table of unknown origin that holds it back. */
    json_t *types;         /* By collection and column: the captured types. */
    json_t *settled;       /* The array columns that are known to have fitting values. */
    json_t *filled;        /* By name: the collections that the source has filled. */
    struct text unmatched, renamed, orphans;
    struct text exposed; /* Captured tables that are now excluded, until they are reported. */
    bool changed;        /* Since the last commit. */
    bool unreported;     /* Changed since the last warnings. */
    bool partial;        /* Tables remain to be read. */
    bool lost_table;     /* A known table has ceased to be so since the start. */
    bool torn;           /* The next commit ends a part of a transaction. */
    uint64_t schema, known_hash, kept_hash, sent_lsn, warned[4];
    struct pg_snapshot snapshot; /* Of the last check of the catalog. */
    struct pg_position position;
    struct pg_refresh refresh;
    struct pg_rows rows;
    struct pg_message message;
};

/* ---- catalog.c ---- */

/* Reads the published tables, which invalidates all pointers to them. Returns false, and changes
 * nothing, if a lock is in the way. */
bool pg_catalog_check(struct pg_source *source);
/* Returns NULL if the table is not published. */
struct pg_capture *pg_catalog_find(const struct pg_source *source, uint32_t oid);
/* Returns whether a name fits one of the patterns between commas. */
bool pg_list_matches(const char *list, const char *name);
uint64_t pg_layout_add(uint64_t layout, struct span name, uint32_t type);
/* Returns the type that a column has in its collection, or NULL. */
const char *pg_captured_type(const struct pg_source *source, const struct pg_capture *capture,
                             const struct pg_column *column);
/* Fixes a column's type. Bit N of `depths` says that it has arrays of N dimensions. */
void pg_capture_type(struct pg_source *source, const struct pg_capture *capture,
                     struct pg_column *column, long depths);
/* Returns whether release 0.3 would choose other types. */
bool pg_has_new_types(const struct pg_source *source, const struct pg_capture *capture);

/* ---- exclude.c ---- */

/* Takes the next item of a list. Separators between double quotes do not count. */
bool pg_next_pattern(const char **list, const char *separators, struct text *pattern);
/* Sets `excluded`, `doubted`, `followed`, `unmatched` and `renamed`. */
void pg_exclude_load(struct pg_source *source);
/* Returns whether the table of a PG_RELATION is excluded, and follows it from then on. */
bool pg_exclude_relation(struct pg_source *source, const struct pg_message *message);

/* ---- known.c ---- */

/* These take over `value`, return it, and fail if it is NULL. */
json_t *pg_json(json_t *value);
json_t *pg_json_set(json_t *object, const char *key, json_t *value);
/* Returns a member that is an object, which it adds if necessary. */
json_t *pg_json_child(json_t *object, const char *key);
/* Returns an empty object unless the text is an object. */
json_t *pg_json_parse(struct span text);
uint64_t pg_json_hash(const json_t *value);
void pg_known_load(struct pg_source *source);
/* Sets the status of a table that can be captured. */
void pg_known_compare(struct pg_source *source, struct pg_capture *capture);
void pg_known_accept(struct pg_source *source, struct pg_capture *capture);
void pg_known_discard(struct pg_source *source, struct pg_capture *capture);
bool pg_known_has_part(const struct pg_source *source, const struct pg_capture *capture,
                       const char *oid);
/* Decides about rewritten tables, once the stream has reached loaded_lsn. */
void pg_known_settle(struct pg_source *source);
/* Appends the commit line for source->position. */
void pg_source_commit(struct pg_source *source);
void pg_source_warn(struct pg_source *source);

/* ---- orphans.c ---- */

/* Sets `filled` from the kept state. */
void pg_orphans_load(struct pg_source *source);
/* Returns the JSON that tells which node has kept `filled`. */
const char *pg_orphans_instance(const struct pg_source *source);
/* Names the filled collections that are neither retired nor in `fed`, which may be NULL. */
void pg_orphans_list(const struct pg_source *source, const json_t *fed, struct text *names);
/* Sets `orphans` from the loaded tables. */
void pg_orphans_find(struct pg_source *source);

/* ---- source.c ---- */

/* Returns the LSN in a member of a position, or 0. */
uint64_t pg_position_lsn(struct span position, const char *member);
_Noreturn void pg_source_resync(struct pg_source *source, const char *reason);
uint64_t pg_source_wal_end(struct pg_source *source);
/* Returns an LSN after all visible transactions, which the stream will soon reach. */
uint64_t pg_source_wal_mark(struct pg_source *source);

/* ---- refresh.c ---- */

/* Begins a transaction that only reads. */
void pg_snapshot_begin(PGconn *connection, struct pg_snapshot *snapshot);
bool pg_snapshot_sees(const struct pg_snapshot *snapshot, uint32_t xid);
/* Checks the role's rights, and in a transaction locks the table against a rewrite. Returns false
 * with the reason in the table's progress. */
bool pg_refresh_open(struct pg_source *source, PGconn *connection, struct pg_capture *capture);
/* Does the next step between two transactions. All before `lsn` have been handled. `contended`
 * says that the next one is waiting. It must wait as long as `in_piece` is set. */
void pg_refresh_step(struct pg_source *source, uint64_t lsn, bool contended);
/* Gives up the locks if another session waits for them. */
void pg_refresh_yield(struct pg_source *source);
void pg_refresh_cancel(struct pg_source *source);
/* Keeps a change to a table that is being read. An empty one means that it must be read again. */
void pg_refresh_hold(struct pg_source *source, uint32_t xid, uint32_t oid, struct span bytes);

/* ---- stream.c ---- */

/* Follows the started stream until the node closes the input. With `replay`, the stream must begin
 * with the last transaction of the position. */
void pg_stream_follow(struct pg_source *source, bool replay);
/* Appends the lines for the change in source->message. Returns false if the table must be read. */
bool pg_stream_apply(struct pg_source *source, struct pg_capture *capture);

/* ---- inspect.c ---- */

/* Fails if the server could choose the source as a synchronous standby. */
void pg_refuse_synchronous(struct pg_source *source);
void pg_inspect_server(struct pg_source *source);
void pg_inspect_tables(struct pg_source *source);

#endif
