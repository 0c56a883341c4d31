/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the source: checks the position against the server and the replication slot, or creates
 * the slot and sends a snapshot. */
#include "drivers/postgres/source.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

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
    text_printf(&source->driver->out,
                "{\"commit\":{\"lsn\":\"" PG_LSN "\",\"last\":\"" PG_LSN "\",\"time\":\"%" PRIu64
                "\",\"system\":\"%s\",\"schema\":\"%" PRIx64 "\"}}\n",
                PG_LSN_PARTS(at->lsn), PG_LSN_PARTS(at->last_lsn), at->last_time_us, source->system,
                source->fingerprint);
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

/* Replaces the slot, and begins a transaction that sees exactly the changes before it. */
static void slot_create(struct pg_source *source)
{
    struct text sql = {0};
    (void)slot_confirmed(source); /* It refuses a slot of another program. */
    PQclear(pg_query(source->sql,
                     "SELECT pg_drop_replication_slot(slot_name) "
                     "FROM pg_replication_slots WHERE slot_name = $1",
                     source->slot, NULL));
    text_printf(&sql, "CREATE_REPLICATION_SLOT %s LOGICAL pgoutput EXPORT_SNAPSHOT", source->slot);
    PGresult *result = pg_query(source->stream, text_str(&sql), NULL, NULL);
    if (PQgetisnull(result, 0, 2)) {
        driver_fail(DRIVER_RETRY, "the server exported no snapshot");
    }
    source->position.lsn = source->position.last_lsn = lsn_parse(PQgetvalue(result, 0, 1));
    sql.len = 0;
    text_add_str(&sql,
                 "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT ");
    pg_add_quoted(&sql, '\'', PQgetvalue(result, 0, 2));
    pg_run(source->sql, text_str(&sql));
    PQclear(result);
    text_fini(&sql);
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
 * which they would look empty. LOCK TABLE would need more than rights on the published columns. */
static void snapshot_open_tables(struct pg_source *source)
{
    struct text sql = {0};
    for (struct pg_table *table = source->tables; table < source->tables + source->count; table++) {
        sql.len = 0;
        text_printf(&sql, "%s LIMIT 0", text_str(&table->select));
        PGresult *result = PQexec(source->sql, text_str(&sql));
        if (pg_state_is(result, "42501")) {
            driver_fail(DRIVER_RETRY,
                        "cannot read table %s: %s; the role needs SELECT, and BYPASSRLS if "
                        "the table has row-level security",
                        table->name, pg_error(source->sql, result));
        }
        PQclear(pg_check(source->sql, result));
    }
    text_fini(&sql);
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

static void snapshot_send(struct pg_source *source)
{
    struct text *out = &source->driver->out;
    /* The stream ignores policies, so a snapshot that they would filter must fail. */
    pg_run(source->sql, "SET row_security = off");
    snapshot_open_tables(source); /* A role that lacks rights must leave no slot behind. */
    slot_create(source);
    snapshot_open_tables(source);
    if (pg_catalog_changed(source)) {
        driver_fail(DRIVER_RETRY, "the published tables changed while the snapshot began");
    }
    driver_ready(source->driver);
    text_add_str(out, "{\"snapshot\":[");
    for (size_t i = 0; i < source->count; i++) {
        text_printf(out, "%s%s", i > 0 ? "," : "", text_str(&source->tables[i].collection));
    }
    text_add_str(out, "]}\n");
    for (size_t i = 0; i < source->count; i++) {
        snapshot_declare(out, &source->tables[i]);
    }
    for (size_t i = 0; i < source->count; i++) {
        snapshot_copy(source, &source->tables[i]);
    }
    pg_run(source->sql, "COMMIT");
    pg_source_commit(source);
    driver_flush(source->driver);
}

void pg_source_run(struct driver *driver)
{
    static struct pg_source source;
    const char *conninfo = pg_conninfo(driver);
    source.driver = driver;
    source.rows.out = &driver->out;
    source.publication = driver_require(driver, "publication");
    source.prefix = driver_get(driver, "collection_prefix", "");
    source.text_columns = driver_get(driver, "text_columns", "");
    source.float_columns = driver_get(driver, "float_columns", "");
    source.check_ms = driver_get_ms(driver, "schema_check", 60000);
    if (source.check_ms < 100) {
        driver_fail(DRIVER_FATAL, "schema_check is too short; give at least 100ms");
    }
    driver_settings_done(driver);

    source.sql = pg_connect(conninfo, false);
    if (PQserverVersion(source.sql) < 130000) {
        driver_fail(DRIVER_FATAL, "the server is too old; a source needs PostgreSQL 13 or later");
    }
    source.stream = pg_connect(conninfo, true);
    slot_name(&source);
    slot_lock(&source);
    pg_catalog_load(&source);
    if (driver->position.data == NULL) {
        snapshot_send(&source);
    } else {
        position_load(&source);
        (void)slot_check(&source);
        driver_ready(driver);
    }
    slot_start(&source);
    /* The server skips a gap silently, and only now can nobody else advance the slot. */
    pg_stream_follow(&source, slot_check(&source));
    source_close(&source);
}
