/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Follows the replication stream, and confirms what the node has acknowledged.
 *
 * A server that was restored together with its slot reuses LSNs for other transactions. The stream
 * therefore starts at the last transaction that the node has, unless the slot has confirmed it.
 * That transaction must come again, and no other may precede the position.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "drivers/postgres/source.h"

enum {
    IDLE_WAL_BYTES = 16 << 20, /* One WAL segment: the server frees nothing smaller. */
    LAG_MS = 10000,            /* Each report of the lag costs a query. */
    STATUS_MS_MAX = 1000,      /* How soon the source notices that it could become synchronous. */
    RECHECK_MS = 250, /* The first delay before the catalog is read again for a missing table. */
    TICK_MS = 50,     /* How often a refresh looks at its timers. */
    CONFIRM_MS = 100  /* Acknowledgements within this time share a status message. */
};

struct stream {
    struct pg_source *source;
    uint64_t received, acknowledged;
    struct text unseen;   /* Transactions with a PG_RELATION that the catalog did not show yet. */
    uint32_t checked_xid; /* The last one that was added. */
    uint64_t commit_lsn;  /* Of the open transaction, or 0. */
    uint64_t wal_end;     /* The sample behind the reported lag, or 0. */
    uint32_t xid;
    uint32_t described; /* The table of a PG_RELATION since the last change, or 0. */
    bool described_excluded;
    bool replay, skipping, ended;
    bool begun; /* A message after the open transaction's PG_BEGIN has been handled. */
    bool has_changes, has_captured;
    bool may_repeat; /* The node may have a part of the next transaction with operations. */
    bool behind;     /* The reported lag stands for tables that remain to be read. */
    int64_t recheck_ms;
    int64_t status_ms, status_due_ms, check_due_ms, lag_due_ms;
};

static const char restored[] = "the server was restored to an earlier state";

static void send_status(struct stream *stream, uint64_t confirmed)
{
    PGconn *connection = stream->source->stream;
    const uint64_t since_2000_us = (uint64_t)(time(NULL) - 946684800) * 1000000;
    const uint64_t fields[] = {stream->received, confirmed, confirmed, since_2000_us};
    uint8_t message[2 + sizeof fields] = {'r'};
    for (size_t i = 0; i < sizeof fields; i++) {
        message[1 + i] = (uint8_t)(fields[i / 8] >> (56 - 8 * (i % 8)));
    }
    if (PQputCopyData(connection, (const char *)message, sizeof message) != 1 ||
        PQflush(connection) != 0) {
        pg_fail(connection, NULL);
    }
}

/* The server chooses a synchronous standby only among clients whose last message had a flushed LSN.
 * The second message therefore keeps commits from waiting for this one, even if it hangs. It also
 * lets the server shut down once its WAL is received. */
static void confirm(struct stream *stream)
{
    pg_refuse_synchronous(stream->source);
    send_status(stream, stream->acknowledged);
    send_status(stream, 0);
}

static void check_soon(struct stream *stream, int64_t delay_ms)
{
    const int64_t due_ms = driver_now_ms() + delay_ms;
    stream->check_due_ms = due_ms < stream->check_due_ms ? due_ms : stream->check_due_ms;
}

/* The next step of a migration often corrects an unfit table, and sends no rows. */
static void check_catalog(struct stream *stream)
{
    struct pg_source *source = stream->source;
    const uint64_t before = source->catalog_hash;
    const bool loaded = pg_catalog_check(source);
    if (source->catalog_hash != before) {
        stream->recheck_ms = RECHECK_MS;
    } else if (stream->recheck_ms < source->check_ms) {
        stream->recheck_ms += stream->recheck_ms / 4;
    }
    stream->check_due_ms = driver_now_ms() + source->check_ms;
    for (size_t i = 0; i < source->count; i++) {
        if (source->tables[i].status == PG_UNFIT) {
            check_soon(stream, stream->recheck_ms);
        }
    }
    if (source->orphans.len > 0) {
        check_soon(stream, stream->recheck_ms);
    }
    for (uint32_t xid = 0; stream->unseen.len > 0; stream->unseen.len -= sizeof xid) {
        memcpy(&xid, stream->unseen.data + stream->unseen.len - sizeof xid, sizeof xid);
        if (!pg_snapshot_sees(&source->snapshot, xid)) {
            check_soon(stream, stream->recheck_ms);
            break;
        }
    }
    if (!loaded) {
        check_soon(stream, STATUS_MS_MAX);
    }
}

