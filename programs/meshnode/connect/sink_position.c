/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the position of a sink, and decides where the sink begins. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "connect/sink.h"
#include "connect/state.h"

/* The end of the feed before a restored node first went online. */
#define POSITION_RESTORED_KEY "restored"

/* Identifies the keys that the receiver holds. The order of the collections does not matter. */
static json_t *position_scope(const struct connector_settings *settings)
{
    json_t *names = json_object();
    for (size_t i = 0; i < settings->collections.count; i++) {
        if (!json_put(names, settings->collections.items[i], json_true())) {
            json_decref(names);
            return NULL;
        }
    }
    const struct settings_list *tags = &settings->tags;
    json_t *patterns = tags->count > 0 ? json_pack("{s:b}", "", settings->all_collections) : NULL;
    bool good = tags->count == 0 || json_put(names, SINK_TAGS, patterns);
    for (size_t i = 0; good && i < tags->count; i++) {
        good = json_put(patterns, tags->items[i], json_true());
    }
    if (!good) {
        json_decref(names);
        return NULL;
    }
    return json_pack("[b,s?,o]", settings->start_now, settings->prefix, names);
}

static bool position_store(struct connector *connector, const struct sink_position *position,
                           const struct sink_reset *reset, const struct sink_ahead *ahead)
{
    char seen[2 * MESHSYNC_CURSOR_BYTES_MAX];
    char cursor[2 * MESHSYNC_CURSOR_BYTES_MAX];
    const struct sink_key *key = &position->key;
    meshsync_cursor_format(&position->cursor, cursor);
    meshsync_cursor_format(&ahead->cursor, seen);
    json_t *json = json_pack("{s:I,s:s,s:s,s:b,s:b,s:b,s:o}", "written",
                             (json_int_t)position->written_lsn, "cursor", cursor, "ahead", seen,
                             "revoked", ahead->revoked, "altered", ahead->altered, "inherited",
                             ahead->inherited, "scope", position_scope(connector->settings));
    const bool built = position->phase == SINK_FEED ||
                       json_put(json, "reset",
                                json_pack("[s,I,b,s,o]", reset->version,
                                          (json_int_t)reset->since_ms, position->phase == SINK_KEYS,
                                          key->collection, json_of_b64(key->bytes, key->len)));
    char *text = built ? json_text(json, JSON_ONE_LINE) : NULL;
    const bool good = text != NULL ? connector_save(connector, RECORD_CURSOR_KEY, text)
                                   : connector_retry(connector, "out of memory");
    free(text);
    json_decref(json);
    return good;
}

bool sink_position_save(struct sink *sink)
{
    sink->saved_ms = monotonic_ms();
    sink->unsaved = !position_store(sink->connector, &sink->acked, &sink->reset, &sink->ahead);
    return !sink->unsaved;
}

bool sink_position_adopt(struct connector *connector, const meshsync_cursor *cursor, bool takeover)
{
    const struct sink_position position = {.phase = SINK_FEED, .cursor = *cursor};
    const struct sink_reset none = {.since_ms = 0};
    return position_store(connector, &position, &none, &(struct sink_ahead){.inherited = takeover});
}

static bool position_parse_reset(struct sink *sink, json_t *json)
{
    const char *version = NULL;
    const char *collection = NULL;
    const char *key = NULL;
    json_int_t since_ms = 0;
    int begun = 0;
    uint8_t *bytes = NULL;
    size_t len = 0;
    const bool good =
        json_unpack(json, "[s,I,b,s,s]", &version, &since_ms, &begun, &collection, &key) == 0 &&
        base64_parse(key, strlen(key), &bytes, &len) &&
        sink_key_set(&sink->acked.key, collection, (meshsync_bytes){bytes, len});
    free(bytes);
    (void)snprintf(sink->reset.version, sizeof sink->reset.version, "%s", good ? version : "");
    sink->reset.since_ms = (uint64_t)since_ms;
    sink->acked.phase = begun != 0 ? SINK_KEYS : SINK_BEGIN;
    return good;
}

