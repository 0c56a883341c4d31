/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the format's settings, and converts broker messages into a source's operations. The decode
 * functions return NULL, or the reason for a dead letter. */
#include <sodium.h>
#include <string.h>
#include <strings.h>

#include "drivers/common/broker.h"
#include "reader/utf8.h"

enum {
    NAME_BYTES_MAX = 64, /* The store's limits. */
    KEY_BYTES_MAX = 478,
    VALUE_BYTES_MAX = 4 << 20,
    /* Together, these keep a transaction below 8 MiB. The node would commit a larger one in parts,
     * which needs the same order after a restart, and partitions have no order. */
    BATCH_BYTES = 256 << 10,
    OPERATION_BYTES_MAX = 7 << 20,
    FORWARD_BYTES_MAX = 24 << 20, /* An envelope may hold the largest value several times. */
};
static const char too_large[] = "the value exceeds the store's limit of 4 MiB";

static bool has_prefix(struct span text, const char *prefix)
{
    return text.data != NULL && text.len >= strlen(prefix) &&
           strncasecmp(text.data, prefix, strlen(prefix)) == 0;
}

/* Producers on Windows often start JSON with a byte order mark, which RFC 8259 lets us skip. */
static struct span without_bom(struct span json)
{
    return has_prefix(json, "\xef\xbb\xbf") ? (struct span){json.data + 3, json.len - 3} : json;
}

static bool name_is_writable(struct span name)
{
    return name.len > 0 && name.len <= NAME_BYTES_MAX && !has_prefix(name, "meshsync.") &&
           memchr(name.data, '\0', name.len) == NULL;
}

bool broker_next_name(const char **list, struct span *name)
{
    if (*list == NULL) {
        return false;
    }
    name->data = *list + strspn(*list, " \t\n");
    name->len = strcspn(name->data, ",");
    *list = name->data[name->len] == ',' ? name->data + name->len + 1 : NULL;
    while (name->len > 0 && (unsigned char)name->data[name->len - 1] <= ' ') {
        name->len--;
    }
    return true;
}

static void name_check(struct span name)
{
    if (name.data != NULL && !name_is_writable(name)) {
        driver_fail(
            DRIVER_FATAL,
            "invalid collection '%.*s': use 1 to 64 bytes that do not start with 'meshsync.'",
            (int)name.len, name.data);
    }
}

void broker_configure(struct broker *broker, struct driver *driver)
{
    broker->driver = driver;
    broker->format = (enum broker_format)driver_get_choice(driver, "format", "cloudevents|raw");
    broker->value = (enum broker_value)driver_get_choice(driver, "value", "bytes|text|json");
    broker->forwards = broker_start_decoder(driver);
    if (broker->forwards && driver_get(driver, "format", NULL) == NULL) {
        broker->format = BROKER_RAW;
    }
    const bool raw = broker->format == BROKER_RAW;
    if (!raw && driver_get(driver, "value", NULL) != NULL) {
        driver_fail(DRIVER_FATAL, "'value' applies only to format = raw; set that, or remove it");
    }
    if (!driver->is_source) {
        return;
    }
    broker->collection = driver_get(driver, "collection", NULL);
    broker->collections = driver_get(driver, "collections", NULL);
    if (raw && (broker->collection == NULL || broker->collections != NULL)) {
        driver_fail(DRIVER_FATAL, "a raw source writes to one collection: set 'collection', and "
                                  "omit 'collections'");
    }
    if (broker->collection == NULL && broker->collections == NULL) {
        driver_fail(DRIVER_FATAL, "set 'collections' to the collections that a meshsync sink may "
                                  "write, or 'collection' for the events of other producers");
    }
    broker->keep_all = driver_get_choice(driver, "keep", "latest|all") == 1;
    if (broker->keep_all && broker->collections != NULL) {
        driver_fail(DRIVER_FATAL, "keep = all does not apply to 'collections'; remove one of them");
    }
    struct span name = span_of(broker->collection);
    name_check(name);
    for (const char *list = broker->collections; broker_next_name(&list, &name);) {
        name_check(name);
    }
}