/* ---- Messages ---- */

static void on_keepalive(struct stream *stream, const struct pg_message *message)
{
    struct pg_source *source = stream->source;
    if (stream->commit_lsn == 0) {
        stream->received = message->lsn;
        if (stream->replay && message->lsn > source->position.last_lsn) {
            pg_source_resync(source, restored);
        }
        if (message->lsn >= source->sent_lsn + IDLE_WAL_BYTES && !source->refresh.in_piece) {
            source->position.lsn = message->lsn;
            pg_source_commit(source);
        }
    }
    if (message->wants_reply) {
        send_status(stream, 0);
    }
}

static void on_begin(struct stream *stream, const struct pg_message *message)
{
    const struct pg_position *at = &stream->source->position;
    if (stream->replay && (message->lsn != at->last_lsn || message->time_us != at->last_time_us)) {
        pg_source_resync(stream->source, restored);
    }
    stream->commit_lsn = message->lsn;
    stream->skipping = stream->replay;
    stream->xid = message->xid;
    stream->replay = stream->has_changes = stream->has_captured = false;
}

static void on_commit(struct stream *stream, const struct pg_message *message)
{
    struct pg_source *source = stream->source;
    /* A table that is skipped now may be read later, so its changes must not come again. */
    if (stream->has_changes) {
        source->position = (struct pg_position){message->lsn, stream->commit_lsn, message->time_us};
    }
    if (stream->has_captured || source->position.lsn >= source->sent_lsn + IDLE_WAL_BYTES) {
        pg_rows_commit(&source->rows);
        pg_source_commit(source);
    }
    stream->may_repeat = stream->may_repeat && !stream->has_captured;
    stream->received = message->lsn;
    stream->commit_lsn = 0;
}

/* The message describes the table as it was then, and the catalog as it is now. */
static void on_relation(struct stream *stream, const struct pg_message *message)
{
    struct pg_source *source = stream->source;
    const uint64_t before = source->catalog_hash;
    stream->described = message->relation;
    stream->described_excluded = pg_exclude_relation(source, message);
    /* A commit is in the stream before it is visible, as while it waits for a standby. */
    if (stream->xid != stream->checked_xid && !pg_snapshot_sees(&source->snapshot, stream->xid)) {
        stream->checked_xid = stream->xid;
        stream->recheck_ms = RECHECK_MS;
        text_add(&stream->unseen, &stream->xid, sizeof stream->xid);
        check_catalog(stream);
    } else if (source->catalog_hash != before) {
        check_catalog(stream);
    }
    struct pg_capture *capture = pg_catalog_find(source, message->relation);
    uint64_t layout = 0;
    for (size_t i = 0; i < message->after.count; i++) {
        layout = pg_layout_add(layout, message->after.values[i].text, message->types[i]);
    }
    if (capture != NULL) {
        capture->progress.described = layout;
    }
}

bool pg_stream_apply(struct pg_source *source, struct pg_capture *capture)
{
    struct pg_message *message = &source->message;
    struct text *out = &source->driver->out;
    const size_t start = out->len;
    source->rows.misfit = NULL;
    source->rows.updating = message->kind == PG_UPDATE;
    const char *problem =
        pg_rows_change(&source->rows, &capture->table, &message->before, &message->after);
    if (source->rows.misfit != NULL &&
        json_object_get(json_object_get(source->settled, capture->id), source->rows.misfit->name) ==
            NULL) {
        problem = "an array has other dimensions than expected";
    }
    if (problem != NULL) {
        out->len = start;
        driver_log("reading table %s again: %s", capture->table.name, problem);
    }
    return problem == NULL;
}

