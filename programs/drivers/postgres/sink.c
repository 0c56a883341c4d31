/* SPDX-License-Identifier: Apache-2.0 */
/* The PostgreSQL sink. Each batch is one transaction. A row that the server refuses is rejected,
 * unless other rows or a repair of its table can help. It is then held in the ledger. */
#include "drivers/postgres/sink.h"

#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <string.h>

#include "reader/utf8.h"

enum { BATCH_MERGE_BYTES = 256 << 10 }; /* Smaller batches that are waiting share a transaction. */

/* A row to write. Its parts are offsets of strings in sink.strings. */
struct change {
    size_t id, collection, key, version;
    size_t value; /* 0 for a delete. */
    bool too_large;
};

/* ---- Keys and values ---- */

static void add_key(struct sink *sink, struct span json)
{
    (void)scan_bytes(json, out_cleared(&sink->scratch));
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
        struct text *string = out_cleared(&sink->scratch);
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
    if (!wrapped || !scan_string(value, out_cleared(&sink->json))) {
        text_add(out_cleared(&sink->json), value.data, value.len);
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

/* The rows of a batch, with the last event of each key. */
#define BATCH_ROWS                                                                                 \
    "WITH b AS (SELECT DISTINCT ON (key COLLATE \"C\") * FROM unnest($1::text[], $2::text[],"      \
    " $3::jsonb[]) WITH ORDINALITY u (key, version, value, n) ORDER BY key COLLATE \"C\", n DESC)"

/* Without deletes, a batch neither needs that right nor fires their statement triggers. */
static const char batch_put_sql[] = BATCH_ROWS
    " INSERT INTO @1 (key, version, value) SELECT key, version, value FROM b ORDER BY n"
    " ON CONFLICT (key) DO UPDATE SET version = excluded.version, value = excluded.value";
static const char batch_write_sql[] = BATCH_ROWS
    ", d AS (DELETE FROM @1 WHERE key = ANY (ARRAY(SELECT key FROM b WHERE value IS NULL))"
    " RETURNING 1) INSERT INTO @1 (key, version, value) SELECT key, version, value FROM b WHERE"
    " value IS NOT NULL AND (SELECT count(*) FROM d) >= 0 ORDER BY n ON CONFLICT (key) DO UPDATE"
    " SET version = excluded.version, value = excluded.value";
static const char batch_hold_sql[] = BATCH_ROWS
    " INSERT INTO @L (kind, target, key, version, value, subject) SELECT 'held', #0, key, version,"
    " value, #2 FROM b ORDER BY n ON CONFLICT (kind, target, key) DO UPDATE SET"
    " version = excluded.version, value = excluded.value, state = NULL, reason = NULL";
static const char batch_supersede_sql[] =
    "DELETE FROM @L WHERE kind = 'held' AND target = #0 AND key = ANY ($1::text[])";
/* The end of a reset must not delete a key whose row it has failed to write. */
static const char batch_spare_sql[] =
    "INSERT INTO @L (kind, target, key) SELECT 'spared ' || #N, #0, unnest($1::text[])"
    " ON CONFLICT DO NOTHING";

static void batch_add_element(struct text *array, const char *text)
{
    text_add_str(array, array->len == 0 ? "{" : ",");
    text_add_str(array, text == NULL ? "NULL" : "\"");
    while (text != NULL) {
        const size_t len = strcspn(text, "\"\\");
        text_add(array, text, len);
        text += len;
        text_add_str(array, *text == '\0' ? "\"" : *text == '"' ? "\\\"" : "\\\\");
        text = *text != '\0' ? text + 1 : NULL;
    }
}

/* The rows are parameters, which keeps them out of the server's log. */
static int64_t batch_run(struct sink *sink, const char *sql, struct target *target,
                         const struct change *changes, size_t count)
{
    static struct text arrays[3];
    const char *strings = text_str(&sink->strings);
    const char *values[3];
    const int used = strstr(sql, "$3") != NULL ? 3 : 1;
    for (int i = 0; i < used; i++) {
        arrays[i].len = 0;
        for (const struct change *at = changes; at < changes + count; at++) {
            const size_t offset = i == 0 ? at->key : i == 1 ? at->version : at->value;
            batch_add_element(&arrays[i], offset != 0 ? strings + offset : NULL);
        }
        text_add_str(&arrays[i], "}");
        values[i] = text_str(&arrays[i]);
    }
    return out_count(out_query(sink,
                               OUT_WORDS(sql, text_str(&target->table), text_str(&target->name),
                                         strings + changes->collection),
                               used, values));
}

/* Writes or holds rows, within an attempt. */
static void batch_store(struct sink *sink, struct target *target, const struct change *changes,
                        size_t count, bool hold)
{
    bool deletes = false;
    for (size_t i = 0; i < count; i++) {
        deletes = deletes || changes[i].value == 0;
        if (changes[i].too_large) {
            text_add_str(out_cleared(&sink->error), "the value exceeds 4 MiB of JSON");
            out_abandon(sink);
        }
    }
    if (hold || (deletes && target->cascades) || target->problem.len > 0) {
        (void)batch_run(sink, batch_hold_sql, target, changes, count);
        sink->holds = sink->held_fresh = true;
        return;
    }
    if (batch_run(sink, deletes ? batch_write_sql : batch_put_sql, target, changes, count) <
            (int64_t)count &&
        sink->resetting) { /* A trigger may skip rows that have not changed. */
        (void)batch_run(sink, batch_spare_sql, target, changes, count);
    }
    if (sink->holds) {
        (void)batch_run(sink, batch_supersede_sql, target, changes, count);
    }
}

static void batch_reject(struct sink *sink, struct target *target, const struct change *change)
{
    driver_reject(sink->driver, sink->strings.data + change->id, text_str(&sink->error),
                  span_of(NULL));
    if (sink->resetting || sink->holds) {
        out_try(sink);
        (void)batch_run(sink, batch_supersede_sql, target, change, 1);
        if (sink->resetting) {
            (void)batch_run(sink, batch_spare_sql, target, change, 1);
        }
        (void)out_tried(sink); /* The table cannot have a key that the ledger refuses. */
    }
}

/* Halves the step until it has found a refused row, and doubles it after each success. */
static void batch_sift(struct sink *sink, struct target *target)
{
    const struct change *at = (void *)target->changes.data;
    size_t left = target->changes.len / sizeof *at;
    bool hold = target->problem.len > 0;
    for (size_t step = left; left > 0; step = step < left ? step : left) {
        out_try(sink);
        batch_store(sink, target, at, step, hold);
        if (out_tried(sink)) {
            at += step;
            left -= step;
            step *= 2;
        } else if (!hold && out_failed_with(sink, OUT_CONFLICTS)) {
            hold = true;
        } else if (!hold && !out_failed_with(sink, OUT_REFUSALS)) {
            target_blame(sink, target);
            hold = true;
        } else if (!out_failed_with(sink, OUT_REFUSALS)) {
            driver_fail(DRIVER_RETRY, "PostgreSQL: %s", text_str(&sink->error));
        } else if (step > 1) {
            step /= 2;
        } else {
            batch_reject(sink, target, at++);
            left--;
        }
    }
}

static void batch_write(struct sink *sink)
{
    for (struct target *at = sink->targets; at != NULL; at = at->next) {
        if (at->changes.len > 0) {
            (void)target_open(sink, at);
        }
    }
    for (struct target *at = sink->targets; at != NULL; at = at->next) {
        if (at->exit_code != 0 && (*sink->node == '\0' || out_count(target_list(sink)) == 0)) {
            driver_fail(at->exit_code, "%s", text_str(&at->problem));
        }
    }
    out_try(sink);
    for (struct target *at = sink->targets; at != NULL; at = at->next) {
        if (at->changes.len > 0) {
            batch_store(sink, at, (void *)at->changes.data, at->changes.len / sizeof(struct change),
                        false);
        }
    }
    (void)OUT_RUN(sink, "SET CONSTRAINTS ALL IMMEDIATE");
    if (!out_tried(sink)) {
        (void)OUT_RUN(sink, "SET CONSTRAINTS ALL IMMEDIATE");
        for (struct target *at = sink->targets; at != NULL; at = at->next) {
            batch_sift(sink, at);
        }
    }
    sink->strings.len = 0;
    sink->held_dirty = true;
}

/* Creating or sweeping all tables in one transaction could fill the server's lock table. */
static void batch_limit_locks(struct sink *sink, size_t tables)
{
    enum { TABLES_MAX = 16 };
    if (tables % TABLES_MAX == 0) {
        lease_commit(sink);
        lease_begin(sink);
        for (struct target *at = sink->targets; at != NULL; at = at->next) {
            at->opened = at->problem.len > 0;
        }
    }
}

/* ---- Resets ---- */

#define BATCH_STALE                                                                                \
    " version IS DISTINCT FROM #2 AND (#3::bytea = '' OR position(#3::bytea IN CASE WHEN key ~"    \
    " '^b64:[-_A-Za-z0-9]*$' AND length(key) % 4 <> 1 THEN decode(rpad(translate(substr(key, 5),"  \
    " '-_', '+/'), (length(key) - 1) / 4 * 4, '='), 'base64') ELSE convert_to(key, 'UTF8') END) "  \
    "= 1)"

/* The versions that a sink writes: that of a reset or a retry, or a commit's token, which begins
 * with the byte 1 and an actor's 16 bytes. Any other row is the user's. */
#define BATCH_OURS " version ~ '^((reset|retry)-[0-9a-f]{16}|A[Q-Za-f][-_A-Za-z0-9]{22,})$'"

/* Holds a delete for each row that the reset did not send. Tables that inherit are left alone.
 * Returns the number of rows that stay, because the node may never have seen them. */
static int64_t batch_sweep_table(struct sink *sink, struct target *target, const char *prefix)
{
    static struct text rows;
    const char *table = text_str(&target->table);
    const char *version = text_str(&sink->sent_reset);
    (void)OUT_RUN(sink, "DELETE FROM @L WHERE kind = 'held' AND target = #0 AND" BATCH_STALE " @1",
                  table, text_str(&sink->swept), version, prefix);
    if (target_open(sink, target)) {
        out_try(sink);
        OUT_ADD(
            sink, out_cleared(&rows),
            "FROM (SELECT key, max(version) AS version FROM (SELECT key, version, false AS spared"
            " FROM @1 t WHERE" BATCH_STALE " @4 @5 AND (t.tableoid = #1::regclass OR"
            " pg_partition_root(t.tableoid) IS NOT NULL) UNION ALL SELECT key, NULL, true"
            " FROM @L WHERE kind = 'spared ' || #N AND target = #0) stale GROUP BY key"
            " HAVING NOT bool_or(spared)) t WHERE key IS NOT NULL",
            table, text_str(&target->name), version, prefix,
            sink->keeps_others ? "AND" BATCH_OURS : "", text_str(&sink->swept));
        const int64_t kept = adopt_find_unproven(
            sink, table, text_str(&rows), strcmp(prefix, "\\x") == 0 && !sink->driver->many_spaces);
        (void)OUT_RUN(
            sink,
            "INSERT INTO @L (kind, target, key) SELECT 'held', #0, key @1 AND NOT" ADOPT_UNPROVEN
            " ON CONFLICT DO NOTHING; DELETE FROM @L WHERE kind = 'unproven'",
            table, text_str(&rows));
        if (out_tried(sink)) {
            return kept;
        }
        target_blame(sink, target);
    }
    (void)OUT_RUN(sink, "INSERT INTO @L VALUES ('unswept', #0, #N) ON CONFLICT DO NOTHING", table);
    return 0;
}

static void batch_sweep(struct sink *sink, struct span data)
{
    struct text *prefix = out_cleared(&sink->json);
    (void)scan_bytes(scan_member(data, "prefix"), out_cleared(&sink->scratch));
    if (sink->driver->many_spaces) { /* No other sink shares the tables, so no prefix applies. */
        (void)scan_bytes(scan_member(data, "space"), out_cleared(&sink->scratch));
        OUT_ADD(sink, out_cleared(&sink->swept), "AND " SINK_SPACE " = #0",
                text_str(&sink->scratch));
        sink->scratch.len = 0;
    }
    text_add_str(prefix, "\\x");
    for (size_t i = 0; i < sink->scratch.len; i++) {
        text_printf(prefix, "%02x", (uint8_t)sink->scratch.data[i]);
    }
    PGresult *tables = span_is(scan_member(data, "all"), "true") ? target_list(sink) : NULL;
    for (int row = 0; row < PQntuples(tables); row++) {
        (void)target_named(sink, PQgetvalue(tables, row, 0));
    }
    PQclear(tables);
    size_t count = 0;
    int64_t kept = 0;
    const char *example = NULL;
    for (struct target *at = sink->targets; at != NULL; at = at->next) {
        if (!at->impossible) {
            kept += batch_sweep_table(sink, at, text_str(prefix));
            example = example == NULL && kept > 0 ? text_str(&at->name) : example;
            batch_limit_locks(sink, ++count);
        }
    }
    if (example != NULL) {
        driver_warn(
            sink->driver, "unproven",
            "let this node sync with the node that wrote them, and resync; if they are "
            "really gone, resync once with unproven_rows = delete",
            "the last resync kept rows that this node lacks but may never have seen: %" PRId64
            " in all, the first in %s",
            kept, example);
    } else if (*sink->node != '\0' && !sink->driver->many_spaces) {
        driver_withdraw(sink->driver, "unproven");
    }
    /* Rows may still be held for a collection that is no longer selected. */
    (void)OUT_RUN(sink,
                  "DELETE FROM @L WHERE kind = 'held' AND version <> #0 AND NOT EXISTS (SELECT FROM"
                  " @L WHERE kind = 'node' AND key <> #N AND state = 'owner') @1",
                  text_str(&sink->sent_reset), text_str(&sink->swept));
    sink->holds = true;
}

/* The sweep is right only if nothing else has written to the tables since the reset began. */
static void batch_follow_reset(struct sink *sink)
{
    const char *sent = text_str(&sink->sent_reset);
    /* The reset of one space among many does not refill a table. */
    const bool refills = !sink->driver->many_spaces || sink->driver->resync;
    if (strcmp(sent, text_str(&sink->reset)) != 0) {
        if (*sent != '\0' && !sink->reset_begins && *sink->node != '\0') {
            out_resync(sink, "the owner of the tables or the server changed during a resync");
        }
        (void)OUT_RUN(sink,
                      "DELETE FROM @L WHERE kind = 'spared ' || #N OR kind = 'unswept' AND "
                      "#0 <> ''",
                      refills ? sent : "");
        text_add_str(out_cleared(&sink->reset), sent);
    }
    if (sink->reset_begins && refills) {
        sink->driver->resync = false;
        target_reset_files(sink);
    }
    sink->reset_begins = false;
}

static void batch_create_tables(struct sink *sink)
{
    size_t count = 0;
    for (struct target *at = sink->targets; at != NULL; at = at->next) {
        if (!target_is_known(sink, at) && target_open(sink, at)) {
            batch_limit_locks(sink, ++count);
        }
    }
}

/* Runs a transaction, for the events so far if there is an `id`. `end` is that of a reset. */
static void batch_commit(struct sink *sink, char *id, struct span end)
{
    lease_begin(sink);
    if (*id != '\0') {
        batch_create_tables(sink);
        batch_follow_reset(sink);
        batch_write(sink);
    }
    if (end.len > 0) {
        if (span_is(scan_member(end, "keys"), "true")) {
            batch_sweep(sink, end);
        }
        sink->resetting = false;
        sink->held_ms = 0;
    }
    held_retry(sink);
    /* The first transaction may precede the resync that the last process has asked for. */
    if (*id != '\0' || sink->renewed_ms != 0) {
        target_check_files(sink);
    }
    held_report(sink);
    lease_commit(sink);
    target_release_all(sink);
    if (*id != '\0') {
        driver_ack(sink->driver, id);
    } else if (sink->holds) {
        driver_ready(sink->driver); /* The node restarts a driver that is behind and silent. */
    }
    driver_flush(sink->driver);
    *id = '\0';
}

/* ---- Events ---- */

static void batch_take(struct sink *sink, const char *id, struct span data, struct text *end)
{
    enum { OP, COLLECTION, KEY, VERSION, CURRENT, TOO_LARGE, MEMBERS };
    static const char *const names[] = {"op",      "collection", "key",
                                        "version", "current",    "too_large"};
    struct span found[MEMBERS];
    scan_members(data, names, MEMBERS, found);
    const bool begins = span_is(found[OP], "\"reset\"");
    const bool ends = span_is(found[OP], "\"reset.end\"");
    if (!span_is(found[OP], "\"tag\"")) {
        sink->resetting = begins || ends || span_is(found[OP], "\"snapshot\"");
        sink->reset_begins = sink->reset_begins || begins;
        (void)scan_string(sink->resetting ? found[VERSION] : span_of(NULL),
                          out_cleared(&sink->sent_reset));
    }
    if ((begins || ends) && span_is(scan_member(data, "keys"), "true")) {
        struct span collection;
        for (struct span rest = scan_member(data, "collections");
             scan_next(&rest, NULL, &collection);) {
            (void)target_of(sink, collection);
        }
    }
    if (ends) {
        text_add(end, data.data, data.len);
    } else if (span_is(found[OP], "\"retry\"")) {
        sink->told.len = 0; /* The node deletes the dead letter. */
        sink->held_ms = 0;
    }
    struct change change = {.too_large = span_is(found[TOO_LARGE], "true")};
    if (found[CURRENT].data == NULL && !change.too_large) {
        return;
    }
    struct target *target = target_of(sink, found[COLLECTION]);
    if (target->impossible) {
        driver_reject(sink->driver, id, text_str(&target->problem), span_of(NULL));
        return;
    }
    change.id = next_string(sink);
    text_add_str(&sink->strings, id);
    change.collection = next_string(sink);
    (void)scan_bytes(found[COLLECTION], &sink->strings);
    change.key = next_string(sink);
    if (sink->driver->many_spaces) {
        (void)scan_bytes(scan_member(data, "space"), &sink->strings);
        text_add_str(&sink->strings, "/");
    }
    add_key(sink, found[KEY]);
    change.version = next_string(sink);
    (void)scan_string(found[VERSION], &sink->strings);
    if (!change.too_large && !span_is(found[CURRENT], "null")) {
        change.value = next_string(sink);
        add_current(sink, found[CURRENT]);
    }
    text_add(&target->changes, &change, sizeof change);
}

static bool batch_input_within(int64_t timeout_ms)
{
    struct pollfd input = {.fd = 0, .events = POLLIN};
    return poll(&input, 1, timeout_ms > 0 ? (int)timeout_ms : 0) > 0;
}

/* Whether a whole further batch has arrived. The node may need an answer before it ends one. */
static bool batch_is_waiting(const struct driver *driver)
{
    static const char flush[] = "\n{\"flush\":";
    return memmem(driver->in.data + driver->in_start, driver->in.len - driver->in_start, flush,
                  sizeof flush - 1) != NULL;
}

static void batch_loop(struct sink *sink)
{
    static struct text end;
    struct driver *driver = sink->driver;
    char id[EVENT_ID_BYTES] = "";
    struct span line;
    for (bool open = true; open;) {
        if (!driver_next_line(driver, &line)) {
            const int64_t due_ms = sink->renewed_ms + (sink->holds ? SINK_TICK_MS : SINK_RENEW_MS);
            if (*id != '\0' || batch_input_within(due_ms - driver_now_ms())) {
                open = driver_fill(driver);
            } else {
                batch_commit(sink, id, span_of(NULL));
            }
        } else if (!driver_is_flush(line)) {
            driver_event_id(line, id);
            batch_take(sink, id, scan_member(line, "data"), &end);
        } else if (*id != '\0' && (sink->resetting || sink->strings.len > BATCH_MERGE_BYTES ||
                                   !batch_is_waiting(driver))) {
            (void)scan_string(scan_member(line, "version"), out_cleared(&sink->version));
            batch_commit(sink, id, text_span(&end));
            end.len = 0;
        }
    }
}

void pg_sink_run(struct driver *driver)
{
    static struct sink sink;
    const char *conninfo = pg_conninfo(driver);
    sink.driver = driver;
    sink.schema = driver_get(driver, "schema", "public");
    sink.prefix = driver_get(driver, "table_prefix", "");
    sink.keeps_others = driver_get_choice(driver, "other_rows", "keep|delete") == 0;
    sink.trusts_node = driver_get_choice(driver, "unproven_rows", "keep|delete") == 1;
    if (*sink.schema == '\0' || strlen(sink.schema) > SINK_NAME_BYTES_MAX ||
        strlen(sink.prefix) > 32) {
        driver_fail(DRIVER_FATAL, "schema must have 1 to 63 bytes, and table_prefix at most 32");
    }
    driver->can_inspect = true;
    driver_settings_done(driver);
    text_printf(&sink.mark, PG_SINK_MARK, driver->name, driver->space);
    lease_connect(&sink, conninfo);
    if (driver->inspect) {
        review_sink(&sink);
    }
    if (lease_acquire(&sink)) {
        (void)signal(SIGTERM, SIG_IGN); /* The input ends too, and the lease is then released. */
        driver_ready(driver);
        batch_loop(&sink);
        lease_release(&sink);
    }
    PQfinish(sink.sql);
}
