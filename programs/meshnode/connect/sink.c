/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a sink: makes events in short bursts, and holds no snapshot while it waits in between. */
#include "connect/sink.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"

enum {
    BURST_BYTES = 128 << 10, /* Keeps the pipe full, and is all that a stalled driver costs. */
    BURST_STEPS = 4096,      /* Bounds the age of the snapshot if filters drop most events. */
    STALL_MS = 250           /* After this long, commits stop waking a sink that cannot send. */
};

/* Why a burst ended. */
enum sink_pause { PAUSE_NONE, PAUSE_IDLE, PAUSE_DRIVER, PAUSE_TURN };

bool sink_check(struct sink *sink, meshsync_status status)
{
    const meshsync_error *error = &sink->values.reading.error;
    return status == MESHSYNC_OK ||
           connector_retry(sink->connector, "cannot read the space: %s",
                           error->status == status ? error->message : meshsync_strerror(status));
}

/* Makes a retry or a node event, and clears `others` once none is waiting. */
static bool sink_step_other(struct sink *sink)
{
    const struct dead_letter *letter = connector_next_retry(sink->connector);
    meshsync_event event = {.size = sizeof event};
    if (letter != NULL) {
        return sink_event_retry(sink, letter);
    }
    sink->others =
        sink->notices != NULL && meshsync_queue_next(sink->notices, 0, &event, NULL) == MESHSYNC_OK;
    return !sink->others || sink_event_node(sink, &event);
}

static bool sink_step_gap(struct sink *sink)
{
    struct connector *connector = sink->connector;
    const char *space = connector_space_name(connector);
    if (sink->ahead.altered && sink->settings->start_now) {
        sink->ahead.altered = false; /* A restart continues. */
        return sink_position_save(sink) &&
               connector_fail(connector,
                              "a column in '%s' was renamed, dropped or restored, and a sink with "
                              "start = now cannot send its earlier rows again; set start = "
                              "snapshot, or update those rows yourself and restart the connector",
                              space);
    }
    if (sink->ahead.altered) {
        connector_log(connector, MESHSYNC_LOG_INFO,
                      "resetting: the columns of a table in '%s' changed", space);
    } else {
        connector_log(connector, MESHSYNC_LOG_WARN,
                      "resetting: compaction, an installed snapshot or a change of access left a "
                      "gap in the feed of '%s'",
                      space);
    }
    return sink_reset_begin(sink, &sink->feed.event.cursor);
}

static bool sink_step(struct sink *sink, enum sink_pause *pause)
{
    const struct sink_feed *feed = &sink->feed;
    if (sink->replica.paused) {
        *pause = PAUSE_DRIVER;
        return true;
    }
    if (sink->read.phase != SINK_FEED) {
        return sink_reset_step(sink);
    }
    if (sink->acked.phase != SINK_FEED) {
        *pause = PAUSE_DRIVER;
        return sink_window_flush(sink);
    }
    if (!sink_feed_peek(sink)) {
        return false;
    }
    if (sink->others && (!feed->peeked || feed->event.lsn != feed->taken_lsn)) {
        return sink_step_other(sink);
    }
    if (feed->peeked && sink->settings->many_spaces && sink->turns.left == 0 &&
        feed->event.lsn != feed->taken_lsn) {
        *pause = PAUSE_TURN;
        return sink_window_flush(sink);
    }
    if (feed->peeked && feed->event.type != MESHSYNC_EVENT_OVERFLOW) {
        sink->turns.left -= sink->turns.left > 0;
        return sink_feed_take(sink);
    }
    if (feed->peeked && sink->window.first == NULL) {
        return sink_step_gap(sink);
    }
    *pause = feed->peeked ? PAUSE_DRIVER : PAUSE_IDLE;
    return sink_window_flush(sink);
}

static bool sink_burst(struct sink *sink, enum sink_pause *pause)
{
    bool good = true;
    bool sent = false;
    *pause = connector_unsent(sink->connector) >= BURST_BYTES ? PAUSE_DRIVER : PAUSE_NONE;
    sink->others = true;
    for (int i = 0; good && *pause == PAUSE_NONE && i < BURST_STEPS; i++) {
        good = sink->made != NULL || sink_step(sink, pause);
        if (good && sink->made != NULL && sink_folder_holds(sink)) {
            *pause = PAUSE_DRIVER; /* Earlier transactions need not wait. */
            good = sink->made->lsn == sink->window.lsn || sink_window_flush(sink);
        } else if (good && sink->made != NULL) {
            good = sink_window_send(sink);
            sent = sent || sink->made == NULL;
            if (sink->made != NULL || connector_unsent(sink->connector) >= BURST_BYTES) {
                *pause = PAUSE_DRIVER;
            }
        }
    }
    if (good && !sent && *pause == PAUSE_NONE && sink->feed.taken_lsn != sink->window.lsn) {
        good = sink_window_flush(sink); /* Do not delay a batch behind filtered changes. */
    }
    if (sent || *pause != PAUSE_DRIVER) {
        sink->moved_ms = monotonic_ms();
    }
    sink->reset.scan = NULL; /* It closes with the snapshot. */
    sink_values_release(&sink->values);
    if (sink->made == NULL && sink->line.cap > BURST_BYTES) {
        free(sink->line.data);
        sink->line = (struct json_buffer){.data = NULL};
    }
    return good;
}

