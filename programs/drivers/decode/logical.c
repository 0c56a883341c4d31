/* SPDX-License-Identifier: Apache-2.0 */
/* Writes logical types in the JSON forms that table columns accept, without rounding. */
#include <inttypes.h>
#include <sodium.h>

#include "base/calendar.h"
#include "drivers/decode/schema.h"

enum {
    DECIMAL_BYTES_MAX = 4096,  /* 9,800 digits. The conversion takes quadratic time. */
    DECIMAL_SCALE_MAX = 16383, /* As in PostgreSQL. */
    DAY_SECONDS = 86400,
};

static const char logical_mismatch[] = "a value does not have the type that its schema gives";

/* Decodes base64 in either alphabet. The result is valid until the next call. */
static struct text *logical_bytes(struct span json)
{
    static struct text coded;
    static struct text bytes;
    coded.len = bytes.len = 0;
    if (!scan_string(json, &coded)) {
        return NULL;
    }
    const int variant = strpbrk(text_str(&coded), "-_") != NULL
                            ? sodium_base64_VARIANT_URLSAFE_NO_PADDING
                            : sodium_base64_VARIANT_ORIGINAL_NO_PADDING;
    return text_add_from_base64(&bytes, text_span(&coded), "=", variant) ? &bytes : NULL;
}

/* The bytes are a big-endian integer in two's complement. */
static const char *logical_decimal(struct span json, int64_t scale, struct text *out)
{
    struct text *bytes = logical_bytes(json);
    if (bytes == NULL || bytes->len == 0) {
        return logical_mismatch;
    }
    if (bytes->len > DECIMAL_BYTES_MAX || scale > DECIMAL_SCALE_MAX || scale < -DECIMAL_SCALE_MAX) {
        return "a decimal has too many digits; send it as a string";
    }
    static char digits[DECIMAL_SCALE_MAX + 1]; /* The lowest is first. */
    const bool negative = (unsigned char)bytes->data[0] >= 0x80;
    int64_t count = 0;
    for (size_t i = 0; i < bytes->len; i++) {
        int carry = (unsigned char)bytes->data[i];
        carry = negative ? 255 - carry + (i + 1 == bytes->len) : carry;
        for (int64_t at = 0; at < count || carry > 0; at++) {
            carry += at < count ? digits[at] * 256 : 0;
            digits[at] = (char)(carry % 10);
            carry /= 10;
            count += at == count;
        }
    }
    scale = count == 0 && scale < 0 ? 0 : scale;
    text_add_str(out, negative ? "-" : "");
    for (int64_t at = count > scale ? count - 1 : scale; at >= 0 || at >= scale; at--) {
        text_add(out, &"0123456789"[at >= 0 && at < count ? digits[at] : 0], 1);
        text_add_str(out, at == scale && at > 0 ? "." : "");
    }
    return NULL;
}

static void logical_date(int64_t days, struct text *out)
{
    const struct msy_calendar_date date = msy_calendar_date_of(days);
    text_printf(out, date.year < 0 || date.year > 9999 ? "%+07d-%02d-%02d" : "%04d-%02d-%02d",
                date.year, date.month, date.day);
}

static void logical_clock(uint64_t ticks, uint64_t per_second, int scale, struct text *out)
{
    const uint64_t seconds = ticks / per_second;
    text_printf(out, "%02" PRIu64 ":%02d:%02d", seconds / 3600, (int)(seconds / 60 % 60),
                (int)(seconds % 60));
    if (ticks % per_second != 0) {
        text_printf(out, ".%0*d", scale, (int)(ticks % per_second));
    }
}

/* Debezium's releases differ in the numbers that stand for PostgreSQL's infinities. */
static const char *logical_infinity(bool date, int64_t ticks)
{
    if (date ? ticks == 2146033979 || ticks == -2147472692
             : ticks == INT64_MAX || ticks == INT64_C(9223372036825200000)) {
        return "infinity";
    }
    return (date ? ticks == -2147472691
                 : ticks == INT64_MIN || ticks == INT64_C(-9223372036832400000))
               ? "-infinity"
               : NULL;
}

static const char *logical_time(const struct shape *shape, struct span json, struct text *out)
{
    const int scale = (int)shape->scale;
    const int64_t per_second = scale == 3 ? 1000 : scale == 6 ? 1000000 : 1000000000;
    const int64_t per_day = per_second * DAY_SECONDS;
    const bool date = shape->logical == LOGICAL_DATE;
    int64_t ticks = 0;
    if (!scan_int(json, &ticks) || (date && (ticks < INT32_MIN || ticks > INT32_MAX))) {
        return logical_mismatch;
    }
    text_add_str(out, "\"");
    if (shape->logical == LOGICAL_TIME) { /* MySQL's may be negative, or exceed a day. */
        text_add_str(out, ticks < 0 ? "-" : "");
        logical_clock(ticks < 0 ? 0 - (uint64_t)ticks : (uint64_t)ticks, (uint64_t)per_second,
                      scale, out);
    } else if (shape->of_connect && logical_infinity(date, ticks) != NULL) {
        text_add_str(out, logical_infinity(date, ticks));
    } else if (date) {
        logical_date(ticks, out);
    } else {
        logical_date(msy_floor_div(ticks, per_day), out);
        text_add_str(out, "T");
        logical_clock((uint64_t)((ticks % per_day + per_day) % per_day), (uint64_t)per_second,
                      scale, out);
        text_add_str(out, shape->logical == LOGICAL_TIMESTAMP ? "Z" : "");
    }
    text_add_str(out, "\"");
    return NULL;
}

