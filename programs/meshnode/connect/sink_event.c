/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the events of a sink as CloudEvents (docs/reference/drivers.md). */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "audit/local.h"
#include "commands/op_format.h"
#include "connect/sink.h"
#include "escape.h"

struct event_head {
    enum sink_kind kind;
    const char *id;
    const char *op;
    uint64_t time_ms;
    const char *letter;         /* NULL unless the event is a retry. */
    const struct sink_key *key; /* May be NULL. */
    meshsync_bytes text;        /* The key as text. */
};

void sink_random_name(const char *word, char name[SINK_NAME_BYTES])
{
    uint64_t number = 0;
    randombytes_buf(&number, sizeof number);
    (void)snprintf(name, SINK_NAME_BYTES, "%.6s-%016" PRIx64, word, number);
}

static struct sink_mark *event_mark(const struct sink *sink, const struct event_head *head)
{
    const struct sink_key *key = head->key;
    const char *letter = head->letter != NULL ? head->letter : "";
    struct sink_mark *mark = malloc(sizeof *mark + strlen(head->id) + 1 + strlen(letter) + 1 +
                                    (key != NULL ? strlen(key->collection) + 1 + key->len : 0));
    if (mark == NULL) {
        return NULL;
    }
    /* A change that arrives late has not been waiting for this sink since it was written. */
    *mark = (struct sink_mark){.kind = head->kind,
                               .cursor = sink->read.cursor,
                               .since_ms =
                                   head->time_ms > sink->woken_ms ? head->time_ms : sink->woken_ms};
    char *at = stpcpy(mark->id, head->id) + 1;
    mark->letter = head->letter != NULL ? at : mark->id;
    at = stpcpy(at, letter) + 1;
    if (key != NULL) {
        mark->collection = at;
        at = stpcpy(at, key->collection) + 1;
        mark->key = (meshsync_bytes){memcpy(at, key->bytes, key->len), key->len};
    }
    return mark;
}

static const char *event_time(struct sink *sink, uint64_t ms)
{
    const time_t seconds = (time_t)(ms / 1000);
    struct tm utc;
    if ((ms != sink->time_ms || sink->time[0] == '\0') && gmtime_r(&seconds, &utc) != NULL) {
        const size_t len = strftime(sink->time, sizeof sink->time, "%Y-%m-%dT%H:%M:%S", &utc);
        (void)snprintf(sink->time + len, sizeof sink->time - len, ".%03uZ", (unsigned)(ms % 1000));
        sink->time_ms = ms;
    }
    return sink->time;
}

/* CloudEvents forbids control characters in attributes, which drivers copy into headers. */
static char *event_subject_part(char *at, meshsync_bytes part)
{
    enum { VARIANT = sodium_base64_VARIANT_URLSAFE_NO_PADDING };
    if (escape_span(part.data, part.len) == part.len &&
        (part.len < 4 || memcmp(part.data, "b64:", 4) != 0)) {
        return mempcpy(at, part.data, part.len);
    }
    at = stpcpy(at, "b64:");
    return at + strlen(sodium_bin2base64(at, sodium_base64_encoded_len(part.len, VARIANT),
                                         part.data, part.len, VARIANT));
}

/* Adds JSON text, and then a string. */
static void event_add(struct json_buffer *line, const char *before, const char *string)
{
    json_buffer_text(line, before);
    sink_add_bytes(line, meshsync_bytes_of(string));
}

