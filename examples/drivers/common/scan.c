/* SPDX-License-Identifier: Apache-2.0 */
/* Reads JSON in place. The static functions return the end of what they have read, or NULL. */
#include <sodium.h>
#include <string.h>

#include "drivers/common/text.h"
#include "reader/utf8.h"

/* Below the node's limit of 2,048, so that a valid value is still valid within a protocol line. */
enum { SCAN_DEPTH_MAX = 2000 };

static const char *scan_space(const char *at, const char *end)
{
    while (at < end && (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r')) {
        at++;
    }
    return at;
}

static const char *scan_code_unit(const char *at, const char *end, uint32_t *unit)
{
    unsigned char bytes[2];
    if (end - at < 6 || at[0] != '\\' || at[1] != 'u' ||
        sodium_hex2bin(bytes, sizeof bytes, at + 2, 4, NULL, NULL, NULL) != 0) {
        return NULL;
    }
    *unit = (uint32_t)bytes[0] << 8 | bytes[1];
    return at + 6;
}

static const char *scan_escape(const char *at, const char *end, uint32_t *code)
{
    static const char letters[] = "\"\\/bfnrt";
    const char *letter = end - at >= 2 ? memchr(letters, at[1], sizeof letters - 1) : NULL;
    if (letter != NULL) {
        *code = (uint32_t) "\"\\/\b\f\n\r\t"[letter - letters];
        return at + 2;
    }
    at = scan_code_unit(at, end, code);
    if (at == NULL || *code < 0xd800 || *code > 0xdfff) {
        return at;
    }
    uint32_t low = 0;
    at = *code < 0xdc00 ? scan_code_unit(at, end, &low) : NULL;
    *code = 0x10000 + ((*code & 0x3ff) << 10 | (low & 0x3ff));
    return low >= 0xdc00 && low <= 0xdfff ? at : NULL;
}

static const char *scan_check_string(const char *at, const char *end)
{
    if (at == end || *at++ != '"') {
        return NULL;
    }
    uint32_t code = 0;
    while (at != NULL && at < end && (unsigned char)*at >= ' ') {
        if (*at == '"') {
            return at + 1;
        }
        at = *at == '\\' ? scan_escape(at, end, &code) : at + 1;
    }
    return NULL;
}

static const char *scan_digits(const char *start, const char *end)
{
    const char *at = start;
    while (at < end && *at >= '0' && *at <= '9') {
        at++;
    }
    return at > start ? at : NULL;
}

static const char *scan_check_scalar(const char *at, const char *end)
{
    const char *word = *at == 't' ? "true" : *at == 'f' ? "false" : *at == 'n' ? "null" : NULL;
    if (word != NULL) {
        const size_t len = strlen(word);
        return (size_t)(end - at) >= len && memcmp(at, word, len) == 0 ? at + len : NULL;
    }
    at += *at == '-';
    at = at < end && *at == '0' ? at + 1 : scan_digits(at, end);
    if (at != NULL && at < end && *at == '.') {
        at = scan_digits(at + 1, end);
    }
    if (at != NULL && at < end && (*at == 'e' || *at == 'E')) {
        at++;
        at = scan_digits(at + (at < end && (*at == '+' || *at == '-')), end);
    }
    return at;
}

/* Reads one punctuation mark and the white space around it. `at` may be NULL. */
static const char *scan_mark(const char *at, const char *end, char mark)
{
    at = at != NULL ? scan_space(at, end) : end;
    return at < end && *at == mark ? scan_space(at + 1, end) : NULL;
}

static const char *scan_check(const char *at, const char *end, int depth)
{
    if (at == NULL || at == end || depth > SCAN_DEPTH_MAX) {
        return NULL;
    }
    if (*at != '{' && *at != '[') {
        return *at == '"' ? scan_check_string(at, end) : scan_check_scalar(at, end);
    }
    const char close = *at == '{' ? '}' : ']';
    at = scan_space(at + 1, end);
    if (at < end && *at == close) {
        return at + 1;
    }
    for (const char *next = at; next != NULL; next = scan_mark(at, end, ',')) {
        at = close == '}' ? scan_mark(scan_check_string(next, end), end, ':') : next;
        at = scan_check(at, end, depth + 1);
    }
    return scan_mark(at, end, close);
}

bool scan_valid(struct span json)
{
    if (json.len == 0) {
        return false;
    }
    const char *end = json.data + json.len;
    const char *at = scan_check(scan_space(json.data, end), end, 0);
    return at != NULL && scan_space(at, end) == end && utf8_valid(json.data, json.len);
}

static const char *scan_skip_string(const char *at, const char *end)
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

static const char *scan_skip(const char *at, const char *end)
{
    if (at == NULL || at == end) {
        return NULL;
    }
    if (*at != '"' && *at != '{' && *at != '[') {
        return scan_check_scalar(at, end);
    }
    size_t depth = 0;
    do {
        depth += *at == '{' || *at == '[';
        depth -= *at == '}' || *at == ']';
        at = *at == '"' ? scan_skip_string(at, end) : at + 1;
    } while (at != NULL && at < end && depth > 0);
    return depth == 0 ? at : NULL;
}

bool scan_next(struct span *rest, struct span *name, struct span *value)
{
    if (rest->len == 0) {
        return false;
    }
    const char *end = rest->data + rest->len;
    const char *at = scan_mark(rest->data, end, ',');
    at = at != NULL ? at : scan_mark(rest->data, end, name != NULL ? '{' : '[');
    if (name != NULL) {
        const char *after = at != NULL && at < end && *at == '"' ? scan_skip_string(at, end) : NULL;
        if (after == NULL) {
            return false;
        }
        *name = (struct span){at, (size_t)(after - at)};
        at = scan_mark(after, end, ':');
    }
    const char *after = scan_skip(at, end);
    if (after == NULL) {
        return false;
    }
    *value = (struct span){at, (size_t)(after - at)};
    *rest = (struct span){after, (size_t)(end - after)};
    return true;
}

void scan_members(struct span object, const char *const *names, size_t count, struct span *values)
{
    struct span name;
    struct span value;
    struct text decoded = {.len = 0};
    memset(values, 0, count * sizeof *values);
    for (size_t found = 0; found < count && scan_next(&object, &name, &value);) {
        decoded.len = 0;
        name = memchr(name.data, '\\', name.len) != NULL && scan_string(name, &decoded)
                   ? text_span(&decoded)
                   : (struct span){name.data + 1, name.len - 2};
        for (size_t i = 0; i < count; i++) {
            if (values[i].data == NULL && (name.len == 0 || name.data[0] == names[i][0]) &&
                span_is(name, names[i])) {
                values[i] = value;
                found++;
                break;
            }
        }
    }
    text_fini(&decoded);
}

struct span scan_member(struct span object, const char *name)
{
    struct span value;
    scan_members(object, &name, 1, &value);
    return value;
}

static char *scan_put_utf8(char *out, uint32_t code)
{
    static const uint8_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    *out++ = (char)(leads[more] | code >> 6 * more);
    while (more-- > 0) {
        *out++ = (char)(0x80 | (code >> 6 * more & 0x3f));
    }
    return out;
}

bool scan_string(struct span value, struct text *out)
{
    if (value.len < 2 || value.data[0] != '"') {
        return false;
    }
    const char *at = value.data + 1;
    const char *end = value.data + value.len - 1;
    char *to = text_reserve(out, value.len);
    for (const char *escape; (escape = memchr(at, '\\', (size_t)(end - at))) != NULL;) {
        uint32_t code = 0;
        to = mempcpy(to, at, (size_t)(escape - at));
        at = scan_escape(escape, end, &code);
        if (at == NULL) {
            return false;
        }
        to = scan_put_utf8(to, code);
    }
    to = mempcpy(to, at, (size_t)(end - at));
    out->len = (size_t)(to - out->data);
    return true;
}

bool scan_bytes(struct span value, struct text *out)
{
    struct span name;
    struct span coded;
    size_t len = 0;
    if (!scan_next(&value, &name, &coded)) {
        return scan_string(value, out);
    }
    if (!span_is(name, "\"b64\"") || coded.data[0] != '"' || scan_next(&value, &name, &coded) ||
        sodium_base642bin((unsigned char *)text_reserve(out, coded.len), coded.len, coded.data + 1,
                          coded.len - 2, NULL, &len, NULL,
                          sodium_base64_VARIANT_URLSAFE_NO_PADDING) != 0) {
        return false;
    }
    out->len += len;
    return true;
}

bool scan_int(struct span value, int64_t *number)
{
    const size_t negative = value.len > 0 && value.data[0] == '-' ? 1 : 0;
    int64_t sum = 0;
    for (size_t i = negative; i < value.len; i++) {
        const int digit = value.data[i] - '0';
        if (digit < 0 || digit > 9 || __builtin_mul_overflow(sum, 10, &sum) ||
            __builtin_add_overflow(sum, negative ? -digit : digit, &sum)) {
            return false;
        }
    }
    if (value.len == negative) {
        return false;
    }
    *number = sum;
    return true;
}
