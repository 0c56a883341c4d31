/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the current value of a key of any type as JSON. */
#include "connect/sink_value.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"

/* The last write of a dropped row precedes its delete, which several nodes may have made. */
enum { DROPPED_VERSIONS_MAX = 4 };

bool sink_key_set(struct sink_key *key, const char *collection, meshsync_bytes bytes)
{
    if (strlen(collection) >= sizeof key->collection || bytes.len > sizeof key->bytes) {
        return false;
    }
    memcpy(key->collection, collection, strlen(collection) + 1);
    key->len = bytes.len;
    if (bytes.len > 0) {
        memcpy(key->bytes, bytes.data, bytes.len);
    }
    return true;
}

bool sink_key_equal(const struct sink_key *a, const struct sink_key *b)
{
    return a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0 &&
           strcmp(a->collection, b->collection) == 0;
}

void sink_add_bytes(struct json_buffer *out, meshsync_bytes bytes)
{
    if (utf8_valid(bytes.data, bytes.len)) {
        json_buffer_string(out, bytes.data, bytes.len);
    } else {
        json_buffer_take(out, json_b64_object(bytes));
    }
}

static bool value_looks_like_bytes(struct msy_json_span object)
{
    struct msy_json_scan scan = {.at = object.at, .end = object.at + object.len};
    struct msy_json_span name;
    struct msy_json_span value;
    return msy_json_member(&scan, &name, &value) && name.len == 5 &&
           memcmp(name.at, "\"b64\"", 5) == 0 && !msy_json_member(&scan, &name, &value);
}

/* Adds a stored object or array as it is. A peer can store any text, so it is validated. */
static bool value_embed(struct json_buffer *out, meshsync_bytes json)
{
    const size_t start = out->len;
    json_buffer_add(out, json.data, json.len);
    if (out->failed) {
        return true;
    }
    struct msy_json_span span = {out->data + start, json.len};
    if (!msy_json_valid(&span, SINK_EMBED_DEPTH_MAX) ||
        !(span.at[0] == '[' || (span.at[0] == '{' && !value_looks_like_bytes(span)))) {
        out->len = start;
        return false;
    }
    for (char *at = out->data + start; (at = strpbrk(at, "\r\n")) != NULL;) {
        *at = ' ';
    }
    return true;
}

void sink_add_value(struct json_buffer *out, const meshsync_value *value)
{
    const char *type = NULL;
    json_buffer_text(out, "\"value\":");
    if (value->type == MESHSYNC_VALUE_STRING) {
        sink_add_bytes(out, value->bytes);
    } else if (value->type != MESHSYNC_VALUE_JSON) {
        json_buffer_take(out, json_of_value(value, &type));
    } else if (!value_embed(out, value->bytes)) {
        sink_add_bytes(out, value->bytes);
        type = value_type_name(value->type);
    }
    if (type != NULL) {
        json_buffer_text(out, ",\"type\":");
        json_buffer_string(out, type, strlen(type));
    }
}

/* A field of a map has no place for "type" or "unpacked", so it is decoded where possible. */
static json_t *value_of_field(const meshsync_value *value)
{
    struct json_syntax_error problem;
    const char *type = NULL;
    json_t *json = NULL;
    if (value->type == MESHSYNC_VALUE_JSON) {
        struct msy_json_span text = {(const char *)value->bytes.data, value->bytes.len};
        if (text.len >= 3 && memcmp(text.at, "\xef\xbb\xbf", 3) == 0) { /* As json_read() does. */
            text = (struct msy_json_span){text.at + 3, text.len - 3};
        }
        json = msy_json_valid(&text, SINK_EMBED_DEPTH_MAX)
                   ? json_read_opaque((const char *)value->bytes.data, value->bytes.len, &problem)
                   : NULL;
        return json != NULL ? json : json_of_bytes(value->bytes);
    }
    json =
        value->type == MESHSYNC_VALUE_MSGPACK ? json_of_msgpack(value->bytes, TIMES_AS_TEXT) : NULL;
    return json != NULL ? json : json_of_value(value, &type);
}

