/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a sink with `spaces`. The spaces take turns on one driver, each with its position. A turn
 * ends once its events are settled, so every answer of the driver is about the current space. */
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "connect/sink.h"
#include "connect/state.h"
#include "connect/supervisor.h"

enum {
    ROTA_TURN_EVENTS = 8192, /* Keeps a busy space from starving the others. */
    ROTA_POLL_MS = 100,      /* A queue for each space would take a descriptor each. */
    ROTA_REVIEW_MS = 3000    /* A space can become usable without a commit. */
};

/* A space between its turns. */
struct rota_space {
    meshsync_space *space; /* NULL until its stored position is loaded. */
    meshsync_cursor cursor;
    struct sink_ahead ahead;
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    bool unsaved;
};

struct rota {
    struct sink sink;
    struct rota_space *spaces;
    size_t count;
    json_t *places;                              /* The index in `spaces` for each id. */
    json_t *entries;                             /* For the next commit of the local state. */
    char first[2 * MESHSYNC_SPACE_ID_BYTES + 1]; /* The space with an interrupted reset, or "". */
    meshsync_space *witness; /* Any space. The end of its feed moves with every commit. */
    meshsync_cursor end;
    uint64_t turns, passed_ms, saved_ms;
};

static void rota_leave(struct connector *connector)
{
    connector->space = NULL;
    memset(connector->space_id, '0', sizeof connector->space_id - 1);
}

bool sink_spaces_next(struct connector *connector, uint32_t *index)
{
    const char *wanted = connector->settings->space;
    while (meshsync_space_at(connector->node, (*index)++, &connector->space) == MESHSYNC_OK) {
        const char *name = meshsync_space_name(connector->space);
        const uint8_t *id = meshsync_space_id(connector->space);
        if (name != NULL && id != NULL &&
            (connector->settings->many_spaces ? fnmatch(wanted, name, 0) : strcmp(wanted, name)) ==
                0) {
            (void)snprintf(connector->turn, sizeof connector->turn, "%s", name);
            meshsync_hex_format(id, MESHSYNC_SPACE_ID_BYTES, connector->space_id);
            return true;
        }
    }
    rota_leave(connector);
    return false;
}

/* Returns the entry of the current space, or NULL if out of memory. */
static struct rota_space *rota_entry(struct rota *rota)
{
    const char *id = rota->sink.connector->space_id;
    const json_t *place = json_object_get(rota->places, id);
    if (place != NULL) {
        return &rota->spaces[json_integer_value(place)];
    }
    struct rota_space *grown = realloc(rota->spaces, (rota->count + 1) * sizeof *grown);
    rota->spaces = grown != NULL ? grown : rota->spaces;
    if (grown == NULL || !json_put(rota->places, id, json_integer((json_int_t)rota->count))) {
        return NULL;
    }
    grown += rota->count++;
    *grown = (struct rota_space){.space = NULL};
    memcpy(grown->id, id, sizeof grown->id);
    return grown;
}

static void rota_restore(struct sink *sink, const struct rota_space *entry)
{
    sink->acked = (struct sink_position){.phase = SINK_FEED, .cursor = entry->cursor};
    sink->read = sink->acked;
    sink->ahead = entry->ahead;
}

/* Stores the positions in one commit. With `all`, also those that have only passed other spaces. */
static bool rota_save(struct rota *rota, bool all)
{
    struct sink *sink = &rota->sink;
    struct connector *connector = sink->connector;
    char receipt[24];
    bool good = true;
    rota->saved_ms = monotonic_ms();
    connector->deferred = rota->entries;
    for (size_t i = 0; good && i < rota->count; i++) {
        struct rota_space *entry = &rota->spaces[i];
        if (entry->space != NULL && (all || entry->unsaved)) {
            memcpy(connector->space_id, entry->id, sizeof entry->id);
            rota_restore(sink, entry);
            good = sink_position_save(sink);
            entry->unsaved = false;
        }
    }
    rota_leave(connector);
    (void)snprintf(receipt, sizeof receipt, "%" PRIu64, sink->turns.receipt);
    good = good && (json_object_size(rota->entries) == 0 ||
                    connector_save(connector, SINK_RECEIPT_KEY, receipt));
    connector->deferred = NULL;
    return good && connector_save_all(connector, rota->entries);
}

static bool rota_save_if_due(struct rota *rota)
{
    return monotonic_ms() < rota->saved_ms + SINK_SAVE_MS || rota_save(rota, false);
}

