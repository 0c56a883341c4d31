/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the PostgreSQL sink. docs/internals/connectors.md describes the design. */
#ifndef DRIVERS_POSTGRES_SINK_H
#define DRIVERS_POSTGRES_SINK_H

#include "drivers/postgres/client.h"

enum {
    SINK_NAME_BYTES_MAX = 63, /* The server truncates longer identifiers. */
    SINK_TICK_MS = 1000,      /* Between two looks at held rows, or at another node's lease. */
    SINK_RENEW_MS = 3000      /* Two renewals may fail before the lease expires. */
};

/* Below the default deadlock_timeout, so that the sink gives way in a deadlock. */
#define SINK_LOCK_TIMEOUT "'400ms'"
/* The comment of the table `c`, or ''. */
#define SINK_COMMENT "coalesce(obj_description(c.oid, 'pg_class'), '')"

/* A table. It is known only for one transaction, because anyone may alter it in between. */
struct target {
    struct target *next;
    struct text table;   /* Its plain name. */
    struct text name;    /* Qualified and quoted. */
    struct text changes; /* The batch's rows. */
    struct text problem; /* Why the table cannot be written now, or empty. */
    int exit_code;       /* If the problem leaves the sink without any table. */
    bool opened;
    bool impossible; /* The database cannot represent its name. */
    bool cascades;   /* A delete could remove rows of a sink's table. */
    bool solving;    /* Its held rows take part in the present attempt. */
};

/* With many spaces, the space of a row. */
#define SINK_SPACE "split_part(key, '/', 1)"

struct sink {
    struct driver *driver;
    PGconn *sql;
    const char *schema, *prefix;
    bool keeps_others;  /* other_rows = keep. */
    bool trusts_node;   /* unproven_rows = delete. */
    struct text mark;   /* The comment on the tables of this sink. */
    struct text ledger; /* The table of leases and held rows, qualified and quoted. */
    const char *node;   /* The id of this node, or "" if it does not serve replicas. */
    struct text scope;  /* A JSON array of the settings `collections` and `prefix`. */
    char lock[24];      /* The key of the sink's advisory lock. */
    bool pooled, temporary;
    int64_t renewed_ms;
    int64_t files_due_ms; /* Of the next target_check_files(). */

    /* Between out_try() and out_tried(). `state` is the SQLSTATE of the first error, or "". */
    bool trying;
    char state[6];
    struct text error, statement;

    struct text strings, scratch, json; /* The batch, and buffers for its conversion. */
    struct target *targets;
    void *seen;             /* A tree of tsearch(), of the tables that have existed. */
    struct text swept;      /* With many spaces, the condition for the rows of the reset. */
    struct text version;    /* Of the space, from the last flush. */
    struct text written;    /* The last one that this process has committed, or empty. */
    struct text reset;      /* The version of the reset that is under way, or empty. */
    struct text sent_reset; /* The same according to the batch. */
    bool resetting, reset_begins;

    bool holds;       /* The ledger may have held rows. */
    bool held_dirty;  /* Something was written since the last attempt on them. */
    bool held_fresh;  /* Rows were added since then. */
    int64_t quiet_ms; /* The delay of the next attempt if neither is set. */
    int64_t held_ms;  /* The earliest time of the next attempt. */
    struct text told; /* The last report of held rows. */
};

/* ---- sink_sql.c. In a template, @0 to @9 insert an argument as SQL, and #0 to #9 as a literal.
 * L selects the ledger, M the mark, S the schema, N the node and K the advisory lock. ---- */

#define OUT_WORDS(...) ((const char *const[]){__VA_ARGS__})
#define OUT_ADD(sink, out, ...) out_expand(sink, out, OUT_WORDS(__VA_ARGS__))
#define OUT_QUERY(sink, ...) out_query(sink, OUT_WORDS(__VA_ARGS__), 0, NULL)
/* Returns the number of rows that the last statement returned or changed. */
#define OUT_RUN(sink, ...) out_count(OUT_QUERY(sink, __VA_ARGS__))

void out_expand(struct sink *sink, struct text *out, const char *const *words);
/* Returns NULL after an error within an attempt. Any other error ends the process. */
PGresult *out_query(struct sink *sink, const char *const *words, int count,
                    const char *const *values);
