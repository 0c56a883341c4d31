/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a sink's events into broker messages. */
#include "drivers/common/broker.h"
#include "reader/utf8.h"

enum { SPECVERSION, ID, SOURCE, TYPE, SUBJECT, TIME, DATA, EVENT_MEMBERS };
static const char *const event_names[] = {"specversion", "id",   "source", "type",
                                          "subject",     "time", "data"};

/* Returns an absent span if the value is neither a string nor bytes. */
static struct span encode_bytes(struct span value, struct text *buffer)
{
    buffer->len = 0;
    return scan_bytes(value, buffer) ? text_span(buffer) : span_of(NULL);
}

static void encode_header(struct broker *broker, const char *name, struct span json,
                          struct broker_output *output)
{
    if (json.data != NULL) {
        struct text *value = &broker->header_values[output->headers_count];
        if (encode_bytes(json, value).data == NULL) {
            text_add(value, json.data, json.len);
        }
        output->headers[output->headers_count].name = name;
        output->headers[output->headers_count++].value = text_str(value);
    }
}

/* Sets the body, and the headers from which a source restores the value's type and expiry. */
static const char *encode_value(struct broker *broker, struct span current,
                                struct broker_output *output)
{
    static const char *const names[] = {"value", "type", "unpacked", "due_ms"};
    struct span members[4];
    scan_members(current, names, 4, members);
    const struct span value = members[0];
    struct span type = members[1];
    if (value.data == NULL) {
        return "the event has no value";
    }
    const struct span bytes = encode_bytes(value, &broker->body);
    if (type.data == NULL) {
        const char first = value.data[0];
        type = span_of(first == '"' && broker->value != BROKER_JSON ? "\"text\""
                       : first != '{' && first != '['               ? "\"scalar\""
                       : bytes.data != NULL                         ? "\"bytes\""
                                                                    : "\"json\"");
    }
    const bool packed = span_is(type, "\"msgpack\"");
    const bool binary = packed || span_is(type, "\"bytes\"") || span_is(type, "\"opaque\"");
    const bool quoted =
        span_is(type, "\"scalar\"") || span_is(type, "\"float\"") || span_is(type, "\"map\"");
    output->body = bytes.data != NULL && !quoted ? bytes : value;
    output->content_type =
        span_is(type, "\"text\"") ? "text/plain; charset=utf-8" : "application/json";
    if (packed && broker->value != BROKER_BYTES) {
        if (members[2].data == NULL) {
            return "JSON cannot express this MessagePack value; set value = bytes";
        }
        output->body = members[2];
        type = span_of("\"json\"");
    } else if (binary && broker->value == BROKER_JSON) {
        if (!scan_valid(bytes)) {
            return "the value's bytes are not JSON; set value = bytes";
        }
    } else if (binary) {
        if (broker->value == BROKER_TEXT && !utf8_valid(bytes.data, bytes.len)) {
            return "the value's bytes are not UTF-8; set value = bytes";
        }
        output->content_type = packed ? "application/msgpack" : "application/octet-stream";
    }
    encode_header(broker, "valuetype", type, output);
    encode_header(broker, "duems", members[3], output);
    return NULL;
}

bool broker_encode(struct broker *broker, struct span line, struct broker_output *output)
{
    static const char *const names[] = {"collection", "key", "current"};
    struct span event[EVENT_MEMBERS];
    struct span data[3];
    *output = (struct broker_output){.deleted = false};
    driver_event_id(line, output->id);
    scan_members(line, event_names, EVENT_MEMBERS, event);
    scan_members(event[DATA], names, 3, data);
    const struct span current = data[2];
    output->key = encode_bytes(data[1], &broker->key);
    if (output->key.data != NULL && broker->driver->many_spaces) {
        (void)encode_bytes(scan_member(event[DATA], "space"), &broker->key);
        text_add_str(&broker->key, "/");
        (void)scan_bytes(data[1], &broker->key);
        output->key = text_span(&broker->key);
    }
    if (output->key.data != NULL) {
        output->collection = encode_bytes(data[0], &broker->name);
    }
    output->deleted = span_is(current, "null");
    if (broker->format == BROKER_CLOUDEVENTS) {
        /* A compacted topic refuses a message without a key. */
        output->message_key =
            encode_bytes(event[event[SUBJECT].data != NULL ? SUBJECT : TYPE], &broker->scratch);
        output->body = line;
        output->content_type = "application/cloudevents+json";
        return true;
    }
    if (current.data == NULL && scan_member(event[DATA], "too_large").data == NULL) {
        return false;
    }
    output->message_key = output->key;
    for (size_t i = 0; i < DATA; i++) {
        encode_header(broker, event_names[i], event[i], output);
    }
    const char *problem = current.data == NULL ? "the value exceeds 4 MiB as JSON"
                          : output->deleted    ? NULL
                                               : encode_value(broker, current, output);
    if (problem != NULL) {
        driver_reject(broker->driver, output->id, problem, span_of(NULL));
    }
    return problem == NULL;
}