/* Returns MESHSYNC_E_INVALID if the feed cannot resume at the stored position. */
static meshsync_status position_parse(struct sink *sink, const json_t *json)
{
    const char *cursor = json_string_value(json_object_get(json, "cursor"));
    json_t *reset = json_object_get(json, "reset");
    const char *ahead = json_string_value(json_object_get(json, "ahead"));
    sink->acked.written_lsn = (uint64_t)json_integer_value(json_object_get(json, "written"));
    sink->ahead.revoked = json_is_true(json_object_get(json, "revoked"));
    sink->ahead.altered = json_is_true(json_object_get(json, "altered"));
    sink->ahead.inherited = json_is_true(json_object_get(json, "inherited"));
    if (cursor == NULL || ahead == NULL ||
        meshsync_cursor_parse(ahead, &sink->ahead.cursor, NULL) != MESHSYNC_OK ||
        meshsync_cursor_parse(cursor, &sink->acked.cursor, NULL) != MESHSYNC_OK ||
        (reset != NULL && !position_parse_reset(sink, reset))) {
        return MESHSYNC_E_INVALID;
    }
    const meshsync_feed_options options = {
        .size = sizeof options, .from = sink->acked.cursor, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_feed *feed = NULL;
    const meshsync_status status =
        meshsync_feed_open(sink->connector->space, &options, &feed, &sink->values.reading.error);
    meshsync_feed_close(feed);
    return status;
}

/* Replaces *cursor if `text`, which may be NULL, is a cursor of this store. */
static bool position_take_cursor(meshsync_space *space, const char *text, meshsync_cursor *cursor)
{
    meshsync_feed_options options = {.size = sizeof options};
    meshsync_feed *feed = NULL;
    const bool valid = text != NULL &&
                       meshsync_cursor_parse(text, &options.from, NULL) == MESHSYNC_OK &&
                       meshsync_feed_open(space, &options, &feed, NULL) != MESHSYNC_E_INVALID;
    meshsync_feed_close(feed);
    *cursor = valid ? options.from : *cursor;
    return valid;
}

static meshsync_status position_note_restore(const struct connector *connector, json_t *entries,
                                             meshsync_error *error)
{
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_cursor cursor = {.len = 0};
    char key[STATE_KEY_BYTES];
    char end[2 * MESHSYNC_CURSOR_BYTES_MAX];
    char *text = NULL;
    meshsync_status status = meshsync_space_catch_up_get(connector->space, &state, error);
    if (status != MESHSYNC_OK || state.cause != MESHSYNC_GAP_RESTORED) {
        return status;
    }
    status = state_get(connector->node, connector_key(connector, POSITION_RESTORED_KEY, key), &text,
                       error);
    if (status == MESHSYNC_OK && !position_take_cursor(connector->space, text, &cursor)) {
        status = meshsync_space_cursor(connector->space, &cursor, error);
        meshsync_cursor_format(&cursor, end);
        status = json_put(entries, key, json_string(end)) ? status : MESHSYNC_E_NO_MEMORY;
    }
    free(text);
    return status;
}

void sink_note_restore(meshsync_node *node, const struct connector_settings *settings)
{
    struct connector early = {.node = node, .settings = settings};
    meshsync_error error = {.message = "out of memory"};
    meshsync_status status = MESHSYNC_OK;
    if (settings->role != CONNECTOR_SINK || !settings->start_now) {
        return;
    }
    json_t *entries = json_object();
    for (uint32_t i = 0; status == MESHSYNC_OK && sink_spaces_next(&early, &i);) {
        status = position_note_restore(&early, entries, &error);
    }
    if (status == MESHSYNC_OK && json_object_size(entries) > 0) {
        status = state_put_all(node, entries, &error);
    }
    if (status != MESHSYNC_OK) {
        connector_log(&early, MESHSYNC_LOG_WARN, "may miss the first changes after a restore: %s",
                      error.message);
    }
    json_decref(entries);
}

/* A reset without keys does not replace the changes that have arrived since a restore. */
static bool position_replace(struct sink *sink, meshsync_cursor cursor)
{
    char *text = NULL;
    const bool good =
        !sink->settings->start_now || connector_load(sink->connector, POSITION_RESTORED_KEY, &text);
    (void)position_take_cursor(sink->connector->space, text, &cursor);
    free(text);
    return good && sink_reset_begin(sink, &cursor);
}

static bool position_resume(struct sink *sink, const json_t *json, const meshsync_cursor *end)
{
    struct connector *connector = sink->connector;
    const bool now = sink->settings->start_now;
    const meshsync_status status = position_parse(sink, json);
    if (status == MESHSYNC_E_INVALID) {
        connector_log(connector, MESHSYNC_LOG_WARN,
                      "resetting: the saved position does not belong to this store, as after a "
                      "restore (space '%s')",
                      connector_space_name(connector));
        return position_replace(sink, *end);
    }
    if (!sink_check(sink, status)) {
        return false;
    }
    json_t *scope = position_scope(sink->settings);
    const bool changed = !json_equal(scope, json_object_get(json, "scope"));
    json_decref(scope);
    if (changed && !now) {
        connector_log(connector, MESHSYNC_LOG_INFO,
                      "resetting: start, collections, tags or prefix changed");
    }
    if (connector->resync || json_is_true(json_object_get(json, "resync")) ||
        (changed && (!now || sink->acked.phase != SINK_FEED))) {
        /* A reset without keys does not replace the backlog. */
        return sink_reset_begin(sink, now ? &sink->acked.cursor : end);
    }
    sink->read = sink->acked;
    return sink_feed_resume(sink) && (!changed || sink_position_save(sink));
}

/* Asks whether this sink was configured with its space before, or with `note`, records that it
 * was. This is stored without the id of the space, which may not exist yet. */
static bool position_awaited(const struct connector *connector, bool note, bool *awaited)
{
    struct connector any = *connector;
    const char *space = connector->settings->space;
    char *text = NULL;
    any.space_id[0] = '\0';
    const bool good = connector_load(&any, "space", &text);
    *awaited = text != NULL && strcmp(text, space) == 0;
    free(text);
    return good && (!note || *awaited || connector_save(&any, "space", space));
}

/* Stores the first position for start = now. All of a space that appeared later is new, unless
 * this node may have had the space before. An invalid position then causes a reset. A pattern
 * makes no such exception, because a restored hub rejoins the spaces that its backup lacks. */
static bool position_start_now(struct connector *connector)
{
    meshsync_cursor cursor = {.len = 0};
    meshsync_error error;
    char *text = NULL;
    bool awaited = false;
    bool good = connector_load(connector, RECORD_CURSOR_KEY, &text);
    if (good && text == NULL) {
        meshsync_catch_up state = {.size = sizeof state};
        good = position_awaited(connector, false, &awaited) &&
               ((meshsync_space_catch_up_get(connector->space, &state, &error) == MESHSYNC_OK &&
                 (awaited ||
                  meshsync_space_cursor(connector->space, &cursor, &error) == MESHSYNC_OK)) ||
                connector_retry(connector, "%s", error.message));
        const bool returns = state.cause > MESHSYNC_GAP_JOINED &&
                             (awaited ? !connector->settings->many_spaces : state.has_data == 0);
        good = good && (returns ? connector_save(connector, RECORD_CURSOR_KEY, "{}")
                                : sink_position_adopt(connector, &cursor, false));
    }
    free(text);
    return good;
}

/* One commit stores the positions in all spaces that match when the pattern is new. */
static void position_prepare_spaces(struct connector *connector)
{
    bool awaited = false;
    connector->deferred = json_object();
    bool good = position_awaited(connector, false, &awaited) && !awaited;
    for (uint32_t i = 0; good && sink_spaces_next(connector, &i);) {
        good = position_start_now(connector);
    }
    if (good && position_awaited(connector, true, &awaited)) {
        (void)connector_save_all(connector, connector->deferred);
    }
    json_decref(connector->deferred);
}

void sink_prepare(const struct connector *connector)
{
    struct connector early = *connector;
    meshsync_space_info info = {.size = sizeof info};
    bool awaited = false;
    if (!connector->settings->start_now) {
        return;
    }
    if (connector->settings->many_spaces) {
        position_prepare_spaces(&early);
        return;
    }
    const meshsync_status found =
        meshsync_space_find(early.node, early.settings->space, &early.space, NULL);
    bool good = found == MESHSYNC_E_NOT_FOUND;
    if (found == MESHSYNC_OK && meshsync_space_get_info(early.space, &info, NULL) == MESHSYNC_OK) {
        meshsync_hex_format(info.id, sizeof info.id, early.space_id);
        good = position_start_now(&early);
    }
    if (good) {
        (void)position_awaited(&early, true, &awaited);
    }
}

bool sink_position_load(struct sink *sink)
{
    struct connector *connector = sink->connector;
    meshsync_cursor end;
    char *text = NULL;
    bool good = sink_check(sink, meshsync_space_cursor(connector->space, &end,
                                                       &sink->values.reading.error)) &&
                connector_load(connector, RECORD_CURSOR_KEY, &text);
    const bool is_first = text == NULL;
    if (good && is_first && sink->settings->start_now) {
        good = position_start_now(connector) && connector_load(connector, RECORD_CURSOR_KEY, &text);
    }
    if (good && text != NULL) {
        json_t *json = json_loads(text, 0, NULL);
        good = position_resume(sink, json, &end);
        /* Earlier access decisions cannot have outdated a receiver that has got nothing. */
        sink->ahead.decision_lsn = is_first ? 0 : sink->ahead.decision_lsn;
        json_decref(json);
    } else {
        good = good && sink_reset_begin(sink, &end);
    }
    free(text);
    return good && (!connector->resync || connector_resync_done(connector));
}