void broker_inspect(struct broker *broker, const char *topic)
{
    struct driver *driver = broker->driver;
    struct text *text = &broker->name;
    struct span name;
    size_t sent = 0;
    if (broker->collection != NULL) {
        driver_finding(driver, DRIVER_COPY, broker->collection, NULL, "%s from %s",
                       broker->keep_all ? "every message" : "each key's latest message", topic);
    }
    for (const char *list = broker->collections; broker_next_name(&list, &name);) {
        text->len = 0;
        text_add(text, name.data, name.len);
        driver_finding(driver, span_is(name, "*") ? DRIVER_NOTE : DRIVER_COPY, text_str(text), NULL,
                       "the events of meshsync sinks from %s", topic);
    }
    for (struct span rest = driver->collections; scan_next(&rest, NULL, &name);) {
        sent++;
    }
    if (sent > 1 && broker->format == BROKER_RAW) {
        driver_finding(driver, DRIVER_WARNING, "collections", "give each its own sink and topic",
                       "equal keys of these collections overwrite and delete each other in %s",
                       topic);
    }
}

void broker_input_header(struct broker_input *input, struct span name, struct span value)
{
    const struct {
        const char *name;
        struct span *value;
    } known[] = {{"specversion", &input->specversion},
                 {"source", &input->source},
                 {"subject", &input->subject},
                 {"id", &input->event_id},
                 {"content-type", &input->content_type},
                 {"datacontenttype", &input->content_type},
                 {"valuetype", &input->value_type},
                 {"duems", &input->due_ms},
                 {"type", &input->type}};
    const bool prefixed = has_prefix(name, "ce_") || has_prefix(name, "ce-");
    if (prefixed) {
        name = (struct span){name.data + 3, name.len - 3};
    }
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (name.len == strlen(known[i].name) && has_prefix(name, known[i].name) &&
            (prefixed || known[i].value->data == NULL)) {
            *known[i].value = value;
        }
    }
}

/* Returns an absent span if the value is not a string. */
static struct span decode_string(struct span value, struct text *buffer)
{
    buffer->len = 0;
    return scan_string(value, buffer) ? text_span(buffer) : span_of(NULL);
}

/* Starts an operation, which broker_decode() ends or discards. */
static const char *decode_begin(struct broker *broker, bool put, const char *collection,
                                struct span key)
{
    struct text *out = &broker->driver->out;
    if (collection == NULL) {
        return "the message is not an event of a meshsync sink; set 'collection' to store it";
    }
    /* The node checks the exact limit, because a typed key can be shorter than its text. */
    if (key.len > 4 * KEY_BYTES_MAX) {
        return "the key exceeds the store's limit of 478 bytes";
    }
    text_add_str(out, put ? "{\"op\":\"put\",\"collection\":" : "{\"op\":\"del\",\"collection\":");
    text_add_quoted(out, span_of(collection));
    text_add_str(out, ",\"key\":");
    text_add_bytes(out, key);
    return NULL;
}

static const char *decode_body(struct text *out, enum broker_value as, struct span body)
{
    if (body.len > VALUE_BYTES_MAX) {
        return too_large;
    }
    body = as == BROKER_JSON ? without_bom(body) : body;
    text_add_str(out, ",\"value\":");
    const size_t start = out->len;
    /* Escapes can make bytes six times as long. */
    (as == BROKER_BYTES && body.len > BATCH_BYTES ? text_add_b64 : text_add_bytes)(out, body);
    if (out->data[start] != '"') {
        return as == BROKER_BYTES ? NULL : "the body is not UTF-8";
    }
    text_add_str(out, as == BROKER_BYTES  ? ",\"type\":\"bytes\""
                      : as == BROKER_JSON ? ",\"type\":\"json\""
                                          : "");
    return as != BROKER_JSON || scan_valid(body) ? NULL : "the body is not valid JSON";
}

static const char *decode_type(struct text *out, struct span type)
{
    static const char *const known[] = {"bytes", "json", "int",     "float", "msgpack",
                                        "array", "row",  "counter", "set",   "map"};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (span_is(type, known[i])) {
            text_add_str(out, ",\"type\":");
            text_add_quoted(out, type);
            return NULL;
        }
    }
    return span_is(type, "content") ? "the value refers to a file, whose bytes no broker carries"
                                    : "the value has an unknown type";
}

