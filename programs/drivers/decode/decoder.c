/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the framing of a message's key and body, and finds its key. */
#include "drivers/decode/decoder.h"

#include <inttypes.h>

#include "drivers/common/broker.h"

enum {
    FRAME_BYTES = 5,           /* A zero, and the schema's id in network order. */
    KEY_TEXT_BYTES_MAX = 2048, /* The node checks the exact limits. */
    VALUE_JSON_BYTES_MAX = 7 << 20,
};

static bool part_is_framed(const struct decoder *decoder, struct span raw)
{
    return decoder->find_schema != NULL && raw.len >= FRAME_BYTES && raw.data[0] == '\0';
}

static const char *part_json(const struct decoder *decoder, struct decoder_part *part,
                             const struct shape *shape, struct span json)
{
    static const char *const names[] = {"schema", "payload"};
    struct span members[2] = {{NULL, 0}, {NULL, 0}};
    if (json.len >= 3 && memcmp(json.data, "\xef\xbb\xbf", 3) == 0) {
        json = (struct span){json.data + 3, json.len - 3};
    }
    if (!scan_trim(&json)) {
        return span_starts(json, '\0') && decoder->find_schema == NULL
                   ? "it is not JSON; for Schema Registry framing, set registry_url"
                   : "it is not valid JSON";
    }
    if (decoder->envelope != ENVELOPE_NONE && shape == NULL) {
        scan_members(json, names, 2, members);
    }
    if (members[1].data == NULL || !(span_starts(members[0], '{') || span_is(members[0], "null"))) {
        part->bare = shape == NULL;
        return logical_decode(shape, json, &part->json);
    }
    part->bare = span_is(members[0], "null");
    if (!span_equals(members[0], text_span(&part->schema_text))) {
        part->schema_text.len = 0;
        text_add(&part->schema_text, members[0].data, members[0].len);
        schema_fini(&part->schema);
        schema_add_json(&part->schema, members[0]);
    }
    return part->schema.problem != NULL
               ? part->schema.problem
               : logical_decode(part->schema.root, members[1], &part->json);
}

/* Sets part->json. */
static const char *part_decode(struct decoder *decoder, struct decoder_part *part)
{
    const bool framed = part_is_framed(decoder, part->raw);
    const char *problem = "the schema's id is invalid";
    uint32_t id = 0;
    part->json.len = 0;
    part->bare = false;
    for (size_t i = 1; framed && i < FRAME_BYTES; i++) {
        id = id << 8 | (unsigned char)part->raw.data[i];
    }
    if (!framed) {
        problem = part_json(decoder, part, NULL, part->raw);
    } else if (id <= INT32_MAX) { /* A registry would answer as if the path were wrong. */
        const struct schema *schema = decoder->find_schema(id);
        const struct span rest = {part->raw.data + FRAME_BYTES, part->raw.len - FRAME_BYTES};
        problem = schema->problem;
        if (problem == NULL && !schema->is_avro) {
            problem = part_json(decoder, part, schema->root, rest);
        } else if (problem == NULL && schema->root->type == AVRO_BYTES) {
            /* Confluent's serializers write these without a length. */
            text_add_str(&part->json, "\"");
            text_add_base64url(&part->json, rest);
            text_add_str(&part->json, "\"");
            problem = schema->root->logical != LOGICAL_NONE
                          ? "serializers disagree on a decimal outside a record"
                          : NULL;
        } else if (problem == NULL) {
            problem = datum_decode(schema->root, rest, &part->json);
        }
    }
    if (problem == NULL) {
        return NULL;
    }
    const bool body = part == &decoder->body;
    decoder->reason.len = 0;
    text_add_str(&decoder->reason, body ? "cannot decode the body" : "cannot decode the key");
    if (framed) {
        text_printf(&decoder->reason, " with schema %" PRIu32, id);
    }
    text_printf(&decoder->reason, ": %s%s", problem, body ? "" : "; set key_field or key_format");
    return text_str(&decoder->reason);
}

/* Writes one part as in the text of a typed key. */
static bool key_add(struct decoder *decoder, struct span value, bool composite, struct text *key)
{
    decoder->scratch.len = 0;
    if (scan_string(value, &decoder->scratch)) {
        value = text_span(&decoder->scratch);
    } else if (value.len == 0 || strchr("{[n\"", value.data[0]) != NULL) {
        return false;
    }
    for (size_t i = 0; i < value.len; i++) {
        text_add_str(key, composite && (value.data[i] == '/' || value.data[i] == '\\') ? "\\" : "");
        text_add(key, &value.data[i], 1);
    }
    return true;
}

