/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads stale tables, one group at a time, while the stream continues for the others.
 *
 *     IDLE -> AWAIT_WRITERS -> AWAIT_STREAM -> PROBING -> COPYING -> IDLE
 *
 * The group's changes are held from the start. Earlier ones were skipped, and the stream can bring
 * a commit before it is visible, so the snapshot waits for the writers of that moment to end.
 * The stream then passes all transactions that the snapshot sees. The rows go out in pieces between
 * transactions, followed by the held changes that the snapshot does not see. Any phase can be
 * cancelled, which leaves the tables stale.
 */
#include <inttypes.h>
#include <string.h>

#include "drivers/postgres/source.h"

enum {
    GROUP_PARTS_MAX = 64,         /* The default of max_locks_per_transaction. */
    GROUP_ROWS_MAX = 50000,       /* A larger table is read alone, after the smaller ones. */
    BACKLOG_BYTES_MAX = 1 << 20,  /* No locks are taken while the stream is further behind. */
    PAUSE_BYTES = 128 << 20,      /* With more held changes, the stream waits for the copy. */
    CANCEL_BYTES = 256 << 20,     /* Only a single transaction gets this far. */
    REPLAY_BYTES_MAX = 256 << 10, /* The node commits so much in one part. */
    TURN_MS = 200,                /* How long the copy and the stream wait for each other. */
    LOCK_POLL_MS = 100,
    BACKOFF_MS = 250,
    DOUBLINGS_MAX = 7 /* Retries are at most 32 s apart. */
};

struct refresh_change {
    uint32_t xid, oid;
    size_t len;
};

/* The transactions that may have written to the tables in $1. */
#define WRITERS_SQL                                                                                \
    "FROM pg_locks, unnest($1::oid[]) id WHERE granted AND locktype = 'relation' AND database = "  \
    "(SELECT oid FROM pg_database WHERE datname = current_database()) AND mode IN "                \
    "('RowExclusiveLock', 'AccessExclusiveLock') AND (id = relation OR id IN "                     \
    "(SELECT pg_partition_ancestors(relation)::oid))"

/* Iterates over the group, starting with NULL. */
static struct pg_capture *group_next(const struct pg_source *source, struct pg_capture *at)
{
    for (at = at != NULL ? at + 1 : source->tables; at < source->tables + source->count; at++) {
        if (at->progress.reading) {
            return at;
        }
    }
    return NULL;
}

static int64_t refresh_backoff_ms(const struct pg_progress *progress)
{
    return (int64_t)BACKOFF_MS << (progress->failures < DOUBLINGS_MAX ? progress->failures
                                                                      : DOUBLINGS_MAX);
}

static void refresh_postpone(struct pg_source *source, struct pg_capture *capture,
                             const char *reason, const char *remedy)
{
    struct pg_progress *progress = &capture->progress;
    (void)snprintf(progress->failure, sizeof progress->failure, "cannot read table %s: %s%s",
                   capture->table.name, reason, remedy);
    progress->retry_ms = driver_now_ms() + refresh_backoff_ms(progress);
    progress->failures++;
    progress->reading = false;
    source->unreported = true;
}

/* A table that the server refuses no longer keeps the source partial, which would hold WAL. */
static void refresh_failed(struct pg_source *source, struct pg_capture *capture, PGconn *connection,
                           const PGresult *result)
{
    const bool denied = pg_state_is(result, "42501");
    const bool refused = denied || pg_state_is(result, "22") || pg_state_is(result, "XX");
    source->changed = source->changed || (refused && !capture->progress.refused);
    capture->progress.refused = capture->progress.refused || refused;
    refresh_postpone(
        source, capture, pg_error(connection, result),
        denied ? "; the role needs SELECT, and BYPASSRLS if the table has row-level security" : "");
}