static const char *decode_due(struct text *out, struct span due)
{
    int64_t due_ms = 0;
    if (!scan_int(due, &due_ms)) {
        return due.data != NULL ? "the expiry time is not a whole number" : NULL;
    }
    text_add_str(out, ",\"due_ms\":");
    text_add_int(out, due_ms);
    return NULL;
}

/* Restores the value that a raw sink sent. */
static const char *decode_typed_body(struct text *out, struct span type, struct span body)
{
    static const char *const plain[] = {"bytes", "text", "json"};
    for (int i = 0; i <= BROKER_JSON; i++) {
        if (span_is(type, plain[i])) {
            return decode_body(out, (enum broker_value)i, body);
        }
    }
    if (body.len > VALUE_BYTES_MAX) {
        return too_large;
    }
    text_add_str(out, ",\"value\":");
    if (span_is(type, "msgpack")) {
        text_add_b64(out, body);
    } else if (scan_valid(body)) {
        text_add_json(out, body);
    } else {
        return "the body is not valid JSON";
    }
    return span_is(type, "scalar") ? NULL : decode_type(out, type);
}

static enum broker_value decode_media_type(struct span type, struct span body)
{
    size_t len = 0;
    while (len < type.len && type.data[len] != ';' && type.data[len] != ' ') {
        len++;
    }
    const struct span end = len >= 5 ? (struct span){type.data + len - 5, 5} : type;
    if (has_prefix(end, "/json") || has_prefix(end, "+json") || (len == 0 && scan_valid(body))) {
        return BROKER_JSON;
    }
    return has_prefix(type, "text/") && utf8_valid(body.data, body.len) ? BROKER_TEXT
                                                                        : BROKER_BYTES;
}

static struct span decode_key(struct broker *broker, const struct broker_input *input)
{
    if (input->key.len > 0 || input->subject.len > 0) {
        return input->key.len > 0 ? input->key : input->subject;
    }
    if (input->event_id.len == 0) {
        return span_of(input->id);
    }
    /* An event's id is unique only within its source. */
    broker->key.len = 0;
    text_add(&broker->key, input->source.data, input->source.len);
    text_add(&broker->key, "/", 1);
    text_add(&broker->key, input->event_id.data, input->event_id.len);
    return text_span(&broker->key);
}

/* A broker's addresses can start again. The time then distinguishes equal messages. */
static void decode_archive(struct driver *driver, const struct broker_input *input)
{
    struct text *out = &driver->out;
    const int64_t time =
        driver->archive_times ? input->time % 1000000000000000000 : 0; /* 18 digits */
    text_add_str(out, time > 0 ? ",\"archive\":" : ",\"archive\":true");
    if (time > 0) {
        text_add_int(out, time);
    }
}

static void decode_forward(struct text *out, const struct broker_input *input, struct span body)
{
    text_add_str(out, "{\"message\":");
    if (body.data == NULL) {
        text_add_str(out, "null");
    } else {
        text_add_bytes(out, body);
    }
    const struct span key = input->key.len > 0 ? input->key : input->subject;
    if (key.len > 0) {
        text_add_str(out, ",\"key\":");
        text_add_bytes(out, key);
    }
    text_add_str(out, input->unordered ? ",\"unordered\":true" : "");
}

/* A raw message, or a CloudEvent in binary mode. */
static const char *decode_plain(struct broker *broker, const struct broker_input *input)
{
    struct text *out = &broker->driver->out;
    const bool typed = input->value_type.data != NULL;
    if (span_is(input->source, broker->driver->space)) {
        return NULL;
    }
    const bool empty = input->body.data == NULL && !typed;
    /* Another producer's event needs no data, and is then no delete. */
    const bool foreign = broker->format == BROKER_CLOUDEVENTS && input->type.len > 0 &&
                         !has_prefix(input->type, "meshsync.");
    if (broker->forwards) {
        decode_forward(out, input,
                       input->body.data == NULL && (foreign || typed) ? span_of("") : input->body);
        decode_archive(broker->driver, input);
        return NULL;
    }
    if (empty && !broker->keep_all && !foreign) {
        return input->key.data == NULL && input->subject.len == 0
                   ? "the message has neither a key nor a body"
                   : decode_begin(broker, false, broker->collection,
                                  input->key.data != NULL ? input->key : input->subject);
    }
    struct span key = typed && input->key.data != NULL ? input->key : decode_key(broker, input);
    if (broker->keep_all && !span_is(key, input->id)) {
        broker->unique.len = 0;
        text_add(&broker->unique, key.data, key.len);
        text_add_str(&broker->unique, "/");
        text_add_str(&broker->unique, input->id);
        key = text_span(&broker->unique);
    }
    const char *problem = decode_begin(broker, true, broker->collection, key);
    if (problem != NULL) {
        return problem;
    }
    if (broker->keep_all || span_is(key, input->id)) {
        decode_archive(broker->driver, input);
    }
    if (empty) {
        return decode_body(out, BROKER_JSON, span_of("null"));
    }
    if (typed) {
        problem = decode_typed_body(out, input->value_type,
                                    input->body.len > 0 ? input->body : span_of(""));
        return problem != NULL ? problem : decode_due(out, input->due_ms);
    }
    return decode_body(out,
                       broker->format == BROKER_RAW
                           ? broker->value
                           : decode_media_type(input->content_type, input->body),
                       input->body);
}