/* Finds a member by its name, or else by a path with dots. It overwrites the dots. */
static struct span key_lookup(struct span object, char *path)
{
    for (;;) {
        const struct span value = scan_member(object, path);
        char *dot = strchr(path, '.');
        if (value.data != NULL || dot == NULL) {
            return value;
        }
        *dot = '\0';
        object = scan_member(object, path);
        path = dot + 1;
    }
}

static const char *key_of_fields(struct decoder *decoder, struct span row, struct text *key)
{
    const bool composite = strchr(decoder->key_field, ',') != NULL;
    struct span name;
    for (const char *list = decoder->key_field; broker_next_name(&list, &name);) {
        decoder->scratch.len = 0;
        text_printf(&decoder->scratch, "%.*s", (int)name.len, name.data);
        if (!key_add(decoder, key_lookup(row, decoder->scratch.data), composite, key)) {
            decoder->reason.len = 0;
            text_printf(&decoder->reason,
                        "the key field '%.*s' is missing, or is not text, a number or a boolean",
                        (int)name.len, name.data);
            return text_str(&decoder->reason);
        }
        text_add_str(key, list != NULL ? "/" : "");
    }
    return NULL;
}

static const char *key_of_message(struct decoder *decoder, struct text *key)
{
    struct decoder_part *part = &decoder->message_key;
    if (part->raw.len == 0) {
        return "the message has no key; set key_field, or keep = all";
    }
    if (decoder->key_format == KEY_FORMAT_BYTES ||
        (decoder->key_format == KEY_FORMAT_AUTO && !part_is_framed(decoder, part->raw) &&
         decoder->envelope != ENVELOPE_DEBEZIUM &&
         (decoder->envelope == ENVELOPE_NONE || !span_starts(part->raw, '{')))) {
        text_add(key, part->raw.data, part->raw.len);
        return NULL;
    }
    const char *problem = part_decode(decoder, part);
    if (problem != NULL) {
        return problem;
    }
    struct span json = text_span(&part->json);
    struct span name;
    struct span value;
    size_t count = 0;
    for (struct span rest = json; scan_next(&rest, &name, &value);) {
        count++;
    }
    bool good = count > 0 || key_add(decoder, json, false, key);
    for (size_t i = 0; good && scan_next(&json, &name, &value); i++) {
        text_add_str(key, i > 0 ? "/" : "");
        good = key_add(decoder, value, count > 1, key);
    }
    return good ? NULL : "a part of the key is not text, a number or a boolean; set key_field";
}

const char *decoder_key(struct decoder *decoder, struct span row, struct text *key)
{
    key->len = 0;
    const char *problem = decoder->key_field != NULL ? key_of_fields(decoder, row, key)
                                                     : key_of_message(decoder, key);
    return key->len > KEY_TEXT_BYTES_MAX ? "the key exceeds the store's limit of 478 bytes"
                                         : problem;
}

bool decoder_key_is_other(struct decoder *decoder)
{
    struct decoder_part *part = &decoder->message_key;
    return decoder->key_field != NULL && part_decode(decoder, part) == NULL &&
           span_starts(text_span(&part->json), '{') &&
           decoder_key(decoder, text_span(&part->json), &decoder->key) != NULL;
}

const char *decoder_begin(struct decoder *decoder, const char *op, struct span key,
                          struct span value)
{
    struct text *out = &decoder->driver->out;
    if (value.len > VALUE_JSON_BYTES_MAX) {
        return "the value exceeds 7 MiB as JSON";
    }
    text_printf(out, "{\"op\":\"%s\",\"collection\":", op);
    text_add_quoted(out, span_of(decoder->collection));
    text_add_str(out, ",\"key\":");
    text_add_bytes(out, key);
    text_add_str(out, ",\"id\":");
    text_add_quoted(out, text_span(&decoder->id));
    if (value.data != NULL) {
        text_add_str(out, ",\"type\":\"json\",\"value\":");
        (span_starts(value, '{') ? text_add_json : text_add_quoted)(out, value);
    }
    return NULL;
}

