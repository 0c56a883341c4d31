/* SPDX-License-Identifier: Apache-2.0 */
/* A JSON serializer. Numbers that the parser kept as text are written unchanged, and floats are
 * written in their shortest form. See json_text.h. */
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/json_buffer.h"

struct json_out {
    json_sink_fn sink;
    void *user;
    enum json_layout layout;
    int depth;
};

/* As in jansson, numbers with an exponent in this range are written without exponent notation. */
enum { REAL_PLAIN_MIN = -4, REAL_PLAIN_MAX = 16 };

const char *real_text(double real, char text[REAL_TEXT_BYTES])
{
    char digits[REAL_TEXT_BYTES];
    /* Find the fewest digits that identify the double; 17 are always enough. The search starts at
     * 15 digits, which a normal double always preserves. For a subnormal number, which has less
     * precision, it starts at 1. */
    int precision = fabs(real) < DBL_MIN ? 1 : DBL_DIG;
    int power = 0;
    do {
        (void)snprintf(digits, sizeof digits, "%.*e", precision - 1, real);
        /* A power of two is also identified by a number that is twice as far above it. */
        char *last = strchr(digits, 'e') - 1;
        if (precision == DBL_DIG + 1 && fabs(frexp(real, &power)) == 0.5 && *last < '9' &&
            strtod(digits, NULL) != real) {
            ++*last;
        }
    } while (strtod(digits, NULL) != real && ++precision <= DBL_DECIMAL_DIG);
    char *mark = strchr(digits, 'e');
    long exponent = strtol(mark + 1, NULL, 10);
    /* Here the plain form would have more digits than those that identify the double. */
    if (exponent == REAL_PLAIN_MAX && exponent >= precision) {
        const int sign = real < 0;
        (void)snprintf(text, REAL_TEXT_BYTES, "%.*s%.*s%0*d.0", sign + 1, digits, precision - 1,
                       digits + sign + 2, (int)exponent + 1 - precision, 0);
        return text;
    }
    if (exponent >= REAL_PLAIN_MIN && exponent <= REAL_PLAIN_MAX) {
        long decimals = precision - 1 - exponent;
        (void)snprintf(text, REAL_TEXT_BYTES, "%.*f", decimals > 1 ? (int)decimals : 1, real);
        char *last = text + strlen(text) - 1;
        while (*last == '0' && last[-1] != '.') {
            *last-- = '\0';
        }
        return text;
    }
    char *last = mark - 1;
    while (last > digits && *last == '0') {
        last--;
    }
    last -= *last == '.' ? 1 : 0;
    (void)snprintf(text, REAL_TEXT_BYTES, "%.*se%ld", (int)(last + 1 - digits), digits, exponent);
    return text;
}

static void write_text(struct json_out *out, const char *text)
{
    out->sink(out->user, text, strlen(text));
}

static void write_escaped(struct json_out *out, const char *text, size_t len)
{
    static const char letters[] = "btn\0fr"; /* Escape letters for the character codes 8 to 13. Code
                                                11 has no letter. */
    size_t from = 0;
    for (size_t i = 0; i < len; i++) {
        uint8_t byte = (uint8_t)text[i];
        if (byte >= ' ' && byte != '"' && byte != '\\') {
            continue;
        }
        char escape[8] = {'\\', (char)byte, '\0'};
        if (byte >= 8 && byte <= 13 && letters[byte - 8] != '\0') {
            escape[1] = letters[byte - 8];
        } else if (byte < ' ') {
            memcpy(escape, byte < 16 ? "\\u000" : "\\u001", sizeof "\\u000");
            escape[5] = "0123456789ABCDEF"[byte & 15];
        }
        out->sink(out->user, text + from, i - from);
        write_text(out, escape);
        from = i + 1;
    }
    out->sink(out->user, text + from, len - from);
}

static void write_string(struct json_out *out, const char *text, size_t len)
{
    write_text(out, "\"");
    write_escaped(out, text, len);
    write_text(out, "\"");
}

/* Writes a valid escape sequence as write_string() spells it, and returns its length. */
static size_t write_respelled(struct json_out *out, const char *at)
{
    const bool pair = at[1] == 'u' && (at[2] == 'd' || at[2] == 'D') && at[3] >= '8';
    const size_t len = pair ? 12 : at[1] == 'u' ? 6 : 2;
    char quoted[16] = "\"";
    char decoded[sizeof quoted];
    size_t decoded_len = 0;
    memcpy(quoted + 1, at, len);
    (void)msy_json_decode((struct msy_json_span){quoted, len + 2}, decoded, &decoded_len);
    write_escaped(out, decoded, decoded_len);
    return len;
}

