/* SPDX-License-Identifier: Apache-2.0 */
/* Finds values in JSON by skipping over the others. The static functions return the end of what
 * they have read, or NULL. */
#include <sodium.h>
#include <string.h>

#include "drivers/common/text.h"
#include "reader/json_scan.h"

static const char *scan_space(const char *at, const char *end)
{
    while (at < end && (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r')) {
        at++;
    }
    return at;
}

/* Reads one punctuation mark and the white space around it. `at` may be NULL. */
static const char *scan_mark(const char *at, const char *end, char mark)
{
    at = at != NULL ? scan_space(at, end) : end;
    return at < end && *at == mark ? scan_space(at + 1, end) : NULL;
}

bool scan_valid(struct span json)
{
    struct text copy = {.len = 0}; /* The validator needs a terminator. */
    text_add(&copy, json.data, json.len);
    const bool valid = json_scan_valid(&(struct json_span){text_str(&copy), json.len});
    text_fini(&copy);
    return valid;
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
        const char *start = at;
        while (at<end && * at> ' ' && *at != ',' && *at != '}' && *at != ']') {
            at++;
        }
        return at > start ? at : NULL;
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
    if (at == NULL || after == NULL) {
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

bool scan_string(struct span value, struct text *out)
{
    if (value.len < 2 || value.data[0] != '"') {
        return false;
    }
    char *copy = text_reserve(out, value.len);
    if (memchr(value.data, '\\', value.len) == NULL) {
        text_add(out, value.data + 1, value.len - 2);
        return true;
    }
    memcpy(copy, value.data, value.len);
    struct json_span string = {copy, value.len};
    size_t len = 0;
    copy[value.len] = '\0';
    if (!json_scan_valid(&string) || !json_scan_string(string, copy, &len)) {
        return false;
    }
    out->len += len;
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
