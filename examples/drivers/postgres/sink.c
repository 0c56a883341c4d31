/* SPDX-License-Identifier: Apache-2.0 */
/* The PostgreSQL sink. Each batch is one pipelined transaction. If the server refuses a row, the
 * batch is repeated with a savepoint for each event, so that only that row is rejected. */
#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "drivers/postgres/client.h"
#include "reader/utf8.h"

enum {
    NAME_BYTES_MAX = 63, /* The server truncates longer identifiers. */
    TABLES_MAX = 4096    /* Prepared statements are released between batches beyond this. */
};

struct target {
    struct text collection; /* As JSON. */
    struct text name;       /* Qualified and quoted. */
    struct text refusal;    /* Why the database cannot have this table, or empty. */
    char put[24], del[24];  /* Prepared statements. */
};

/* A row to write. Its parts are offsets of strings in sink.strings. */
struct change {
    const struct target *target;
    size_t id, key, version, value; /* `value` is 0 for a delete. */
};

struct sink {
    struct driver *driver;
    PGconn *sql;
    const char *conninfo, *schema, *prefix;
    struct text mark; /* The comment on the tables of this sink. */
    void *targets;    /* A tree of tsearch(). */
    size_t targets_count;
    struct text changes, strings, scratch, json, statement;
};

/* Bad data, a constraint, a limit, or an exception in a trigger: repeating it would not help. */
static bool is_refusal(const PGresult *result)
{
    return pg_state_is(result, "22") || pg_state_is(result, "23") || pg_state_is(result, "54") ||
           pg_state_is(result, "P0");
}

static struct text *cleared(struct text *text)
{
    text->len = 0;
    return text;
}

/* ---- Tables ---- */

enum { T_MARKED, T_COMMENTED, T_SHAPED, T_OWNED };
static const char table_sql[] =
    "SELECT strpos(obj_description(c.oid, 'pg_class'), $2) > 0,"
    " obj_description(c.oid, 'pg_class') IS NOT NULL, relkind IN ('r', 'p') AND"
    " ARRAY(SELECT attname || ' ' || atttypid::regtype FROM pg_attribute WHERE attrelid = c.oid"
    "  AND attnum > 0 AND NOT attisdropped AND (attname IN ('key', 'value', 'version') OR"
    "  (attnotnull AND NOT atthasdef AND attidentity = '')) ORDER BY attname)"
    " = '{key text,value jsonb,version text}' AND EXISTS (SELECT FROM pg_index JOIN pg_attribute"
    "  ON attrelid = indrelid AND attnum = indkey[0] WHERE indrelid = c.oid AND attname = 'key'"
    "  AND indisunique AND indimmediate AND indnkeyatts = 1 AND indpred IS NULL),"
    " pg_has_role(relowner, 'USAGE') FROM pg_class c WHERE c.oid = to_regclass($1)";

static bool has_rows(PGresult *result)
{
    const bool found = PQntuples(result) > 0;
    PQclear(result);
    return found;
}

static void create_in(struct sink *sink, const char *kind, const char *name)
{
    PGresult *result = PQexec(sink->sql, text_str(&sink->statement));
    if (pg_state_is(result, "42501")) {
        driver_fail(DRIVER_RETRY,
                    "cannot create the sink's tables: %s; run GRANT CREATE ON %s \"%s\" TO \"%s\"",
                    pg_error(sink->sql, result), kind, name, PQuser(sink->sql));
    }
    PQclear(pg_check(sink->sql, result));
}

/* Any peer chooses collection names, and a reset deletes rows. So the sink writes only to tables
 * that carry its mark, and marks only new and empty ones. */