/* If nothing is waiting, moves to the end of the feed. An error is left for the turn to report. */
static bool rota_is_idle(struct rota_space *entry)
{
    const meshsync_feed_options options = {
        .size = sizeof options, .from = entry->cursor, .control = 1};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    meshsync_cursor end;
    if (entry->ahead.revoked || entry->ahead.altered || entry->ahead.cursor.len > 0 ||
        meshsync_space_cursor(entry->space, &end, NULL) != MESHSYNC_OK) {
        return false;
    }
    const bool idle =
        (end.len == entry->cursor.len && memcmp(end.bytes, entry->cursor.bytes, end.len) == 0) ||
        (meshsync_feed_open(entry->space, &options, &feed, NULL) == MESHSYNC_OK &&
         meshsync_feed_next(feed, 0, &event, NULL) == MESHSYNC_E_TIMEOUT);
    meshsync_feed_close(feed);
    entry->cursor = idle ? end : entry->cursor;
    return idle;
}

/* Applies the conditions of a sink with one space. A space that fails them holds up no other. */
static bool rota_admits(struct sink *sink)
{
    struct connector *connector = sink->connector;
    meshsync_error error = {
        .message =
            "its name has a slash, which separates the space from the key; use another pattern"};
    meshsync_space_info info = {.size = sizeof info};
    if (strchr(connector->turn, '/') == NULL &&
        supervisor_space(connector, &info, &error) == connector->space &&
        supervisor_bind_space(connector->supervisor, &info, &error) == MESHSYNC_OK &&
        supervisor_has_caught_up(connector, &error)) {
        return true;
    }
    if (info.left == 0 && sink->turns.problem[0] == '\0') {
        (void)snprintf(sink->turns.problem, sizeof sink->turns.problem, "'%s' is left out: %.300s",
                       connector->turn, error.message);
    }
    return false;
}

/* Gives the current space a turn, if it has events or `forced` is set. */
static bool rota_turn(struct rota *rota, bool forced)
{
    struct sink *sink = &rota->sink;
    struct connector *connector = sink->connector;
    struct rota_space *entry = rota_entry(rota);
    if (entry == NULL) {
        return connector_retry(connector, "out of memory");
    }
    const bool loaded = entry->space == connector->space;
    if ((loaded && !forced && rota_is_idle(entry)) || !rota_admits(sink)) {
        return true;
    }
    json_decref(sink->reset.collections);
    sink->reset = (struct sink_reset){.collections = NULL};
    sink->feed = (struct sink_feed){.queue = NULL};
    sink->values = (struct sink_values){.reading.space = connector->space};
    sink->change_lsn = sink->skip_ms = sink->skipped_changes = 0;
    sink->saved_ms = monotonic_ms();
    sink->unsaved = entry->unsaved;
    sink->turns.left = ROTA_TURN_EVENTS;
    rota_restore(sink, entry);
    entry->space = NULL; /* A turn that fails stores its own position. */
    if (!(loaded || sink_position_load(sink)) || !sink_deliver(sink)) {
        return false;
    }
    sink_feed_close(sink);
    entry->space = connector->space;
    entry->cursor = sink->acked.cursor;
    entry->ahead = sink->ahead;
    entry->unsaved = true;
    if (sink->replica.missing != NULL) {
        sink->turns.receipt = sink->replica.durable || sink->replica.holds ? sink->turns.serial : 0;
    }
    rota->turns++;
    return rota_save_if_due(rota);
}

/* Gives a turn to the space with this id or, if that is empty, with this name. */
static bool rota_turn_of(struct rota *rota, const char *id, const char *name)
{
    struct connector *connector = rota->sink.connector;
    for (uint32_t i = 0; sink_spaces_next(connector, &i);) {
        if (id[0] != '\0' ? strcmp(id, connector->space_id) == 0
                          : strcmp(name, connector->turn) == 0) {
            return rota_turn(rota, true);
        }
    }
    return true;
}

static bool rota_retry_letters(struct rota *rota)
{
    struct connector *connector = rota->sink.connector;
    struct supervisor *own = connector->supervisor;
    for (;;) {
        const uint64_t turns = rota->turns;
        rota_leave(connector);
        if (connector_next_retry(connector) != NULL || own->retry.space_id[0] == '\0') {
            return connector_active(connector);
        }
        if (!rota_turn_of(rota, own->retry.space_id, "")) {
            return false;
        }
        own->retry.next += turns == rota->turns; /* Its space is gone or left out. */
    }
}

static bool rota_has_moved(struct rota *rota)
{
    const meshsync_cursor before = rota->end;
    return rota->witness == NULL ||
           meshsync_space_cursor(rota->witness, &rota->end, NULL) != MESHSYNC_OK ||
           before.len != rota->end.len || memcmp(before.bytes, rota->end.bytes, before.len) != 0;
}