int64_t out_count(PGresult *result);
/* Bracket an attempt, which is undone if it fails. Attempts do not nest. */
void out_try(struct sink *sink);
bool out_tried(struct sink *sink);
/* Fails the attempt. */
void out_abandon(struct sink *sink);
/* Whether the last attempt's SQLSTATE starts with one of the words in `prefixes`. */
bool out_failed_with(const struct sink *sink, const char *prefixes);
/* Starts a transaction. `mode` is "" or "READ ONLY". */
void out_begin(struct sink *sink, const char *mode);
_Noreturn void out_resync(struct sink *sink, const char *reason);
struct text *out_cleared(struct text *text);

/* Errors that other rows can cure: foreign keys, unique indexes, exclusions and triggers. */
#define OUT_CONFLICTS "23503 23505 23P01 23001 P0"
/* All errors that a row causes, and not its table. */
#define OUT_REFUSALS "22 23 54 P0"

/* ---- sink_table.c ---- */
enum target_kind { TARGET_MISSING, TARGET_FREE, TARGET_OURS, TARGET_UNUSABLE };

struct target *target_named(struct sink *sink, const char *table);
struct target *target_of(struct sink *sink, struct span collection);
/* Changes nothing in the database. Sets the problem of an unusable table. */
enum target_kind target_inspect(struct sink *sink, struct target *target);
/* Whether this process has had the table open before. */
bool target_is_known(struct sink *sink, struct target *target);
/* Creates or marks the table if necessary, and locks it. Returns false if it has a problem. */
bool target_open(struct sink *sink, struct target *target);
/* Makes the last attempt's error the table's problem. */
void target_blame(struct sink *sink, struct target *target);
/* Returns the names of the tables that have the sink's mark and prefix. */
PGresult *target_list(struct sink *sink);
/* Resyncs if a table or partition has lost its file, as by TRUNCATE. */
void target_check_files(struct sink *sink);
/* Accepts the present files, when a reset begins. */
void target_reset_files(struct sink *sink);
void target_release_all(struct sink *sink);

/* ---- sink_lease.c ---- */
void lease_connect(struct sink *sink, const char *conninfo);
/* Whether the role can use or create the ledger. Otherwise `remedy` receives a GRANT. */
bool lease_has_ledger(struct sink *sink, struct text *remedy);
/* Whether a temporary ledger can replace it. */
bool lease_can_improvise(struct sink *sink);
/* Adds the reason why another node keeps this one from writing, if there is one. */
bool lease_is_taken(struct sink *sink, struct text *reason);
/* Waits for the lease. Returns false at the end of the input. */
bool lease_acquire(struct sink *sink);
/* Starts a transaction that no other node's can overlap. Ends the process without the lease. */
void lease_begin(struct sink *sink);
void lease_commit(struct sink *sink);
void lease_release(struct sink *sink);

/* ---- sink_adopt.c, within a transaction ---- */
/* Enters a table with the sink's mark in the ledger. Returns whether that added versions, which the
 * node must then be asked about. Sets the problem of a table that cannot be read. */
bool adopt_table(struct sink *sink, struct target *target);
void adopt_tables(struct sink *sink);
/* If the ledger does not account for all rows of a table, enters as 'unproven' the versions that
 * the node cannot vouch for. `rows` is the FROM and WHERE of the rows that a reset would delete.
 * Returns how many of them must stay. `whole` says that the reset covered all keys. */
int64_t adopt_find_unproven(struct sink *sink, const char *table, const char *rows, bool whole);
/* Whether the row `t` has such a version. */
#define ADOPT_UNPROVEN " coalesce(t.version IN (SELECT key FROM @L WHERE kind = 'unproven'), false)"

/* ---- sink_held.c, within a transaction ---- */
/* Writes the held rows that the constraints now allow, if an attempt is due. */
void held_retry(struct sink *sink);
/* Adds a line about the held rows to the output, without flushing it. */
void held_report(struct sink *sink);

/* ---- sink_solve.c ---- */
/* Writes held rows of the tables that are `solving`. Returns whether others may now follow. */
bool solve_held(struct sink *sink);

/* ---- sink_check.c ---- */
_Noreturn void review_sink(struct sink *sink);

#endif