static const char *logical_binary(bool uuid, struct span json, struct text *out)
{
    struct text *bytes = logical_bytes(json);
    if (bytes == NULL) {
        return logical_mismatch;
    }
    text_add_str(out, "\"");
    if (uuid && bytes->len == 16) {
        for (size_t i = 0; i < bytes->len; i++) {
            text_printf(out, "%s%02x", i >= 4 && i <= 10 && i % 2 == 0 ? "-" : "",
                        (unsigned char)bytes->data[i]);
        }
    } else {
        text_add_base64url(out, text_span(bytes));
    }
    text_add_str(out, "\"");
    return NULL;
}

/* Text that is not JSON, such as the placeholder of an unchanged value, stays a string. */
static void logical_json(struct span json, struct text *out)
{
    static struct text inner;
    inner.len = 0;
    struct span value = scan_string(json, &inner) ? text_span(&inner) : json;
    const bool valid = scan_trim(&value);
    text_add_json(out, valid ? value : json);
}

static const char *logical_write(const struct shape *shape, struct span json, struct text *out)
{
    int64_t scale = 0;
    switch ((int)shape->logical) {
    case LOGICAL_BYTES:
    case LOGICAL_UUID: return logical_binary(shape->logical == LOGICAL_UUID, json, out);
    case LOGICAL_JSON: logical_json(json, out); return NULL;
    case LOGICAL_SCALED_DECIMAL:
        return scan_int(scan_member(json, "scale"), &scale)
                   ? logical_decimal(scan_member(json, "value"), scale, out)
                   : logical_mismatch;
    case LOGICAL_DECIMAL:
        if (msy_json_is_number(json.data, json.len)) { /* Connect's decimal.format = NUMERIC. */
            text_add(out, json.data, json.len);
            return NULL;
        }
        return logical_decimal(json, shape->scale, out);
    default: return logical_time(shape, json, out);
    }
}

const char *logical_convert(const struct shape *shape, struct text *out, size_t start)
{
    static struct text plain;
    if (shape->logical == LOGICAL_NONE) {
        return NULL;
    }
    plain.len = 0;
    text_add(&plain, out->data + start, out->len - start);
    out->len = start;
    return logical_write(shape, text_span(&plain), out);
}

/* The search starts at `index`, because members are normally in the schema's order. */
static const struct shape *logical_field(const struct shape *shape, struct span name, size_t index)
{
    for (size_t i = 0; i < shape->count; i++) {
        const struct shape_part *part = &shape->parts[(index + i) % shape->count];
        if (span_equals(part->name, name)) {
            return part->shape;
        }
    }
    return NULL;
}

const char *logical_decode(const struct shape *shape, struct span valid_json, struct text *out)
{
    const bool object = span_starts(valid_json, '{');
    if (out->len > DECODED_BYTES_MAX) {
        return "the message exceeds 16 MiB as JSON";
    }
    if (shape != NULL && shape->logical != LOGICAL_NONE && !span_is(valid_json, "null")) {
        return logical_write(shape, valid_json, out);
    }
    if (shape == NULL || shape->count == 0 || (!object && !span_starts(valid_json, '['))) {
        text_add_json(out, valid_json);
        return NULL;
    }
    /* Connect writes a map whose keys are not strings as an array of [key, value]. */
    struct shape pair = {.type = AVRO_RECORD, .parts = shape->parts, .count = shape->count};
    const char *problem = NULL;
    struct span name = span_of(NULL);
    struct span item;
    text_add_str(out, object ? "{" : "[");
    for (size_t i = 0; problem == NULL && scan_next(&valid_json, object ? &name : NULL, &item);
         i++) {
        const struct shape *inner = shape->parts[0].shape;
        if (shape->type == AVRO_RECORD) {
            inner =
                object ? logical_field(shape, name, i) : shape->parts[(i + 1) % shape->count].shape;
        } else if (shape->type == AVRO_MAP && !object && span_starts(item, '[')) {
            inner = &pair;
        }
        text_add_str(out, i > 0 ? "," : "");
        text_add(out, name.data, name.len);
        text_add_str(out, object ? ":" : "");
        problem = logical_decode(inner, item, out);
    }
    text_add_str(out, object ? "}" : "]");
    return problem;
}
