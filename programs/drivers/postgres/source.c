/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the source: checks the position against the server and the replication slot, or prepares
 * the slot for a start without a position. */
#include "drivers/postgres/source.h"

#include <ctype.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

enum { SLOT_WAIT_MS = 2000 /* A shorter wait for a slot is not reported. */ };

/* ---- Positions ---- */

static uint64_t lsn_parse(const char *text)
{
    char *end = NULL;
    const uint64_t high = text != NULL ? strtoull(text, &end, 16) : 0;
    return end != NULL && *end == '/' ? high << 32 | strtoull(end + 1, NULL, 16) : 0;
}

/* Returns a string member, valid until the next call. It is empty if there is none. */
static const char *position_text(struct span position, const char *member)
{
    static struct text text;
    text.len = 0;
    return scan_string(scan_member(position, member), &text) ? text_str(&text) : "";
}

uint64_t pg_position_lsn(struct span position, const char *member)
{
    return lsn_parse(position_text(position, member));
}

static void source_close(struct pg_source *source)
{
    PQfinish(source->refresh.connection);
    PQfinish(source->stream);
    PQfinish(source->sql);
}

void pg_source_resync(struct pg_source *source, const char *reason)
{
    source_close(source);
    text_printf(&source->driver->out, "{\"resync\":\"%s\"}\n", reason);
    driver_flush(source->driver);
    exit(0);
}

uint64_t pg_source_wal_end(struct pg_source *source)
{
    PGresult *result =
        pg_query(source->sql,
                 "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() "
                 "ELSE pg_current_wal_flush_lsn() END",
                 NULL, NULL);
    const uint64_t lsn = lsn_parse(PQgetvalue(result, 0, 0));
    PQclear(result);
    return lsn;
}

uint64_t pg_source_wal_mark(struct pg_source *source)
{
    /* An idle server leaves the end of its WAL unflushed, until a transaction with an id ends. */
    PGresult *result = pg_query(
        source->sql,
        "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE (SELECT lsn FROM "
        "pg_current_wal_insert_lsn() lsn WHERE CASE WHEN lsn <= pg_current_wal_flush_lsn() THEN "
        "true ELSE pg_current_xact_id() IS NOT NULL END) END",
        NULL, NULL);
    const uint64_t lsn = lsn_parse(PQgetvalue(result, 0, 0));
    PQclear(result);
    return lsn;
}

static void position_load(struct pg_source *source)
{
    const struct span stored = source->driver->position;
    struct pg_position *at = &source->position;
    at->lsn = pg_position_lsn(stored, "lsn");
    at->last_lsn = pg_position_lsn(stored, "last");
    at->last_time_us = strtoull(position_text(stored, "time"), NULL, 10);
    if (at->last_lsn == 0 || at->last_lsn > at->lsn) {
        pg_source_resync(source, "the stored position is not valid");
    }
    if (strcmp(position_text(stored, "system"), source->system) != 0) {
        pg_source_resync(source, "the server is another database cluster");
    }
    if (at->lsn > pg_source_wal_end(source)) {
        pg_source_resync(source, "the server was restored to an earlier state");
    }
}

/* ---- The slot ---- */

/* The name proves that the slot is this connector's, so neither a setting nor a position has it. */
static void slot_name(struct pg_source *source)
{
    struct text text = {0};
    /* A check goes on without a replication connection. */
    PGresult *result =
        PQstatus(source->stream) == CONNECTION_OK
            ? pg_query(source->stream, "IDENTIFY_SYSTEM", NULL, NULL)
            : pg_query(source->sql, "SELECT system_identifier FROM pg_control_system()", NULL,
                       NULL);
    if (PQntuples(result) != 1 || PQnfields(result) < 1) {
        driver_fail(DRIVER_RETRY, "the server did not identify itself");
    }
    (void)snprintf(source->system, sizeof source->system, "%llu",
                   strtoull(PQgetvalue(result, 0, 0), NULL, 10));
    PQclear(result);
    result = pg_query(source->sql, "SELECT oid FROM pg_database WHERE datname = current_database()",
                      NULL, NULL);
    text_printf(&text, "%s/%s/%s", source->driver->space, source->driver->name,
                PQgetvalue(result, 0, 0));
    (void)snprintf(source->slot, sizeof source->slot, "meshsync_%.36s_%016" PRIx64,
                   source->driver->name, pg_hash(text_span(&text)));
    for (char *at = source->slot; *at != '\0'; at++) {
        *at = (char)(isalnum((uint8_t)*at) ? tolower((uint8_t)*at) : '_');
    }
    PQclear(result);
    text_fini(&text);
}