static void refresh_end(struct pg_source *source)
{
    struct pg_refresh *refresh = &source->refresh;
    for (size_t i = 0; i < source->count; i++) {
        source->tables[i].progress.reading = false;
    }
    PQfinish(refresh->connection);
    text_fini(&refresh->snapshot.running);
    text_fini(&refresh->oids);
    text_fini(&refresh->writers);
    text_fini(&refresh->held);
    *refresh = (struct pg_refresh){.phase = PG_IDLE};
}

void pg_refresh_cancel(struct pg_source *source)
{
    struct pg_refresh *refresh = &source->refresh;
    /* A scan notices a closed connection only when it sends. */
    if (PQtransactionStatus(refresh->connection) == PQTRANS_ACTIVE) {
        const char *value = refresh->snapshot.pid;
        PQclear(PQexecParams(source->sql, "SELECT pg_cancel_backend($1)", 1, NULL, &value, NULL,
                             NULL, 0));
    }
    if (refresh->in_piece) {
        pg_source_commit(source);
    }
    refresh_end(source);
}

static void refresh_give_up(struct pg_source *source, const char *reason)
{
    for (struct pg_capture *at = NULL; (at = group_next(source, at)) != NULL;) {
        refresh_postpone(source, at, reason, "");
        if (at->progress.failures > DOUBLINGS_MAX) { /* It may never be read. */
            at->progress.refused = source->changed = true;
        }
    }
    pg_refresh_cancel(source);
}

void pg_refresh_yield(struct pg_source *source)
{
    struct pg_refresh *refresh = &source->refresh;
    if (refresh->phase < PG_AWAIT_STREAM || driver_now_ms() < refresh->due_ms) {
        return;
    }
    /* CREATE INDEX CONCURRENTLY waits for the snapshot, but holds up nobody meanwhile. */
    PGresult *result = pg_query(source->sql,
                                "SELECT FROM pg_locks WHERE CASE WHEN NOT granted AND locktype = "
                                "'relation' THEN $1 = ANY (pg_blocking_pids(pid)) END",
                                refresh->snapshot.pid, NULL);
    refresh->due_ms = driver_now_ms() + LOCK_POLL_MS;
    if (PQntuples(result) > 0) {
        refresh_give_up(source, "the read gave way to a statement that needed an exclusive lock");
    }
    PQclear(result);
}

/* ---- Held changes ---- */

void pg_snapshot_begin(PGconn *connection, struct pg_snapshot *snapshot)
{
    snapshot->running.len = 0;
    /* A standby does not list its running transactions, so all candidates count as unseen. */
    PGresult *result =
        pg_query(connection,
                 "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT unnest(CASE WHEN "
                 "pg_is_in_recovery() THEN pg_snapshot_xmin(s) ELSE pg_snapshot_xmax(s) END || "
                 "ARRAY(SELECT pg_snapshot_xip(s))), pg_backend_pid() FROM pg_current_snapshot() s",
                 NULL, NULL);
    (void)snprintf(snapshot->pid, sizeof snapshot->pid, "%s", PQgetvalue(result, 0, 1));
    snapshot->xmax = (uint32_t)strtoull(PQgetvalue(result, 0, 0), NULL, 10);
    for (int row = 1; row < PQntuples(result); row++) {
        const uint32_t xid = (uint32_t)strtoull(PQgetvalue(result, row, 0), NULL, 10);
        text_add(&snapshot->running, &xid, sizeof xid);
    }
    PQclear(result);
}

bool pg_snapshot_sees(const struct pg_snapshot *snapshot, uint32_t xid)
{
    if ((int32_t)(xid - snapshot->xmax) >= 0) {
        return false;
    }
    for (size_t at = 0; at < snapshot->running.len; at += sizeof xid) {
        if (memcmp(snapshot->running.data + at, &xid, sizeof xid) == 0) {
            return false;
        }
    }
    return true;
}

static bool refresh_sees(const struct pg_refresh *refresh, uint32_t xid)
{
    return refresh->phase >= PG_AWAIT_STREAM && pg_snapshot_sees(&refresh->snapshot, xid);
}

