/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a sink's events in batches, and tracks them until the driver has settled them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "connect/sink.h"

static bool window_leave_out(struct sink *sink, struct sink_mark *mark);

bool sink_window_flush(struct sink *sink)
{
    static const char flush[] = "{\"flush\":true}\n";
    const bool empty = sink->window.batch_bytes == 0;
    sink->window.batch_bytes = 0;
    return empty || (sink->replica.missing != NULL
                         ? sink_replica_flush(sink)
                         : connector_send(sink->connector, flush, sizeof flush - 1));
}

bool sink_window_send(struct sink *sink)
{
    struct sink_window *window = &sink->window;
    struct sink_mark *mark = sink->made;
    const bool between = mark->lsn == 0 || mark->lsn != window->lsn;
    const struct connector_obstacle *skip = &sink->connector->skip;
    if (window->first != NULL && skip->suspects > 0) { /* 'connector skip' tries each alone. */
        return sink_window_flush(sink);
    }
    if (window->first != NULL && window->bytes + mark->bytes > SINK_WINDOW_BYTES_MAX) {
        /* Split a transaction only if no earlier batch can make space for the rest. */
        return !(between || window->bytes <= window->batch_bytes) || sink_window_flush(sink);
    }
    if (between && window->batch_bytes >= SINK_BATCH_BYTES && !sink_window_flush(sink)) {
        return false;
    }
    *(window->first != NULL ? &window->last->next : &window->first) = mark;
    window->last = mark;
    window->bytes += mark->bytes;
    window->batch_bytes += mark->bytes;
    window->lsn = mark->lsn;
    sink->made = NULL;
    if (skip->suspects == 0 && strcmp(mark->id, skip->event) == 0) {
        return window_leave_out(sink, mark);
    }
    return connector_send(sink->connector, sink->line.data, sink->line.len);
}

void sink_window_skip(struct sink *sink)
{
    if (sink->window.first != NULL) {
        sink->window.last->cursor = sink->read.cursor;
    } else {
        sink->acked.cursor = sink->read.cursor;
        sink->unsaved = true;
    }
}

/* Moves the position past the first event. */
static bool window_settle(struct sink *sink)
{
    struct sink_mark *mark = sink->window.first;
    bool good = true;
    struct connector_obstacle *skip = &sink->connector->skip;
    if (skip->suspects > 0 && (--skip->suspects == 0 || mark->rejected)) {
        *skip = (struct connector_obstacle){.suspects = 0};
    }
    sink->window.first = mark->next;
    sink->window.bytes -= mark->bytes;
    sink->acked.cursor = mark->cursor;
    sink->unsaved = true;
    sink->skip_ms = sink->skip_ms != 0 ? sink->skip_ms : monotonic_ms() + SINK_SKIP_MS;
    if (mark->kind == SINK_OPERATION && !mark->rejected && sink->replica.durable) {
        sink->acked.written_lsn = mark->lsn;
    } else if (mark->kind == SINK_RESET) {
        sink->acked.phase = SINK_KEYS;
    } else if (mark->kind == SINK_SNAPSHOT) {
        (void)sink_key_set(&sink->acked.key, mark->collection, mark->key);
    } else if (mark->kind == SINK_RESET_END) {
        /* Repeated after later operations, the end would make a replica delete their keys. */
        sink->acked.phase = SINK_FEED;
        sink->acked.written_lsn = sink->replica.reset_lsn;
        good = sink_position_save(sink);
    } else if (mark->kind == SINK_RETRY && !mark->rejected) {
        good = connector_delivered(sink->connector, &(struct dead_letter){.id = mark->letter});
    }
    free(mark);
    return good;
}

static struct sink_mark *window_find(const struct sink_window *window, const char *id)
{
    struct sink_mark *mark = window->first;
    while (mark != NULL && strcmp(mark->id, id) != 0) {
        mark = mark->next;
    }
    return mark;
}

static bool window_unknown(struct sink *sink, const char *verb, const char *id)
{
    return connector_fail(
        sink->connector,
        "the driver %s '%.95s', which is not the id of a pending event; correct the driver", verb,
        id);
}

