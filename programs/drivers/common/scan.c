/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the JSON scanner to spans, and decodes the values of the driver protocol. */
#include <sodium.h>
#include <string.h>

#include "base/json_scan.h"
#include "drivers/common/text.h"

bool scan_valid(struct span json)
{
    return msy_json_valid(&(struct msy_json_span){json.data, json.len}, MSY_JSON_DEPTH_MAX);
}

bool scan_next(struct span *rest, struct span *name, struct span *value)
{
    struct msy_json_span left = {rest->data, rest->len};
    struct msy_json_span key;
    struct msy_json_span item;
    if (!msy_json_next(&left, name != NULL ? &key : NULL, &item)) {
        return false;
    }
    if (name != NULL) {
        *name = (struct span){key.at, key.len};
    }
    *value = (struct span){item.at, item.len};
    *rest = (struct span){left.at, left.len};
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
    struct msy_json_span string = {value.data, value.len};
    size_t len = 0;
    if (!msy_json_valid(&string, MSY_JSON_DEPTH_MAX) || !msy_json_decode(string, copy, &len)) {
        return false;
    }
    out->len += len;
    return true;
}

bool scan_bytes(struct span value, struct text *out)
{
    struct span name;
    struct span coded;
    if (!scan_next(&value, &name, &coded)) {
        return scan_string(value, out);
    }
    if (!span_is(name, "\"b64\"") || coded.data[0] != '"' || scan_next(&value, &name, &coded)) {
        return false;
    }
    return text_add_from_base64(out, (struct span){coded.data + 1, coded.len - 2}, NULL,
                                sodium_base64_VARIANT_URLSAFE_NO_PADDING);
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