void pg_refresh_hold(struct pg_source *source, uint32_t xid, uint32_t oid, struct span bytes)
{
    struct pg_refresh *refresh = &source->refresh;
    const struct refresh_change change = {xid, oid, bytes.len};
    if (refresh->held.len + bytes.len > CANCEL_BYTES) {
        refresh_give_up(source, "too many of its rows changed during the read");
    } else if (!refresh_sees(refresh, xid)) {
        text_add(&refresh->held, &change, sizeof change);
        text_add(&refresh->held, bytes.data, bytes.len);
    }
}

/* The tables stay stale until the last commit, so a crash makes the source read them again. */
static void refresh_finish(struct pg_source *source)
{
    struct pg_refresh *refresh = &source->refresh;
    struct text *out = &source->driver->out;
    struct refresh_change change;
    uint32_t xid = 0;
    pg_run(refresh->connection, "COMMIT");
    /* A snapshot that is never completed deletes nothing. */
    refresh->in_piece = refresh->additive;
    if (refresh->additive || refresh->held.len > 0) {
        pg_source_commit(source);
    }
    for (size_t at = 0, start = out->len; at < refresh->held.len;
         at += sizeof change + change.len) {
        memcpy(&change, refresh->held.data + at, sizeof change);
        const struct span bytes = {refresh->held.data + at + sizeof change, change.len};
        struct pg_capture *capture = pg_catalog_find(source, change.oid);
        if (change.xid != xid) {
            pg_rows_commit(&source->rows);
            xid = change.xid;
        }
        if (out->len - start > REPLAY_BYTES_MAX) {
            pg_source_commit(source);
            start = out->len;
        }
        if (capture != NULL && capture->progress.reading && !refresh_sees(refresh, xid)) {
            capture->progress.reading =
                pg_parse_message(bytes, &source->message) && pg_stream_apply(source, capture);
        }
    }
    pg_rows_commit(&source->rows);
    for (struct pg_capture *at = NULL; (at = group_next(source, at)) != NULL;) {
        at->progress = (struct pg_progress){.described = at->progress.described};
        pg_known_accept(source, at);
    }
    pg_source_commit(source);
    refresh_end(source);
}

/* ---- Queries ---- */

static void refresh_add_from(struct text *sql, const struct pg_capture *capture)
{
    text_printf(sql, " FROM %s%s WHERE (%s)", capture->partitioned ? "" : "ONLY ",
                capture->table.name, capture->filter);
}

/* Selects the attached partitions through their root, on which the role has its rights. The bounds
 * let the server skip the other partitions. */
static void refresh_add_bounds(struct pg_source *source, struct text *sql,
                               const struct pg_capture *capture)
{
    text_add_str(sql, " AND (false");
    for (void *at = json_object_iter(capture->parts); at != NULL;
         at = json_object_iter_next(capture->parts, at)) {
        const char *oid = json_object_iter_key(at);
        if (!pg_known_has_part(source, capture, oid)) {
            PGresult *result =
                pg_query(source->refresh.connection,
                         "SELECT coalesce(pg_get_partition_constraintdef($1), 'true')", oid, NULL);
            text_printf(sql, " OR %s", PQgetvalue(result, 0, 0));
            PQclear(result);
        }
    }
    text_add_str(sql, ")");
}

/* LOCK TABLE would need more than rights on the published columns. */
bool pg_refresh_open(struct pg_source *source, PGconn *connection, struct pg_capture *capture)
{
    struct text sql = {0};
    text_printf(&sql, "SELECT %s", text_str(&capture->select_list));
    refresh_add_from(&sql, capture);
    text_add_str(&sql, " LIMIT 0");
    PGresult *result = PQexec(connection, text_str(&sql));
    const bool good = pg_succeeded(result);
    if (!good) {
        refresh_failed(source, capture, connection, result);
    }
    PQclear(result);
    text_fini(&sql);
    return good;
}