meshsync_status sink_values_renew(struct sink_values *values)
{
    struct reading *reading = &values->reading;
    const meshsync_status status =
        reading->snapshot != NULL
            ? meshsync_snapshot_renew(reading->snapshot, &reading->error)
            : meshsync_snapshot_open(reading->space, &reading->snapshot, &reading->error);
    reading->tables.space = reading->space;
    reading->tables.snapshot = reading->snapshot;
    reading->convert = value_of_field;
    values->fresh = false;
    return status;
}

void sink_values_release(struct sink_values *values)
{
    reading_close(&values->reading);
    tables_close(&values->dropped);
    free(values->current.data);
    values->current = (struct json_buffer){.data = NULL};
}

int32_t sink_values_type(const struct sink_values *values, const char *collection)
{
    meshsync_collection_info info = {.size = sizeof info};
    return meshsync_collection_find(values->reading.space, collection, &info, NULL) == MESHSYNC_OK
               ? info.type
               : 0;
}

/* Opens a table as it was when a key was last written. A replica could not match the deletes of a
 * dropped table if their keys were no longer given as text. */
static void value_open_dropped(struct sink_values *values, const struct sink_key *key)
{
    struct tables *tables = &values->dropped;
    const meshsync_bytes bytes = {key->bytes, key->len};
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    const struct open_table *table = NULL;
    if (meshsync_history_open(tables->space, key->collection, &(meshsync_path){&bytes, 1}, &history,
                              NULL) != MESHSYNC_OK) {
        return;
    }
    for (int i = 0; i < DROPPED_VERSIONS_MAX && (table == NULL || table->key_count == 0) &&
                    meshsync_history_next(history, &change, NULL) == MESHSYNC_OK;
         i++) {
        char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
        meshsync_token_format(&change.version, version);
        if (meshsync_snapshot_open_at(tables->space, version, &tables->snapshot, NULL) ==
            MESHSYNC_OK) {
            table = tables_reload(tables, key->collection);
            meshsync_snapshot_close(tables->snapshot);
        }
        tables->snapshot = NULL;
    }
    meshsync_history_close(history);
}

meshsync_status sink_values_key(struct sink_values *values, const struct sink_key *key,
                                struct table_key *text)
{
    struct tables *tables = &values->reading.tables;
    const meshsync_bytes bytes = {key->bytes, key->len};
    if (tables_find(tables, key->collection) == NULL) {
        values->reading.error = tables->error;
        return tables->error.status;
    }
    (void)key_to_text(tables, key->collection, bytes, text);
    if (!text->typed && key->len > 0 && key->bytes[0] == KEY_MARK) {
        values->dropped.space = tables->space;
        const struct open_table *table = tables_find(&values->dropped, key->collection);
        if (table != NULL && table->key_count == 0) {
            value_open_dropped(values, key);
        }
        (void)key_to_text(&values->dropped, key->collection, bytes, text);
    }
    return MESHSYNC_OK;
}

/* Returns true if the value's JSON alone gives its type. */
static bool value_is_plain(const meshsync_value *value)
{
    return value->type == MESHSYNC_VALUE_STRING || value->type == MESHSYNC_VALUE_BOOL ||
           value->type == MESHSYNC_VALUE_NIL ||
           (value->type == MESHSYNC_VALUE_FLOAT && isfinite(value->real)) ||
           (value->type == MESHSYNC_VALUE_INT && fabs((double)value->integer) < 0x1p53);
}

static bool value_name_is_plain(meshsync_bytes name)
{
    return utf8_valid(name.data, name.len) && memchr(name.data, 0, name.len) == NULL &&
           (name.len < 3 || memcmp(name.data, "b64", 3) != 0);
}