static bool rota_pass(struct rota *rota)
{
    struct sink *sink = &rota->sink;
    struct connector *connector = sink->connector;
    sink->turns.problem[0] = '\0';
    sink->turns.backlog_ms = local_now_us() / 1000;
    rota->witness = NULL;
    for (uint32_t i = 0; sink_spaces_next(connector, &i);) {
        rota->witness = connector->space;
        if (!connector_active(connector) || !rota_turn(rota, false)) {
            return false;
        }
    }
    rota->passed_ms = monotonic_ms();
    return true;
}

static void rota_loop(struct rota *rota)
{
    struct sink *sink = &rota->sink;
    struct connector *connector = sink->connector;
    bool busy = true;
    do {
        const uint64_t turns = rota->turns;
        const bool due =
            rota_has_moved(rota) || busy || monotonic_ms() >= rota->passed_ms + ROTA_REVIEW_MS;
        if ((due && !rota_pass(rota)) || !rota_retry_letters(rota) || !rota_save_if_due(rota)) {
            return;
        }
        busy = rota->turns != turns;
        if (!busy) {
            connector_behind(connector, sink->replica.pending_ms);
            sink->woken_ms = local_now_us() / 1000;
        }
        if (connector->supervisor->status.state != CONNECTOR_WAITING) {
            sink->replica.shown[0] = '\0'; /* The driver's first line has replaced it. */
        }
        sink_replica_review(sink);
    } while (connector_wait(connector, true, NULL, 0, busy ? 0 : ROTA_POLL_MS) &&
             sink_window_receive(sink));
}

/* Visits "value/LABEL/ID/NAME". A resync is noted in each position, so that it also reaches the
 * spaces that cannot have a turn yet. */
static meshsync_status rota_visit_value(void *user, const char *key, meshsync_bytes value)
{
    struct rota *rota = user;
    const bool resync = rota->sink.connector->resync;
    const char *name = strrchr(key, '/') + 1;
    json_t *json = json_loadb((const char *)value.data, value.len, JSON_DECODE_ANY, NULL);
    bool good = true;
    if (strcmp(name, SINK_RECEIPT_KEY) == 0) {
        rota->sink.turns.receipt = resync ? 0 : (uint64_t)json_integer_value(json);
        good = !resync || json_put(rota->entries, key, json_null());
    } else if (strcmp(name, RECORD_CURSOR_KEY) == 0 && resync) {
        char *text = json_put(json, "resync", json_true()) ? json_dumps(json, JSON_COMPACT) : NULL;
        good = text != NULL && json_put(rota->entries, key, json_string(text));
        free(text);
    } else if (json_object_get(json, "reset") != NULL && json_object_get(json, "resync") == NULL &&
               (size_t)(name - key) > sizeof rota->first) {
        memcpy(rota->first, name - sizeof rota->first, sizeof rota->first - 1);
    }
    json_decref(json);
    return good ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status rota_visit_binding(void *user, const char *key, meshsync_bytes value)
{
    const struct rota *rota = user;
    (void)value;
    return !rota->sink.connector->resync || json_put(rota->entries, key, json_null())
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

static bool rota_scan(struct rota *rota, const char *kind, state_visitor visit)
{
    struct sink *sink = &rota->sink;
    char prefix[STATE_KEY_BYTES];
    (void)snprintf(prefix, sizeof prefix, "%s/%s/", kind, sink->settings->label);
    return sink_check(
        sink, state_scan(sink->connector->node, prefix, visit, rota, &sink->values.reading.error));
}

void sink_spaces_run(struct connector *connector)
{
    struct rota rota = {.sink = {.connector = connector,
                                 .record = record_open(connector, NULL),
                                 .settings = connector->settings,
                                 .turns.backlog_ms = local_now_us() / 1000},
                        .places = json_object(),
                        .entries = json_object(),
                        .saved_ms = monotonic_ms()};
    char last[sizeof connector
                  ->turn]; /* 'connector skip' is about the space that was interrupted. */
    memcpy(last, connector->turn, sizeof last);
    sink_prepare(connector); /* It may have failed before. */
    if (rota.sink.record != NULL && rota_scan(&rota, "value", rota_visit_value) &&
        rota_scan(&rota, "space", rota_visit_binding) &&
        connector_save_all(connector, rota.entries) && sink_spawn(&rota.sink) &&
        connector_resync_done(connector) && rota_turn_of(&rota, rota.first, last)) {
        rota_loop(&rota);
    }
    (void)rota_save(&rota, true);
    sink_fini(&rota.sink);
    json_decref(rota.places);
    json_decref(rota.entries);
    free(rota.spaces);
}
