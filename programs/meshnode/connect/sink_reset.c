/* SPDX-License-Identifier: Apache-2.0 */
/* Sends all keys of a sink in order of collection and key, so that a reset can resume anywhere. */
#include <string.h>

#include "audit/local.h"
#include "base/text_note.h"
#include "connect/sink.h"

enum { RESET_TURN_STEPS = 256 }; /* The scan and the previews alternate, so that neither starves. */

void sink_reset_close(struct sink *sink)
{
    meshsync_feed_close(sink->reset.changes);
    sink->reset.changes = NULL;
    sink->reset.turn = 0;
}

bool sink_reset_begin(struct sink *sink, const meshsync_cursor *cursor)
{
    sink->acked = (struct sink_position){.phase = SINK_BEGIN, .cursor = *cursor};
    sink->read = sink->acked;
    sink->ahead = (struct sink_ahead){.revoked = false};
    sink_feed_close(sink);
    sink_reset_close(sink);
    sink_values_release(&sink->values); /* The snapshot may be older than the cursor. */
    json_decref(sink->reset.collections);
    sink->reset = (struct sink_reset){.since_ms = local_now_us() / 1000};
    sink_random_name("reset", sink->reset.version);
    return sink_position_save(sink);
}

static meshsync_status reset_list(struct sink *sink, json_t *names)
{
    const struct settings_list *given = &sink->settings->collections;
    const bool all = sink->settings->all_collections;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = names != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; status == MESHSYNC_OK && (all || i < given->count); i++) {
        const char *name = all ? info.name : given->items[i];
        if (all) {
            status = meshsync_collection_at(sink->connector->space, i, &info,
                                            &sink->values.reading.error);
        }
        if (status == MESHSYNC_OK && sink_wants_collection(sink, name) &&
            json_array_append_new(names, json_string(name)) != 0) {
            status = MESHSYNC_E_NO_MEMORY;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* A concurrent drop shifts the indexes and can hide a name, so two listings must agree. */
static bool reset_find_collections(struct sink *sink)
{
    json_t *names = json_array();
    json_t *again = json_array();
    const bool good =
        sink_check(sink, reset_list(sink, names)) && sink_check(sink, reset_list(sink, again));
    if (good && json_equal(names, again)) {
        sink->reset.collections = json_incref(names);
    }
    json_decref(names);
    json_decref(again);
    return good;
}

static bool reset_open_scan(struct sink *sink, const char *collection, meshsync_bytes from)
{
    struct reading *reading = &sink->values.reading;
    meshsync_scan_options options = {.size = sizeof options, .from = from};
    if (!sink_check(sink, sink_feed_renew(sink))) {
        return false;
    }
    const struct open_table *table = tables_find(&reading->tables, collection);
    if (sink->settings->prefix != NULL && table != NULL && table->key_count == 0) {
        options.prefix = meshsync_bytes_of(sink->settings->prefix);
    }
    const meshsync_status status = meshsync_scan_open(reading->snapshot, collection, &options,
                                                      &sink->reset.scan, &reading->error);
    /* No key matches a prefix beyond the limit. */
    return status == MESHSYNC_E_NOT_FOUND ||
           (status == MESHSYNC_E_LIMIT && options.prefix.len > 0 && from.len == 0) ||
           sink_check(sink, status);
}

static bool reset_next_collection(struct sink *sink)
{
    struct sink_reset *reset = &sink->reset;
    const char *next =
        sink->settings->tags.count > 0 && strcmp(SINK_TAGS, sink->read.key.collection) > 0
            ? SINK_TAGS
            : NULL;
    meshsync_scan_close(reset->scan);
    reset->scan = NULL;
    for (size_t i = 0; i < json_array_size(reset->collections); i++) {
        const char *name = json_string_value(json_array_get(reset->collections, i));
        if (strcmp(name, sink->read.key.collection) > 0 &&
            (next == NULL || strcmp(name, next) < 0)) {
            next = name;
        }
    }
    if (next == NULL || sink->settings->start_now) {
        sink->read.phase = SINK_FEED;
        sink_reset_close(sink);
        return sink_event_reset(sink, SINK_RESET_END);
    }
    (void)sink_key_set(&sink->read.key, next, meshsync_bytes_of(""));
    reset->before_first = true;
    return true;
}

static bool reset_next_key(struct sink *sink)
{
    struct sink_key key = sink->read.key;
    struct table_key text;
    meshsync_entry entry;
    meshsync_snapshot_release(sink->values.reading.snapshot);
    const meshsync_status status =
        meshsync_scan_next(sink->reset.scan, &entry, &sink->values.reading.error);
    if (status == MESHSYNC_E_END) {
        return reset_next_collection(sink);
    }
    if (!sink_check(sink, status) ||
        !sink_check(sink, meshsync_entry_part(entry.key, 0, key.bytes, &key.len))) {
        return false;
    }
    if (!sink->reset.before_first && sink_key_equal(&key, &sink->read.key)) {
        return true; /* A resumed scan begins with the last key. */
    }
    sink->reset.before_first = false;
    sink->read.key = key;
    return sink_check(sink, sink_values_key(&sink->values, &key, &text)) &&
           (!sink_wants_key(sink, text.bytes) || sink_event_snapshot(sink, &key, text.bytes));
}

static bool reset_next_tag(struct sink *sink)
{
    struct sink_key *key = &sink->read.key;
    meshsync_tag tag = {.size = sizeof tag};
    const meshsync_status status = sink_tag_next(sink, key, key->len, &tag);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? reset_next_collection(sink) : sink_check(sink, status);
    }
    const meshsync_bytes name = meshsync_bytes_of(tag.name);
    return !sink_tag_wanted(sink, name, key) || sink_event_snapshot(sink, key, name);
}

/* Sends a replica the next key that has changed since the reset began, so that a large collection
 * stalls no other. This moves no position: the feed repeats the change, and reports any gap. */
static bool reset_preview(struct sink *sink)
{
    struct sink_reset *reset = &sink->reset;
    struct reading *reading = &sink->values.reading;
    const meshsync_feed_options options = {
        .size = sizeof options, .from = sink->read.cursor, .control = 1};
    meshsync_event event = {.size = sizeof event};
    meshsync_status status = reset->changes != NULL
                                 ? MESHSYNC_OK
                                 : meshsync_feed_open(sink->connector->space, &options,
                                                      &reset->changes, &reading->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_feed_next(reset->changes, 0, &event, &reading->error);
    }
    if (status != MESHSYNC_OK ||
        (--reset->turn <= -RESET_TURN_STEPS && event.op_index + 1 >= event.ops_count)) {
        reset->turn = RESET_TURN_STEPS;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_TIMEOUT || sink_check(sink, status);
    }
    meshsync_scan_close(reset->scan); /* Its snapshot is older than the change. */
    reset->scan = NULL;
    if (event.type == MESHSYNC_EVENT_CONTROL) {
        tables_close(&reading->tables); /* Their columns may have changed. */
    }
    if (event.type > MESHSYNC_EVENT_OTHER || msy_is_text_note_path(event.key) ||
        !sink_wants_collection(sink, event.collection)) {
        return true;
    }
    struct sink_key key;
    struct table_key text;
    const bool current = reading->snapshot != NULL && event.lsn == reset->change_lsn;
    reset->change_lsn = event.lsn;
    (void)sink_key_set(&key, event.collection, meshsync_bytes_of(""));
    return (current || sink_check(sink, sink_feed_renew(sink))) &&
           sink_check(sink, meshsync_entry_part(event.key, 0, key.bytes, &key.len)) &&
           sink_check(sink, sink_values_key(&sink->values, &key, &text)) &&
           (!sink_wants_key(sink, text.bytes) || sink_event_preview(sink, &key, text.bytes));
}

bool sink_reset_step(struct sink *sink)
{
    const struct sink_key *last = &sink->read.key;
    if (sink->reset.collections == NULL) {
        return reset_find_collections(sink);
    }
    if (sink->read.phase == SINK_BEGIN) {
        sink->read.phase = SINK_KEYS;
        return sink_event_reset(sink, SINK_RESET);
    }
    if (sink->reset.turn > 0) {
        sink->reset.turn--;
    } else if (sink->replica.missing != NULL && !sink->settings->start_now) {
        return reset_preview(sink);
    }
    if (sink_key_is_tag(last)) {
        return reset_next_tag(sink);
    }
    if (sink->reset.scan == NULL && last->collection[0] != '\0' &&
        !reset_open_scan(sink, last->collection, (meshsync_bytes){last->bytes, last->len})) {
        return false;
    }
    return sink->reset.scan != NULL ? reset_next_key(sink) : reset_next_collection(sink);
}
