/* SPDX-License-Identifier: Apache-2.0 */
/* Converts MessagePack values to JSON, for display and for programs without a MessagePack decoder,
 * such as shell scripts. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/calendar.h"
#include "base/date.h"
#include "reader/json_buffer.h"
#include "values/values.h"

/* The library rejects values that are nested deeper than UNPACK_DEPTH_MAX. */
enum { UNPACK_DEPTH_MAX = 64, UNPACK_EXT_ARRAY = 5, UNPACK_EXT_TIME = 0xff };

struct unpack_item {
    json_t *json;
    uint64_t count; /* Number of entries of an array or map; otherwise 0. */
    bool map;
};

static const uint8_t *unpack_take(meshsync_bytes *left, uint64_t len)
{
    static const uint8_t none[1];
    if (len > left->len) {
        return NULL;
    }
    const uint8_t *data = len == 0 ? none : left->data;
    left->data += len;
    left->len -= (size_t)len;
    return data;
}

/* Reads a big-endian integer of 1, 2, 4 or 8 bytes. */
static bool unpack_number(meshsync_bytes *left, int log2, uint64_t *number)
{
    const size_t width = (size_t)1 << log2;
    const uint8_t *data = unpack_take(left, width);
    *number = 0;
    for (size_t i = 0; data != NULL && i < width; i++) {
        *number = *number << 8 | data[i];
    }
    return data != NULL;
}

static json_t *unpack_data(meshsync_bytes *left, uint64_t len, bool text)
{
    const uint8_t *data = unpack_take(left, len);
    const meshsync_bytes bytes = {data, (size_t)len};
    return data == NULL ? NULL : text ? json_of_bytes(bytes) : json_b64_object(bytes);
}

/* Returns RFC 3339 text, or NULL if the timestamp is malformed or outside the years 1 to 9999. */
static json_t *unpack_time(meshsync_bytes data)
{
    enum { SECONDS_BITS = 34 };
    const size_t len = data.len;
    uint64_t ns = 0;
    uint64_t seconds = 0;
    char fraction[16] = "";
    if ((len == 12 && !unpack_number(&data, 2, &ns)) ||
        !unpack_number(&data, len == 4 ? 2 : 3, &seconds) || data.len != 0) {
        return NULL;
    }
    if (len == 8) {
        ns = seconds >> SECONDS_BITS;
        seconds -= ns << SECONDS_BITS;
    }
    const int64_t days = msy_floor_div((int64_t)seconds, MSY_DAY_SECONDS);
    if (ns >= MSY_SECOND_NS || days < msy_calendar_days(1, 1, 1) ||
        days > msy_calendar_days(9999, 12, 31)) {
        return NULL;
    }
    const struct msy_calendar_date date = msy_calendar_date_of(days);
    const int clock = (int)((int64_t)seconds - days * MSY_DAY_SECONDS);
    if (ns > 0) {
        (void)snprintf(fraction, sizeof fraction, ".%09u", (unsigned)ns);
        fraction[ns % 1000 == 0 ? 7 : 10] = '\0';
    }
    return json_sprintf("%04d-%02d-%02dT%02d:%02d:%02d%sZ", date.year, date.month, date.day,
                        clock / 3600, clock / 60 % 60, clock % 60, fraction);
}

/* Converts a MessagePack extension value to JSON. A numeric array gets its usual JSON form. Any
 * other type becomes {"ext":type,"b64":data}, unless `times` asks for text. */
static json_t *unpack_ext(meshsync_bytes *left, uint64_t len, enum msgpack_times times)
{
    const uint8_t *type = unpack_take(left, 1);
    if (type != NULL && len <= left->len) {
        const meshsync_value value = {.type = MESHSYNC_VALUE_ARRAY,
                                      .bytes = {left->data, (size_t)len}};
        json_t *decoded = *type == UNPACK_EXT_ARRAY ? json_of_array(&value)
                          : *type == UNPACK_EXT_TIME && times == TIMES_AS_TEXT
                              ? unpack_time(value.bytes)
                              : NULL;
        if (decoded != NULL) {
            (void)unpack_take(left, len);
            return decoded;
        }
    }
    json_t *json = type == NULL ? NULL : unpack_data(left, len, false);
    if (json != NULL && !json_put(json, "ext", json_integer((int8_t)*type))) {
        json_decref(json);
        return NULL;
    }
    return json;
}

