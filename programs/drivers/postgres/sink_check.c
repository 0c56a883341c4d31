/* SPDX-License-Identifier: Apache-2.0 */
/* Reports what a sink would do to a database, for 'meshnode connector check'. */
#include <string.h>

#include "drivers/postgres/sink.h"

/* Each query returns the subject, whether it is a problem, the text and the remedy. */
static const char review_server_sql[] =
    "SELECT a, b, c, d FROM (VALUES"
    " (pg_is_in_recovery(), 'server', true, 'the server is a standby', 'connect to the primary'),"
    " (current_setting('default_transaction_read_only')::bool, 'default_transaction_read_only',"
    "  true, 'transactions cannot write',"
    "  format('run ALTER ROLE %I SET default_transaction_read_only = off', current_user)),"
    " (NOT current_setting('fsync')::bool, 'fsync', false,"
    "  'a power failure can lose rows that the sink does not send again', 'set fsync = on'),"
    " (current_setting('server_encoding') NOT IN ('UTF8', 'SQL_ASCII'), 'server_encoding', false,"
    "  'rows with characters outside this encoding become dead letters', 'use a UTF8 database'),"
    " (NOT has_language_privilege('plpgsql', 'USAGE'), 'plpgsql', false,"
    "  'one row that violates a constraint would hold back others',"
    "  format('run GRANT USAGE ON LANGUAGE plpgsql TO %I', current_user))"
    ") v (found, a, b, c, d) WHERE found";

static const char review_table_sql[] =
    "SELECT #0, true, 'the role lacks ' || p, format('run GRANT %s ON %s TO %I', p, #0,"
    " current_user) FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) p"
    " WHERE NOT has_table_privilege(#0, p)"
    " UNION ALL SELECT #0, false, 'row-level security can refuse rows, and hide them from deletes',"
    " format('run ALTER ROLE %I BYPASSRLS', current_user) WHERE row_security_active(#0)"
    " UNION ALL SELECT #0, false, 'a crash of the server empties this unlogged table',"
    " format('run ALTER TABLE %s SET LOGGED', #0) FROM pg_class WHERE oid = #0::regclass"
    " AND relpersistence = 'u'"
    " UNION ALL SELECT #0, false, format('deletes also change %s, through the foreign key %I',"
    " conrelid::regclass, conname), 'use ON DELETE NO ACTION, unless that is intended'"
    " FROM pg_constraint JOIN pg_class c ON c.oid = conrelid WHERE confrelid = #0::regclass AND"
    " confdeltype IN ('c', 'n', 'd') AND conparentid = 0 AND NOT EXISTS (SELECT FROM pg_attribute"
    " WHERE attrelid = c.oid AND attname = 'value' AND atttypid = 'jsonb'::regtype)";

static const char review_create_sql[] =
    "SELECT #0, true, 'the role cannot create the table', format('run GRANT CREATE ON SCHEMA %I TO"
    " %I', nspname, current_user) FROM pg_namespace WHERE nspname = #S"
    " AND NOT has_schema_privilege(oid, 'CREATE')";

static const char review_locks_sql[] =
    "SELECT 'max_locks_per_transaction', false, 'a batch can lock @0 tables and their indexes at"
    " once', 'raise it, or divide the collections among several sinks' WHERE 3 * @0 >"
    " current_setting('max_locks_per_transaction')::int8 * current_setting('max_connections')::int";

static void review_list(struct sink *sink, const char *sql, const char *name)
{
    PGresult *found = OUT_QUERY(sink, sql, name);
    for (int i = 0; i < PQntuples(found); i++) {
        driver_finding(sink->driver, pg_is_true(found, i, 1) ? DRIVER_PROBLEM : DRIVER_WARNING,
                       PQgetvalue(found, i, 0), PQgetvalue(found, i, 3), "%s",
                       PQgetvalue(found, i, 2));
    }
    PQclear(found);
}

static void review_table(struct sink *sink, struct target *target)
{
    const char *name = text_str(&target->name);
    const enum target_kind kind = target_inspect(sink, target);
    if (kind == TARGET_UNUSABLE) {
        const char *problem = text_str(&target->problem);
        const char *end = strrchr(problem, ';');
        driver_finding(sink->driver, DRIVER_PROBLEM, name,
                       end != NULL && end[1] == ' ' ? end + 2 : "correct the table or its rights",
                       "%.*s", (int)(end != NULL ? (size_t)(end - problem) : strlen(problem)),
                       problem);
        return;
    }
    review_list(sink, kind == TARGET_MISSING ? review_create_sql : review_table_sql, name);
    out_try(sink);
    const bool filled = kind == TARGET_OURS && OUT_RUN(sink, "SELECT FROM @0 LIMIT 1", name) > 0;
    if (!out_tried(sink)) {
        driver_finding(sink->driver, DRIVER_UNKNOWN, name, "check again once it can be read", "%s",
                       text_str(&sink->error));
    } else {
        const char *resync =
            sink->keeps_others
                ? "a resync replaces its rows, and deletes a sink's rows that the space lacks"
                : "a resync replaces its rows, and deletes those that the space lacks";
        driver_finding(sink->driver, filled ? DRIVER_OVERWRITE : DRIVER_NOTE, name, NULL, "%s",
                       filled                   ? resync
                       : kind == TARGET_MISSING ? "the table would be created"
                                                : "the empty table would be filled");
    }
}

void review_sink(struct sink *sink)
{
    static struct text text;
    struct driver *driver = sink->driver;
    struct span rest = driver->collections;
    struct span collection;
    out_begin(sink, "READ ONLY");
    pg_run(sink->sql, "SET LOCAL lock_timeout = '2s'");
    driver_finding(driver, DRIVER_NOTE, "connection", NULL, "PostgreSQL %d, %s, %s TLS",
                   PQserverVersion(sink->sql) / 10000, sink->pooled ? "through a pooler" : "direct",
                   PQsslInUse(sink->sql) != 0 ? "with" : "without");
    review_list(sink, review_server_sql, "");
    if (!lease_has_ledger(sink, &text)) {
        driver_finding(driver, lease_can_improvise(sink) ? DRIVER_WARNING : DRIVER_PROBLEM,
                       "ledger", text_str(&text),
                       "the role cannot record which node has written the tables");
    } else if (OUT_RUN(sink, "SELECT WHERE to_regclass(#L) IS NOT NULL") > 0 &&
               lease_is_taken(sink, &text)) {
        driver_finding(driver, DRIVER_WARNING, "owner",
                       "unless this node is a standby, stop that sink, or set schema or "
                       "table_prefix",
                       "%s", text_str(&text));
    }
    while (scan_next(&rest, NULL, &collection)) {
        (void)target_of(sink, collection);
    }
    PGresult *tables = strncmp(text_str(&sink->scope), "[[]", 3) == 0 ? target_list(sink) : NULL;
    for (int i = 0; i < PQntuples(tables); i++) {
        (void)target_named(sink, PQgetvalue(tables, i, 0));
    }
    PQclear(tables);
    int64_t count = 0;
    pg_run(sink->sql, "SAVEPOINT unlocked");
    for (struct target *at = sink->targets; at != NULL; at = at->next, count++) {
        review_table(sink, at);
        pg_run(sink->sql, "ROLLBACK TO unlocked");
    }
    text_add_int(out_cleared(&text), count);
    review_list(sink, review_locks_sql, text_str(&text));
    pg_run(sink->sql, "ROLLBACK");
    PQfinish(sink->sql);
    driver_inspected(driver);
}