/* A trigger's batch fails as a whole. Returns how many events it may have, or 0 for only one. */
static uint64_t sink_count_suspects(const struct sink *sink)
{
    enum { SUSPECTS_MAX = 10000 }; /* A webhook's largest batch, and more than 2 MiB of events. */
    const struct connector_settings *settings = sink->settings;
    const bool exec = strcmp(settings->driver, "exec") == 0;
    uint64_t most = exec ? SUSPECTS_MAX : 0;
    uint64_t count = 0;
    for (size_t i = 0; i < settings->passed_count; i++) {
        if (strcmp(settings->passed[i].key, "batch") == 0 &&
            (exec || strcmp(settings->driver, "webhook") == 0)) {
            most = strtoull(settings->passed[i].value, NULL, 10);
        }
    }
    for (const struct sink_mark *at = sink->window.first; at != NULL && count < most; count++) {
        at = at->next;
    }
    return count > 1 ? count : 0;
}

/* A replica would delete a key that its reset lacks, so only a trigger may skip one. */
static void sink_report_obstacle(const struct sink *sink)
{
    const struct sink_mark *oldest = sink->window.first;
    struct connector_obstacle obstacle = {.transactions = 0};
    if (oldest != NULL &&
        (oldest->kind == SINK_OPERATION ||
         (oldest->kind == SINK_SNAPSHOT && (strcmp(sink->settings->driver, "exec") == 0 ||
                                            strcmp(sink->settings->driver, "webhook") == 0)))) {
        (void)snprintf(obstacle.event, sizeof obstacle.event, "%s", oldest->id);
        obstacle.suspects = sink_count_suspects(sink);
    }
    connector_held_by(sink->connector, &obstacle);
}

static void sink_report(struct sink *sink, enum sink_pause pause)
{
    const struct sink_mark *oldest = sink->window.first;
    if (sink->acked.phase != SINK_FEED) {
        connector_behind(sink->connector, sink->reset.since_ms);
    } else if (sink->replica.pending_ms != 0) {
        connector_behind(sink->connector, sink->replica.pending_ms);
    } else if (oldest != NULL) {
        connector_behind(sink->connector, oldest->since_ms);
        if (oldest->lsn > 0) {
            const uint64_t complete = sink->feed.complete_lsn;
            record_delivered(sink->record, oldest->lsn <= complete ? oldest->lsn - 1 : complete);
        }
    } else if (sink->folder.since_ms != 0) {
        connector_behind(sink->connector, sink->made->since_ms);
    } else if (pause == PAUSE_IDLE) {
        connector_behind(sink->connector, sink->turns.backlog_ms);
        record_delivered(sink->record, UINT64_MAX);
    }
}

static bool sink_wait(struct sink *sink, enum sink_pause pause)
{
    struct pollfd fds[2];
    size_t count = 0;
    const uint64_t now_ms = monotonic_ms();
    if (sink->unsaved && now_ms >= sink->saved_ms + SINK_SAVE_MS && !sink_position_save(sink)) {
        return false;
    }
    const uint64_t due_ms = sink->unsaved ? sink->saved_ms + SINK_SAVE_MS : sink->skip_ms;
    int timeout_ms = due_ms == 0 ? -1 : due_ms > now_ms ? (int)(due_ms - now_ms) : 0;
    if (pause == PAUSE_NONE) {
        timeout_ms = 0;
    } else if (pause == PAUSE_IDLE) {
        fds[count++] = (struct pollfd){.fd = meshsync_queue_fd(sink->feed.queue), .events = POLLIN};
        if (sink->notices != NULL) {
            fds[count++] =
                (struct pollfd){.fd = meshsync_queue_fd(sink->notices), .events = POLLIN};
        }
    } else if (now_ms >= sink->moved_ms + STALL_MS) {
        sink_feed_close(sink);
    } else {
        timeout_ms = STALL_MS;
    }
    /* While a folder holds the sink up, the driver's silence is no stall. */
    const bool held = sink->folder.since_ms != 0;
    const bool good =
        record_wait(sink->record, !held, fds, count, held ? sink_folder_poll_ms(sink) : timeout_ms);
    if (pause == PAUSE_IDLE) {
        sink->woken_ms = local_now_us() / 1000;
        if (sink->skip_ms == 0 && fds[0].revents != 0) {
            sink->skip_ms = monotonic_ms() + SINK_SKIP_MS;
        }
    }
    return good;
}