static json_t *unpack_scalar(meshsync_bytes *left, int byte, enum msgpack_times times)
{
    uint64_t number = 0;
    const char *type = NULL;
    if (byte == 0xcb && unpack_number(left, 3, &number)) {
        meshsync_value value = {.type = MESHSYNC_VALUE_FLOAT};
        memcpy(&value.real, &number, sizeof value.real);
        return json_of_value(&value, &type);
    }
    if (byte >= 0xcc && byte <= 0xcf && unpack_number(left, byte - 0xcc, &number)) {
        return json_of_u64(number);
    }
    if (byte >= 0xd0 && byte <= 0xd3 && unpack_number(left, byte - 0xd0, &number)) {
        const int unused = 64 - (8 << (byte - 0xd0));
        return json_of_i64((int64_t)(number << unused) / (INT64_C(1) << unused));
    }
    if (byte >= 0xc4 && byte <= 0xc6 && unpack_number(left, byte - 0xc4, &number)) {
        return unpack_data(left, number, false);
    }
    if (byte >= 0xc7 && byte <= 0xc9 && unpack_number(left, byte - 0xc7, &number)) {
        return unpack_ext(left, number, times);
    }
    if (byte >= 0xd4 && byte <= 0xd8) {
        return unpack_ext(left, (uint64_t)1 << (byte - 0xd4), times);
    }
    if (byte >= 0xd9 && byte <= 0xdb && unpack_number(left, byte - 0xd9, &number)) {
        return unpack_data(left, number, true);
    }
    return byte == 0xc0                   ? json_null()
           : byte == 0xc2 || byte == 0xc3 ? json_boolean(byte & 1)
                                          : NULL;
}

/* Reads one scalar, or the header of an array or map. The result's json is NULL on failure. */
static struct unpack_item unpack_item(meshsync_bytes *left, enum msgpack_times times)
{
    struct unpack_item item = {.json = NULL};
    const uint8_t *first = unpack_take(left, 1);
    const int byte = first == NULL ? 0xc1 : *first;
    const bool many = byte >= 0xdc && byte <= 0xdf; /* A 2-byte or 4-byte count follows. */
    if (byte < 0x80 || byte >= 0xe0) {
        item.json = json_integer((int8_t)byte);
    } else if (byte >= 0xa0 && byte < 0xc0) {
        item.json = unpack_data(left, byte & 31, true);
    } else if (byte < 0xa0 || (many && unpack_number(left, 1 + (byte & 1), &item.count))) {
        item.map = byte < 0x90 || byte >= 0xde;
        item.count = many ? item.count : (uint64_t)(byte & 15);
        item.json = item.count > left->len ? NULL : item.map ? json_object() : json_array();
    } else {
        item.json = unpack_scalar(left, byte, times);
    }
    return item;
}

/* Writes an item and its entries as text, because a tree may take 200 times the packed size.
 * Releases the item. */
static bool unpack_write(meshsync_bytes *left, struct unpack_item item, enum msgpack_times times,
                         size_t depth, struct json_buffer *out)
{
    if (item.count == 0 || item.json == NULL) {
        json_buffer_take(out, item.json);
        return !out->failed;
    }
    json_decref(item.json);
    bool good = depth < UNPACK_DEPTH_MAX;
    for (uint64_t i = 0; good && i < item.count; i++) {
        json_buffer_text(out, i > 0 ? "," : item.map ? "{" : "[");
        if (item.map) {
            json_t *name = unpack_item(left, TIMES_AS_EXT).json;
            const char *text = json_string_value(name); /* NULL if the key is not a string. */
            good = text != NULL && strlen(text) == json_string_length(name);
            json_buffer_take(out, name);
            json_buffer_text(out, ":");
        }
        good = good && unpack_write(left, unpack_item(left, times), times, depth + 1, out);
    }
    json_buffer_text(out, item.map ? "}" : "]");
    return good && !out->failed;
}

json_t *json_of_msgpack(meshsync_bytes bytes, enum msgpack_times times)
{
    const struct unpack_item item = unpack_item(&bytes, times);
    if (item.count == 0 && bytes.len == 0) {
        return item.json;
    }
    struct json_buffer text = {.data = NULL};
    json_t *json = unpack_write(&bytes, item, times, 0, &text) && bytes.len == 0
                       ? json_verbatim(text.data, text.len)
                       : NULL;
    free(text.data);
    return json;
}