/* Asks which numbers of dimensions each column has. One fitting value confirms a captured type. */
static void refresh_add_probe(struct pg_source *source, struct text *sql,
                              const struct pg_capture *capture)
{
    struct text name = {0};
    for (size_t i = 0; i < capture->table.count; i++) {
        const struct pg_column *column = &capture->table.columns[i];
        text_add_str(sql, i == 0 ? "SELECT coalesce(" : ", coalesce(");
        name.len = 0;
        pg_add_quoted(&name, '"', column->name);
        if (column->dimensions > 0 && !column->any_depth && !source->refresh.additive) {
            if (pg_captured_type(source, capture, column) != NULL) {
                text_printf(sql, "(SELECT %d", 1 << column->dimensions);
                refresh_add_from(sql, capture);
                text_printf(sql, " AND array_ndims(%s) = %d LIMIT 1), ", text_str(&name),
                            column->dimensions);
            }
            text_printf(sql, "(SELECT bit_or(1 << array_ndims(%s))", text_str(&name));
            refresh_add_from(sql, capture);
            text_add_str(sql, "), ");
        }
        text_add_str(sql, "0)");
    }
    text_fini(&name);
}

static void refresh_send(struct pg_source *source, enum pg_phase phase, struct pg_capture *capture)
{
    struct pg_refresh *refresh = &source->refresh;
    struct text sql = {0};
    refresh->phase = phase;
    refresh->oid = capture->table.oid;
    if (phase == PG_PROBING) {
        refresh_add_probe(source, &sql, capture);
    } else {
        text_printf(&sql, "COPY (SELECT %s", text_str(&capture->select_list));
        refresh_add_from(&sql, capture);
        if (refresh->additive) {
            refresh_add_bounds(source, &sql, capture);
        }
        text_add_str(&sql, ") TO STDOUT");
        pg_known_discard(source, capture);
        (void)pg_json_set(source->filled, text_str(&capture->collection), json_true());
        source->changed = true;
    }
    if (PQsendQuery(refresh->connection, text_str(&sql)) != 1) {
        pg_fail(refresh->connection, NULL);
    }
    text_fini(&sql);
}

/* ---- Rows ---- */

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

static void refresh_begin_piece(struct pg_source *source)
{
    struct pg_refresh *refresh = &source->refresh;
    struct text *out = &source->driver->out;
    const char *comma = "";
    if (refresh->in_piece) {
        return;
    }
    if (source->changed && !refresh->announced) { /* The node may store a part of the piece. */
        pg_source_commit(source);
    }
    text_add_str(out, "{\"snapshot\":[");
    for (struct pg_capture *at = NULL; (at = group_next(source, at)) != NULL; comma = ",") {
        text_printf(out, "%s%s", comma, text_str(&at->table.collection));
        source->changed = source->changed || at->progress.refused;
        at->progress.refused = false;
    }
    text_add_str(out, refresh->announced ? "],\"more\":true}\n" : "]}\n");
    for (struct pg_capture *at = NULL;
         !refresh->announced && (at = group_next(source, at)) != NULL;) {
        snapshot_declare(out, &at->table);
    }
    refresh->announced = refresh->in_piece = true;
    refresh->turn_ms = driver_now_ms() + TURN_MS;
}

static void refresh_copy(struct pg_source *source, const struct pg_table *table)
{
    struct pg_tuple *row = &source->message.after;
    while (source->driver->out.len < PG_FLUSH_BYTES) {
        char *line = NULL;
        const int len = PQgetCopyData(source->refresh.connection, &line, 1);
        if (len < -1) {
            pg_fail(source->refresh.connection, NULL);
        }
        if (len <= 0) {
            source->refresh.needs_input = len == 0;
            return;
        }
        refresh_begin_piece(source);
        if (!pg_parse_copy(line, (size_t)len, row) || !pg_rows_copy(&source->rows, table, row)) {
            driver_fail(DRIVER_RETRY, "the server sent a malformed row of table %s", table->name);
        }
        PQfreemem(line);
    }
}

