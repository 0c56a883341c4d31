/* SPDX-License-Identifier: Apache-2.0 */
/* Sends all keys of a sink in order of collection and key, so that a reset can resume anywhere. */
#include <string.h>

#include "audit/local.h"
#include "connect/sink.h"

bool sink_reset_begin(struct sink *sink, const meshsync_cursor *cursor)
{
    sink->acked = (struct sink_position){.phase = SINK_BEGIN, .cursor = *cursor};
    sink->read = sink->acked;
    sink->ahead = (struct sink_ahead){.revoked = false};
    sink_feed_close(sink);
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
    if (sink_key_is_tag(last)) {
        return reset_next_tag(sink);
    }
    if (sink->reset.scan == NULL && last->collection[0] != '\0' &&
        !reset_open_scan(sink, last->collection, (meshsync_bytes){last->bytes, last->len})) {
        return false;
    }
    return sink->reset.scan != NULL ? reset_next_key(sink) : reset_next_collection(sink);
}