/* The server describes a partition before its first change, which then names only the root. Notes
 * that the collection has rows of it, in case it is gone before the catalog shows it. */
static bool note_partition(struct stream *stream, struct pg_capture *capture)
{
    struct pg_source *source = stream->source;
    char oid[16];
    (void)snprintf(oid, sizeof oid, "%" PRIu32, stream->described);
    if (json_object_get(capture->parts, oid) != NULL) {
        return true;
    }
    check_soon(stream, RECHECK_MS);
    if (capture->status != PG_CURRENT) {
        return false;
    }
    (void)pg_json_set(pg_json_child(pg_json_child(source->known, capture->id), "parts"), oid,
                      json_null());
    source->catalog_hash = 0;
    source->changed = true;
    return true;
}

/* Returns false if only reading the table gives the result of the change. */
static bool change_is_usable(struct stream *stream, struct pg_capture *capture,
                             const struct pg_message *message)
{
    const struct pg_progress *progress = &capture->progress;
    if (message->kind == PG_TRUNCATE) {
        return !capture->partitioned && !capture->table.deferrable && !progress->reading;
    }
    if (stream->described != 0 &&
        (stream->described_excluded || !note_partition(stream, capture))) {
        return false;
    }
    /* The row to patch may be in a partition that has yet to be read. */
    for (size_t i = 0; capture->status == PG_EXTENDED && i < message->after.count; i++) {
        if (message->after.values[i].unchanged) {
            return false;
        }
    }
    return progress->described == 0 || progress->described == capture->layout;
}

static void change_capture(struct stream *stream, struct pg_capture *capture, struct span bytes)
{
    struct pg_source *source = stream->source;
    bool usable = change_is_usable(stream, capture, &source->message);
    if (usable && capture->status != PG_STALE && source->message.kind == PG_TRUNCATE) {
        text_printf(&source->driver->out, "{\"op\":\"clear\",\"collection\":%s}\n",
                    text_str(&capture->table.collection));
        capture->progress.truncated_by = stream->xid;
    } else if (usable && capture->status != PG_STALE) {
        usable = pg_stream_apply(source, capture);
    }
    if (!usable && capture->status != PG_STALE) {
        pg_known_discard(source, capture);
        if (capture->progress.reading) {
            pg_refresh_cancel(source);
        }
    }
    if (capture->progress.reading) {
        pg_refresh_hold(source, stream->xid, capture->table.oid, usable ? bytes : span_of(NULL));
    }
    stream->has_captured = true;
}

/* A change that was sent under a root is missing from the table that has its partition now. */
static void discard_former_partition(struct stream *stream, uint32_t root)
{
    struct pg_source *source = stream->source;
    char oid[16];
    (void)snprintf(oid, sizeof oid, "%" PRIu32, stream->described);
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        if (at->table.oid != root && at->status >= PG_STALE &&
            json_object_get(at->parts, oid) != NULL) {
            pg_known_discard(source, at);
            if (at->progress.reading) {
                pg_refresh_cancel(source);
            }
        }
    }
}

static void on_change(struct stream *stream, const struct pg_message *message, struct span bytes)
{
    struct pg_source *source = stream->source;
    struct pg_capture *capture = pg_catalog_find(source, message->relation);
    if (stream->skipping || stream->commit_lsn < source->position.lsn) {
        if (!stream->skipping && capture != NULL && capture->status > PG_STALE) {
            pg_source_resync(source, restored);
        }
        stream->described = 0;
        return;
    }
    if (message->kind != PG_TRUNCATE && stream->described != 0 &&
        stream->described != message->relation) {
        discard_former_partition(stream, message->relation);
    }
    if (capture == NULL) {
        check_soon(stream, RECHECK_MS); /* The table is gone again, or is not visible yet. */
    } else if (capture->status >= PG_STALE) {
        change_capture(stream, capture, bytes);
    }
    /* The node skips the operations that it has by their number, so none may be left out. After a
     * partial commit, it resyncs instead. */
    if (stream->may_repeat && (capture == NULL || capture->status <= PG_STALE) &&
        source->lost_table) {
        stream->may_repeat = false;
        source->torn = true;
        pg_source_commit(source);
    }
    stream->has_changes = true;
    stream->described = 0;
}

