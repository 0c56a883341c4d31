/* SPDX-License-Identifier: Apache-2.0 */
/* A JSON parser that builds jansson trees but preserves the text of numbers. See json_text.h.
 * Jansson's own parser rounds or refuses long numbers, yyjson is not in Debian 12, and YAJL is no
 * longer maintained. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "reader/json_text.h"

/* Marker byte at the start of a jansson string that stores a number as text. This byte never occurs
 * in UTF-8. */
#define JSON_NUMBER_MARK '\xff'

/* The depth of the cells in an exported row, {"key": ..., "value": {...}}. */
enum { JSON_CELL_DEPTH = 2 };

/* The limits of json_read_shallow(). */
enum {
    JSON_MEMBERS_MAX = 66000,        /* In trees. A transaction has up to 65,536 operations. */
    JSON_SHORT_BYTES_MAX = 8 << 10,  /* Of an array that becomes a tree. Any path fits. */
    JSON_NAMES_MAX = 1 << 20,        /* In unfinished objects. A value of 4 MiB has fewer. */
    JSON_SCALAR_BYTES_MAX = 6 << 20, /* A value of 4 MiB fits in base64. */
    JSON_DEFERRED_HEAD_BYTES = 3     /* The mark, the bracket and a zero precede the span. */
};

struct json_name {
    uint32_t hash, offset;
};

struct json_in {
    const char *begin, *at, *end;
    int depth;
    bool nonfinite;
    struct json_syntax_error *problem;
    bool shallow;            /* Containers may be deferred. */
    bool skims;              /* Values are validated and dropped. */
    size_t members;          /* Counts against JSON_MEMBERS_MAX. */
    size_t tree_bytes;       /* Counts against JSON_TREE_BYTES_MAX. */
    struct json_name *names; /* Those of the unfinished objects that are skimmed; owned. */
    size_t names_count, names_capacity;
};

static json_t *read_error(struct json_in *in, const char *message)
{
    char near[24];
    size_t left = (size_t)(in->end - in->at);
    size_t len = 0;
    while (len < left && len < sizeof near - 4 && (uint8_t)in->at[len] >= ' ') {
        near[len] = in->at[len];
        len++;
    }
    while (len > 0 && len < left && ((uint8_t)in->at[len] & 0xc0) == 0x80) {
        len--; /* Do not split a UTF-8 character. */
    }
    near[len] = '\0';
    in->problem->at = (size_t)(in->at - in->begin);
    (void)snprintf(in->problem->message, sizeof in->problem->message, "%s%s%s%s", message,
                   left == 0 ? " at the end"
                   : len > 0 ? " near '"
                             : "",
                   near, len > 0 ? "'" : "");
    return NULL;
}

static json_t *read_too_large(struct json_in *in, const char *message)
{
    in->problem->too_large = true;
    return read_error(in, message);
}

static int read_peek(struct json_in *in)
{
    while (in->at < in->end && strchr(" \t\r\n", *in->at) != NULL && *in->at != '\0') {
        in->at++;
    }
    return in->at < in->end ? (uint8_t)*in->at : -1;
}

/* Consumes the character if it comes next, after any white space. */
static bool read_take(struct json_in *in, char wanted)
{
    bool there = read_peek(in) == wanted;
    in->at += there ? 1 : 0;
    return there;
}

