/* SPDX-License-Identifier: Apache-2.0 */
/* Lets one node at a time write to a sink's tables. Each node has a row in the ledger, with its
 * lease and the version of the space that it has written. */
#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "drivers/postgres/sink.h"

#define LEASE_OWN " WHERE kind = 'node' AND target = '' AND key = #N"
/* The nodes whose sinks share keys with the scope #0. */
#define LEASE_RIVALS                                                                               \
    " WHERE kind = 'node' AND (SELECT (value->0 = '[]' OR s->0 = '[]' OR value->0 ?| ARRAY("       \
    "SELECT jsonb_array_elements_text(s->0))) AND (starts_with(value->>1, s->>1) OR"               \
    " starts_with(s->>1, value->>1)) FROM CAST(#0 AS jsonb) s)"
/* A server that restarts, or takes over, may have lost a part of the reset. */
#define LEASE_SERVER "extract(epoch FROM pg_postmaster_start_time())::text"

static const char lease_ledger_sql[] =
    "CREATE TABLE @L (kind text, target text, key text, value jsonb, version text, subject text,"
    " state text, reason text, since timestamptz DEFAULT clock_timestamp(),"
    " PRIMARY KEY (kind, target, key)); COMMENT ON TABLE @L IS #M";

static void lease_identify(struct sink *sink)
{
    static struct text node;
    const struct span hello = span_of(sink->driver->in.data); /* No later line was read yet. */
    const struct span selection = scan_member(hello, "selection");
    const struct span prefix = scan_member(hello, "prefix");
    (void)scan_string(scan_member(hello, "node"), &node);
    sink->node = text_str(&node);
    text_add_str(&sink->scope, "[");
    text_add_json(&sink->scope, selection.len > 0 ? selection : span_of("[]"));
    text_add_str(&sink->scope, ",");
    text_add_json(&sink->scope,
                  prefix.len > 0 && !sink->driver->many_spaces ? prefix : span_of("\"\""));
    text_add_str(&sink->scope, "]");
}

void lease_connect(struct sink *sink, const char *conninfo)
{
    struct text name = {0};
    lease_identify(sink);
    text_printf(&name, "%s/%s", text_str(&sink->mark), sink->prefix);
    pg_add_quoted(&sink->ledger, '"', sink->schema);
    text_printf(&sink->ledger, ".\"meshsync~%016" PRIx64 "\"", pg_hash(text_span(&name)));
    (void)snprintf(sink->lock, sizeof sink->lock, "%" PRIu64,
                   pg_hash(text_span(&sink->ledger)) >> 1);
    sink->sql = pg_open(conninfo, false);
    if (PQstatus(sink->sql) != CONNECTION_OK) {
        pg_fail(sink->sql, NULL);
    }
    /* A pooler makes up the process id that it gives its client. */
    text_add_int(out_cleared(&name), PQbackendPID(sink->sql));
    sink->pooled = OUT_RUN(sink, "SELECT WHERE pg_backend_pid() = @0", text_str(&name)) == 0;
    text_fini(&name);
    if (!sink->pooled && PQserverVersion(sink->sql) >= 140000) {
        pg_run(sink->sql, "SET idle_session_timeout = 0");
    }
}

bool lease_has_ledger(struct sink *sink, struct text *remedy)
{
    PGresult *found = OUT_QUERY(
        sink,
        "SELECT CASE WHEN n.oid IS NULL THEN CASE WHEN NOT has_database_privilege("
        " current_database(), 'CREATE') THEN format('CREATE ON DATABASE %I', current_database()) "
        "END"
        " WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN format('ALL ON SCHEMA %I', nspname)"
        " WHEN to_regclass(#L) IS NULL THEN CASE WHEN NOT has_schema_privilege(n.oid, 'CREATE')"
        "  THEN format('CREATE ON SCHEMA %I', nspname) END"
        " WHEN NOT has_table_privilege(to_regclass(#L), 'UPDATE') THEN 'ALL ON ' || #L END"
        " || format(' TO %I', current_user) FROM (SELECT) one LEFT JOIN pg_namespace n"
        " ON nspname = #S");
    const bool usable = PQgetisnull(found, 0, 0) != 0;
    if (!usable) {
        text_printf(remedy, "run GRANT %s", PQgetvalue(found, 0, 0));
    }
    PQclear(found);
    return usable;
}