static bool decode_allows(const struct broker *broker, const char *collection)
{
    struct span name;
    for (const char *list = broker->collections; broker_next_name(&list, &name);) {
        if (span_is(name, "*") || span_is(name, collection)) {
            return true;
        }
    }
    return span_is(span_of(broker->collection), collection);
}

static const char *decode_current(struct broker *broker, struct span current)
{
    static const char *const names[] = {"value", "type", "due_ms", "fields"};
    struct text *out = &broker->driver->out;
    struct span members[4];
    scan_members(current, names, 4, members);
    if (members[0].data == NULL) {
        return "data.current has no value";
    }
    if (span_is(members[3], "null")) {
        return "the sender omitted the map's exact fields, which exceed 4 MiB as JSON";
    }
    text_add_str(out, ",\"value\":");
    text_add_json(out, members[3].data != NULL ? members[3] : members[0]);
    const char *problem = members[1].data != NULL
                              ? decode_type(out, decode_string(members[1], &broker->scratch))
                              : NULL;
    return problem != NULL ? problem : decode_due(out, members[2]);
}

/* An event of a meshsync sink. Only `current` is applied, so a repeat changes nothing. */
static const char *decode_change(struct broker *broker, struct span data)
{
    enum { COLLECTION, KEY, CURRENT, MEMBERS };
    static const char *const names[] = {"collection", "key", "current"};
    struct span members[MEMBERS];
    scan_members(data, names, MEMBERS, members);
    if (members[CURRENT].data == NULL && scan_member(data, "op").data != NULL &&
        (members[KEY].data == NULL || scan_member(data, "continued").data != NULL)) {
        return NULL; /* A reset, a node event, or a change whose value follows. */
    }
    const struct span name = decode_string(members[COLLECTION], &broker->name);
    if (!name_is_writable(name)) {
        return "data.collection is not a collection that a source may write";
    }
    if (!decode_allows(broker, name.data)) {
        if (broker->collections == NULL) {
            return "the event is for another collection; list the wanted ones in 'collections'";
        }
        if (!broker->filter_logged) {
            broker->filter_logged = true;
            driver_log("skipping events outside 'collections', such as those for '%s'", name.data);
        }
        return NULL;
    }
    broker->key.len = 0;
    if (!scan_bytes(members[KEY], &broker->key)) {
        return "data.key is neither a string nor bytes";
    }
    if (members[CURRENT].data == NULL) {
        return scan_member(data, "too_large").data != NULL
                   ? "the sender omitted the value, which exceeds 4 MiB as JSON"
                   : "data.current is missing";
    }
    const bool put = !span_is(members[CURRENT], "null");
    const char *problem = decode_begin(broker, put, name.data, text_span(&broker->key));
    return problem != NULL || !put ? problem : decode_current(broker, members[CURRENT]);
}

static const char *decode_base64(struct broker *broker, struct span json, struct span *bytes)
{
    const struct span coded = decode_string(json, &broker->scratch);
    broker->body.len = 0;
    if (coded.data == NULL || !text_add_from_base64(&broker->body, coded, "\r\n=",
                                                    sodium_base64_VARIANT_ORIGINAL_NO_PADDING)) {
        return "data_base64 is not base64";
    }
    *bytes = text_span(&broker->body);
    return NULL;
}