/* Parses the string whose opening quote is at in->at. */
static json_t *read_string(struct json_in *in)
{
    const char *from = in->at + 1;
    const char *to = from;
    bool escaped = false;
    while (to < in->end && *to != '"') {
        if ((uint8_t)*to < ' ') {
            in->at = to;
            return read_error(in, "a string contains an unescaped line break or control character");
        }
        escaped = escaped || *to == '\\';
        to += *to == '\\' && to + 1 < in->end ? 2 : 1;
    }
    if (to >= in->end) {
        return read_error(in, "a string has no closing quote");
    }
    struct msy_json_span quoted = {in->at, (size_t)(to + 1 - in->at)};
    size_t len = (size_t)(to - from);
    char *decoded = escaped ? malloc(quoted.len) : NULL;
    if (escaped && decoded == NULL) {
        return read_error(in, "out of memory");
    }
    const bool good =
        !escaped || (msy_json_valid(&quoted, 0) && msy_json_decode(quoted, decoded, &len));
    const bool fits = !in->shallow || len <= JSON_SCALAR_BYTES_MAX;
    json_t *json = good && fits ? json_stringn(escaped ? decoded : from, len) : NULL;
    free(decoded);
    if (good && !fits) {
        return read_too_large(in, "a string is larger than a value may be (4 MiB)");
    }
    if (json == NULL) {
        return read_error(in, "a string contains invalid UTF-8 or an unknown escape");
    }
    in->at = to + 1;
    return json;
}

static size_t read_digits(const char **at, const char *end)
{
    size_t count = 0;
    while (*at < end && **at >= '0' && **at <= '9') {
        (*at)++;
        count++;
    }
    return count;
}

static json_t *read_number(struct json_in *in)
{
    const char *at = in->at + (*in->at == '-' ? 1 : 0);
    const char *digits = at;
    size_t whole = read_digits(&at, in->end);
    if (whole == 0) {
        return read_error(in, "invalid number");
    }
    if (whole > 1 && *digits == '0') {
        return read_error(in, "a number begins with 0 (in quotes, it keeps its zeros)");
    }
    bool integer = true;
    if (at < in->end && *at == '.') {
        at++;
        integer = false;
        if (read_digits(&at, in->end) == 0) {
            return read_error(in, "a number has no digits after its decimal point");
        }
    }
    if (at < in->end && (*at == 'e' || *at == 'E')) {
        at++;
        integer = false;
        at += at < in->end && (*at == '+' || *at == '-') ? 1 : 0;
        if (read_digits(&at, in->end) == 0) {
            return read_error(in, "a number has no digits in its exponent");
        }
    }
    size_t len = (size_t)(at - in->at);
    if (in->shallow && len > JSON_SCALAR_BYTES_MAX) {
        return read_too_large(in, "a number is larger than a value may be (4 MiB)");
    }
    if (in->skims) {
        in->at = at;
        return json_null();
    }
    char small[24];
    if (integer && len < sizeof small) {
        memcpy(small, in->at, len);
        small[len] = '\0';
        errno = 0;
        const long long number = strtoll(small, NULL, 10);
        if (errno == 0) {
            in->at = at;
            return json_integer(number);
        }
    }
    json_t *json = json_verbatim(in->at, len);
    in->at = at;
    return json != NULL ? json : read_error(in, "out of memory");
}

static json_t *read_word(struct json_in *in)
{
    static const char *const literals[] = {"null", "true", "false"};
    for (size_t i = 0; i < sizeof literals / sizeof literals[0]; i++) {
        size_t len = strlen(literals[i]);
        if ((size_t)(in->end - in->at) >= len && memcmp(in->at, literals[i], len) == 0) {
            in->at += len;
            return i == 0 ? json_null() : json_boolean(i == 1);
        }
    }
    if (*in->at == '}' || *in->at == ']' || *in->at == ',') {
        return read_error(in, "a value is missing (one comma too many?)");
    }
    if (*in->at == '/' || *in->at == '#' || *in->at == '`') {
        return read_error(in, "JSON has no comments or code fences: remove the text");
    }
    if (in->end - in->at >= 3 && (memcmp(in->at, "NaN", 3) == 0 || memcmp(in->at, "Inf", 3) == 0)) {
        return read_error(in, "JSON has no NaN or Infinity: write null or a string");
    }
    return read_error(in, "expected a number, a string, true, false, null, [ or {");
}

static json_t *read_value(struct json_in *in);

/* A "json" cell may have what a tree cannot: an unpaired surrogate, or a name that is repeated or
 * has a zero byte. Such a cell is kept as text. `rest` starts at the , or { before its name. */
