/* SPDX-License-Identifier: Apache-2.0 */
/* Converts JSON and command-line text to meshsync values, and validates UTF-8. */
#include "values/values.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "reader/json_buffer.h"

static const char *const value_type_names[] = {
    [MESHSYNC_VALUE_NIL] = "nil",       [MESHSYNC_VALUE_BYTES] = "bytes",
    [MESHSYNC_VALUE_STRING] = "string", [MESHSYNC_VALUE_INT] = "int",
    [MESHSYNC_VALUE_FLOAT] = "float",   [MESHSYNC_VALUE_BOOL] = "bool",
    [MESHSYNC_VALUE_JSON] = "json",     [MESHSYNC_VALUE_MSGPACK] = "msgpack",
    [MESHSYNC_VALUE_OPAQUE] = "opaque", [MESHSYNC_VALUE_ARRAY] = "array",
    [MESHSYNC_VALUE_ROW] = "row",       [MESHSYNC_VALUE_CONTENT] = "content",
};

enum { VALUE_TYPES_COUNT = (int)(sizeof value_type_names / sizeof value_type_names[0]) };

static const char value_no_memory[] = "out of memory";
const char value_too_large[] = "is over the limit of 4194304 bytes: store it as a file";

const char *value_type_name(int32_t type)
{
    return type >= 0 && type < VALUE_TYPES_COUNT && value_type_names[type] != NULL
               ? value_type_names[type]
               : "opaque";
}

int32_t value_type_by_name(const char *name)
{
    for (int32_t i = 0; i < VALUE_TYPES_COUNT; i++) {
        if (value_type_names[i] != NULL && strcmp(value_type_names[i], name) == 0) {
            return i;
        }
    }
    return -1;
}

meshsync_value value_from_text(const char *text, size_t len)
{
    return (meshsync_value){
        .bytes = {(const uint8_t *)text, len},
        .type = utf8_valid(text, len) ? MESHSYNC_VALUE_STRING : MESHSYNC_VALUE_BYTES,
    };
}

bool owned_value_copy(struct owned_value *owned, const meshsync_value *value)
{
    *owned = (struct owned_value){.value = *value, .memory = malloc(value->bytes.len + 1)};
    owned->value.bytes.data = owned->memory;
    if (owned->memory != NULL && value->bytes.len > 0) {
        memcpy(owned->memory, value->bytes.data, value->bytes.len);
    }
    return owned->memory != NULL;
}

void owned_value_fini(struct owned_value *owned)
{
    free(owned->memory);
    *owned = (struct owned_value){.memory = NULL};
}

void owned_bytes_fini(struct owned_bytes *owned)
{
    free(owned->memory);
    *owned = (struct owned_bytes){.memory = NULL};
}

static bool json_is_b64(const json_t *json)
{
    return json_is_object(json) && json_object_size(json) == 1 &&
           json_is_text(json_object_get(json, "b64"));
}

const char *bytes_from_json(const json_t *json, struct owned_bytes *out)
{
    *out = (struct owned_bytes){.memory = NULL};
    if (json_is_text(json)) {
        size_t len = json_string_length(json);
        out->memory = malloc(len + 1);
        if (out->memory == NULL) {
            return value_no_memory;
        }
        memcpy(out->memory, json_string_value(json), len);
        out->bytes = (meshsync_bytes){out->memory, len};
        return NULL;
    }
    if (json_is_b64(json)) {
        const json_t *text = json_object_get(json, "b64");
        size_t len = 0;
        if (!base64_parse(json_string_value(text), json_string_length(text), &out->memory, &len)) {
            return "has a \"b64\" member that is not valid base64url";
        }
        out->bytes = (meshsync_bytes){out->memory, len};
        return NULL;
    }
    return "must be a string or {\"b64\":...}";
}

static const char *value_of_bytes(const json_t *json, int32_t type, struct owned_value *out)
{
    struct owned_bytes bytes;
    const char *problem = bytes_from_json(json, &bytes);
    if (problem != NULL) {
        owned_bytes_fini(&bytes);
        return problem;
    }
    out->value.type = type;
    out->value.bytes = bytes.bytes;
    out->memory = bytes.memory;
    return NULL;
}

/* Converts a string value, which may be given in base64url but must be valid UTF-8. */
static const char *value_of_text(const json_t *json, struct owned_value *out)
{
    const char *problem = value_of_bytes(json, MESHSYNC_VALUE_STRING, out);
    if (problem != NULL) {
        return problem;
    }
    return utf8_valid(out->value.bytes.data, out->value.bytes.len) ? NULL : "is not valid UTF-8";
}

/* Stops one byte beyond the limit of a value. */
static void value_collect(void *user, const void *data, size_t len)
{
    struct json_buffer *text = user;
    const size_t left = MESHSYNC_VALUE_BYTES_MAX + 1 - text->len;
    json_buffer_add(text, data, len < left ? len : left);
}

/* Stores JSON as compact text. */
static const char *value_of_any_json(const json_t *json, struct owned_value *out)
{
    struct json_buffer text = {.data = NULL};
    json_write(json, JSON_ONE_LINE, value_collect, &text);
    out->memory = text.data;
    out->value.type = MESHSYNC_VALUE_JSON;
    out->value.bytes = (meshsync_bytes){out->memory, text.len};
    return text.failed                           ? value_no_memory
           : text.len > MESHSYNC_VALUE_BYTES_MAX ? value_too_large
                                                 : NULL;
}

/* A number with a fraction or exponent becomes a float. An integer beyond 64 bits becomes a string,
 * to preserve its digits. */
