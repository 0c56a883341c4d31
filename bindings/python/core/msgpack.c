/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes canonical msgpack as specified in docs/internals/format.md: integers and
 * lengths in their shortest form, and floats as float64. Needs no GIL. */
#include "core.h"

#include <stdlib.h>
#include <string.h>

void core_buf_free(struct core_buf *buf)
{
    free(buf->data);
    *buf = (struct core_buf){NULL, 0, 0};
}

bool core_mp_put(struct core_buf *out, const void *data, size_t len)
{
    if (len > out->capacity - out->len) {
        size_t capacity = out->capacity < 64 ? 64 : out->capacity;
        while (capacity < out->len + len) {
            capacity *= 2;
        }
        uint8_t *grown = realloc(out->data, capacity);
        if (grown == NULL) {
            return false;
        }
        out->data = grown;
        out->capacity = capacity;
    }
    if (len > 0) {
        memcpy(out->data + out->len, data, len);
    }
    out->len += len;
    return true;
}

static bool mp_put_number(struct core_buf *out, int tag, uint64_t number, size_t width)
{
    uint8_t bytes[9] = {(uint8_t)tag};
    for (size_t i = 0; i < width; i++) {
        bytes[1 + i] = (uint8_t)(number >> (8 * (width - 1 - i)));
    }
    return core_mp_put(out, bytes, 1 + width);
}

bool core_mp_put_int(struct core_buf *out, int64_t number)
{
    const uint64_t bits = (uint64_t)number;
    if (number >= -32 && number < 128) {
        return mp_put_number(out, (int)(bits & 0xff), 0, 0);
    }
    if (number >= 0) {
        const size_t log2 = number < 256 ? 0 : number < 65536 ? 1 : number <= UINT32_MAX ? 2 : 3;
        return mp_put_number(out, 0xcc + (int)log2, bits, (size_t)1 << log2);
    }
    const size_t log2 = number >= INT8_MIN    ? 0
                        : number >= INT16_MIN ? 1
                        : number >= INT32_MIN ? 2
                                              : 3;
    return mp_put_number(out, 0xd0 + (int)log2, bits, (size_t)1 << log2);
}

bool core_mp_put_float(struct core_buf *out, double real)
{
    uint64_t bits = UINT64_C(0x7ff8000000000000); /* The canonical NaN. */
    if (real == real) {
        memcpy(&bits, &real, sizeof bits);
    }
    return mp_put_number(out, 0xcb, bits, 8);
}

/* Appends a type tag and a length. `tags` lists the tags for lengths of 1, 2 and 4 bytes; 0 means
 * that the type has no such form. */
static bool mp_put_len(struct core_buf *out, const int tags[3], size_t len)
{
    const size_t log2 = tags[0] != 0 && len < 256 ? 0 : len < 65536 ? 1 : 2;
    return mp_put_number(out, tags[log2], len, (size_t)1 << log2);
}

bool core_mp_put_head(struct core_buf *out, enum core_mp type, size_t len, int ext)
{
    static const int str[3] = {0xd9, 0xda, 0xdb}, bin[3] = {0xc4, 0xc5, 0xc6};
    static const int array[3] = {0, 0xdc, 0xdd}, map[3] = {0, 0xde, 0xdf};
    static const int exts[3] = {0xc7, 0xc8, 0xc9};
    const uint8_t kind = (uint8_t)ext;
    switch (type) {
    case CORE_MP_STR:
        return len < 32 ? mp_put_number(out, 0xa0 | (int)len, 0, 0) : mp_put_len(out, str, len);
    case CORE_MP_BIN: return mp_put_len(out, bin, len);
    case CORE_MP_ARRAY:
        return len < 16 ? mp_put_number(out, 0x90 | (int)len, 0, 0) : mp_put_len(out, array, len);
    case CORE_MP_MAP:
        return len < 16 ? mp_put_number(out, 0x80 | (int)len, 0, 0) : mp_put_len(out, map, len);
    case CORE_MP_EXT:
        for (int log2 = 0; log2 <= 4; log2++) {
            if (len == (size_t)1 << log2) {
                return mp_put_number(out, 0xd4 + log2, kind, 1);
            }
        }
        return mp_put_len(out, exts, len) && core_mp_put(out, &kind, 1);
    case CORE_MP_NIL: return mp_put_number(out, 0xc0, 0, 0);
    case CORE_MP_BOOL: return mp_put_number(out, len != 0 ? 0xc3 : 0xc2, 0, 0);
    case CORE_MP_INT:
    case CORE_MP_FLOAT: break;
    }
    return false;
}