/* Waits up to 2 s until the slot is free, since a previous driver's backend ends a little after it.
 * An advisory lock protects it until the stream runs. */
static void slot_lock(struct pg_source *source)
{
    for (int attempt = 0; attempt < 20; attempt++) {
        PGresult *result = pg_query(
            source->sql,
            "SELECT CASE WHEN NOT EXISTS (SELECT FROM pg_replication_slots WHERE active AND "
            "slot_name = $1::text) THEN pg_try_advisory_lock(hashtextextended($1, 0)) END",
            source->slot, NULL);
        const bool locked = pg_is_true(result, 0, 0);
        PQclear(result);
        if (locked) {
            return;
        }
        pg_run(source->sql, "SELECT pg_sleep(0.1)");
    }
    driver_fail(DRIVER_RETRY,
                "replication slot %s is in use; if several nodes run this source, "
                "list them in its setting nodes",
                source->slot);
}

/* Returns the slot's confirmed LSN, or 0 if it is missing or invalidated. */
static uint64_t slot_confirmed(struct pg_source *source)
{
    PGresult *result = pg_query(
        source->sql,
        "SELECT plugin = 'pgoutput' AND database = current_database(), CASE WHEN wal_status <> "
        "'lost' THEN confirmed_flush_lsn END FROM pg_replication_slots WHERE slot_name = $1",
        source->slot, NULL);
    if (PQntuples(result) > 0 && !pg_is_true(result, 0, 0)) {
        driver_fail(DRIVER_FATAL,
                    "another program created replication slot %s; drop it, or rename the connector",
                    source->slot);
    }
    const uint64_t lsn = PQntuples(result) > 0 ? lsn_parse(PQgetvalue(result, 0, 1)) : 0;
    PQclear(result);
    return lsn;
}

/* Returns whether the slot still has the last transaction of the position. */
static bool slot_check(struct pg_source *source)
{
    const struct pg_position *at = &source->position;
    const uint64_t confirmed = slot_confirmed(source);
    if (confirmed == 0) {
        pg_source_resync(source, "the replication slot is missing or invalidated");
    }
    if (confirmed > at->lsn) {
        pg_source_resync(source, "the replication slot is ahead of the stored position");
    }
    if (at->last_time_us == 0 && confirmed < at->last_lsn) {
        pg_source_resync(source, "the server was restored to an earlier state");
    }
    return at->last_time_us != 0 && confirmed <= at->last_lsn;
}

/* Reports the process that `connection` waits for, unless it is `reported`. Returns its id. */
static long slot_report_wait(struct pg_source *source, const PGconn *connection, long reported)
{
    char pid[16];
    (void)snprintf(pid, sizeof pid, "%d", PQbackendPID(connection));
    PGresult *result =
        pg_query(source->sql, "SELECT coalesce((pg_blocking_pids($1))[1], -1)", pid, NULL);
    const long blocker = strtol(PQgetvalue(result, 0, 0), NULL, 10);
    PQclear(result);
    if (blocker > 0 && blocker != reported) {
        text_printf(&source->driver->out,
                    "{\"waiting\":\"a snapshot cannot begin until the transaction of PostgreSQL "
                    "process %ld ends; see pg_stat_activity\"}\n",
                    blocker);
    } else if (blocker == 0 && blocker != reported) {
        text_add_str(&source->driver->out, "{\"waiting\":\"a snapshot cannot begin until a "
                                           "prepared transaction ends; see pg_prepared_xacts\"}\n");
    }
    (void)driver_flush_within(source->driver, 0);
    return blocker;
}

/* The server first waits for all open write transactions. */
static PGresult *slot_create(struct pg_source *source)
{
    PGconn *connection = source->stream;
    struct pollfd input = {PQsocket(connection), POLLIN, 0};
    char sql[160];
    (void)snprintf(sql, sizeof sql, "CREATE_REPLICATION_SLOT %s LOGICAL pgoutput NOEXPORT_SNAPSHOT",
                   source->slot);
    if (PQsendQuery(connection, sql) != 1) {
        pg_fail(connection, NULL);
    }
    for (long blocker = -1; PQconsumeInput(connection) == 1 && PQisBusy(connection) == 1;) {
        if (poll(&input, 1, SLOT_WAIT_MS) == 0) {
            blocker = slot_report_wait(source, connection, blocker);
        }
    }
    return PQgetResult(connection);
}