/* Leaves the line within "data". */
static bool event_begin(struct sink *sink, const struct event_head *head)
{
    struct json_buffer *line = &sink->line;
    /* Without "collection" and "key", replicas do not take a tag for data. */
    const bool tag = head->key != NULL && sink_key_is_tag(head->key);
    const char *op = tag ? "tag" : head->op;
    const char *const parts[] = {"{\"id\":\"",
                                 head->id,
                                 "\",\"specversion\":\"1.0\",\"source\":\"",
                                 sink->connector->space_id,
                                 "\",\"type\":\"meshsync.",
                                 op,
                                 "\",\"time\":\"",
                                 event_time(sink, head->time_ms),
                                 "\""};
    line->len = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        json_buffer_text(line, parts[i]);
    }
    if (head->key != NULL) {
        char subject[2 * (2 * sizeof head->key->collection + sizeof sink->feed.text.room)];
        char *at = event_subject_part(subject, meshsync_bytes_of(head->key->collection));
        *at++ = '/';
        if (sink->settings->many_spaces) {
            at = event_subject_part(at, meshsync_bytes_of(sink->connector->turn));
            *at++ = '/';
        }
        at = event_subject_part(at, head->text);
        json_buffer_text(line, ",\"subject\":");
        json_buffer_string(line, subject, (size_t)(at - subject));
    }
    event_add(line, ",\"data\":{\"space\":", connector_space_name(sink->connector));
    if (head->key != NULL && !tag) {
        event_add(line, ",\"collection\":", head->key->collection);
    }
    event_add(line, ",\"op\":", op);
    if (head->key != NULL) {
        json_buffer_text(line, tag ? ",\"tag\":" : ",\"key\":");
        sink_add_bytes(line, head->text);
    }
    sink->made = event_mark(sink, head);
    return sink->made != NULL || sink_check(sink, MESHSYNC_E_NO_MEMORY);
}

static bool event_end(struct sink *sink)
{
    json_buffer_text(&sink->line, "}}\n");
    sink->made->bytes = sink->line.len;
    return !(sink->line.failed || sink->change.failed) || sink_check(sink, MESHSYNC_E_NO_MEMORY);
}

bool sink_event_finish(struct sink *sink, const struct sink_key *key, bool again)
{
    json_buffer_text(&sink->line, ",");
    return sink_check(sink, sink_key_is_tag(key)
                                ? sink_tag_describe(sink, key)
                                : sink_values_current(&sink->values, key, again, &sink->line)) &&
           event_end(sink);
}

static void event_describe_change(struct sink *sink, const meshsync_event *event)
{
    char text[2 * MESHSYNC_ACTOR_ID_BYTES + 1];
    sink->change_lsn = event->lsn;
    sink->change.len = 0;
    meshsync_hex_format(event->actor, sizeof event->actor, text);
    event_add(&sink->change, ",\"actor\":", text);
    (void)snprintf(text, sizeof text, "%" PRIu64, event->hlc);
    event_add(&sink->change, ",\"hlc\":", text);
    meshsync_token_format(&event->version, sink->version);
    event_add(&sink->change, ",\"version\":", sink->version);
}

/* Adds the members that 'watch' prints after the key. Plain values need no tree. */
static void event_add_content(struct json_buffer *line, const struct shown_op *op)
{
    const bool put = op->event == MESHSYNC_EVENT_PUT;
    json_t *members = op->type != MESHSYNC_REGISTER ? json_object() : NULL;
    if (op->type != MESHSYNC_REGISTER && !op_set_operands(members, op)) {
        line->failed = true;
    }
    for (void *at = json_object_iter(members); at != NULL;
         at = json_object_iter_next(members, at)) {
        event_add(line, ",", json_object_iter_key(at));
        json_buffer_text(line, ":");
        json_buffer_take(line, json_incref(json_object_iter_value(at)));
    }
    json_decref(members);
    if (!put) {
        return;
    }
    const size_t start = line->len;
    struct shown_row shown;
    show_written(op->tables, op->collection, op->key, &op->written, &shown);
    if (shown.row != NULL && shown.replaces) {
        json_buffer_text(line, ",\"value\":");
        json_buffer_take(line, json_incref(shown_value(&shown)));
        json_decref(shown.row);
    } else {
        json_buffer_text(line, ",");
        sink_add_value(line, &op->written.value);
        if (shown.row != NULL) {
            json_buffer_text(line, ",\"row\":");
            json_buffer_take(line, shown.row);
        } else if (shown.error.status != MESHSYNC_OK) {
            event_add(line, ",\"error\":", shown.error.message);
        }
    }
    if (line->len - start > SINK_VALUE_BYTES_MAX) {
        line->len = start;
        json_buffer_text(line, ",\"value_too_large\":true");
    }
}