/* Handles what the running query has delivered, and starts the next one after it. */
static void refresh_receive(struct pg_source *source)
{
    struct pg_refresh *refresh = &source->refresh;
    struct pg_capture *capture = pg_catalog_find(source, refresh->oid);
    refresh->needs_input = PQisBusy(refresh->connection) == 1;
    if (refresh->needs_input) {
        return;
    }
    PGresult *result = PQgetResult(refresh->connection);
    if (result == NULL && group_next(source, capture) != NULL) {
        refresh_send(source, refresh->phase, group_next(source, capture));
    } else if (result == NULL && refresh->phase == PG_PROBING) {
        refresh_send(source, PG_COPYING, group_next(source, NULL));
    } else if (result == NULL) {
        refresh_begin_piece(source);
        refresh_finish(source);
    } else if (!pg_succeeded(result)) {
        refresh_failed(source, capture, refresh->connection, result);
        pg_refresh_cancel(source);
    } else if (PQresultStatus(result) == PGRES_COPY_OUT) {
        refresh_copy(source, &capture->table);
    } else if (PQntuples(result) == 1 && PQnfields(result) == (int)capture->table.count) {
        for (int i = 0; i < PQnfields(result); i++) {
            pg_capture_type(source, capture, &capture->table.columns[i],
                            strtol(PQgetvalue(result, 0, i), NULL, 10));
        }
    }
    PQclear(result);
}

/* ---- The snapshot ---- */

static bool refresh_is_due(const struct pg_capture *capture, int64_t now_ms)
{
    return (capture->status == PG_STALE || capture->status == PG_EXTENDED) &&
           capture->progress.retry_ms <= now_ms;
}

/* Returns the smallest table among those that have failed least. */
static struct pg_capture *group_first(const struct pg_source *source, int64_t now_ms)
{
    struct pg_capture *best = NULL;
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        if (refresh_is_due(at, now_ms) &&
            (best == NULL || at->progress.failures < best->progress.failures ||
             (at->progress.failures == best->progress.failures && at->estimate < best->estimate))) {
            best = at;
        }
    }
    return best;
}

static void refresh_begin(struct pg_source *source, int64_t now_ms)
{
    struct pg_refresh *refresh = &source->refresh;
    struct pg_capture *first = group_first(source, now_ms);
    refresh->due_ms = now_ms + LOCK_POLL_MS;
    if (first != NULL && first->progress.failures > 0) { /* The cause may be a migration. */
        const bool checked = pg_catalog_check(source);
        refresh->due_ms += checked ? 0 : 10 * LOCK_POLL_MS;
        first = checked ? group_first(source, now_ms) : NULL;
    }
    if (first == NULL) {
        return;
    }
    size_t parts = json_object_size(first->parts);
    int64_t rows = first->estimate;
    refresh->additive = first->status == PG_EXTENDED;
    first->progress.reading = true;
    text_printf(&refresh->oids, "{%s", first->id);
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        if (at != first && !refresh->additive && at->status == PG_STALE &&
            refresh_is_due(at, now_ms) && at->progress.failures < 2 &&
            parts + json_object_size(at->parts) <= GROUP_PARTS_MAX &&
            rows + at->estimate <= GROUP_ROWS_MAX) {
            parts += json_object_size(at->parts);
            rows += at->estimate;
            at->progress.reading = true;
            text_printf(&refresh->oids, ",%s", at->id);
        }
    }
    text_add_str(&refresh->oids, "}");
    PGresult *result =
        pg_query(source->sql, "SELECT ARRAY(SELECT DISTINCT virtualtransaction " WRITERS_SQL ")",
                 text_str(&refresh->oids), NULL);
    text_add_str(&refresh->writers, PQgetvalue(result, 0, 0));
    PQclear(result);
    refresh->lsn = pg_source_wal_end(source);
    refresh->phase = PG_AWAIT_WRITERS;
    refresh->patience_ms = now_ms + 4 * refresh_backoff_ms(&first->progress);
    refresh->due_ms = 0;
}