static json_t *read_cell(struct json_in *in, struct msy_json_span rest)
{
    struct msy_json_span name, cell;
    json_t *json = read_value(in);
    if (json != NULL || in->skims || in->problem->too_large ||
        !msy_json_next(&rest, &name, &cell) ||
        !msy_json_valid(&cell, MSY_JSON_DEPTH_MAX - JSON_CELL_DEPTH)) {
        return json;
    }
    in->at = cell.at + cell.len;
    return json_verbatim(cell.at, cell.len);
}

/* Notes a name of a skimmed object, in a tenth of the memory that a tree would take. */
static bool read_note_name(struct json_in *in, const char *begin, const char *name)
{
    if (in->names_count == JSON_NAMES_MAX) {
        (void)read_too_large(in, "an object is larger than a value may be (4 MiB)");
        return false;
    }
    if (in->names_count == in->names_capacity) {
        const size_t capacity = in->names_capacity > 0 ? 2 * in->names_capacity : 64;
        struct json_name *names = realloc(in->names, capacity * sizeof *names);
        if (names == NULL) {
            return false;
        }
        in->names = names;
        in->names_capacity = capacity;
    }
    uint32_t hash = 2166136261u; /* FNV-1a. */
    for (; *name != '\0'; name++) {
        hash = (hash ^ (uint8_t)*name) * 16777619u;
    }
    in->names[in->names_count++] = (struct json_name){hash, (uint32_t)(begin - in->begin)};
    return true;
}

static int read_compare_names(const void *one, const void *other)
{
    const struct json_name *a = one, *b = other;
    return a->hash != b->hash ? (a->hash > b->hash) - (a->hash < b->hash)
                              : (a->offset > b->offset) - (a->offset < b->offset);
}

/* Checks that the noted names from `first` on differ. Only those with equal hashes are decoded. */
static bool read_names_differ(struct json_in *in, size_t first)
{
    const struct json_name *names = in->names;
    json_t *seen = NULL;
    bool good = true;
    qsort(in->names + first, in->names_count - first, sizeof *names, read_compare_names);
    for (size_t i = first; good && i < in->names_count; i++) {
        if ((i == first || names[i - 1].hash != names[i].hash) &&
            (i + 1 == in->names_count || names[i + 1].hash != names[i].hash)) {
            continue;
        }
        struct json_in again = *in;
        again.at = in->begin + names[i].offset;
        json_t *name = read_string(&again);
        seen = seen != NULL ? seen : json_object();
        good = json_object_get(seen, json_string_value(name)) == NULL;
        if (!good) {
            in->at = in->begin + names[i].offset;
            (void)read_error(in, "a name occurs twice in one object");
        }
        good = good && json_object_set_new(seen, json_string_value(name), json_null()) == 0;
        json_decref(name);
    }
    json_decref(seen);
    return good;
}

/* Parses one member of an object. */
static bool read_member(struct json_in *in, const char *opening, json_t *object)
{
    const struct msy_json_span rest = {opening, (size_t)(in->end - opening)};
    if (read_peek(in) != '"') {
        (void)read_error(in, "a name in quotes is missing (one comma too many?)");
        return false;
    }
    const char *begin = in->at;
    json_t *name = read_string(in);
    json_t *value = NULL;
    const char *text = json_string_value(name);
    if (name != NULL && strlen(text) != json_string_length(name)) {
        (void)read_error(in, "a name contains a zero byte");
    } else if (name != NULL && json_object_get(object, text) != NULL) {
        in->at = begin;
        (void)read_error(in, "a name occurs twice in one object");
    } else if (name != NULL && !read_take(in, ':')) {
        (void)read_error(in, "a colon is missing");
    } else if (name != NULL) {
        value =
            in->nonfinite && in->depth == JSON_CELL_DEPTH ? read_cell(in, rest) : read_value(in);
    }
    bool good =
        value != NULL && (in->skims ? read_note_name(in, begin, text)
                                    : json_object_set(object, text, value) == 0 &&
                                          (!in->shallow || ++in->members <= JSON_MEMBERS_MAX));
    json_decref(value);
    json_decref(name);
    return good;
}