static const char *value_of_number_text(const char *text, struct owned_value *out)
{
    if (strpbrk(text, ".eE") == NULL) {
        out->memory = strdup(text);
        out->value.type = MESHSYNC_VALUE_STRING;
        out->value.bytes = meshsync_bytes_of(out->memory);
        return out->memory != NULL ? NULL : value_no_memory;
    }
    out->value.type = MESHSYNC_VALUE_FLOAT;
    out->value.real = strtod(text, NULL);
    return isfinite(out->value.real) ? NULL : "is out of range for a float";
}

static const char *value_implied(const json_t *json, struct owned_value *out)
{
    switch (json_typeof(json)) {
    case JSON_STRING:
        if (json_deferred(json).len > 0) {
            return value_of_any_json(json, out);
        }
        return json_is_text(json) ? value_of_bytes(json, MESHSYNC_VALUE_STRING, out)
                                  : value_of_number_text(json_number_text(json), out);
    case JSON_INTEGER:
        out->value.type = MESHSYNC_VALUE_INT;
        out->value.integer = json_integer_value(json);
        return NULL;
    case JSON_REAL:
        out->value.type = MESHSYNC_VALUE_FLOAT;
        out->value.real = json_real_value(json);
        return NULL;
    case JSON_TRUE:
    case JSON_FALSE:
        out->value.type = MESHSYNC_VALUE_BOOL;
        out->value.integer = json_is_true(json);
        return NULL;
    case JSON_NULL: out->value.type = MESHSYNC_VALUE_NIL; return NULL;
    case JSON_OBJECT:
        if (json_is_b64(json)) {
            return value_of_bytes(json, MESHSYNC_VALUE_BYTES, out);
        }
        return value_of_any_json(json, out);
    case JSON_ARRAY: return value_of_any_json(json, out);
    }
    return "is not valid JSON";
}

/* Parses an integer. A form such as 12.0 is accepted, because some programs write all numbers as
 * floats. */
static bool value_whole(const char *text, int64_t *integer)
{
    char digits[24];
    const char *point = strchr(text, '.');
    if (point == NULL || point[1] != '0' || point[1 + strspn(point + 1, "0")] != '\0' ||
        (size_t)(point - text) >= sizeof digits) {
        return parse_i64(text, integer);
    }
    memcpy(digits, text, (size_t)(point - text));
    digits[point - text] = '\0';
    return parse_i64(digits, integer);
}

static const char *value_of_number(const json_t *json, int32_t type, struct owned_value *out)
{
    const char *text = json_number_text(json);
    text = text == NULL ? json_string_value(json) : text;
    out->value.type = type;
    if (type == MESHSYNC_VALUE_INT) {
        out->value.integer = json_integer_value(json);
        /* If the integer is given as a string, reject a fractional part, because "1.000" could mean
         * one thousand. */
        bool good = json_is_integer(json) ||
                    (text != NULL &&
                     (json_is_text(json) ? parse_i64 : value_whole)(text, &out->value.integer));
        return good ? NULL : "is not an integer that fits in 64 bits";
    }
    out->value.real = json_number_value(json);
    if (json_is_number(json)) {
        return NULL;
    }
    if (text != NULL && strcmp(text, "nan") == 0) {
        out->value.real = (double)NAN;
    } else if (text != NULL && strcmp(text, "inf") == 0) {
        out->value.real = (double)INFINITY;
    } else if (text != NULL && strcmp(text, "-inf") == 0) {
        out->value.real = (double)-INFINITY;
    } else {
        char *end = NULL;
        out->value.real = text != NULL ? strtod(text, &end) : 0;
        return end != NULL && end != text && *end == '\0' ? NULL : "is not a number";
    }
    return NULL;
}

const char *value_from_json(const json_t *json, const char *type, struct owned_value *out)
{
    *out = (struct owned_value){.memory = NULL};
    if (json == NULL) {
        return "is missing";
    }
    if (type == NULL) {
        return value_implied(json, out);
    }
    switch (value_type_by_name(type)) {
    case MESHSYNC_VALUE_NIL: out->value.type = MESHSYNC_VALUE_NIL; return NULL;
    case MESHSYNC_VALUE_BYTES: return value_of_bytes(json, MESHSYNC_VALUE_BYTES, out);
    case MESHSYNC_VALUE_MSGPACK: return value_of_bytes(json, MESHSYNC_VALUE_MSGPACK, out);
    case MESHSYNC_VALUE_STRING: return value_of_text(json, out);
    case MESHSYNC_VALUE_ARRAY: return value_of_array(json, out);
    case MESHSYNC_VALUE_CONTENT: return value_of_reference(json, out);
    case MESHSYNC_VALUE_ROW: return value_of_row(json, out);
    case MESHSYNC_VALUE_INT: return value_of_number(json, MESHSYNC_VALUE_INT, out);
    case MESHSYNC_VALUE_FLOAT: return value_of_number(json, MESHSYNC_VALUE_FLOAT, out);
    case MESHSYNC_VALUE_BOOL:
        return json_is_boolean(json) ? value_implied(json, out) : "is neither true nor false";
    case MESHSYNC_VALUE_JSON:
        if (json_is_text(json)) {
            return value_of_bytes(json, MESHSYNC_VALUE_JSON, out);
        }
        return value_of_any_json(json, out);
    }
    return "has a type that cannot be written";
}

const char *value_from_json_text(const char *text, size_t len, const char *type,
                                 struct owned_value *out, struct json_syntax_error *problem)
{
    *out = (struct owned_value){.memory = NULL};
    json_t *json = json_read_shallow(text, len, problem);
    if (json == NULL) {
        return "is not valid JSON";
    }
    const char *message = type != NULL           ? value_from_json(json, type, out)
                          : json_is_object(json) ? value_of_any_json(json, out)
                                                 : value_implied(json, out);
    problem->message[0] = '\0';
    json_decref(json);
    return message;
}