bool sink_event_operation(struct sink *sink)
{
    const meshsync_event *event = &sink->feed.event;
    uint8_t field[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    const bool nested = meshsync_entry_part(event->key, 1, field, &len) == MESHSYNC_OK;
    struct shown_op op = op_of_event(event, &sink->values.reading.tables);
    /* The operation mostly implies the type, which saves looking it up. */
    if (event->type == MESHSYNC_EVENT_PUT) {
        op.type = nested ? MESHSYNC_MAP : MESHSYNC_REGISTER;
    } else if (nested && event->type != MESHSYNC_EVENT_SET_ADD) {
        op.type = sink_values_type(&sink->values, event->collection);
    }
    if (event->lsn != sink->change_lsn) {
        event_describe_change(sink, event);
    }
    char id[SINK_ID_BYTES];
    (void)snprintf(id, sizeof id, "%.80s-%" PRIu32, sink->version, event->op_index);
    const struct event_head head = {.kind = SINK_OPERATION,
                                    .id = id,
                                    .op = op_name(&op),
                                    .time_ms = event->hlc >> 16,
                                    .key = &sink->feed.key,
                                    .text = sink->feed.text.bytes};
    if (!event_begin(sink, &head)) {
        return false;
    }
    sink->made->lsn = event->lsn;
    if (event->type != MESHSYNC_EVENT_CONTROL) {
        event_add_content(&sink->line, &op);
    }
    json_buffer_add(&sink->line, sink->change.data, sink->change.len);
    return true;
}

bool sink_event_reset(struct sink *sink, enum sink_kind kind)
{
    const struct connector_settings *settings = sink->settings;
    struct json_buffer *line = &sink->line;
    char id[SINK_ID_BYTES];
    (void)snprintf(id, sizeof id, "%s-%s", sink->reset.version,
                   kind == SINK_RESET ? "begin" : "end");
    const struct event_head head = {.kind = kind,
                                    .id = id,
                                    .op = kind == SINK_RESET ? "reset" : "reset.end",
                                    .time_ms = sink->reset.since_ms};
    if (!event_begin(sink, &head)) {
        return false;
    }
    event_add(line, ",\"version\":", sink->reset.version);
    /* A node that is behind its receiver cannot tell which keys are gone. */
    const bool partial = settings->start_now || json_object_size(sink->replica.missing) > 0;
    json_buffer_text(line, partial ? ",\"keys\":false" : ",\"keys\":true");
    json_buffer_text(line, ",\"collections\":");
    json_buffer_take(line, json_incref(sink->reset.collections));
    json_buffer_text(line, !settings->all_collections ? ",\"all\":false" : ",\"all\":true");
    event_add(line, ",\"prefix\":", settings->prefix != NULL ? settings->prefix : "");
    return event_end(sink);
}

bool sink_event_snapshot(struct sink *sink, const struct sink_key *key, meshsync_bytes text)
{
    /* A counter would give an id to another key if a resumed reset found new keys. */
    char both[sizeof *key];
    const char *end = mempcpy(stpcpy(both, key->collection) + 1, key->bytes, key->len);
    uint8_t hash[16];
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)both, (size_t)(end - both), NULL,
                             0);
    char id[SINK_ID_BYTES];
    meshsync_hex_format(hash, sizeof hash, stpcpy(stpcpy(id, sink->reset.version), "-"));
    const struct event_head head = {.kind = SINK_SNAPSHOT,
                                    .id = id,
                                    .op = "snapshot",
                                    .time_ms = sink->reset.since_ms,
                                    .key = key,
                                    .text = text};
    if (!event_begin(sink, &head)) {
        return false;
    }
    event_add(&sink->line, ",\"version\":", sink->reset.version);
    return sink_event_finish(sink, key, false);
}

bool sink_event_preview(struct sink *sink, const struct sink_key *key, meshsync_bytes text)
{
    char id[SINK_NAME_BYTES];
    sink_random_name("early", id);
    const struct event_head head = {.kind = SINK_PREVIEW,
                                    .id = id,
                                    .op = "snapshot",
                                    .time_ms = sink->reset.since_ms,
                                    .key = key,
                                    .text = text};
    if (!event_begin(sink, &head)) {
        return false;
    }
    sink->made->lsn = sink->reset.change_lsn; /* A transaction stays in one batch. */
    event_add(&sink->line, ",\"version\":", sink->reset.version);
    return sink_event_finish(sink, key, false);
}