static void table_claim(struct sink *sink, const char *name, const PGresult *found)
{
    struct text *sql = cleared(&sink->statement);
    if (PQntuples(found) == 0) {
        /* The default name of the index could be that of another collection. */
        text_printf(sql,
                    "CREATE TABLE %s (key text CONSTRAINT \"key~%016" PRIx64
                    "\" PRIMARY KEY, value jsonb, version text);",
                    name, pg_hash(span_of(name)) ^ (uint64_t)driver_now_ms());
    } else if (!pg_is_true(found, 0, T_SHAPED)) {
        driver_fail(DRIVER_FATAL,
                    "%s exists, but is not a table of (key text primary key, value jsonb, "
                    "version text); rename it, or set schema or table_prefix",
                    name);
    } else if (pg_is_true(found, 0, T_MARKED)) {
        return;
    } else {
        text_printf(sql, "SELECT FROM %s LIMIT 1", name);
        if (pg_is_true(found, 0, T_COMMENTED) || !pg_is_true(found, 0, T_OWNED) ||
            has_rows(pg_query(sink->sql, text_str(sql), NULL, NULL))) {
            driver_fail(DRIVER_FATAL,
                        "table %s is not this sink's; set schema or table_prefix, or give "
                        "it the comment '%s' to have it overwritten",
                        name, text_str(&sink->mark));
        }
        sql->len = 0;
    }
    text_printf(sql, "COMMENT ON TABLE %s IS ", name);
    pg_add_quoted(sql, '\'', text_str(&sink->mark));
    create_in(sink, "SCHEMA", sink->schema);
}

static void table_prepare(struct sink *sink, struct target *target)
{
    const char *name = text_str(&target->name);
    struct text *sql = &sink->statement;
    (void)snprintf(target->put, sizeof target->put, "put%zu", sink->targets_count);
    (void)snprintf(target->del, sizeof target->del, "del%zu", sink->targets_count);
    text_printf(cleared(sql),
                "INSERT INTO %s (key, version, value) VALUES ($1, $2, $3) ON CONFLICT (key) "
                "DO UPDATE SET version = excluded.version, value = excluded.value",
                name);
    PQclear(pg_check(sink->sql, PQprepare(sink->sql, target->put, text_str(sql), 0, NULL)));
    text_printf(cleared(sql), "DELETE FROM %s WHERE key = $1", name);
    PQclear(pg_check(sink->sql, PQprepare(sink->sql, target->del, text_str(sql), 0, NULL)));
}

static void table_open(struct sink *sink, struct target *target)
{
    struct text *name = cleared(&sink->scratch);
    text_add_str(name, sink->prefix);
    if (!scan_bytes(text_span(&target->collection), name) || !utf8_valid(name->data, name->len)) {
        text_add_str(&target->refusal, "the name of the collection is not UTF-8");
        return;
    }
    pg_fit_name(name, NAME_BYTES_MAX);
    pg_add_quoted(&target->name, '"', sink->schema);
    text_add_str(&target->name, ".");
    pg_add_quoted(&target->name, '"', text_str(name));
    const char *const values[] = {text_str(&target->name), text_str(&sink->mark)};
    PGresult *found = PQexecParams(sink->sql, table_sql, 2, NULL, values, NULL, NULL, 0);
    if (is_refusal(found)) {
        text_add_str(&target->refusal, pg_error(sink->sql, found));
    } else {
        table_claim(sink, values[0], pg_check(sink->sql, found));
        table_prepare(sink, target);
    }
    PQclear(found);
}

static int target_order(const void *left, const void *right)
{
    const struct text *a = &((const struct target *)left)->collection;
    const struct text *b = &((const struct target *)right)->collection;
    return a->len != b->len ? (a->len > b->len) - (a->len < b->len)
                            : memcmp(a->data, b->data, a->len);
}

