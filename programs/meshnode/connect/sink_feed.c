/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the change feed for a sink, and applies its filters. */
#include <meshsync/validator.h>

#include <stdio.h>
#include <string.h>

#include "base/internal_collections.h"
#include "base/text_note.h"
#include "connect/sink.h"
#include "table/column_event.h"

bool sink_wants_collection(const struct sink *sink, const char *name)
{
    const struct settings_list *list = &sink->settings->collections;
    bool listed = sink->settings->all_collections;
    for (size_t i = 0; i < list->count && !listed; i++) {
        listed = strcmp(list->items[i], name) == 0;
    }
    return listed && !msy_collection_is_reserved(name);
}

bool sink_wants_key(const struct sink *sink, meshsync_bytes text)
{
    const char *prefix = sink->settings->prefix;
    return prefix == NULL ||
           (text.len >= strlen(prefix) && memcmp(text.data, prefix, strlen(prefix)) == 0);
}

void sink_feed_close(struct sink *sink)
{
    meshsync_queue_close(sink->feed.queue);
    sink->feed.queue = NULL;
    sink->feed.peeked = false;
}

/* Checks that the changes before ahead.cursor are still valid, and replaces it. */
static meshsync_status feed_move_ahead(struct sink *sink, const meshsync_cursor *next)
{
    struct sink_ahead *ahead = &sink->ahead;
    meshsync_error *error = &sink->values.reading.error;
    if (ahead->revoked || (next->len == ahead->cursor.len &&
                           memcmp(next->bytes, ahead->cursor.bytes, next->len) == 0)) {
        return MESHSYNC_OK;
    }
    /* The filter leaves only the overflow. */
    const meshsync_feed_options options = {.size = sizeof options,
                                           .from = ahead->cursor,
                                           .collection = "meshsync.none",
                                           .rules = MESHSYNC_RULES_IGNORE};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    meshsync_status status =
        ahead->cursor.len > 0 ? meshsync_feed_open(sink->connector->space, &options, &feed, error)
                              : MESHSYNC_E_TIMEOUT;
    while (status == MESHSYNC_OK && event.type != MESHSYNC_EVENT_OVERFLOW) {
        status = meshsync_feed_next(feed, 0, &event, error);
    }
    meshsync_feed_close(feed);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_TIMEOUT) {
        return status;
    }
    ahead->cursor = *next;
    ahead->revoked = status == MESHSYNC_OK;
    sink->unsaved = true;
    return MESHSYNC_OK;
}

meshsync_status sink_feed_renew(struct sink *sink)
{
    struct reading *reading = &sink->values.reading;
    meshsync_cursor cursor;
    meshsync_status status = sink_values_renew(&sink->values);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_cursor(reading->snapshot, &cursor, &reading->error);
    }
    return status == MESHSYNC_OK ? feed_move_ahead(sink, &cursor) : status;
}