bool lease_can_improvise(struct sink *sink)
{
    return !sink->pooled && OUT_RUN(sink, "SELECT FROM pg_namespace WHERE nspname = #S AND "
                                          "has_database_privilege(current_database(), 'TEMP')") > 0;
}

/* A role that may only change rows gets a temporary ledger, and a session's lock as its lease. */
static void lease_create_ledger(struct sink *sink)
{
    struct text text = {0};
    out_begin(sink, "");
    const bool schema = OUT_RUN(sink, "SELECT pg_advisory_xact_lock(hashtext('meshsync'), "
                                      "hashtext(#S)); SELECT FROM pg_namespace WHERE nspname = #S");
    sink->temporary = !lease_has_ledger(sink, &text);
    if (sink->temporary && !lease_can_improvise(sink)) {
        driver_fail(DRIVER_RETRY, "cannot keep the sink's ledger%s; %s",
                    sink->pooled ? ", which it needs behind a pooler" : "", text_str(&text));
    }
    if (sink->temporary) {
        driver_warn(sink->driver, "ledger", text_str(&text),
                    "without a ledger, the sink cannot always tell that this node is behind");
        text_add_str(out_cleared(&sink->ledger), "pg_temp.\"meshsync~\"");
        pg_run(sink->sql, "SET tcp_keepalives_idle = 30; SET tcp_keepalives_interval = 10;"
                          "SET tcp_keepalives_count = 3");
    } else {
        driver_withdraw(sink->driver, "ledger");
    }
    if (!schema) {
        pg_add_quoted(out_cleared(&text), '"', sink->schema);
        (void)OUT_RUN(sink, "CREATE SCHEMA @0", text_str(&text));
    }
    if (OUT_RUN(sink, "SELECT WHERE to_regclass(#L) IS NULL") > 0) {
        (void)OUT_RUN(sink, lease_ledger_sql);
    }
    pg_run(sink->sql, "COMMIT");
    text_fini(&text);
}

bool lease_is_taken(struct sink *sink, struct text *reason)
{
    PGresult *owner = OUT_QUERY(sink,
                                "SELECT key FROM @L" LEASE_RIVALS " AND key <> #N AND state = "
                                "'owner' AND since > clock_timestamp() - interval '10 s'",
                                text_str(&sink->scope));
    const bool taken = PQntuples(owner) > 0;
    if (taken) {
        text_printf(reason, "the sink of node %.16s owns the tables", PQgetvalue(owner, 0, 0));
    }
    PQclear(owner);
    return taken;
}

/* Asks the node whether it may continue after these versions, and drops the events until its
 * answer. Clears *open at the end of the input. */
static bool lease_ask_node(struct sink *sink, bool *open)
{
    struct span line;
    if (*sink->node == '\0') {
        return true;
    }
    adopt_tables(sink);
    PGresult *found =
        OUT_QUERY(sink, "SELECT coalesce(json_object_agg(key, version), '{}') FROM @L" LEASE_RIVALS,
                  text_str(&sink->scope));
    text_printf(&sink->driver->out, "{\"replica\":%s,\"durable\":%s}\n", PQgetvalue(found, 0, 0),
                sink->temporary ? "false" : "true");
    PQclear(found);
    while ((*open = driver_read_line(sink->driver, &line))) {
        const struct span answer = scan_member(line, "replica");
        if (answer.data != NULL) {
            return span_is(answer, "true");
        }
    }
    return false;
}

