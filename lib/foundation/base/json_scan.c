/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the JSON scanner. Static functions return the end of what they read, or NULL on an
 * error.
 *
 * Stored JSON must keep every digit. Jansson rounds or refuses long numbers, yyjson is not in
 * Debian 12, and YAJL is no longer maintained. The core library also links none of them. */
#include "base/json_scan.h"

#include <string.h>

#include "base/utf8.h"

/* Tokens are so short that a call would cost as much as reading one. */
#define JSON_INLINE static inline __attribute__((always_inline))

static const char json_escapes[] = "\"\\/bfnrt";

JSON_INLINE bool json_at(const char *at, const char *end, char wanted)
{
    return at < end && *at == wanted;
}

JSON_INLINE const char *json_space(const char *at, const char *end)
{
    while (at < end && __builtin_expect((uint8_t)*at <= ' ', 0) &&
           (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r')) {
        at++;
    }
    return at;
}

/* Consumes white space, and then the mark and more white space if the mark is there. */
JSON_INLINE bool json_take(const char **at, const char *end, char mark)
{
    if (!json_at(*at, end, mark)) {
        *at = json_space(*at, end);
        if (!json_at(*at, end, mark)) {
            return false;
        }
    }
    *at = json_space(*at + 1, end);
    return true;
}

/* Returns the value of four hexadecimal digits, or -1. */
static int32_t json_hex(const char *at)
{
    int32_t unit = 0;
    for (int i = 0; i < 4; i++) {
        const int letter = at[i] | 0x20;
        const bool digit = at[i] >= '0' && at[i] <= '9';
        if (!digit && (letter < 'a' || letter > 'f')) {
            return -1;
        }
        unit = unit * 16 + (digit ? at[i] - '0' : letter - 'a' + 10);
    }
    return unit;
}

/* Reads up to the first quote, backslash, control character or byte that is not ASCII. */
JSON_INLINE const char *json_plain(const char *at, const char *end)
{
    static const char plain[256] = "00000000000000000000000000000000"
                                   "11011111111111111111111111111111"
                                   "11111111111111111111111111110111"
                                   "11111111111111111111111111111111";
    for (; end - at >= 16; at += 16) {
#pragma GCC unroll 16
        for (int i = 0; i < 16; i++) {
            if (plain[(uint8_t)at[i]] != '1') {
                return at + i;
            }
        }
    }
    while (at < end && plain[(uint8_t)*at] == '1') {
        at++;
    }
    return at;
}

/* Reads the rest of a string, from a byte at which json_plain() stopped. */
static const char *json_string_rest(const char *at, const char *end)
{
    while (at < end && *at != '"') {
        const size_t left = (size_t)(end - at);
        size_t step = 0;
        if ((uint8_t)*at >= 0x80) {
            step = msy_utf8_length((const uint8_t *)at, left);
        } else if (*at == '\\' && left >= 2) {
            step = at[1] == '"'   ? 2
                   : at[1] == 'u' ? (left >= 6 && json_hex(at + 2) >= 0 ? 6 : 0)
                   : memchr(json_escapes, at[1], sizeof json_escapes - 1) != NULL ? 2
                                                                                  : 0;
        }
        if (step == 0) {
            return NULL;
        }
        at = json_plain(at + step, end);
    }
    return at < end ? at + 1 : NULL;
}

JSON_INLINE const char *json_quoted(const char *quote, const char *end)
{
    const char *at = json_plain(quote + 1, end);
    return json_at(at, end, '"') ? at + 1 : json_string_rest(at, end);
}

JSON_INLINE const char *json_digits(const char *begin, const char *end)
{
    const char *at = begin;
    for (; end - at >= 8; at += 8) { /* As in json_plain(), one bounds check serves many bytes. */
#pragma GCC unroll 8
        for (int i = 0; i < 8; i++) {
            if (at[i] < '0' || at[i] > '9') {
                return at + i > begin ? at + i : NULL;
            }
        }
    }
    while (at < end && *at >= '0' && *at <= '9') {
        at++;
    }
    return at > begin ? at : NULL;
}

JSON_INLINE const char *json_numeral(const char *at, const char *end)
{
    at += *at == '-';
    at = json_at(at, end, '0') ? at + 1 : json_digits(at, end);
    if (at != NULL && json_at(at, end, '.')) {
        at = json_digits(at + 1, end);
    }
    if (at != NULL && at < end && (*at | 0x20) == 'e') {
        at++;
        at = json_digits(at + (json_at(at, end, '+') || json_at(at, end, '-')), end);
    }
    return at;
}

JSON_INLINE const char *json_scalar(const char *at, const char *end)
{
    if (at == end) {
        return NULL;
    }
    if (*at <= '9') {
        return *at == '"' ? json_quoted(at, end) : json_numeral(at, end);
    }
    if (end - at >= 4 && (memcmp(at, "true", 4) == 0 || memcmp(at, "null", 4) == 0)) {
        return at + 4;
    }
    return end - at >= 5 && memcmp(at, "false", 5) == 0 ? at + 5 : NULL;
}

JSON_INLINE const char *json_skip_string(const char *at, const char *end)
{
    while ((at = memchr(at + 1, '"', (size_t)(end - at - 1))) != NULL) {
        const char *run = at;
        while (run[-1] == '\\') {
            run--;
        }
        if ((at - run) % 2 == 0) {
            return at + 1;
        }
    }
    return NULL;
}

/* Finds the end of a container by counting brackets, which needs no stack. */
JSON_INLINE const char *json_brackets(const char *at, const char *end, bool check_text)
{
    for (size_t open = 0; at != NULL && at < end && !(check_text && *at == '\0');) {
        if (*at == '"') {
            at = check_text ? json_quoted(at, end) : json_skip_string(at, end);
            continue;
        }
        const char byte = *at++;
        if (byte == '[' || byte == '{') {
            open++;
        } else if ((byte == ']' || byte == '}') && --open == 0) {
            return at;
        }
    }
    return NULL;
}

/* Reads a member's name and its colon. */
JSON_INLINE const char *json_name(const char *at, const char *end, struct msy_json_span *name)
{
    const char *after = json_at(at, end, '"') ? json_quoted(at, end) : NULL;
    if (after == NULL) {
        return NULL;
    }
    *name = (struct msy_json_span){at, (size_t)(after - at)};
    return json_take(&after, end, ':') ? after : NULL;
}

JSON_INLINE bool json_at_container(const char *at, const char *end)
{
    return at < end && (*at == '[' || *at == '{');
}

/* Does not recurse, because the library runs on the application's stacks. */
static const char *json_container(const char *at, const char *end, size_t depth_max, bool *too_deep)
{
    char outer[MSY_JSON_DEPTH_MAX];
    char closer = '\0';
    size_t depth = 0;
    do {
        struct msy_json_span name;
        if (closer == '}' && (at = json_name(at, end, &name)) == NULL) {
            return NULL;
        }
        if (!json_at_container(at, end)) {
            at = json_scalar(at, end);
        } else if (depth == depth_max || depth == MSY_JSON_DEPTH_MAX) {
            *too_deep = true;
            at = json_brackets(at, end, true);
        } else {
            outer[depth++] = closer;
            closer = *at == '[' ? ']' : '}';
            at = json_space(at + 1, end);
            if (!json_at(at, end, closer)) {
                continue;
            }
        }
        while (at != NULL && depth > 0 && !json_take(&at, end, ',')) {
            at = json_at(at, end, closer) ? at + 1 : NULL;
            closer = outer[--depth];
        }
    } while (at != NULL && depth > 0);
    return at;
}

JSON_INLINE const char *json_value(const char *at, const char *end, size_t depth_max,
                                   bool *too_deep)
{
    return json_at_container(at, end) ? json_container(at, end, depth_max, too_deep)
                                      : json_scalar(at, end);
}

bool msy_json_valid(struct msy_json_span *text, size_t depth_max)
{
    if (text->len == 0) {
        return false;
    }
    bool too_deep = false;
    const char *end = text->at + text->len;
    const char *begin = json_space(text->at, end);
    const char *after = json_value(begin, end, depth_max, &too_deep);
    if (after == NULL || too_deep || json_space(after, end) != end) {
        return false;
    }
    *text = (struct msy_json_span){begin, (size_t)(after - begin)};
    return true;
}

bool msy_json_is_number(const char *text, size_t len)
{
    return len > 0 && json_numeral(text, text + len) == text + len;
}

bool msy_json_member(struct msy_json_scan *scan, struct msy_json_span *name,
                     struct msy_json_span *value)
{
    const char *at = scan->at;
    const char *end = scan->end;
    if (scan->begun ? !json_take(&at, end, ',') : !json_take(&at, end, '{')) {
        scan->at = scan->begun && json_take(&at, end, '}') ? at : NULL;
        return false;
    }
    if (!scan->begun && json_take(&at, end, '}')) {
        scan->at = at;
        return false;
    }
    scan->begun = true;
    at = json_name(at, end, name);
    scan->at = at != NULL ? json_value(at, end, MSY_JSON_DEPTH_MAX - 1, &scan->too_deep) : NULL;
    if (scan->at == NULL) {
        return false;
    }
    *value = (struct msy_json_span){at, (size_t)(scan->at - at)};
    return true;
}

static const char *json_skip(const char *begin, const char *end)
{
    if (json_at(begin, end, '"')) {
        return json_skip_string(begin, end);
    }
    if (json_at_container(begin, end)) {
        return json_brackets(begin, end, false);
    }
    const char *at = begin;
    while (at != end && (signed char)*at > ' ' && *at != ',' && *at != '}' && *at != ']') {
        at++;
    }
    return at > begin ? at : NULL;
}

bool msy_json_next(struct msy_json_span *rest, struct msy_json_span *name,
                   struct msy_json_span *value)
{
    if (rest->len == 0) {
        return false;
    }
    const char *at = rest->at;
    const char *end = at + rest->len;
    if (!json_take(&at, end, ',') && !json_take(&at, end, name != NULL ? '{' : '[')) {
        return false;
    }
    at = name != NULL ? json_name(at, end, name) : at;
    const char *after = at != NULL ? json_skip(at, end) : NULL;
    if (after == NULL) {
        return false;
    }
    *value = (struct msy_json_span){at, (size_t)(after - at)};
    *rest = (struct msy_json_span){after, (size_t)(end - after)};
    return true;
}

static char *json_put_utf8(char *out, int32_t point)
{
    static const int32_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    int more = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    *out++ = (char)(leads[more] | point >> (6 * more));
    while (more-- > 0) {
        *out++ = (char)(0x80 | ((point >> (6 * more)) & 0x3f));
    }
    return out;
}

bool msy_json_decode(struct msy_json_span string, char *out, size_t *len)
{
    char *to = out;
    for (const char *at = string.at + 1, *end = string.at + string.len - 1; at < end;) {
        if (*at != '\\') {
            *to++ = *at++;
        } else if (at[1] != 'u') {
            *to++ =
                "\"\\/\b\f\n\r\t"[at[1] == '"' ? 0 : strchr(json_escapes, at[1]) - json_escapes];
            at += 2;
        } else {
            int32_t point = json_hex(at + 2);
            at += 6;
            if (point >= 0xd800 && point < 0xe000) {
                const int32_t low = at[0] == '\\' && at[1] == 'u' ? json_hex(at + 2) : 0;
                if (point >= 0xdc00 || low < 0xdc00 || low >= 0xe000) {
                    return false;
                }
                point = 0x10000 + (point - 0xd800) * 0x400 + (low - 0xdc00);
                at += 6;
            }
            to = json_put_utf8(to, point);
        }
    }
    *to = '\0';
    *len = (size_t)(to - out);
    return true;
}