static struct target *target_get(struct sink *sink, struct span collection)
{
    text_add(cleared(&sink->scratch), collection.data, collection.len);
    const struct target wanted = {.collection = sink->scratch};
    struct target **found = tfind(&wanted, &sink->targets, target_order);
    if (found != NULL) {
        return *found;
    }
    struct target *target = calloc(1, sizeof *target);
    if (target != NULL) {
        text_add(&target->collection, collection.data, collection.len);
    }
    if (target == NULL || tsearch(target, &sink->targets, target_order) == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    sink->targets_count++;
    table_open(sink, target);
    return target;
}

static void targets_release(struct sink *sink)
{
    for (; sink->targets != NULL; sink->targets_count--) {
        struct target *target = *(struct target **)sink->targets;
        (void)tdelete(target, &sink->targets, target_order);
        text_fini(&target->collection);
        text_fini(&target->name);
        text_fini(&target->refusal);
        free(target);
    }
    pg_run(sink->sql, "DEALLOCATE ALL");
}

/* ---- Keys and values ---- */

static void add_key(struct sink *sink, struct span json)
{
    (void)scan_bytes(json, cleared(&sink->scratch));
    const struct span key = text_span(&sink->scratch);
    if (strlen(key.data) == key.len && utf8_valid(key.data, key.len) &&
        strncmp(key.data, "b64:", 4) != 0) {
        text_add(&sink->strings, key.data, key.len);
    } else {
        text_add_str(&sink->strings, "b64:");
        text_add_base64url(&sink->strings, key);
    }
}

/* jsonb cannot hold NUL, so strings with one are written as bytes. */
static void add_jsonb(struct sink *sink, const char *json)
{
    struct text *out = &sink->strings;
    const char *start = strstr(json, "\\u0000") != NULL ? strchr(json, '"') : NULL;
    for (; start != NULL; start = strchr(json, '"')) {
        const char *end = start + 1;
        while (*end != '\0' && *end != '"') {
            end += *end == '\\' && end[1] != '\0' ? 2 : 1;
        }
        end += *end == '"';
        struct text *string = cleared(&sink->scratch);
        if (scan_string((struct span){start, (size_t)(end - start)}, string) &&
            strlen(text_str(string)) < string->len) {
            const bool is_name = end[strspn(end, " \t\r\n")] == ':';
            text_add(out, json, (size_t)(start - json));
            text_add_str(out, is_name ? "\"b64:" : "{\"b64\":\"");
            text_add_base64url(out, text_span(string));
            text_add_str(out, is_name ? "\"" : "\"}");
        } else {
            text_add(out, json, (size_t)(end - json));
        }
        json = end;
    }
    text_add_str(out, json);
}

static void add_current(struct sink *sink, struct span current)
{
    static const char *const names[] = {"value", "type", "unpacked"};
    struct span found[3];
    scan_members(current, names, 3, found);
    const struct span value = found[2].data != NULL ? found[2] : found[0];
    const bool wrapped = span_is(found[1], "\"json\"") || span_is(found[1], "\"int\"") ||
                         span_is(found[1], "\"counter\"");
    if (!wrapped || !scan_string(value, cleared(&sink->json))) {
        text_add(cleared(&sink->json), value.data, value.len);
    }
    add_jsonb(sink, text_str(&sink->json));
}

/* Ends the previous string, and returns the offset of the next. */
static size_t next_string(struct sink *sink)
{
    text_add(&sink->strings, "", 1);
    return sink->strings.len;
}

/* ---- Batches ---- */

static void must_send(struct sink *sink, int sent)
{
    if (sent != 1) {
        pg_fail(sink->sql, NULL);
    }
}

static void send_sql(struct sink *sink, const char *sql)
{
    must_send(sink, PQsendQueryParams(sink->sql, sql, 0, NULL, NULL, NULL, NULL, 0));
}

/* Creating a dropped table again would silently leave it with only the later rows. The error may
 * also be a trigger's, and the pipeline has failed, so another connection finds out. */
static void resync_if_dropped(struct sink *sink, const struct target *target)
{
    PGconn *other = pg_connect(sink->conninfo, false);
    const bool dropped =
        has_rows(pg_query(other, "SELECT WHERE to_regclass($1) IS NULL", target->name.data, NULL));
    PQfinish(other);
    if (dropped) {
        text_add_str(&sink->driver->out, "{\"resync\":\"a table was dropped or renamed\"}\n");
        driver_flush(sink->driver);
    }
}

/* Writes changes between two statements, in one round trip. Returns NULL or the server's refusal.
 * libpq reads results while it waits to send, so the pipeline cannot deadlock. */
static const char *write_changes(struct sink *sink, const char *first, const struct change *changes,
                                 size_t count, const char *last)
{
    const char *strings = text_str(&sink->strings);
    const char *refusal = NULL;
    must_send(sink, PQenterPipelineMode(sink->sql));
    send_sql(sink, first);
    for (const struct change *at = changes; at < changes + count; at++) {
        const char *const values[] = {strings + at->key, strings + at->version,
                                      strings + at->value};
        must_send(sink,
                  PQsendQueryPrepared(sink->sql, at->value != 0 ? at->target->put : at->target->del,
                                      at->value != 0 ? 3 : 1, values, NULL, NULL, 0));
    }
    send_sql(sink, last);
    must_send(sink, PQpipelineSync(sink->sql));
    for (size_t i = 0; i < count + 2; i++) {
        PGresult *result = PQgetResult(sink->sql);
        if (i > 0 && i <= count && (pg_state_is(result, "42P01") || pg_state_is(result, "3F000"))) {
            resync_if_dropped(sink, changes[i - 1].target);
        }
        if (is_refusal(result)) {
            refusal = pg_error(sink->sql, result);
        } else if (PQresultStatus(result) != PGRES_PIPELINE_ABORTED) {
            (void)pg_check(sink->sql, result);
        }
        PQclear(result);
        PQclear(PQgetResult(sink->sql)); /* The NULL that ends each statement. */
    }
    PQclear(PQgetResult(sink->sql));
    must_send(sink, PQexitPipelineMode(sink->sql));
    return refusal;
}

static void write_batch(struct sink *sink)
{
    const struct change *changes = (void *)sink->changes.data;
    const size_t count = sink->changes.len / sizeof *changes;
    if (count > 0 && write_changes(sink, "BEGIN", changes, count, "COMMIT") != NULL) {
        if (PQtransactionStatus(sink->sql) != PQTRANS_IDLE) {
            pg_run(sink->sql, "ROLLBACK");
        }
        pg_run(sink->sql, "BEGIN; SET CONSTRAINTS ALL IMMEDIATE");
        for (size_t i = 0; i < count; i++) {
            const char *refusal = write_changes(sink, "SAVEPOINT s", &changes[i], 1, "RELEASE s");
            if (refusal != NULL) {
                driver_reject(sink->driver, sink->strings.data + changes[i].id, refusal,
                              span_of(NULL));
                pg_run(sink->sql, "ROLLBACK TO s; RELEASE s");
            }
        }
        pg_run(sink->sql, "COMMIT");
    }
    sink->changes.len = sink->strings.len = 0;
}

/* ---- Events ---- */

static void sweep_table(struct sink *sink, const char *name, struct span data)
{
    struct text *prefix = &sink->json;
    (void)scan_bytes(scan_member(data, "prefix"), cleared(&sink->scratch));
    text_add_str(cleared(prefix), "\\x");
    for (size_t i = 0; i < sink->scratch.len; i++) {
        text_printf(prefix, "%02x", (uint8_t)sink->scratch.data[i]);
    }
    (void)scan_string(scan_member(data, "version"), cleared(&sink->scratch));
    text_printf(
        cleared(&sink->statement),
        "DELETE FROM %s WHERE version IS DISTINCT FROM $1 AND ($2::bytea = '' OR position($2 IN "
        "CASE WHEN key LIKE 'b64:%%' THEN decode(rpad(translate(substr(key, 5), '-_', '+/'), "
        "(length(key) - 1) / 4 * 4, '='), 'base64') ELSE convert_to(key, 'UTF8') END) = 1)",
        name);
    PQclear(pg_query(sink->sql, text_str(&sink->statement), text_str(&sink->scratch),
                     text_str(prefix)));
}

/* Deletes the rows that a reset did not send. */
static void sweep(struct sink *sink, struct span data)
{
    const bool all = span_is(scan_member(data, "all"), "true");
    struct span rest = scan_member(data, "collections");
    struct span collection;
    write_batch(sink);
    while (scan_next(&rest, NULL, &collection)) {
        struct target *target = target_get(sink, collection);
        if (!all && target->refusal.len == 0) {
            sweep_table(sink, text_str(&target->name), data);
        }
    }
    if (all) {
        PGresult *tables = pg_query(
            sink->sql,
            "SELECT format('%I.%I', nspname, relname), relname FROM pg_class c JOIN pg_namespace n "
            "ON n.oid = relnamespace WHERE nspname = $1 AND relkind IN ('r', 'p') AND "
            "strpos(obj_description(c.oid, 'pg_class'), $2) > 0",
            sink->schema, text_str(&sink->mark));
        for (int row = 0; row < PQntuples(tables); row++) {
            if (strncmp(PQgetvalue(tables, row, 1), sink->prefix, strlen(sink->prefix)) == 0) {
                sweep_table(sink, PQgetvalue(tables, row, 0), data);
            }
        }
        PQclear(tables);
    }
}

static void take_event(struct sink *sink, const char *id, struct span data)
{
    enum { OP, COLLECTION, KEY, VERSION, CURRENT, TOO_LARGE, KEYS, MEMBERS };
    static const char *const names[] = {"op",      "collection", "key", "version",
                                        "current", "too_large",  "keys"};
    struct span found[MEMBERS];
    scan_members(data, names, MEMBERS, found);
    if (span_is(found[OP], "\"reset.end\"") && span_is(found[KEYS], "true")) {
        sweep(sink, data);
    } else if (span_is(found[TOO_LARGE], "true")) {
        driver_reject(sink->driver, id, "the value exceeds 4 MiB of JSON", span_of(NULL));
    }
    if (found[CURRENT].data == NULL) {
        return;
    }
    struct target *target = target_get(sink, found[COLLECTION]);
    if (target->refusal.len > 0) {
        driver_reject(sink->driver, id, text_str(&target->refusal), span_of(NULL));
        return;
    }
    struct change change = {.target = target, .id = next_string(sink)};
    text_add_str(&sink->strings, id);
    change.key = next_string(sink);
    add_key(sink, found[KEY]);
    change.version = next_string(sink);
    (void)scan_string(found[VERSION], &sink->strings);
    if (!span_is(found[CURRENT], "null")) {
        change.value = next_string(sink);
        add_current(sink, found[CURRENT]);
    }
    text_add(&sink->changes, &change, sizeof change);
}

static void sink_connect(struct sink *sink)
{
    sink->sql = pg_connect(sink->conninfo, false);
    /* Users' triggers expect their search path, and an acknowledged batch must be durable. */
    pg_run(sink->sql, "RESET search_path; SELECT set_config('synchronous_commit', 'local', false) "
                      "WHERE current_setting('synchronous_commit') = 'off'");
    /* IF NOT EXISTS would need the right to create schemas even if this one exists. */
    if (!has_rows(pg_query(sink->sql, "SELECT FROM pg_namespace WHERE nspname = $1", sink->schema,
                           NULL))) {
        text_add_str(cleared(&sink->statement), "CREATE SCHEMA ");
        pg_add_quoted(&sink->statement, '"', sink->schema);
        create_in(sink, "DATABASE", PQdb(sink->sql));
    }
}

void pg_sink_run(struct driver *driver)
{
    static struct sink sink;
    sink.conninfo = pg_conninfo(driver);
    char id[EVENT_ID_BYTES] = "";
    struct span line;
    sink.driver = driver;
    sink.schema = driver_get(driver, "schema", "public");
    sink.prefix = driver_get(driver, "table_prefix", "");
    if (*sink.schema == '\0' || strlen(sink.schema) > NAME_BYTES_MAX || strlen(sink.prefix) > 32) {
        driver_fail(DRIVER_FATAL, "schema must have 1 to 63 bytes, and table_prefix at most 32");
    }
    driver_settings_done(driver);
    text_printf(&sink.mark, PG_SINK_MARK, driver->name, driver->space);
    sink_connect(&sink);
    driver_ready(driver);
    while (driver_read_line(driver, &line)) {
        if (!driver_is_flush(line)) {
            driver_event_id(line, id);
            take_event(&sink, id, scan_member(line, "data"));
        } else if (id[0] != '\0') {
            write_batch(&sink);
            driver_ack(driver, id);
            driver_flush(driver);
            id[0] = '\0';
            if (sink.targets_count > TABLES_MAX) {
                targets_release(&sink);
            }
        }
    }
    PQfinish(sink.sql);
}