/* Returns true once the writers have ended. A table whose writers last leaves the group, unless it
 * has been reported and no other table waits. */
static bool refresh_await_writers(struct pg_source *source, int64_t now_ms)
{
    struct pg_refresh *refresh = &source->refresh;
    PGresult *result = pg_query(
        source->sql,
        "SELECT id, coalesce('it waits until the transaction of PostgreSQL process ' || min(pid) ||"
        " ' ends', 'it waits until a prepared transaction ends') " WRITERS_SQL
        " AND virtualtransaction = ANY ($2::text[]) GROUP BY id",
        text_str(&refresh->oids), text_str(&refresh->writers));
    bool waiting = false;
    bool wanted = PQntuples(result) > 1;
    bool urgent = false;
    for (int row = 0; row < PQntuples(result); row++) {
        struct pg_capture *capture =
            pg_catalog_find(source, (uint32_t)strtoul(PQgetvalue(result, row, 0), NULL, 10));
        if (capture == NULL || !capture->progress.reading) {
            continue;
        }
        for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
            const bool due = at != capture && refresh_is_due(at, now_ms);
            wanted = wanted || due;
            urgent = urgent || (due && !at->progress.reading && at->progress.failures == 0);
        }
        if ((urgent && capture->progress.failures > 0) ||
            (now_ms >= refresh->patience_ms && (wanted || capture->progress.failures < 2))) {
            refresh_postpone(source, capture, PQgetvalue(result, row, 1), "");
        } else {
            waiting = true;
        }
    }
    PQclear(result);
    refresh->due_ms = now_ms + LOCK_POLL_MS;
    return !waiting;
}

static void refresh_take_snapshot(struct pg_source *source)
{
    struct pg_refresh *refresh = &source->refresh;
    if (group_next(source, NULL) == NULL) {
        refresh_end(source);
        return;
    }
    refresh->connection = pg_try_connect(source->conninfo, false);
    if (PQstatus(refresh->connection) != CONNECTION_OK) {
        refresh_give_up(source, pg_error(refresh->connection, NULL));
        return;
    }
    pg_run(refresh->connection, PG_READER_SETTINGS);
    pg_snapshot_begin(refresh->connection, &refresh->snapshot);
    refresh->lsn = pg_source_wal_mark(source);
    refresh->phase = PG_AWAIT_STREAM;
    for (struct pg_capture *at = NULL; (at = group_next(source, at)) != NULL;) {
        if (!pg_refresh_open(source, refresh->connection, at)) {
            pg_refresh_cancel(source);
            return;
        }
    }
    /* A table that was rewritten before it was locked would look empty. The check then cancels. */
    if (!pg_catalog_check(source)) {
        refresh_give_up(source, "the server cannot list the published tables while one is locked");
    }
}

void pg_refresh_step(struct pg_source *source, uint64_t lsn, bool contended)
{
    struct pg_refresh *refresh = &source->refresh;
    const int64_t now_ms = driver_now_ms();
    if (refresh->phase == PG_IDLE && now_ms >= refresh->due_ms) {
        refresh_begin(source, now_ms);
    }
    if (refresh->phase == PG_AWAIT_WRITERS && now_ms >= refresh->due_ms &&
        lsn + BACKLOG_BYTES_MAX >= refresh->lsn && refresh_await_writers(source, now_ms)) {
        refresh_take_snapshot(source);
    }
    if (refresh->phase == PG_AWAIT_STREAM && lsn >= refresh->lsn) {
        refresh_send(source, PG_PROBING, group_next(source, NULL));
    }
    if (refresh->phase < PG_PROBING) {
        return;
    }
    contended = contended && refresh->held.len < PAUSE_BYTES;
    if (contended && refresh->in_piece && now_ms >= refresh->turn_ms) {
        pg_source_commit(source);
        refresh->turn_ms = now_ms + TURN_MS;
    } else if (!contended || refresh->in_piece || now_ms >= refresh->turn_ms) {
        refresh_receive(source);
    }
}