static bool window_ack(struct sink *sink, const char *id)
{
    struct sink_window *window = &sink->window;
    const struct sink_mark *mark = window_find(window, id);
    if (mark == NULL) {
        return window->after_reject || strcmp(id, window->acked) == 0 ||
               window_unknown(sink, "acknowledged", id);
    }
    const struct sink_mark *rest = mark->next;
    uint64_t count = 0;
    bool good = true;
    (void)snprintf(window->acked, sizeof window->acked, "%s", id);
    window->after_reject = false;
    while (good && window->first != NULL && window->first != rest) {
        count += window->first->rejected ? 0 : 1;
        good = window_settle(sink);
    }
    connector_progress(sink->connector, count);
    return good;
}

static bool window_reject(struct sink *sink, const char *id, const char *reason)
{
    struct sink_mark *mark = window_find(&sink->window, id);
    if (mark == NULL) {
        return window_unknown(sink, "rejected", id);
    }
    if (mark->kind == SINK_PREVIEW) { /* The feed repeats the change, and one letter is enough. */
        mark->rejected = true;
        return true;
    }
    /* A letter names its key as the event did, which is the form that an operator can use. */
    struct sink_key key;
    struct table_key text = {.typed = false};
    const bool keyed = mark->collection != NULL && sink_key_set(&key, mark->collection, mark->key);
    const bool named = !keyed || (sink_check(sink, sink_values_renew(&sink->values)) &&
                                  sink_check(sink, sink_values_key(&sink->values, &key, &text)));
    sink_values_release(&sink->values);
    const struct dead_letter letter = {
        .id = mark->letter, .reason = reason, .collection = mark->collection, .key = text.bytes};
    mark->rejected = named && connector_reject(sink->connector, &letter);
    return mark->rejected;
}

/* Rejects the last event of the window instead of sending it. */
static bool window_leave_out(struct sink *sink, struct sink_mark *mark)
{
    sink->window.batch_bytes -= mark->bytes;
    sink->connector->skip.event[0] = '\0';
    sink->reset.scan = NULL; /* It closes with the snapshot. */
    sink_values_release(&sink->values);
    return window_reject(sink, mark->id, "skipped by an operator") &&
           (sink->window.first != mark || window_settle(sink)) && sink_position_save(sink);
}

static bool window_answer(struct sink *sink, const char *line, size_t len)
{
    struct json_syntax_error problem;
    json_t *json = json_read(line, len, &problem);
    const json_t *ack = json_object_get(json, "ack");
    const json_t *reject = json_object_get(json, "reject");
    const json_t *reason = json_object_get(json, "reason");
    const json_t *resync = json_object_get(json, "resync");
    bool good = false;
    if (json_is_text(ack) && json_object_size(json) == 1) {
        good = window_ack(sink, json_string_value(ack));
    } else if (json_is_text(resync) && json_object_size(json) == 1) {
        good = connector_resync(sink->connector, json_string_value(resync));
    } else if (json_is_text(reject) && json_is_text(reason) && json_object_size(json) == 2) {
        good = window_reject(sink, json_string_value(reject), json_string_value(reason));
    } else if (!sink_replica_answer(sink, json, &good)) {
        (void)connector_fail(sink->connector,
                             "malformed output of the driver: expected {\"ack\":ID} or "
                             "{\"reject\":ID,\"reason\":TEXT}; write other text to standard error");
    }
    json_decref(json);
    return good;
}

bool sink_window_receive(struct sink *sink)
{
    struct sink_window *window = &sink->window;
    const char *line = NULL;
    size_t len = 0;
    bool good = true;
    while (good && (line = connector_line(sink->connector, &len)) != NULL) {
        good = window_answer(sink, line, len);
        while (good && window->first != NULL && window->first->rejected) {
            window->after_reject = true;
            good = window_settle(sink);
        }
        good = good && connector_active(sink->connector);
    }
    return good && connector_flush_letters(sink->connector);
}

void sink_window_fini(struct sink_window *window)
{
    while (window->first != NULL) {
        struct sink_mark *mark = window->first;
        window->first = mark->next;
        free(mark);
    }
}
