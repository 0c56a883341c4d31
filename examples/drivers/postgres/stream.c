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
    STATUS_MS_MAX = 10000,     /* As PostgreSQL's own subscriber. */
    CONFIRM_MS = 100           /* Acknowledgements within this time share a status message. */
};

struct stream {
    struct pg_source *source;
    uint64_t received, acknowledged;
    uint64_t checked;    /* The fingerprint covers the transactions before this LSN. */
    uint64_t commit_lsn; /* Of the open transaction, or 0. */
    uint64_t wal_end;    /* The sample behind the reported lag, or 0. */
    bool replay, skipping, has_changes, ended;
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

void pg_stream_keep_alive(struct pg_source *source)
{
    send_status(&(struct stream){.source = source}, 0);
}

static void check_catalog(struct stream *stream)
{
    stream->checked = pg_source_wal_end(stream->source);
    if (stream->source->refresh_lsn == 0 && pg_catalog_changed(stream->source)) {
        pg_source_refresh(stream->source);
    }
    stream->check_due_ms = driver_now_ms() + stream->source->check_ms;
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
        if (message->lsn >= source->position.lsn + IDLE_WAL_BYTES) {
            source->position.lsn = message->lsn;
            pg_source_commit(source);
        }
    }
    if (message->wants_reply) {
        /* A server that shuts down waits until all its WAL is confirmed, or, if the client
         * confirms nothing, until it is received. */
        send_status(stream, stream->acknowledged);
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
    stream->replay = stream->has_changes = false;
}

static void on_commit(struct stream *stream, const struct pg_message *message)
{
    struct pg_source *source = stream->source;
    if (stream->has_changes) {
        source->position = (struct pg_position){message->lsn, stream->commit_lsn, message->time_us};
        pg_rows_commit(&source->rows);
        pg_source_commit(source);
    }
    stream->received = message->lsn;
    stream->commit_lsn = 0;
}

static void on_relation(struct stream *stream, const struct pg_message *message)
{
    if (stream->commit_lsn >= stream->checked) {
        check_catalog(stream);
    }
    struct pg_table *table = pg_catalog_find(stream->source, message->relation);
    if (table == NULL || stream->commit_lsn < stream->source->position.lsn) {
        return; /* No change that this message describes is sent to the node. */
    }
    /* The message describes the table as it was then, and the catalog as it is now. */
    bool same = table->count == message->after.count;
    for (size_t i = 0; same && i < table->count; i++) {
        same = span_is(message->after.values[i].text, table->columns[i].name) &&
               message->types[i] == table->columns[i].type_oid;
    }
    if (!same) {
        table->stale = true;
        pg_source_refresh(stream->source);
    }
}

static void on_change(struct stream *stream, struct pg_message *message)
{
    struct pg_source *source = stream->source;
    struct pg_table *table = pg_catalog_find(source, message->relation);
    const bool is_past = stream->commit_lsn < source->position.lsn;
    const char *problem = NULL;
    if (stream->skipping ||
        (table == NULL && (is_past || pg_catalog_excludes(source, message->relation)))) {
        return;
    }
    if (is_past) {
        problem = restored;
    } else if (table == NULL) {
        pg_source_refresh(source); /* The table is gone again, or is not visible yet. */
    } else if (message->kind == PG_TRUNCATE) {
        table->stale = true;
        pg_source_refresh(source);
    } else if (!table->stale) {
        problem = pg_rows_change(&source->rows, table, &message->before, &message->after);
    }
    if (problem != NULL) {
        pg_source_resync(source, problem);
    }
    stream->has_changes = true;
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
        pg_fail(source->stream, len == -1 ? PQgetResult(source->stream) : NULL);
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
    case PG_DELETE: on_change(stream, message); break;
    case PG_TRUNCATE:
        while (pg_next_truncated(message)) {
            on_change(stream, message);
        }
        break;
    default: break;
    }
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
        stream->lag_due_ms = now_ms + STATUS_MS_MAX;
    }
}

static void run_timers(struct stream *stream)
{
    const int64_t now_ms = driver_now_ms();
    if (now_ms >= stream->status_due_ms) {
        send_status(stream, stream->acknowledged);
        stream->status_due_ms = now_ms + stream->status_ms;
    }
    if (now_ms >= stream->check_due_ms) {
        check_catalog(stream);
    }
    report_lag(stream, now_ms);
}

/* Under back-pressure, the server is not read, but still gets its status messages. */
static void exchange(struct stream *stream, bool needs_input)
{
    struct pg_source *source = stream->source;
    const bool written = driver_flush_within(source->driver, 0);
    struct pollfd fds[] = {{0, POLLIN, 0},
                           {written ? -1 : 1, POLLOUT, 0},
                           {needs_input ? PQsocket(source->stream) : -1, POLLIN, 0}};
    const int64_t due_ms =
        stream->status_due_ms < stream->check_due_ms ? stream->status_due_ms : stream->check_due_ms;
    const int64_t wait_ms = written && !needs_input ? 0 : due_ms - driver_now_ms();
    if (poll(fds, 3, wait_ms > 0 ? (int)wait_ms : 0) < 0 && errno != EINTR) {
        driver_fail(DRIVER_RETRY, "cannot wait for input: %s", strerror(errno));
    }
    stream->ended = fds[0].revents != 0 && !driver_fill(source->driver);
    if (fds[2].revents != 0 && PQconsumeInput(source->stream) != 1) {
        pg_fail(source->stream, NULL);
    }
}

/* Returns whether all transactions that the refresh's snapshot sees have been sent. */
static bool refresh_reached(const struct stream *stream)
{
    const uint64_t next = stream->commit_lsn != 0 ? stream->commit_lsn : stream->received;
    return stream->source->refresh_lsn != 0 && next >= stream->source->refresh_lsn;
}

bool pg_stream_follow(struct pg_source *source, bool replay)
{
    struct stream stream = {.source = source, .replay = replay};
    PGresult *result = pg_query(
        source->sql, "SELECT max(setting) FROM pg_settings WHERE name = 'wal_sender_timeout'", NULL,
        NULL);
    const int64_t quarter_ms = strtoll(PQgetvalue(result, 0, 0), NULL, 10) / 4;
    PQclear(result);
    stream.status_ms = quarter_ms > 0 && quarter_ms < STATUS_MS_MAX ? quarter_ms : STATUS_MS_MAX;
    while (!stream.ended) {
        bool needs_input = false;
        read_acks(&stream);
        while (!needs_input && source->driver->out.len < PG_FLUSH_BYTES) {
            needs_input = !next_message(&stream);
            if (refresh_reached(&stream)) {
                return true;
            }
        }
        run_timers(&stream);
        exchange(&stream, needs_input);
    }
    return false;
}