/* Handles a message that libpq has buffered. Returns false if there is none. */
static bool next_message(struct stream *stream)
{
    struct pg_source *source = stream->source;
    struct pg_message *message = &source->message;
    char *bytes = NULL;
    const int len = PQgetCopyData(source->stream, &bytes, 1);
    if (len == 0) {
        return false;
    }
    if (len < 0) {
        PGresult *result = len == -1 ? PQgetResult(source->stream) : NULL;
        /* The server decodes a change with the catalog of its time, so no retry could pass it. */
        if (pg_state_is(result, "42704")) {
            PQclear(result);
            pg_source_resync(
                source,
                "the publication was missing when rows changed, as in the restore of a dump");
        }
        pg_fail(source->stream, result);
    }
    if (!pg_parse_message((struct span){bytes, (size_t)len}, message)) {
        driver_fail(
            DRIVER_FATAL,
            "the server sent a malformed replication message; run 'meshnode connector resync'");
    }
    switch (message->kind) {
    case PG_KEEPALIVE: on_keepalive(stream, message); break;
    case PG_BEGIN: on_begin(stream, message); break;
    case PG_COMMIT: on_commit(stream, message); break;
    case PG_RELATION: on_relation(stream, message); break;
    case PG_INSERT:
    case PG_UPDATE:
    case PG_DELETE: on_change(stream, message, (struct span){bytes, (size_t)len}); break;
    case PG_TRUNCATE:
        while (pg_next_truncated(message)) {
            on_change(stream, message, span_of(NULL));
        }
        break;
    default: break;
    }
    stream->begun = stream->commit_lsn != 0 && message->kind != PG_BEGIN;
    PQfreemem(bytes);
    return true;
}

/* ---- The loop ---- */

static void read_acks(struct stream *stream)
{
    struct span line;
    while (driver_next_line(stream->source->driver, &line)) {
        const uint64_t lsn = pg_position_lsn(scan_member(line, "ack"), "lsn");
        if (lsn > stream->acknowledged && lsn <= stream->source->position.lsn) {
            const int64_t soon_ms = driver_now_ms() + CONFIRM_MS;
            stream->acknowledged = lsn;
            stream->status_due_ms =
                soon_ms < stream->status_due_ms ? soon_ms : stream->status_due_ms;
        }
    }
}

/* A busy server is always a little ahead, so the lag ends when the last sample is reached. */
static void report_lag(struct stream *stream, int64_t now_ms)
{
    struct pg_source *source = stream->source;
    const uint64_t done =
        stream->received > source->position.lsn ? stream->received : source->position.lsn;
    if (source->partial != stream->behind) {
        stream->behind = source->partial;
        stream->lag_due_ms = 0;
        text_add_str(&source->driver->out, source->partial ? "{\"lag\":1}\n" : "");
    }
    if (source->partial) {
        return;
    }
    if (stream->wal_end != 0 && done >= stream->wal_end) {
        stream->wal_end = 0;
        text_add_str(&source->driver->out, "{\"lag\":0}\n");
    }
    if (now_ms >= stream->lag_due_ms && source->driver->out.len < (size_t)2 * PG_FLUSH_BYTES) {
        const uint64_t end = pg_source_wal_end(source);
        if (end > done || stream->lag_due_ms == 0) {
            stream->wal_end = end;
            text_printf(&source->driver->out, "{\"lag\":%" PRIu64 "}\n",
                        end > done ? end - done : 0);
        }
        stream->lag_due_ms = now_ms + LAG_MS;
    }
}

static void run_timers(struct stream *stream)
{
    const int64_t now_ms = driver_now_ms();
    if (now_ms >= stream->status_due_ms) {
        confirm(stream);
        stream->status_due_ms = now_ms + stream->status_ms;
    }
    if (now_ms >= stream->check_due_ms) {
        check_catalog(stream);
    }
    pg_refresh_yield(stream->source);
    report_lag(stream, now_ms);
}