/* Moves the slot to the present, which waits for no transaction. Returns its LSN, or 0. The server
 * could not decode a transaction that is older than the publication. */
static uint64_t slot_advance(struct pg_source *source)
{
    const char *const values[] = {source->slot, source->publication};
    PGresult *result =
        PQexecParams(source->sql,
                     "SELECT (pg_replication_slot_advance($1, pg_current_wal_flush_lsn())).end_lsn "
                     "FROM pg_publication WHERE pubname = $2 "
                     "AND age(xmin) > age(xid(pg_snapshot_xmin(pg_current_snapshot())))",
                     2, NULL, values, NULL, NULL, 0);
    const uint64_t lsn = PQntuples(result) == 1 ? lsn_parse(PQgetvalue(result, 0, 0)) : 0;
    PQclear(result);
    return lsn;
}

static bool slot_can_decode(struct pg_source *source)
{
    PGresult *result = pg_query(source->sql, "SHOW wal_level", NULL, NULL);
    const bool logical = strcmp(PQgetvalue(result, 0, 0), "logical") == 0;
    PQclear(result);
    return logical;
}

/* Returns the LSN at which a stream without a position begins. */
static uint64_t slot_reset(struct pg_source *source)
{
    uint64_t lsn = slot_confirmed(source) != 0 ? slot_advance(source) : 0;
    if (lsn != 0) {
        return lsn;
    }
    PQclear(pg_query(source->sql,
                     "SELECT pg_drop_replication_slot(slot_name) "
                     "FROM pg_replication_slots WHERE slot_name = $1",
                     source->slot, NULL));
    PGresult *slot = slot_create(source);
    if (pg_state_is(slot, "55000") && !slot_can_decode(source)) {
        driver_fail(DRIVER_RETRY, "the server lacks logical decoding; run ALTER SYSTEM SET "
                                  "wal_level = logical, and restart it");
    }
    lsn = lsn_parse(PQgetvalue(pg_check(source->stream, slot), 0, 1));
    PQclear(slot);
    return lsn;
}

static void slot_start(struct pg_source *source)
{
    struct text sql = {0};
    struct text name = {0};
    text_printf(
        &sql, "START_REPLICATION SLOT %s LOGICAL " PG_LSN " (proto_version '1', publication_names ",
        source->slot, PG_LSN_PARTS(source->position.last_lsn));
    pg_add_quoted(&name, '"', source->publication);
    pg_add_quoted(&sql, '\'', text_str(&name));
    text_add_str(&sql, ")");
    pg_run(source->stream, text_str(&sql));
    pg_run(source->sql, "SELECT pg_advisory_unlock_all()");
    text_fini(&sql);
    text_fini(&name);
}

/* ---- The start ---- */

static void source_load_tables(struct pg_source *source)
{
    static const char locked[] = "the server cannot list the published tables while one is locked";
    for (int attempt = 1; !pg_catalog_check(source); attempt++) {
        if (attempt == 5 && source->driver->inspect) {
            driver_fail(DRIVER_RETRY, "%s; try again later", locked);
        } else if (attempt == 5) {
            text_printf(&source->driver->out, "{\"waiting\":\"%s; see pg_locks\"}\n", locked);
            driver_flush(source->driver);
        }
        (void)poll(NULL, 0, 400);
    }
}

/* A source that can capture none of its tables must not leave a slot behind. */
static void source_begin(struct pg_source *source)
{
    const bool is_new = slot_confirmed(source) == 0;
    const char *trouble = NULL;
    bool usable = false;
    (void)json_object_clear(source->known);
    source_load_tables(source);
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        if (at->misnamed && is_new) {
            driver_fail(DRIVER_FATAL, "%s", text_str(&at->trouble));
        } else if (at->status == PG_UNFIT) {
            trouble = text_str(&at->trouble);
        } else if (at->status == PG_STALE && !usable) {
            usable = pg_refresh_open(source, source->sql, at) || !at->progress.refused;
            trouble = at->progress.failure;
        }
    }
    if (!usable && is_new && source->unmatched.len > 0) {
        driver_fail(DRIVER_RETRY, PG_UNMATCHED "; " PG_UNMATCHED_REMEDY,
                    text_str(&source->unmatched));
    }
    if (!usable && is_new && trouble != NULL) {
        driver_fail(DRIVER_RETRY, "%s", trouble);
    }
    source->position.lsn = source->position.last_lsn = slot_reset(source);
}

