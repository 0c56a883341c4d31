/* SPDX-License-Identifier: Apache-2.0 */
/* Connections, queries and names for both directions. Failures end the process. */
#ifndef DRIVERS_POSTGRES_CLIENT_H
#define DRIVERS_POSTGRES_CLIENT_H

#include <libpq-fe.h>

#include "drivers/common/driver.h"

/* The comment on a sink's tables, from its name and the id of its space. */
#define PG_SINK_MARK "meshsync sink %s of space %.16s"

/* Returns the validated contents of conninfo_file. */
const char *pg_conninfo(struct driver *driver);
PGconn *pg_connect(const char *conninfo, bool replication);
/* Leaves it to the caller to check PQstatus(). */
PGconn *pg_try_connect(const char *conninfo, bool replication);
/* The same, but changes no setting of the session. */
PGconn *pg_open(const char *conninfo, bool replication);

bool pg_succeeded(const PGresult *result);
/* Returns whether the result's SQLSTATE starts with `prefix`. */
bool pg_state_is(const PGresult *result, const char *prefix);
/* Returns the error on one line, valid until the next call. `result` may be NULL. */
const char *pg_error(PGconn *connection, const PGresult *result);
_Noreturn void pg_fail(PGconn *connection, const PGresult *result);
/* Returns `result`, unless it is an error. */
PGresult *pg_check(PGconn *connection, PGresult *result);
/* Runs a query with up to two parameters. Unused ones are NULL. */
PGresult *pg_query(PGconn *connection, const char *sql, const char *first, const char *second);
void pg_run(PGconn *connection, const char *sql);
bool pg_is_true(const PGresult *result, int row, int column);

/* Adds text between quotes: " for an identifier, and ' for a literal. */
void pg_add_quoted(struct text *out, char quote, const char *text);
uint64_t pg_hash(struct span bytes);
/* Replaces the end of a name with "~" and a hash if it is too long, has a control character, or
 * already has this form. Different names therefore stay different. */
void pg_fit_name(struct text *name, size_t bytes_max);

void pg_source_run(struct driver *driver);
void pg_sink_run(struct driver *driver);

#endif