static bool lease_attempt(struct sink *sink, bool *open)
{
    struct driver *driver = sink->driver;
    struct text reason = {0};
    out_begin(sink, "");
    if (OUT_RUN(sink, sink->temporary ? "SELECT WHERE pg_try_advisory_lock(@K)"
                                      : "SELECT pg_advisory_xact_lock(@K)") == 0) {
        text_add_str(&reason, "the sink of another node owns the tables");
    }
    const bool taken = reason.len > 0 || lease_is_taken(sink, &reason);
    const bool granted = !taken && lease_ask_node(sink, open);
    if (granted) {
        (void)OUT_RUN(sink,
                      "UPDATE @L SET state = NULL, subject = NULL" LEASE_RIVALS " AND key <> #N;"
                      "INSERT INTO @L (kind, target, key, version) VALUES ('node', '', #N, '')"
                      " ON CONFLICT DO NOTHING;"
                      "UPDATE @L SET state = 'owner', value = #0, since = DEFAULT" LEASE_OWN,
                      text_str(&sink->scope));
    } else if (taken) {
        text_add_str(&reason, "; stop that sink to hand them over, or set schema or table_prefix");
        text_add_str(&driver->out, "{\"waiting\":");
        text_add_quoted(&driver->out, text_span(&reason));
        text_add_str(&driver->out, "}\n");
    } else if (sink->temporary) { /* A node that is behind must not keep the others out. */
        (void)OUT_RUN(sink, "SELECT pg_advisory_unlock(@K)");
    }
    pg_run(sink->sql, "COMMIT");
    driver_flush(driver);
    text_fini(&reason);
    return granted;
}

bool lease_acquire(struct sink *sink)
{
    bool open = true;
    lease_create_ledger(sink);
    while (!lease_attempt(sink, &open)) {
        if (!open || poll(&(struct pollfd){.fd = 0}, 1, SINK_TICK_MS) > 0) { /* Only a hang-up. */
            return false;
        }
    }
    return true;
}

void lease_begin(struct sink *sink)
{
    out_begin(sink, "");
    OUT_ADD(sink, out_cleared(&sink->statement),
            "SELECT pg_advisory_xact_lock(@K); SELECT CASE reason WHEN " LEASE_SERVER " THEN "
            "subject END, EXISTS (SELECT FROM @L WHERE kind IN ('held', 'unswept')), "
            "set_config('lock_timeout', " SINK_LOCK_TIMEOUT ", true), version FROM @L" LEASE_OWN
            " AND state = 'owner'");
    PGresult *own = PQexec(sink->sql, text_str(&sink->statement));
    if (pg_state_is(own, "42P01") || pg_state_is(own, "3F000")) {
        out_resync(sink, "the ledger was dropped or renamed");
    }
    if (PQntuples(pg_check(sink->sql, own)) == 0) {
        driver_fail(DRIVER_RETRY, "this node no longer owns the sink's tables");
    }
    /* A pooler can hide that the server has changed. */
    if (sink->written.len > 0 && strcmp(text_str(&sink->written), PQgetvalue(own, 0, 3)) != 0) {
        out_resync(sink, "the database was restored to an earlier state");
    }
    text_add_str(out_cleared(&sink->reset), PQgetvalue(own, 0, 0));
    sink->holds = pg_is_true(own, 0, 1);
    PQclear(own);
}

void lease_commit(struct sink *sink)
{
    (void)OUT_RUN(sink,
                  "UPDATE @L SET since = DEFAULT, version = coalesce(nullif(#0, ''), version), "
                  "subject = #1, reason = " LEASE_SERVER LEASE_OWN "; COMMIT",
                  text_str(&sink->version), text_str(&sink->reset));
    text_add_str(out_cleared(&sink->written), text_str(&sink->version));
    sink->renewed_ms = driver_now_ms();
}

/* The lease lasts a little longer, so that a restart of the driver is no hand-over. */
void lease_release(struct sink *sink)
{
    out_begin(sink, "");
    (void)OUT_RUN(sink, "UPDATE @L SET since = now() - interval '8 s'" LEASE_OWN "; COMMIT");
}