void decoder_delete(struct decoder *decoder, struct span key)
{
    (void)decoder_begin(decoder, "del", key, span_of(NULL));
    text_add_str(&decoder->driver->out, "}\n");
}

static const char *decoder_tombstone(struct decoder *decoder)
{
    struct decoder_part *part = &decoder->message_key;
    const bool fields = decoder->key_field != NULL;
    /* A plain key may only choose the partition, so it does not stand for key_field. */
    const bool decoded =
        fields && decoder->key_format != KEY_FORMAT_BYTES && part_decode(decoder, part) == NULL;
    const char *problem =
        decoder_key(decoder, decoded ? text_span(&part->json) : span_of(NULL), &decoder->key);
    if (problem != NULL && fields) {
        /* Debezium's delete event has come before, with the row. */
        return decoder->envelope == ENVELOPE_DEBEZIUM
                   ? NULL
                   : "the message has no body, and its key lacks the fields of key_field";
    }
    if (problem == NULL &&
        (decoder->held_line.len == 0 ||
         !span_equals(text_span(&decoder->key), text_span(&decoder->held_key)))) {
        decoder_delete(decoder, text_span(&decoder->key));
    }
    return problem;
}

/* Stores the whole value. */
static const char *decoder_store(struct decoder *decoder, struct span value)
{
    const bool archive = decoder->keep_all;
    struct text *key = &decoder->key;
    struct span row = value;
    if (decoder->envelope == ENVELOPE_DEBEZIUM) {
        row = scan_member(value, "after");
        row = span_starts(row, '{') ? row : scan_member(value, "before");
    }
    const bool keyed = decoder->key_field != NULL ? !archive || span_starts(row, '{')
                                                  : decoder->message_key.raw.len > 0;
    key->len = 0;
    const char *problem = keyed ? decoder_key(decoder, row, key) : NULL;
    if (archive || !keyed) {
        text_add_str(key, keyed ? "/" : "");
        text_add_str(key, text_str(&decoder->id));
    }
    problem = problem != NULL ? problem : decoder_begin(decoder, "put", text_span(key), value);
    if (problem == NULL) {
        if (archive || !keyed) {
            text_add_str(&decoder->driver->out, ",\"archive\":");
            text_add_json(&decoder->driver->out, decoder->archive);
        }
        text_add_str(&decoder->driver->out, "}\n");
    }
    return problem;
}

static const char *decoder_message(struct decoder *decoder)
{
    struct span value = span_of("null");
    const bool empty = decoder->body.raw.data == NULL;
    if (!empty) {
        const char *problem = part_decode(decoder, &decoder->body);
        if (problem != NULL) {
            return problem;
        }
        value = text_span(&decoder->body.json);
    }
    if (decoder->keep_all) {
        return decoder_store(decoder, value);
    }
    if (empty || (decoder->envelope != ENVELOPE_NONE && span_is(value, "null"))) {
        return decoder_tombstone(decoder);
    }
    return (decoder->envelope == ENVELOPE_DEBEZIUM ? debezium_take : decoder_store)(decoder, value);
}

static struct span decoder_bytes(struct span json, struct text *buffer)
{
    buffer->len = 0;
    return scan_bytes(json, buffer) ? text_span(buffer) : span_of(NULL);
}

void decoder_take(struct decoder *decoder, struct span line)
{
    enum { MESSAGE, KEY, ID, UNORDERED, ARCHIVE, MEMBERS };
    static const char *const names[] = {"message", "key", "id", "unordered", "archive"};
    struct span members[MEMBERS];
    scan_members(line, names, MEMBERS, members);
    if (members[MESSAGE].data == NULL || members[ID].data == NULL) {
        debezium_pass(decoder, line);
        return;
    }
    decoder->body.raw = decoder_bytes(members[MESSAGE], &decoder->body.bytes);
    decoder->message_key.raw = decoder_bytes(members[KEY], &decoder->message_key.bytes);
    decoder->archive = members[ARCHIVE].len > 0 && scan_valid(members[ARCHIVE]) ? members[ARCHIVE]
                                                                                : span_of("true");
    decoder->unordered = span_is(members[UNORDERED], "true");
    (void)decoder_bytes(members[ID], &decoder->id);
    const char *problem = decoder_message(decoder);
    if (problem != NULL) {
        driver_reject(decoder->driver, text_str(&decoder->id), problem, decoder->body.raw);
    }
}