/* Parses an array or object. in->at points just after the opening bracket. */
static json_t *read_container(struct json_in *in, char closing)
{
    json_t *json = in->skims ? json_null() : closing == '}' ? json_object() : json_array();
    const size_t names = in->names_count;
    const char *opening = in->at - 1;
    bool good = json != NULL;
    bool more = good && !read_take(in, closing);
    while (more) {
        if (closing == '}') {
            good = read_member(in, opening, json);
        } else {
            json_t *item = read_value(in);
            good = item != NULL && (in->skims || json_array_append(json, item) == 0);
            json_decref(item);
        }
        more = good && read_take(in, ',');
        opening = in->at - 1;
        if (good && !more && !read_take(in, closing)) {
            (void)read_error(in, closing == '}' ? "a comma or } is missing"
                                                : "a comma or ] is missing");
            good = false;
        }
    }
    good = good && (in->names_count < names + 2 || read_names_differ(in, names));
    in->names_count = names;
    if (!good) {
        json_decref(json);
        return NULL;
    }
    return json;
}

/* Parses the container whose bracket is at `begin`. */
static json_t *read_nested(struct json_in *in, const char *begin)
{
    in->depth++;
    in->at = begin + 1;
    json_t *json = read_container(in, *begin == '{' ? '}' : ']');
    in->depth--;
    return json;
}

static json_t *read_or_defer(struct json_in *in)
{
    const char *begin = in->at;
    const bool outer = in->depth < JSON_CELL_DEPTH;
    if (outer && *begin == '{') {
        const size_t members = in->members;
        json_t *json = read_nested(in, begin);
        if (in->members <= JSON_MEMBERS_MAX) {
            return json;
        }
        in->members = members;
    }
    in->skims = true;
    const bool valid = read_nested(in, begin) != NULL;
    in->skims = false;
    if (!valid) {
        return NULL;
    }
    const struct msy_json_span span = {begin, (size_t)(in->at - begin)};
    if (outer && span.len <= JSON_SHORT_BYTES_MAX && in->tree_bytes < JSON_TREE_BYTES_MAX) {
        in->tree_bytes += span.len;
        in->shallow = false;
        json_t *json = read_nested(in, begin);
        in->shallow = true;
        return json;
    }
    char deferred[JSON_DEFERRED_HEAD_BYTES + sizeof span] = {JSON_NUMBER_MARK, *begin};
    memcpy(deferred + JSON_DEFERRED_HEAD_BYTES, &span, sizeof span);
    return json_stringn_nocheck(deferred, sizeof deferred);
}

/* Recursion is limited to MSY_JSON_DEPTH_MAX. */
static json_t *read_value(struct json_in *in)
{
    /* Each starts with JSON_NUMBER_MARK. */
    static const char *const marked[] = {"\xffNaN", "\xffInfinity", "\xff-Infinity"};
    int byte = read_peek(in);
    if (byte < 0) {
        return read_error(in, "a value is missing");
    }
    if (byte == '"') {
        return read_string(in);
    }
    for (size_t i = 0; in->nonfinite && i < sizeof marked / sizeof marked[0]; i++) {
        const size_t len = byte == marked[i][1] ? strlen(marked[i] + 1) : SIZE_MAX;
        if ((size_t)(in->end - in->at) >= len && memcmp(in->at, marked[i] + 1, len) == 0) {
            in->at += len;
            return json_stringn_nocheck(marked[i], len + 1);
        }
    }
    if (byte != '{' && byte != '[') {
        return byte == '-' || (byte >= '0' && byte <= '9') ? read_number(in) : read_word(in);
    }
    if (in->depth == MSY_JSON_DEPTH_MAX) {
        return read_error(in, "the value is nested deeper than 2,048 levels");
    }
    return in->shallow && !in->skims ? read_or_defer(in) : read_nested(in, in->at);
}