/* A CloudEvent in structured mode. */
static const char *decode_event(struct broker *broker, const struct broker_input *input)
{
    enum { SPECVERSION, ID, SOURCE, TYPE, SUBJECT, MEDIA_TYPE, DATA, DATA_BASE64, MEMBERS };
    static const char *const names[] = {"specversion",     "id",   "source",     "type", "subject",
                                        "datacontenttype", "data", "data_base64"};
    struct span event[MEMBERS];
    const struct span body = without_bom(input->body);
    if (!scan_valid(body)) {
        return "the body is not valid JSON in UTF-8; for plain messages, set format = raw";
    }
    scan_members(body, names, MEMBERS, event);
    for (size_t i = 0; i < DATA; i++) {
        const bool given = event[i].data != NULL && !span_is(event[i], "null");
        event[i] = decode_string(event[i], &broker->header_values[i]);
        if (i <= TYPE && event[i].len == 0) {
            return "a CloudEvent needs specversion, id, source and type; for plain messages, set "
                   "format = raw";
        }
        if (given && event[i].data == NULL) {
            return "the subject or the content type is not a valid string";
        }
    }
    if (span_is(event[SOURCE], broker->driver->space)) {
        return NULL;
    }
    if (has_prefix(event[TYPE], "meshsync.")) {
        return decode_change(broker, event[DATA]);
    }
    struct broker_input plain = {.id = input->id,
                                 .time = input->time,
                                 .unordered = input->unordered,
                                 .key = input->key,
                                 .source = event[SOURCE],
                                 .subject = event[SUBJECT],
                                 .event_id = event[ID],
                                 .body = event[DATA].data != NULL ? event[DATA] : span_of("null")};
    const char *problem = NULL;
    if (event[DATA_BASE64].data != NULL && !span_is(event[DATA_BASE64], "null")) {
        problem = decode_base64(broker, event[DATA_BASE64], &plain.body);
        plain.content_type =
            event[MEDIA_TYPE].len > 0 ? event[MEDIA_TYPE] : span_of("application/octet-stream");
    } else if (plain.body.data[0] == '"') {
        plain.body = decode_string(plain.body, &broker->body);
        plain.content_type = span_of("text/plain");
        problem = plain.body.data == NULL ? "the data is not valid Unicode" : NULL;
    } else {
        plain.content_type = span_of("application/json");
    }
    return problem != NULL ? problem : decode_plain(broker, &plain);
}

/* A raw source would otherwise store the events of its own space's `cloudevents` sink, forever. */
static bool decode_is_echo(struct broker *broker, struct span body)
{
    const struct span space = span_of(broker->driver->space);
    return body.len > space.len && memmem(body.data, body.len, space.data, space.len) != NULL &&
           span_is(decode_string(scan_member(body, "source"), &broker->scratch), space.data) &&
           has_prefix(scan_member(body, "type"), "\"meshsync.");
}

void broker_decode(struct broker *broker, const struct broker_input *input)
{
    struct text *out = &broker->driver->out;
    const size_t start = out->len;
    const bool binary = input->specversion.data != NULL &&
                        !has_prefix(input->content_type, "application/cloudevents");
    /* Without specversion, headers such as "id" and "subject" are the application's own. */
    const struct broker_input bare = {.id = input->id,
                                      .time = input->time,
                                      .key = input->key,
                                      .body = input->body,
                                      .unordered = input->unordered};
    const char *problem = NULL;
    if (binary) {
        problem = decode_plain(broker, input);
    } else if (broker->format == BROKER_CLOUDEVENTS && input->body.data != NULL) {
        problem = decode_event(broker, &bare);
    } else if (input->body.data == NULL || !decode_is_echo(broker, input->body)) {
        problem = decode_plain(broker, &bare);
    }
    if (problem != NULL ||
        out->len - start > (broker->forwards ? FORWARD_BYTES_MAX : OPERATION_BYTES_MAX)) {
        out->len = start;
        driver_reject(broker->driver, input->id,
                      problem != NULL ? problem : "the value exceeds 7 MiB as JSON", input->body);
    } else if (out->len > start) {
        text_add_str(out, ",\"id\":");
        text_add_quoted(out, span_of(input->id));
        text_add_str(out, "}\n");
    }
}

bool broker_batch_full(const struct broker *broker)
{
    return broker->driver->out.len >= BATCH_BYTES;
}