/* Grants count too, because they can take rights away. */
static meshsync_status feed_find_decision(struct sink *sink)
{
    meshsync_decision decision = {.size = sizeof decision};
    meshsync_status status = MESHSYNC_OK;
    while ((status = meshsync_decision_next(sink->connector->space, &decision,
                                            &sink->values.reading.error)) == MESHSYNC_OK) {
        if (decision.place > sink->ahead.decision_lsn) {
            sink->ahead.decision_lsn = decision.place;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

bool sink_feed_resume(struct sink *sink)
{
    const bool good = sink_check(sink, sink_feed_renew(sink));
    sink_values_release(&sink->values);
    return good && sink_check(sink, feed_find_decision(sink));
}

static meshsync_status feed_reach_end(struct sink *sink)
{
    struct sink_feed *feed = &sink->feed;
    const meshsync_status status = feed_move_ahead(sink, &(meshsync_cursor){.len = 0});
    if (sink->ahead.revoked || sink->ahead.altered) {
        feed->event =
            (meshsync_event){.type = MESHSYNC_EVENT_OVERFLOW, .cursor = sink->read.cursor};
        feed->peeked = true;
        feed->wanted = false;
    } else if (status == MESHSYNC_OK) {
        feed->complete_lsn = feed->taken_lsn;
    }
    return status;
}

/* Returns MESHSYNC_OK if a source may have the sink's name, and MESHSYNC_E_END if none has. */
static meshsync_status feed_find_source(struct sink *sink)
{
    struct reading *reading = &sink->values.reading;
    char prefix[sizeof "source/" + MESHSYNC_NAME_BYTES_MAX];
    (void)snprintf(prefix, sizeof prefix, "source/%s", sink->settings->name);
    const meshsync_scan_options options = {.size = sizeof options,
                                           .prefix = meshsync_bytes_of(prefix)};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, RECORD_COLLECTION, &options, &scan, &reading->error);
    status = status == MESHSYNC_OK ? meshsync_scan_next(scan, &entry, &reading->error) : status;
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status;
}

/* Looks for the source's record in the rest of the change. Only a bridge reads changes twice. */
static meshsync_status feed_find_echo(struct sink *sink)
{
    struct sink_feed *feed = &sink->feed;
    meshsync_error *error = &sink->values.reading.error;
    const meshsync_feed_options options = {
        .size = sizeof options, .from = feed->event.cursor, .control = 1};
    meshsync_event event = feed->event;
    meshsync_feed *rest = NULL;
    meshsync_status status =
        event.op_index + 1 < event.ops_count ? feed_find_source(sink) : MESHSYNC_E_END;
    if (status == MESHSYNC_OK) {
        status = meshsync_feed_open(sink->connector->space, &options, &rest, error);
    }
    while (status == MESHSYNC_OK && event.lsn == feed->event.lsn &&
           event.op_index + 1 < event.ops_count) {
        status = meshsync_feed_next(rest, 0, &event, error);
        if (status == MESHSYNC_OK && event.lsn == feed->event.lsn &&
            record_is_echo(sink->record, &event)) {
            feed->echo_lsn = event.lsn;
        }
    }
    meshsync_feed_close(rest);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_TIMEOUT ? MESHSYNC_OK : status;
}

/* A change of columns rewrites no row, so the receiver would keep the earlier ones. */
static meshsync_status feed_watch_columns(struct sink *sink, const meshsync_event *event)
{
    char name[MESHSYNC_PATH_BYTES_MAX + 1];
    const enum msy_column_event kind = msy_column_event_of(event, name);
    if (kind == MSY_COLUMNS_KEPT || sink->ahead.altered || !sink_wants_collection(sink, name)) {
        return MESHSYNC_OK;
    }
    if (sink->settings->start_now) { /* Of such receivers, only a database is known to keep rows. */
        sink->ahead.altered =
            kind == MSY_COLUMNS_RENAMED && strcmp(sink->settings->driver, "postgres") == 0;
        return MESHSYNC_OK;
    }
    if (kind != MSY_COLUMNS_REPLACED) {
        sink->ahead.altered = true;
        return MESHSYNC_OK;
    }
    /* A table that stays dropped needs only its deletes. */
    const meshsync_status status = sink_feed_renew(sink);
    const struct open_table *table =
        status == MESHSYNC_OK ? tables_find(&sink->values.reading.tables, name) : NULL;
    sink->ahead.altered = table == NULL || table->has_columns;
    return status;
}

static meshsync_collection_info feed_collection(const struct sink *sink, const char *name)
{
    meshsync_collection_info info = {.size = sizeof info};
    return meshsync_collection_find(sink->connector->space, name, &info, NULL) == MESHSYNC_OK
               ? info
               : (meshsync_collection_info){.size = sizeof info};
}

/* Other rules show or hide rows without an event. A new sink has used only the latest ones. */
static void feed_watch_rules(struct sink *sink, const meshsync_event *event)
{
    char name[MESHSYNC_PATH_BYTES_MAX + 1] = "";
    size_t len = 0;
    if (sink->settings->start_now ||
        meshsync_entry_part(event->key, 0, (uint8_t *)name, &len) != MESHSYNC_OK) {
        return;
    }
    name[len] = '\0';
    const meshsync_collection_info rules = feed_collection(sink, MESHSYNC_RULES_COLLECTION);
    sink->ahead.altered |= sink_wants_collection(sink, name) &&
                           feed_collection(sink, name).entries > 0 &&
                           memcmp(rules.digest, sink->feed.rules, sizeof rules.digest) != 0;
}

static meshsync_status feed_classify(struct sink *sink)
{
    struct sink_feed *feed = &sink->feed;
    const meshsync_event *event = &feed->event;
    meshsync_status status = MESHSYNC_OK;
    feed->wanted = false;
    if (event->type == MESHSYNC_EVENT_CONTROL) {
        tables_close(&sink->values.reading.tables); /* Their columns may have changed. */
        status = feed_watch_columns(sink, event);
        feed->wanted = sink_tag_changed(sink, event, &feed->key);
        feed->text.bytes = (meshsync_bytes){feed->key.bytes, feed->key.len};
        status = status == MESHSYNC_OK && sink->ahead.inherited ? feed_find_decision(sink) : status;
        sink->ahead.revoked = sink->ahead.revoked || event->lsn <= sink->ahead.decision_lsn;
    }
    if (event->type <= MESHSYNC_EVENT_OTHER &&
        strcmp(event->collection, MESHSYNC_RULES_COLLECTION) == 0) {
        feed_watch_rules(sink, event);
    }
    if (event->type > MESHSYNC_EVENT_OTHER || event->lsn == feed->echo_lsn ||
        msy_is_text_note_path(event->key)) {
        return status;
    }
    if (!sink_wants_collection(sink, event->collection)) {
        feed->echo_lsn = record_is_echo(sink->record, event) ? event->lsn : 0;
        return MESHSYNC_OK;
    }
    if (event->lsn != feed->lsn || sink->values.reading.snapshot == NULL) {
        status = sink_feed_renew(sink);
    }
    if (status == MESHSYNC_OK && event->lsn != feed->lsn) {
        feed->lsn = event->lsn;
        status = feed_find_echo(sink);
    }
    if (status == MESHSYNC_OK) {
        (void)sink_key_set(&feed->key, event->collection, meshsync_bytes_of(""));
        status = meshsync_entry_part(event->key, 0, feed->key.bytes, &feed->key.len);
    }
    status =
        status == MESHSYNC_OK ? sink_values_key(&sink->values, &feed->key, &feed->text) : status;
    feed->wanted = status == MESHSYNC_OK && event->lsn != feed->echo_lsn &&
                   sink_wants_key(sink, feed->text.bytes);
    return status;
}

bool sink_feed_peek(struct sink *sink)
{
    struct sink_feed *feed = &sink->feed;
    meshsync_error *error = &sink->values.reading.error;
    meshsync_status status = MESHSYNC_OK;
    if (feed->peeked) {
        return true;
    }
    if (feed->queue == NULL) {
        /* A key without its merge function fails when its current value is read. */
        const meshsync_feed_options options = {.size = sizeof options,
                                               .from = sink->read.cursor,
                                               .control = 1,
                                               .rules = MESHSYNC_RULES_UNMERGED};
        if (sink->read.cursor.len == 0) {
            const meshsync_collection_info rules = feed_collection(sink, MESHSYNC_RULES_COLLECTION);
            memcpy(feed->rules, rules.digest, sizeof feed->rules);
        }
        status = meshsync_queue_open(sink->connector->node, sink->connector->space, &options,
                                     &feed->queue, error);
    }
    /* Node events have no cursor, and neither has the overflow that reports their loss. */
    while (status == MESHSYNC_OK && !feed->peeked) {
        feed->event.size = sizeof feed->event;
        status = meshsync_queue_next(feed->queue, 0, &feed->event, error);
        feed->peeked = status == MESHSYNC_OK && feed->event.cursor.len > 0;
    }
    if (status == MESHSYNC_E_TIMEOUT) {
        return sink_check(sink, feed_reach_end(sink));
    }
    return sink_check(sink, status == MESHSYNC_OK ? feed_classify(sink) : status);
}

bool sink_feed_take(struct sink *sink)
{
    struct sink_feed *feed = &sink->feed;
    const meshsync_event *event = &feed->event;
    sink->read.cursor = event->cursor;
    feed->taken_lsn = event->lsn;
    feed->peeked = false;
    if (!feed->wanted) {
        /* A feed that resumed within an echo could miss the record that identifies it. */
        if (event->lsn != feed->echo_lsn || event->op_index + 1 == event->ops_count) {
            sink_window_skip(sink);
        }
        return true;
    }
    const struct sink_key key = feed->key;
    return (sink->values.reading.snapshot != NULL || sink_check(sink, sink_feed_renew(sink))) &&
           sink_event_operation(sink) && sink_feed_peek(sink) &&
           sink_event_finish(sink, &key,
                             feed->peeked && feed->wanted && sink_key_equal(&key, &feed->key));
}