bool sink_event_retry(struct sink *sink, const struct dead_letter *letter)
{
    struct sink_key key;
    struct table_key packed;
    if (letter->collection == NULL) {
        connector_log(sink->connector, MESHSYNC_LOG_WARN,
                      "dead letter %s has no key and cannot be sent again; to repeat a reset, use "
                      "'meshnode connector resync'",
                      letter->id);
        return true;
    }
    if (!sink_check(sink, sink_feed_renew(sink))) {
        return false;
    }
    const meshsync_status status = key_from_text(&sink->values.reading.tables, letter->collection,
                                                 letter->key, KEY_WHOLE, &packed);
    /* A table can also hold keys that were written without its types. */
    if (status != MESHSYNC_E_INVALID && status != MESHSYNC_E_TYPE && status != MESHSYNC_E_LIMIT &&
        !sink_check(sink, status)) {
        return false;
    }
    if (!sink_key_set(&key, letter->collection, packed.bytes) ||
        (sink_key_is_tag(&key) ? !sink_tag_wanted(sink, letter->key, &key)
                               : !sink_wants_collection(sink, key.collection) ||
                                     !sink_wants_key(sink, letter->key))) {
        connector_log(sink->connector, MESHSYNC_LOG_WARN,
                      "dead letter %s is not sent again, because the filters now exclude its key",
                      letter->id);
        return true;
    }
    char id[SINK_NAME_BYTES]; /* A receiver may drop an id that it has seen. */
    sink_random_name("retry", id);
    const struct event_head head = {.kind = SINK_RETRY,
                                    .id = id,
                                    .op = "retry",
                                    .time_ms = local_now_us() / 1000,
                                    .letter = letter->id,
                                    .key = &key,
                                    .text = letter->key};
    if (!event_begin(sink, &head)) {
        return false;
    }
    event_add(&sink->line, ",\"retry_of\":", letter->id);
    event_add(&sink->line, ",\"version\":", id);
    return sink_event_finish(sink, &key, false);
}

static const char *event_node_op(const struct sink *sink, const meshsync_event *event)
{
    const uint32_t mask =
        event->space == NULL || event->space == sink->connector->space ? sink->settings->events : 0;
    switch (event->type) {
    case MESHSYNC_EVENT_ALARM: return (mask & CONNECTOR_ALARM) != 0 ? "alarm" : NULL;
    case MESHSYNC_EVENT_MEMBER: return (mask & CONNECTOR_MEMBER) != 0 ? "member" : NULL;
    case MESHSYNC_EVENT_GUARD: return (mask & CONNECTOR_GUARD) != 0 ? "guard" : NULL;
    default: return NULL;
    }
}

bool sink_event_node(struct sink *sink, const meshsync_event *event)
{
    struct json_buffer *line = &sink->line;
    char id[SINK_NAME_BYTES];
    uint8_t node[MESHSYNC_NODE_ID_BYTES] = {0};
    const struct event_head head = {
        .kind = SINK_NODE, .id = id, .op = event_node_op(sink, event), .time_ms = event->hlc >> 16};
    if (head.op == NULL) {
        return true;
    }
    sink_random_name(head.op, id);
    if (!event_begin(sink, &head)) {
        return false;
    }
    (void)meshsync_node_id(sink->connector->node, node);
    json_buffer_text(line, ",\"node\":");
    json_buffer_take(line, json_of_hex(node, sizeof node));
    if (sodium_is_zero(event->device, sizeof event->device) == 0) {
        json_buffer_text(line, ",\"device\":");
        json_buffer_take(line, json_of_hex(event->device, sizeof event->device));
    }
    json_buffer_text(line, ",\"message\":");
    sink_add_bytes(line, event->value.bytes);
    if (event->type == MESHSYNC_EVENT_GUARD) {
        event_add(line, ",\"collection\":", event->collection);
        json_buffer_text(line, ",\"deleted\":");
        json_buffer_take(line, json_of_i64(event->value.integer));
        json_buffer_text(line, ",\"version\":");
        json_buffer_take(line, json_of_token(&event->version));
    }
    return event_end(sink);
}
