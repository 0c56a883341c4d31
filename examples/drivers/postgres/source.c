/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Starts the source: checks the position against the server and the replication slot, or creates
 * the slot and sends a snapshot.
 *
 * If tables change while the stream runs, a refresh reads only these. A temporary slot exports a
 * snapshot, the stream brings the other tables up to its LSN, and then the stale ones are copied.
 * The commits in between are partial and have no fingerprint, so an interruption causes a resync.
 */
#include "drivers/postgres/source.h"

#include <ctype.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

enum {
    SLOT_WAIT_MS = 2000,       /* A shorter wait for a snapshot is not reported. */
    REFRESH_ATTEMPTS_MAX = 100 /* With their pauses, they outlast 20 s of continuous migrations. */
};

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

void pg_source_commit(struct pg_source *source)
{
    const struct pg_position *at = &source->position;
    const bool partial = source->refresh_lsn != 0;
    text_printf(&source->driver->out,
                "{\"commit\":{\"lsn\":\"" PG_LSN "\",\"last\":\"" PG_LSN "\",\"time\":\"%" PRIu64
                "\",\"system\":\"%s\",\"schema\":\"%" PRIx64 "\"}%s}\n",
                PG_LSN_PARTS(at->lsn), PG_LSN_PARTS(at->last_lsn), at->last_time_us, source->system,
                partial ? 0 : source->fingerprint, partial ? ",\"partial\":true" : "");
}

static void source_close(struct pg_source *source)
{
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
    if (strtoull(position_text(stored, "schema"), NULL, 16) != source->fingerprint) {
        pg_source_resync(source, "the published tables changed");
    }
}

/* ---- The slot ---- */