static bool mp_take(meshsync_bytes *left, size_t len, const uint8_t **data)
{
    if (len > left->len) {
        return false;
    }
    *data = left->data;
    left->data += len;
    left->len -= len;
    return true;
}

static bool mp_number(meshsync_bytes *left, size_t width, uint64_t *number)
{
    const uint8_t *data = NULL;
    *number = 0;
    if (!mp_take(left, width, &data)) {
        return false;
    }
    for (size_t i = 0; i < width; i++) {
        *number = *number << 8 | data[i];
    }
    return true;
}

static bool mp_data(meshsync_bytes *left, struct core_head *head, enum core_mp type, uint64_t len)
{
    const uint8_t *ext = NULL;
    head->type = type;
    if (type == CORE_MP_ARRAY || type == CORE_MP_MAP) {
        head->number = (int64_t)len;
        return len <= left->len; /* Each element takes at least one byte. */
    }
    if (type == CORE_MP_EXT) {
        if (!mp_take(left, 1, &ext)) {
            return false;
        }
        head->ext = (int8_t)*ext;
    }
    head->data.len = (size_t)len;
    return mp_take(left, (size_t)len, &head->data.data);
}

static bool mp_counted(meshsync_bytes *left, struct core_head *head, enum core_mp type, int log2)
{
    uint64_t len = 0;
    return mp_number(left, (size_t)1 << log2, &len) && mp_data(left, head, type, len);
}

static bool mp_read_number(meshsync_bytes *left, struct core_head *head, int byte)
{
    const int log2 = byte & 3;
    uint64_t number = 0;
    if (!mp_number(left, byte == 0xcb ? 8 : (size_t)1 << log2, &number)) {
        return false;
    }
    if (byte == 0xcb) {
        head->type = CORE_MP_FLOAT;
        memcpy(&head->real, &number, sizeof head->real);
        return true;
    }
    head->type = CORE_MP_INT;
    if (byte >= 0xd0 && log2 < 3 && (number >> ((8 << log2) - 1)) != 0) {
        number |= ~UINT64_C(0) << (8 << log2);
    }
    head->number = (int64_t)number;
    return byte >= 0xd0 || number <= INT64_MAX;
}

bool core_mp_read(meshsync_bytes *left, struct core_head *head)
{
    const uint8_t *first = NULL;
    head->ext = 0;
    if (!mp_take(left, 1, &first)) {
        return false;
    }
    const int byte = *first;
    if (byte < 0x80 || byte >= 0xe0) {
        head->type = CORE_MP_INT;
        head->number = (int8_t)byte;
        return true;
    }
    if (byte < 0xc0) {
        return byte < 0x90   ? mp_data(left, head, CORE_MP_MAP, byte & 15)
               : byte < 0xa0 ? mp_data(left, head, CORE_MP_ARRAY, byte & 15)
                             : mp_data(left, head, CORE_MP_STR, byte & 31);
    }
    if (byte == 0xc0 || byte == 0xc2 || byte == 0xc3) {
        head->type = byte == 0xc0 ? CORE_MP_NIL : CORE_MP_BOOL;
        head->number = byte & 1;
        return true;
    }
    if (byte == 0xcb || (byte >= 0xcc && byte <= 0xd3)) {
        return mp_read_number(left, head, byte);
    }
    if (byte >= 0xd4 && byte <= 0xd8) {
        return mp_data(left, head, CORE_MP_EXT, (uint64_t)1 << (byte - 0xd4));
    }
    return byte >= 0xde                   ? mp_counted(left, head, CORE_MP_MAP, byte - 0xdd)
           : byte >= 0xdc                 ? mp_counted(left, head, CORE_MP_ARRAY, byte - 0xdb)
           : byte >= 0xd9                 ? mp_counted(left, head, CORE_MP_STR, byte - 0xd9)
           : byte >= 0xc7 && byte <= 0xc9 ? mp_counted(left, head, CORE_MP_EXT, byte - 0xc7)
           : byte >= 0xc4 && byte <= 0xc6 ? mp_counted(left, head, CORE_MP_BIN, byte - 0xc4)
                                          : false;
}