/* Returns whether a transaction waits for a piece of a snapshot to end. */
static bool is_paused(const struct stream *stream)
{
    return stream->source->refresh.in_piece && stream->commit_lsn != 0;
}

/* Under back-pressure, the server is not read, but still gets its status messages. */
static void exchange(struct stream *stream, bool needs_input)
{
    struct pg_source *source = stream->source;
    struct pg_refresh *refresh = &source->refresh;
    const bool written = driver_flush_within(source->driver, 0);
    const bool reading = refresh->phase >= PG_PROBING && !stream->begun;
    if (written && source->unreported) {
        pg_source_warn(source);
    }
    struct pollfd fds[] = {
        {0, POLLIN, 0},
        {written ? -1 : 1, POLLOUT, 0},
        {needs_input ? PQsocket(source->stream) : -1, POLLIN, 0},
        {reading && refresh->needs_input ? PQsocket(refresh->connection) : -1, POLLIN, 0}};
    const bool has_work =
        (!needs_input && !is_paused(stream)) || (reading && !refresh->needs_input);
    const int64_t due_ms =
        stream->status_due_ms < stream->check_due_ms ? stream->status_due_ms : stream->check_due_ms;
    int64_t wait_ms = written && has_work ? 0 : due_ms - driver_now_ms();
    if ((source->partial || source->changed || refresh->phase != PG_IDLE) && wait_ms > TICK_MS) {
        wait_ms = TICK_MS;
    }
    if (poll(fds, 4, wait_ms > 0 ? (int)wait_ms : 0) < 0 && errno != EINTR) {
        driver_fail(DRIVER_RETRY, "cannot wait for input: %s", strerror(errno));
    }
    stream->ended = fds[0].revents != 0 && !driver_fill(source->driver);
    if (fds[2].revents != 0 && PQconsumeInput(source->stream) != 1) {
        pg_fail(source->stream, NULL);
    }
    if (fds[3].revents != 0 && PQconsumeInput(refresh->connection) != 1) {
        pg_fail(refresh->connection, NULL);
    }
    refresh->needs_input = refresh->needs_input && fds[3].revents == 0;
}

/* Does the work that must not fall into a transaction. */
static void between_transactions(struct stream *stream)
{
    struct pg_source *source = stream->source;
    const uint64_t lsn = stream->commit_lsn != 0 ? stream->commit_lsn : stream->received;
    if (source->loaded_lsn != 0 && lsn >= source->loaded_lsn) {
        pg_known_settle(source);
    }
    if (source->changed && !source->refresh.in_piece) {
        pg_source_commit(source);
    }
    stream->may_repeat = stream->may_repeat && !source->partial;
    pg_refresh_step(source, lsn, stream->commit_lsn != 0);
}

void pg_stream_follow(struct pg_source *source, bool replay)
{
    struct stream stream = {
        .source = source, .replay = replay, .may_repeat = true, .recheck_ms = RECHECK_MS};
    PGresult *result = pg_query(
        source->sql, "SELECT max(setting) FROM pg_settings WHERE name = 'wal_sender_timeout'", NULL,
        NULL);
    const int64_t quarter_ms = strtoll(PQgetvalue(result, 0, 0), NULL, 10) / 4;
    PQclear(result);
    stream.status_ms = quarter_ms > 0 && quarter_ms < STATUS_MS_MAX ? quarter_ms : STATUS_MS_MAX;
    while (!stream.ended) {
        bool needs_input = false;
        read_acks(&stream);
        while (!needs_input && !is_paused(&stream) && source->driver->out.len < PG_FLUSH_BYTES) {
            needs_input = !next_message(&stream);
            if (!needs_input && !stream.begun && stream.commit_lsn != 0) {
                between_transactions(&stream);
            }
        }
        if (!stream.begun && source->driver->out.len < PG_FLUSH_BYTES) {
            between_transactions(&stream);
        }
        run_timers(&stream);
        exchange(&stream, needs_input);
    }
    text_fini(&stream.unseen);
}