/* Moves an idle sink to the end of the log. The feed omits some changes, such as those of surveys,
 * and compacting them would otherwise cause a reset at the next start. */
static void sink_skip_to_end(struct sink *sink)
{
    const struct sink_feed *feed = &sink->feed;
    meshsync_cursor end;
    bool more = feed->queue != NULL && sink->window.first == NULL && sink->made == NULL &&
                meshsync_space_cursor(sink->connector->space, &end, NULL) == MESHSYNC_OK;
    for (int i = 0; more && i < BURST_STEPS && sink_feed_peek(sink); i++) {
        if (!feed->peeked) {
            sink->read.cursor = end;
            sink_window_skip(sink);
        }
        more = feed->peeked && !feed->wanted && feed->event.type != MESHSYNC_EVENT_OVERFLOW &&
               sink_feed_take(sink);
    }
    sink_values_release(&sink->values);
}

/* The end also moves with other spaces, and so with each save, which must not cause another. */
static bool sink_skip_if_due(struct sink *sink)
{
    meshsync_space_info info = {.size = sizeof info};
    if (sink->skip_ms == 0 || monotonic_ms() < sink->skip_ms) {
        return true;
    }
    sink->skip_ms = 0;
    if (sink->window.first == NULL &&
        sink_check(sink, meshsync_space_get_info(sink->connector->space, &info,
                                                 &sink->values.reading.error)) &&
        info.changes != sink->skipped_changes) {
        sink->skipped_changes = info.changes;
        sink_skip_to_end(sink);
    }
    return connector_active(sink->connector);
}

bool sink_spawn(struct sink *sink)
{
    struct connector *connector = sink->connector;
    json_t *more = json_object();
    const bool good = sink_replica_introduce(connector, more)
                          ? connector_spawn(connector, NULL, more)
                          : connector_retry(connector, "out of memory");
    json_decref(more);
    return good;
}

bool sink_deliver(struct sink *sink)
{
    bool good = true;
    bool intact = false; /* A failed burst may have taken an event without sending it. */
    while (good) {
        enum sink_pause pause = PAUSE_NONE;
        good = sink_skip_if_due(sink) && sink_burst(sink, &pause) && sink_replica_tend(sink);
        intact = good;
        if (!good) {
            break;
        }
        sink_report(sink, pause);
        sink_report_obstacle(sink);
        if (sink->settings->many_spaces && (pause == PAUSE_IDLE || pause == PAUSE_TURN)) {
            sink->turns.left = 0;
            if (sink->window.first == NULL) {
                return true;
            }
        }
        good = sink_wait(sink, pause) && sink_window_receive(sink);
    }
    sink_report_obstacle(sink);
    if (intact) {
        sink_skip_to_end(sink);
    }
    if (sink->unsaved) {
        (void)sink_position_save(sink);
    }
    return false;
}

void sink_fini(struct sink *sink)
{
    sink_feed_close(sink);
    sink_reset_close(sink);
    meshsync_queue_close(sink->notices);
    sink_window_fini(&sink->window);
    json_decref(sink->reset.collections);
    json_decref(sink->replica.missing);
    free(sink->made);
    free(sink->line.data);
    free(sink->change.data);
    record_close(sink->record);
}

void sink_run(struct connector *connector)
{
    struct record *record = record_open(connector, sink_position_adopt);
    struct sink sink = {.connector = connector,
                        .record = record,
                        .settings = connector->settings,
                        .saved_ms = monotonic_ms(),
                        .skip_ms = monotonic_ms() + SINK_SKIP_MS,
                        .values = {.reading = {.space = connector->space}}};
    bool good = record != NULL && sink_position_load(&sink);
    if (good && sink.settings->events != 0) {
        good = sink_check(&sink, meshsync_queue_open(connector->node, NULL, NULL, &sink.notices,
                                                     &sink.values.reading.error));
    }
    if (!good || !sink_spawn(&sink)) {
        sink_report_obstacle(&sink);
    } else {
        (void)sink_deliver(&sink);
    }
    sink_fini(&sink);
}