/* Lists a map's fields as 'export' does, so that a bridge can restore them exactly. */
static meshsync_status value_add_fields(struct sink_values *values, const meshsync_path *path)
{
    struct reading *reading = &values->reading;
    struct json_buffer *out = &values->current;
    const meshsync_scan_options options = {.size = sizeof options, .below = *path, .deep = 1};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_scan_open(reading->snapshot, values->last.collection,
                                                &options, &scan, &reading->error);
    json_buffer_text(out, ",\"fields\":");
    const size_t start = out->len;
    while (status == MESHSYNC_OK && out->len < SINK_VALUE_BYTES_MAX &&
           (status = meshsync_scan_next(scan, &entry, &reading->error)) == MESHSYNC_OK) {
        json_buffer_text(out, out->len > start ? ",{\"field\":" : "[{\"field\":");
        json_buffer_take(out, json_of_parts(entry.key, 1));
        if (entry.kind == ENTRY_VALUE) {
            json_buffer_text(out, ",");
            sink_add_value(out, &entry.value);
            if (reading_expiry(reading) != 0) {
                json_buffer_text(out, ",\"due_ms\":");
                json_buffer_take(out, json_of_u64(reading_expiry(reading)));
            }
        }
        json_buffer_text(out, "}");
        meshsync_snapshot_release(reading->snapshot);
    }
    meshsync_scan_close(scan);
    json_buffer_text(out, "]");
    if (out->len >= SINK_VALUE_BYTES_MAX) { /* Other replicas can still use the nested form. */
        out->len = start;
        json_buffer_text(out, "null");
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns MESHSYNC_E_LIMIT for a map or set that is too large, before it is built in memory. Adds
 * the elements of a set to values->current. */
static meshsync_status value_walk(struct sink_values *values, const meshsync_path *path, bool set)
{
    struct reading *reading = &values->reading;
    const meshsync_scan_options options = {.size = sizeof options, .below = *path, .deep = 1};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    size_t bytes = 0;
    uint8_t leaf[MESHSYNC_PATH_BYTES_MAX];
    size_t leaf_len = 0;
    values->inexact = false;
    meshsync_status status = meshsync_scan_open(reading->snapshot, values->last.collection,
                                                &options, &scan, &reading->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &reading->error)) == MESHSYNC_OK) {
        uint8_t room[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes name = {NULL, 0};
        size_t len = 0;
        for (uint32_t i = 1; meshsync_entry_part(entry.key, i, room, &len) == MESHSYNC_OK; i++) {
            name = (meshsync_bytes){room, len};
            values->inexact |= !set && !value_name_is_plain(name);
        }
        /* A field can have both a value and fields of its own. */
        values->inexact |=
            leaf_len > 0 && entry.key.len > leaf_len && memcmp(entry.key.data, leaf, leaf_len) == 0;
        if (entry.kind == ENTRY_VALUE && entry.key.len <= sizeof leaf) {
            values->inexact |= !value_is_plain(&entry.value) || reading_expiry(reading) != 0;
            leaf_len = entry.key.len;
            memcpy(leaf, entry.key.data, leaf_len);
        }
        if (name.data != NULL && set &&
            meshsync_entry_part(entry.key, 1, room, &name.len) == MESHSYNC_OK) {
            json_buffer_text(&values->current, bytes > 0 ? "," : "");
            sink_add_bytes(&values->current, name);
        }
        bytes += name.data != NULL ? name.len + entry.value.bytes.len + strlen("\"\",") : 0;
        status = bytes > SINK_VALUE_BYTES_MAX
                     ? MESHSYNC_E_LIMIT
                     : entry_check_single(&reading->tables, values->last.collection, &entry,
                                          &reading->error);
        meshsync_snapshot_release(reading->snapshot);
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns true if reading a row again would fail in the same way. */
static bool value_is_at_fault(meshsync_status status)
{
    return status == MESHSYNC_E_TYPE || status == MESHSYNC_E_INVALID ||
           status == MESHSYNC_E_LIMIT || status == MESHSYNC_E_UNSUPPORTED ||
           status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_NOT_FOUND;
}

/* Adds the members for a register or a map, either of which may be a row. */
static meshsync_status value_add_entry(struct sink_values *values, const meshsync_path *path,
                                       const meshsync_entry *entry)
{
    struct reading *reading = &values->reading;
    struct json_buffer *out = &values->current;
    const char *collection = values->last.collection;
    meshsync_status status = MESHSYNC_OK;
    struct shown_row shown;
    show_current(&reading->tables, collection, path->parts[0], &shown);
    if (shown.row == NULL && value_is_typed(&entry->value)) {
        (void)tables_reload(&reading->tables, collection); /* The snapshot is ahead of the feed. */
        show_current(&reading->tables, collection, path->parts[0], &shown);
    }
    const meshsync_status failure = shown.error.status;
    if (failure != MESHSYNC_OK && !value_is_at_fault(failure)) {
        reading->error = shown.error;
        return failure;
    }
    if (shown.row != NULL) {
        json_buffer_text(out, "\"value\":");
        json_buffer_take(out, shown.row);
    } else if (entry->kind == ENTRY_CONTAINER) {
        uint64_t conflicts = 0;
        json_buffer_text(out, "\"value\":");
        json_buffer_take(out, reading_nested(reading, collection, path, &conflicts, &status));
        json_buffer_text(out, ",\"type\":\"map\"");
        status = status == MESHSYNC_OK && values->inexact ? value_add_fields(values, path) : status;
    } else {
        json_t *unpacked = entry->value.type == MESHSYNC_VALUE_MSGPACK
                               ? json_of_msgpack(entry->value.bytes, TIMES_AS_TEXT)
                               : NULL;
        sink_add_value(out, &entry->value);
        if (unpacked != NULL) {
            json_buffer_text(out, ",\"unpacked\":");
            json_buffer_take(out, unpacked);
        }
    }
    if (failure != MESHSYNC_OK) {
        json_buffer_text(out, ",\"error\":");
        sink_add_bytes(out, meshsync_bytes_of(shown.error.message));
    }
    return status;
}

static meshsync_status value_read(struct sink_values *values, bool *container)
{
    struct reading *reading = &values->reading;
    struct json_buffer *out = &values->current;
    const meshsync_bytes key = {values->last.bytes, values->last.len};
    const meshsync_path path = {&key, 1};
    meshsync_entry entry;
    meshsync_snapshot_release(reading->snapshot);
    meshsync_status status =
        meshsync_get(reading->snapshot, values->last.collection, &path, &entry, &reading->error);
    if (status != MESHSYNC_OK) {
        json_buffer_text(out, "\"current\":null");
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = entry_check_single(&reading->tables, values->last.collection, &entry, &reading->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t due_ms = entry.kind == ENTRY_VALUE ? reading_expiry(reading) : 0;
    *container = entry.kind == ENTRY_CONTAINER;
    json_buffer_text(out, "\"current\":{");
    if (entry.kind == ENTRY_COUNTER) {
        json_buffer_text(out, "\"value\":");
        json_buffer_take(out, json_of_i64(entry.value.integer));
        json_buffer_text(out, ",\"type\":\"counter\"");
    } else if (*container && sink_values_type(values, values->last.collection) == MESHSYNC_SET) {
        json_buffer_text(out, "\"value\":[");
        status = value_walk(values, &path, true);
        json_buffer_text(out, "],\"type\":\"set\"");
    } else {
        status = *container ? value_walk(values, &path, false) : MESHSYNC_OK;
        status = status == MESHSYNC_OK ? value_add_entry(values, &path, &entry) : status;
    }
    if (due_ms != 0) {
        json_buffer_text(out, ",\"due_ms\":");
        json_buffer_take(out, json_of_u64(due_ms));
    }
    json_buffer_text(out, "}");
    return status == MESHSYNC_OK && out->len > SINK_VALUE_BYTES_MAX ? MESHSYNC_E_LIMIT : status;
}

meshsync_status sink_values_current(struct sink_values *values, const struct sink_key *key,
                                    bool again, struct json_buffer *out)
{
    struct json_buffer *current = &values->current;
    if (!sink_key_equal(key, &values->last) || !(values->fresh || (again && values->large))) {
        bool container = false;
        values->last = *key;
        current->len = 0;
        const meshsync_status status = value_read(values, &container);
        if (status == MESHSYNC_E_LIMIT) {
            current->len = 0;
            json_buffer_text(current, "\"too_large\":true");
        } else if (status != MESHSYNC_OK) {
            return status;
        }
        values->large =
            container && (status != MESHSYNC_OK || current->len > SINK_REPEAT_BYTES_MAX);
        values->fresh = true;
    }
    if (again && values->large) {
        json_buffer_text(out, "\"continued\":true");
    } else {
        json_buffer_add(out, current->data, current->len);
        out->failed = out->failed || current->failed;
    }
    return MESHSYNC_OK;
}