static json_t *read_all(const char *text, size_t len, bool shallow, bool nonfinite,
                        struct json_syntax_error *problem)
{
    struct json_in in = {.begin = text,
                         .at = text,
                         .end = text + len,
                         .nonfinite = nonfinite,
                         .problem = problem,
                         .shallow = shallow && len > JSON_TREE_BYTES_MAX};
    problem->too_large = false;
    memcpy(problem->message, "out of memory", sizeof "out of memory");
    problem->at = 0;
    if (len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0) {
        in.at += 3; /* Concatenated files may have a byte order mark on any line. */
    }
    json_t *json = read_value(&in);
    free(in.names);
    if (json != NULL && read_peek(&in) >= 0) {
        json_decref(json);
        return read_error(&in, "more text follows the end of the value");
    }
    return json;
}

json_t *json_read(const char *text, size_t len, struct json_syntax_error *problem)
{
    return read_all(text, len, false, false, problem);
}

json_t *json_read_shallow(const char *text, size_t len, struct json_syntax_error *problem)
{
    return read_all(text, len, true, false, problem);
}

json_t *json_read_nonfinite(const char *text, size_t len, struct json_syntax_error *problem)
{
    return read_all(text, len, true, true, problem);
}

json_t *json_read_opaque(const char *text, size_t len, struct json_syntax_error *problem)
{
    json_t *json = json_read_shallow(text, len, problem);
    if (len <= JSON_TREE_BYTES_MAX || (!json_is_object(json) && json_deferred(json).len == 0)) {
        return json;
    }
    char *compact = json_text(json, JSON_ONE_LINE);
    json_decref(json);
    json = compact != NULL ? json_verbatim(compact, strlen(compact)) : NULL;
    free(compact);
    return json;
}

struct msy_json_span json_deferred(const json_t *json)
{
    struct msy_json_span span = {NULL, 0};
    const char *text = json_number_text(json);
    if (text != NULL && json_string_length(json) == JSON_DEFERRED_HEAD_BYTES + sizeof span &&
        text[1] == '\0') {
        memcpy(&span, text - 1 + JSON_DEFERRED_HEAD_BYTES, sizeof span);
    }
    return span;
}

bool json_is_deferred(const json_t *json, char bracket)
{
    const struct msy_json_span span = json_deferred(json);
    return span.len > 0 && span.at[0] == bracket;
}

json_t *json_expand(json_t *json)
{
    struct json_syntax_error unused;
    const struct msy_json_span span = json_deferred(json);
    return span.len > 0 ? json_read_shallow(span.at, span.len, &unused) : json_incref(json);
}

bool json_cursor_init(struct json_cursor *cursor, const json_t *array)
{
    *cursor = (struct json_cursor){array, json_deferred(array), 0, json_array_size(array)};
    for (struct msy_json_span rest = cursor->rest, item; msy_json_next(&rest, NULL, &item);) {
        cursor->count++;
    }
    return json_is_array(array) || json_is_deferred(array, '[');
}

json_t *json_cursor_next(struct json_cursor *cursor)
{
    struct json_syntax_error unused;
    struct msy_json_span item;
    return msy_json_next(&cursor->rest, NULL, &item)
               ? json_read_shallow(item.at, item.len, &unused)
               : json_incref(json_array_get(cursor->array, cursor->index++));
}

json_t *json_verbatim(const char *text, size_t len)
{
    char *marked = malloc(len + 1);
    if (marked == NULL) {
        return NULL;
    }
    marked[0] = JSON_NUMBER_MARK;
    memcpy(marked + 1, text, len);
    json_t *json = json_stringn_nocheck(marked, len + 1);
    free(marked);
    return json;
}

const char *json_number_text(const json_t *json)
{
    const char *text = json_string_value(json);
    return text != NULL && text[0] == JSON_NUMBER_MARK ? text + 1 : NULL;
}

bool json_is_text(const json_t *json)
{
    return json_is_string(json) && json_number_text(json) == NULL;
}

bool json_is_numeric(const json_t *json)
{
    const char *text = json_number_text(json);
    return json_is_number(json) || (text != NULL && strchr("\"[{", text[0]) == NULL);
}