static void source_continue(struct pg_source *source)
{
    const struct span stored = source->driver->position;
    const bool known =
        strtoull(position_text(stored, "tables"), NULL, 16) == pg_json_hash(source->known);
    position_load(source);
    (void)slot_check(source);
    source_load_tables(source);
    if (known) {
        return;
    }
    /* A position of release 0.3 has only one fingerprint for all tables. */
    if (strtoull(position_text(stored, "schema"), NULL, 16) != source->fingerprint) {
        pg_source_resync(source, "the published tables changed");
    }
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        if (at->status >= PG_STALE) {
            pg_known_accept(source, at);
        }
    }
}

/* A transaction pooler would hand the source's session settings and locks to the application. A
 * pooler makes up the process id that it gives to a client. */
static void source_refuse_pooler(const struct pg_source *source)
{
    PGconn *connection = pg_open(source->conninfo, false);
    if (PQstatus(connection) != CONNECTION_OK) {
        pg_fail(connection, NULL);
    }
    PGresult *result = pg_query(connection, "SELECT pg_catalog.pg_backend_pid()", NULL, NULL);
    const bool direct = strtol(PQgetvalue(result, 0, 0), NULL, 10) == PQbackendPID(connection);
    PQclear(result);
    PQfinish(connection);
    if (!direct) {
        driver_fail(DRIVER_FATAL,
                    "conninfo_file names a connection pooler; name the server itself, "
                    "or set session_proxy = yes if clients never share a session");
    }
}

static uint64_t source_kept_hash(const struct pg_source *source)
{
    return pg_json_hash(source->known) + pg_json_hash(source->followed) +
           pg_json_hash(source->filled);
}

/* A commit that changes nothing is left out, because the node would count it as progress. */
static void source_announce(struct pg_source *source, uint64_t kept)
{
    struct driver *driver = source->driver;
    pg_source_warn(source);
    const size_t start = driver->out.len;
    pg_source_commit(source);
    if (kept == source_kept_hash(source) && source->schema != 0 &&
        source->schema == strtoull(position_text(driver->position, "schema"), NULL, 16)) {
        driver->out.len = start;
    }
}

void pg_source_run(struct driver *driver)
{
    static const char refills[] = "{\"refills\":true}\n";
    static struct pg_source source;
    source.conninfo = pg_conninfo(driver);
    source.driver = driver;
    source.rows.out = &driver->out;
    source.publication = driver_require(driver, "publication");
    source.prefix = driver_get(driver, "collection_prefix", "");
    source.exclude_tables = driver_get(driver, "exclude_tables", "");
    source.exclude_if_present = driver_get(driver, "exclude_if_present", "");
    source.allow_tables = driver_get(driver, "allow_tables", "");
    source.retired = driver_get(driver, "retired_collections", "");
    source.json_columns = driver_get(driver, "json_columns", "");
    source.text_columns = driver_get(driver, "text_columns", "");
    source.float_columns = driver_get(driver, "float_columns", "");
    source.check_ms = driver_get_ms(driver, "schema_check", 60000);
    if (source.check_ms < 100) {
        driver_fail(DRIVER_FATAL, "schema_check is too short; give at least 100ms");
    }
    const bool proxied = driver_get_bool(driver, "session_proxy", false);
    driver->can_inspect = true;
    driver_settings_done(driver);
    pg_known_load(&source);
    const uint64_t kept = source_kept_hash(&source);
    if (!proxied) {
        source_refuse_pooler(&source);
    }

    source.sql = pg_connect(source.conninfo, false);
    if (PQserverVersion(source.sql) < 130000) {
        driver_fail(DRIVER_FATAL, "the server is too old; a source needs PostgreSQL 13 or later");
    }
    pg_run(source.sql, PG_READER_SETTINGS);
    source.stream = (driver->inspect ? pg_try_connect : pg_connect)(source.conninfo, true);
    slot_name(&source);
    if (driver->inspect) {
        text_add_str(&driver->out, refills);
        pg_inspect_server(&source);
        driver_flush(driver);
        source_load_tables(&source);
        pg_inspect_tables(&source);
        source_close(&source);
        driver_inspected(driver);
    }
    pg_refuse_synchronous(&source);
    slot_lock(&source);
    (driver->position.data == NULL ? source_begin : source_continue)(&source);
    driver_ready(driver);
    text_add_str(&driver->out, refills);
    source_announce(&source, kept);
    slot_start(&source);
    /* The server skips a gap silently, and only now can nobody else advance the slot. */
    pg_stream_follow(&source, slot_check(&source));
    source_close(&source);
}