/* The name proves that the slot is this connector's, so neither a setting nor a position has it. */
static void slot_name(struct pg_source *source)
{
    struct text text = {0};
    PGresult *result = pg_query(source->stream, "IDENTIFY_SYSTEM", NULL, NULL);
    if (PQntuples(result) != 1 || PQnfields(result) < 4) {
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
 * A slot is inactive during its snapshot, so an advisory lock protects it until the stream runs. */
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

/* Creates the source's slot, or on any other connection a temporary one. The server first waits for
 * all open write transactions. */
static PGresult *slot_create(struct pg_source *source, PGconn *connection)
{
    const bool temporary = connection != source->stream;
    struct pollfd input = {PQsocket(connection), POLLIN, 0};
    char name[48];
    char sql[160];
    (void)snprintf(name, sizeof name, "meshsync_%d TEMPORARY", PQbackendPID(connection));
    (void)snprintf(sql, sizeof sql, "CREATE_REPLICATION_SLOT %s LOGICAL pgoutput EXPORT_SNAPSHOT",
                   temporary ? name : source->slot);
    if (PQsendQuery(connection, sql) != 1) {
        pg_fail(connection, NULL);
    }
    for (long blocker = -1; PQconsumeInput(connection) == 1 && PQisBusy(connection) == 1;) {
        if (temporary) {
            pg_stream_keep_alive(source);
        }
        if (poll(&input, 1, SLOT_WAIT_MS) == 0) {
            blocker = slot_report_wait(source, connection, blocker);
        }
    }
    return PQgetResult(connection);
}

/* Begins a transaction that sees exactly the changes before a new slot, and returns their end.
 * Frees the result of slot_create(). */
static uint64_t slot_use_snapshot(struct pg_source *source, PGresult *result)
{
    struct text sql = {0};
    if (PQgetisnull(result, 0, 2)) {
        driver_fail(DRIVER_RETRY, "the server exported no snapshot");
    }
    const uint64_t lsn = lsn_parse(PQgetvalue(result, 0, 1));
    text_add_str(&sql,
                 "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT ");
    pg_add_quoted(&sql, '\'', PQgetvalue(result, 0, 2));
    pg_run(source->sql, text_str(&sql));
    PQclear(result);
    text_fini(&sql);
    return lsn;
}

static void slot_replace(struct pg_source *source)
{
    (void)slot_confirmed(source); /* It refuses a slot of another program. */
    PQclear(pg_query(source->sql,
                     "SELECT pg_drop_replication_slot(slot_name) "
                     "FROM pg_replication_slots WHERE slot_name = $1",
                     source->slot, NULL));
    PGresult *slot = slot_create(source, source->stream);
    if (pg_state_is(slot, "55000") && strstr(pg_error(source->stream, slot), "wal_level") != NULL) {
        driver_fail(DRIVER_RETRY, "the server lacks logical decoding; run ALTER SYSTEM SET "
                                  "wal_level = logical, and restart it");
    }
    source->position.lsn = source->position.last_lsn =
        slot_use_snapshot(source, pg_check(source->stream, slot));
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

/* ---- The snapshot ---- */

/* Checks the role's rights. In a transaction, it also locks the tables against a rewrite, after
 * which they would look empty. LOCK TABLE would need more than rights on the published columns.
 * Returns false if a schema, table or column is gone or locked. */
static bool snapshot_open_tables(struct pg_source *source)
{
    struct text sql = {0};
    bool found = true;
    for (size_t i = 0; found && i < source->count; i++) {
        struct pg_table *table = &source->tables[i];
        sql.len = 0;
        /* Waiting here with other tables locked could make a migration fail with a deadlock. */
        text_printf(&sql,
                    "SET LOCAL lock_timeout = '100ms'; %s LIMIT 0; SET LOCAL lock_timeout = 0",
                    text_str(&table->select));
        PGresult *result = PQexec(source->sql, text_str(&sql));
        if (pg_state_is(result, "42501")) {
            driver_fail(DRIVER_RETRY,
                        "cannot read table %s: %s; the role needs SELECT, and BYPASSRLS if "
                        "the table has row-level security",
                        table->name, pg_error(source->sql, result));
        }
        found = !pg_state_is(result, "3F000") && !pg_state_is(result, "42P01") &&
                !pg_state_is(result, "42703") && !pg_state_is(result, "55P03");
        PQclear(found ? pg_check(source->sql, result) : result);
    }
    text_fini(&sql);
    return found;
}

static void declare_column(struct text *out, struct pg_column *column)
{
    text_printf(out, "%s{\"name\":%s,\"type\":\"%s\"}", out->data[out->len - 1] == '[' ? "" : ",",
                text_str(&column->member), column->type);
}

static void snapshot_declare(struct text *out, struct pg_table *table)
{
    text_printf(out, "{\"declare\":%s,\"columns\":[", text_str(&table->collection));
    for (size_t i = 0; i < table->count; i++) {
        if (!table->columns[i].in_key) {
            declare_column(out, &table->columns[i]);
        }
    }
    if (table->key_count <= PG_TYPED_KEY_MAX) {
        text_add_str(out, "],\"key\":[");
        for (size_t i = 0; i < table->key_count; i++) {
            declare_column(out, &table->columns[table->key[i]]);
        }
    }
    text_add_str(out, "]}\n");
}

static void snapshot_copy(struct pg_source *source, struct pg_table *table)
{
    struct pg_tuple *row = &source->message.after;
    struct text sql = {0};
    char *line = NULL;
    text_printf(&sql, "COPY (%s) TO STDOUT", text_str(&table->select));
    pg_run(source->sql, text_str(&sql));
    text_fini(&sql);
    for (int len = 0; (len = PQgetCopyData(source->sql, &line, 0)) != -1; PQfreemem(line)) {
        if (len < 0) {
            pg_fail(source->sql, NULL);
        }
        if (!pg_parse_copy(line, (size_t)len, row) || !pg_rows_copy(&source->rows, table, row)) {
            driver_fail(DRIVER_RETRY, "the server sent a malformed row of table %s", table->name);
        }
        if (source->driver->out.len >= PG_FLUSH_BYTES) {
            driver_flush(source->driver);
        }
    }
    PQclear(pg_check(source->sql, PQgetResult(source->sql)));
}

/* Sends the stale tables, and ends the snapshot's transaction. */
static void snapshot_send(struct pg_source *source)
{
    struct text *out = &source->driver->out;
    struct pg_table *const end = source->tables + source->count;
    const char *comma = "";
    text_add_str(out, "{\"snapshot\":[");
    for (struct pg_table *table = source->tables; table < end; table++) {
        if (table->stale) {
            text_printf(out, "%s%s", comma, text_str(&table->collection));
            comma = ",";
        }
    }
    text_add_str(out, "]}\n");
    for (struct pg_table *table = source->tables; table < end; table++) {
        if (table->stale) {
            snapshot_declare(out, table);
        }
    }
    for (struct pg_table *table = source->tables; table < end; table++) {
        if (table->stale) {
            snapshot_copy(source, table);
        }
    }
    pg_run(source->sql, "COMMIT");
    pg_source_commit(source);
    driver_flush(source->driver);
}

static void snapshot_all(struct pg_source *source)
{
    (void)snapshot_open_tables(source); /* A role that lacks rights must leave no slot behind. */
    slot_replace(source);
    if (!snapshot_open_tables(source) || pg_catalog_changed(source)) {
        driver_fail(DRIVER_RETRY, "the published tables changed while the snapshot began");
    }
    driver_ready(source->driver);
    snapshot_send(source);
}

/* ---- Refreshes ---- */

/* Returns the LSN of a snapshot that agrees with the catalog, or 0 if that has changed again. */
static uint64_t refresh_attempt(struct pg_source *source)
{
    pg_catalog_load(source);
    PGconn *connection = pg_try_connect(source->conninfo, true);
    PGresult *slot = PQstatus(connection) == CONNECTION_OK ? slot_create(source, connection) : NULL;
    if (!pg_succeeded(slot)) {
        driver_log("cannot read only the changed tables: %s", pg_error(connection, slot));
        PQclear(slot);
        PQfinish(connection);
        pg_source_resync(source, "the published tables changed");
    }
    const uint64_t lsn = slot_use_snapshot(source, slot);
    PQfinish(connection);
    if (snapshot_open_tables(source) && !pg_catalog_changed(source)) {
        return lsn;
    }
    pg_run(source->sql, "ROLLBACK; SELECT pg_sleep(0.2)");
    return 0;
}

void pg_source_refresh(struct pg_source *source)
{
    if (source->refresh_lsn != 0) {
        return;
    }
    for (int attempt = 1; (source->refresh_lsn = refresh_attempt(source)) == 0; attempt++) {
        if (attempt == REFRESH_ATTEMPTS_MAX) {
            pg_source_resync(source, "the published tables keep changing");
        }
    }
    /* The rest of the open transaction may omit tables, so it could not be repeated. */
    pg_source_commit(source);
}

/* The stream is closed meanwhile, because nothing would answer the server during a long copy. */
static void refresh_finish(struct pg_source *source)
{
    size_t stale = 0;
    for (size_t i = 0; i < source->count; i++) {
        stale += source->tables[i].stale;
    }
    driver_log("the published tables changed; reading %zu of %zu", stale, source->count);
    PQfinish(source->stream);
    slot_lock(source);
    source->position.lsn = source->refresh_lsn;
    source->refresh_lsn = 0;
    snapshot_send(source);
    source->stream = pg_connect(source->conninfo, true);
}

/* Returns true if a refresh is due. */
static bool source_follow(struct pg_source *source)
{
    for (size_t i = 0; i < source->count; i++) {
        source->tables[i].stale = false;
    }
    slot_start(source);
    /* The server skips a gap silently, and only now can nobody else advance the slot. */
    return pg_stream_follow(source, slot_check(source));
}

void pg_source_run(struct driver *driver)
{
    static struct pg_source source;
    source.conninfo = pg_conninfo(driver);
    source.driver = driver;
    source.rows.out = &driver->out;
    source.publication = driver_require(driver, "publication");
    source.prefix = driver_get(driver, "collection_prefix", "");
    source.exclude_tables = driver_get(driver, "exclude_tables", "");
    source.text_columns = driver_get(driver, "text_columns", "");
    source.float_columns = driver_get(driver, "float_columns", "");
    source.check_ms = driver_get_ms(driver, "schema_check", 60000);
    if (source.check_ms < 100) {
        driver_fail(DRIVER_FATAL, "schema_check is too short; give at least 100ms");
    }
    driver_settings_done(driver);

    source.sql = pg_connect(source.conninfo, false);
    if (PQserverVersion(source.sql) < 130000) {
        driver_fail(DRIVER_FATAL, "the server is too old; a source needs PostgreSQL 13 or later");
    }
    /* The stream ignores policies, so a snapshot that they would filter must fail. */
    pg_run(source.sql, "SET row_security = off");
    source.stream = pg_connect(source.conninfo, true);
    slot_name(&source);
    slot_lock(&source);
    pg_catalog_load(&source);
    if (driver->position.data == NULL) {
        snapshot_all(&source);
    } else {
        position_load(&source);
        (void)slot_check(&source);
        driver_ready(driver);
    }
    while (source_follow(&source)) {
        refresh_finish(&source);
    }
    source_close(&source);
}
