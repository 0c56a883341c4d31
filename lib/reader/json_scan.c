/* SPDX-License-Identifier: Apache-2.0 */
/* Scans JSON in place. Each scan_ function returns the end of its token, or NULL on an error. */
#include "reader/json_scan.h"

#include <string.h>

#include "reader/json_text.h"
#include "reader/utf8.h"

static const char escapes[] = "\"\\/bfnrt";

static const char *scan_space(const char *at)
{
    while (*at == ' ' || *at == '\t' || *at == '\r' || *at == '\n') {
        at++;
    }
    return at;
}

/* Returns the value of four hexadecimal digits, or -1. */
static int32_t hex_unit(const char *at)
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

/* Returns the first quote, backslash, control character or byte that is not ASCII. */
static const char *scan_plain(const char *at)
{
    static const char plain[256] = "00000000000000000000000000000000"
                                   "11011111111111111111111111111111"
                                   "11111111111111111111111111110111"
                                   "11111111111111111111111111111111";
    for (;; at += 4) {
#pragma GCC unroll 4
        for (int i = 0; i < 4; i++) {
            if (plain[(uint8_t)at[i]] != '1') {
                return at + i;
            }
        }
    }
}

static const char *scan_string(const char *begin)
{
    bool ascii = true;
    for (const char *at = begin + 1;;) {
        at = scan_plain(at);
        if (*at == '"') {
            return ascii || utf8_valid(begin, (size_t)(at - begin)) ? at + 1 : NULL;
        }
        if ((signed char)*at < 0) {
            ascii = false;
            at++;
        } else if (*at == '\\' && (at[1] == '"' || (at[1] == 'u' && hex_unit(at + 2) >= 0) ||
                                   memchr(escapes, at[1], sizeof escapes - 1) != NULL)) {
            at += 2;
        } else {
            return NULL;
        }
    }
}

static const char *scan_digits(const char *begin)
{
    const char *at = begin;
    while (*at >= '0' && *at <= '9') {
        at++;
    }
    return at > begin ? at : NULL;
}

static const char *scan_number(const char *at)
{
    at += *at == '-';
    at = *at == '0' ? at + 1 : scan_digits(at);
    if (at != NULL && *at == '.') {
        at = scan_digits(at + 1);
    }
    if (at != NULL && (*at == 'e' || *at == 'E')) {
        at = scan_digits(at + 1 + (at[1] == '+' || at[1] == '-'));
    }
    return at;
}

/* Scans a member's name and its colon. */
static const char *scan_name(const char *at, struct json_span *name)
{
    const char *end = *at == '"' ? scan_string(at) : NULL;
    if (end == NULL) {
        return NULL;
    }
    *name = (struct json_span){at, (size_t)(end - at)};
    end = scan_space(end);
    return *end == ':' ? scan_space(end + 1) : NULL;
}

/* Finds the end of a container by counting brackets, which needs no stack. */
static const char *scan_brackets(const char *at)
{
    for (ptrdiff_t open = 0; at != NULL && *at != '\0';
         at = *at == '"' ? scan_string(at) : at + 1) {
        open += (*at == '[' || *at == '{') - (*at == ']' || *at == '}');
        if (open == 0) {
            return at + 1;
        }
    }
    return NULL;
}

/* Recursion is limited to JSON_DEPTH_MAX. */
static const char *scan_value(const char *at, int depth, bool *too_deep)
{
    switch (*at) {
    case '"': return scan_string(at);
    case 't': return strncmp(at, "true", 4) == 0 ? at + 4 : NULL;
    case 'f': return strncmp(at, "false", 5) == 0 ? at + 5 : NULL;
    case 'n': return strncmp(at, "null", 4) == 0 ? at + 4 : NULL;
    case '[':
    case '{': break;
    default: return scan_number(at);
    }
    if (depth == JSON_DEPTH_MAX) {
        *too_deep = true;
        return scan_brackets(at);
    }
    const char closing = *at == '{' ? '}' : ']';
    at = scan_space(at + 1);
    for (bool more = *at != closing; more;) {
        struct json_span name;
        at = closing == '}' ? scan_name(at, &name) : at;
        at = at != NULL ? scan_value(at, depth + 1, too_deep) : NULL;
        if (at == NULL) {
            return NULL;
        }
        at = scan_space(at);
        more = *at == ',';
        at = more ? scan_space(at + 1) : at;
    }
    return *at == closing ? at + 1 : NULL;
}

bool json_scan_member(struct json_scan *scan, struct json_span *name, struct json_span *value)
{
    const char *at = scan_space(scan->at);
    const char *next = *at == (scan->begun ? ',' : '{') ? scan_space(at + 1) : NULL;
    const char *closing = scan->begun ? at : next;
    if (closing != NULL && *closing == '}') {
        scan->at = scan_space(closing + 1);
        return false;
    }
    scan->begun = true;
    at = next != NULL ? scan_name(next, name) : NULL;
    scan->at = at != NULL ? scan_value(at, 1, &scan->too_deep) : NULL;
    if (scan->at == NULL) {
        return false;
    }
    *value = (struct json_span){at, (size_t)(scan->at - at)};
    return true;
}

bool json_scan_valid(struct json_span *text)
{
    bool too_deep = false;
    const char *begin = scan_space(text->at);
    const char *end = scan_value(begin, 0, &too_deep);
    if (end == NULL || too_deep || scan_space(end) != text->at + text->len) {
        return false;
    }
    *text = (struct json_span){begin, (size_t)(end - begin)};
    return true;
}

static char *put_utf8(char *out, int32_t point)
{
    static const int32_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    int more = (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
    *out++ = (char)(leads[more] | point >> (6 * more));
    while (more-- > 0) {
        *out++ = (char)(0x80 | ((point >> (6 * more)) & 0x3f));
    }
    return out;
}

bool json_scan_string(struct json_span string, char *out, size_t *len)
{
    char *to = out;
    for (const char *at = string.at + 1, *end = string.at + string.len - 1; at < end;) {
        if (*at != '\\') {
            *to++ = *at++;
        } else if (at[1] != 'u') {
            *to++ = "\"\\/\b\f\n\r\t"[at[1] == '"' ? 0 : strchr(escapes, at[1]) - escapes];
            at += 2;
        } else {
            int32_t point = hex_unit(at + 2);
            at += 6;
            if (point >= 0xd800 && point < 0xe000) {
                const int32_t low = at[0] == '\\' && at[1] == 'u' ? hex_unit(at + 2) : 0;
                if (point >= 0xdc00 || low < 0xdc00 || low >= 0xe000) {
                    return false;
                }
                point = 0x10000 + (point - 0xd800) * 0x400 + (low - 0xdc00);
                at += 6;
            }
            to = put_utf8(to, point);
        }
    }
    *to = '\0';
    *len = (size_t)(to - out);
    return true;
}