/* Writes a deferred container exactly as its tree would be written on one line. */
static void write_deferred(struct json_out *out, struct msy_json_span span)
{
    const char *from = span.at;
    const char *end = span.at + span.len;
    bool quoted = false;
    for (const char *at = from; at < end;) {
        quoted = quoted != (*at == '"');
        const bool minus_zero = !quoted && *at == '-' && at[1] == '0' &&
                                strchr("eE", at[-1]) == NULL && strchr(".eE", at[2]) == NULL;
        if (quoted ? *at == '\\' : *at <= ' ' || minus_zero) {
            out->sink(out->user, from, (size_t)(at - from));
            at += quoted ? write_respelled(out, at) : 1;
            from = at;
        } else {
            at++;
        }
    }
    out->sink(out->user, from, (size_t)(end - from));
}

static void write_line_end(struct json_out *out)
{
    if (out->layout == JSON_INDENTED) {
        write_text(out, "\n");
        for (int i = 0; i < out->depth; i++) {
            write_text(out, "  ");
        }
    }
}

static void write_value(struct json_out *out, const json_t *json);

static void write_object(struct json_out *out, const json_t *json)
{
    const char *name = NULL;
    json_t *member = NULL;
    bool first = true;
    write_text(out, "{");
    out->depth++;
    json_t *object = (json_t *)(uintptr_t)json; /* Iteration does not modify the object. */
    json_object_foreach(object, name, member)
    {
        write_text(out, first ? "" : ",");
        write_line_end(out);
        write_string(out, name, strlen(name));
        write_text(out, out->layout == JSON_INDENTED ? ": " : ":");
        write_value(out, member);
        first = false;
    }
    out->depth--;
    if (!first) {
        write_line_end(out);
    }
    write_text(out, "}");
}

static void write_array(struct json_out *out, const json_t *json)
{
    size_t count = json_array_size(json);
    write_text(out, "[");
    out->depth++;
    for (size_t i = 0; i < count; i++) {
        write_text(out, i == 0 ? "" : ",");
        write_line_end(out);
        write_value(out, json_array_get(json, i));
    }
    out->depth--;
    if (count > 0) {
        write_line_end(out);
    }
    write_text(out, "]");
}

/* Recursion is bounded by MSY_JSON_DEPTH_MAX or by the number of parts in a path. */
static void write_value(struct json_out *out, const json_t *json)
{
    char number[REAL_TEXT_BYTES];
    const char *text = json_number_text(json);
    switch (json_typeof(json)) {
    case JSON_OBJECT: write_object(out, json); return;
    case JSON_ARRAY: write_array(out, json); return;
    case JSON_STRING:
        if (text == NULL) {
            write_string(out, json_string_value(json), json_string_length(json));
        } else if (json_deferred(json).len > 0) {
            write_deferred(out, json_deferred(json));
        } else {
            write_text(out, text);
        }
        return;
    case JSON_INTEGER:
        (void)snprintf(number, sizeof number, "%" JSON_INTEGER_FORMAT, json_integer_value(json));
        write_text(out, number);
        return;
    case JSON_REAL: write_text(out, real_text(json_real_value(json), number)); return;
    case JSON_TRUE: write_text(out, "true"); return;
    case JSON_FALSE: write_text(out, "false"); return;
    case JSON_NULL: write_text(out, "null"); return;
    }
}

void json_write(const json_t *json, enum json_layout layout, json_sink_fn sink, void *user)
{
    struct json_out out = {.sink = sink, .user = user, .layout = layout};
    write_value(&out, json);
}

static void write_to_memory(void *user, const void *data, size_t len)
{
    struct json_buffer *memory = user;
    if (memory->failed) {
        return;
    }
    if (memory->len + len + 1 > memory->cap) {
        size_t cap = 2 * (memory->len + len) + 64;
        char *more = realloc(memory->data, cap);
        if (more == NULL) {
            memory->failed = true;
            return;
        }
        memory->data = more;
        memory->cap = cap;
    }
    memcpy(memory->data + memory->len, data, len);
    memory->len += len;
    memory->data[memory->len] = '\0';
}

void json_buffer_add(struct json_buffer *buffer, const void *data, size_t len)
{
    write_to_memory(buffer, len > 0 ? data : "", len);
}

void json_buffer_text(struct json_buffer *buffer, const char *text)
{
    write_to_memory(buffer, text, strlen(text));
}

void json_buffer_string(struct json_buffer *buffer, const void *text, size_t len)
{
    struct json_out out = {.sink = write_to_memory, .user = buffer};
    write_string(&out, len > 0 ? text : "", len);
}

void json_buffer_take(struct json_buffer *buffer, json_t *json)
{
    if (json == NULL) {
        buffer->failed = true;
        return;
    }
    json_write(json, JSON_ONE_LINE, write_to_memory, buffer);
    json_decref(json);
}

char *json_text(const json_t *json, enum json_layout layout)
{
    struct json_buffer memory = {.data = NULL};
    if (json == NULL) {
        return NULL;
    }
    json_write(json, layout, write_to_memory, &memory);
    if (memory.failed) {
        free(memory.data);
        return NULL;
    }
    return memory.data;
}
