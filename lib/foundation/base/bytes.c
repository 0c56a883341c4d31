/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the integer encodings, cursor reads, comparisons and UTF-8 functions of buf.h. */
#include "base/buf.h"

#include <stdio.h>
#include <string.h>

#include "base/utf8.h"

void msy_put_be16(uint8_t *out, uint16_t value)
{
    out[0] = (uint8_t)(value >> 8);
    out[1] = (uint8_t)value;
}

void msy_put_be64(uint8_t *out, uint64_t value)
{
    msy_put_be32(out, (uint32_t)(value >> 32));
    msy_put_be32(out + 4, (uint32_t)value);
}

uint16_t msy_get_be16(const uint8_t *in)
{
    return (uint16_t)((unsigned)in[0] << 8 | in[1]);
}

bool msy_cursor_be16(struct msy_cursor *cursor, uint16_t *out)
{
    const uint8_t *at = msy_cursor_take(cursor, 2);
    *out = at == NULL ? 0 : msy_get_be16(at);
    return at != NULL;
}

bool msy_cursor_be64(struct msy_cursor *cursor, uint64_t *out)
{
    const uint8_t *at = msy_cursor_take(cursor, 8);
    *out = at == NULL ? 0 : msy_get_be64(at);
    return at != NULL;
}

bool msy_cursor_varint_long(struct msy_cursor *cursor, uint64_t *out)
{
    uint64_t value = 0;
    size_t left = msy_cursor_left(cursor);
    const uint8_t *at = cursor->at;
    size_t count = left < MSY_VARINT_BYTES_MAX ? left : MSY_VARINT_BYTES_MAX;
    *out = 0;
    for (size_t i = 0; i < count; i++) {
        uint8_t byte = at[i];
        /* The tenth byte can hold only bit 63. */
        if (i == MSY_VARINT_BYTES_MAX - 1 && byte > 1) {
            break;
        }
        value |= (uint64_t)(byte & 0x7Fu) << (7 * i);
        if ((byte & 0x80u) == 0) {
            if (i > 0 && byte == 0) {
                break; /* Not the shortest form. */
            }
            cursor->at += i + 1;
            *out = value;
            return true;
        }
    }
    cursor->failed = true;
    return false;
}

bool msy_cursor_bytes(struct msy_cursor *cursor, size_t n, meshsync_bytes *out)
{
    *out = (meshsync_bytes){NULL, 0};
    if (n == 0) {
        out->data = cursor->failed ? NULL : cursor->at;
        return !cursor->failed;
    }
    const uint8_t *at = msy_cursor_take(cursor, n);
    if (at == NULL) {
        return false;
    }
    *out = (meshsync_bytes){at, n};
    return true;
}

bool msy_cursor_copy(struct msy_cursor *cursor, void *out, size_t n)
{
    meshsync_bytes bytes;
    if (!msy_cursor_bytes(cursor, n, &bytes)) {
        memset(out, 0, n);
        return false;
    }
    if (n > 0) {
        memcpy(out, bytes.data, n);
    }
    return true;
}

/* Up to this length, comparing words in place is faster than a call of memcmp(). */
enum { BYTES_SHORT_MAX = 32 };

static inline int bytes_order(const uint8_t *a, const uint8_t *b, size_t n)
{
    size_t at = 0;
    if (n > BYTES_SHORT_MAX) {
        const int order = memcmp(a, b, n);
        return (order > 0) - (order < 0);
    }
    for (; at + sizeof(uint64_t) <= n; at += sizeof(uint64_t)) {
        const uint64_t left = msy_get_be64(a + at);
        const uint64_t right = msy_get_be64(b + at);
        if (left != right) {
            return left < right ? -1 : 1;
        }
    }
    for (; at < n; at++) {
        if (a[at] != b[at]) {
            return a[at] < b[at] ? -1 : 1;
        }
    }
    return 0;
}

int msy_bytes_compare(meshsync_bytes a, meshsync_bytes b)
{
    const int order = bytes_order(a.data, b.data, a.len < b.len ? a.len : b.len);
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

bool msy_bytes_equal(meshsync_bytes a, meshsync_bytes b)
{
    if (a.len == b.len && a.len >= 4 && a.len <= 8) { /* Two words, which may overlap. */
        return memcmp(a.data, b.data, 4) == 0 &&
               memcmp(a.data + a.len - 4, b.data + a.len - 4, 4) == 0;
    }
    return a.len == b.len && bytes_order(a.data, b.data, a.len) == 0;
}

bool msy_utf8_valid(meshsync_bytes bytes)
{
    return msy_utf8_prefix(bytes.data, bytes.len) == bytes.len;
}

/* Returns true for the Unicode categories Cc, Zl and Zp and the property Bidi_Control. */
static bool text_is_control(uint32_t code)
{
    return code < 0x20 || (code >= 0x7f && code <= 0x9f) || code == 0x61c || code == 0x200e ||
           code == 0x200f || (code >= 0x2028 && code <= 0x202e) ||
           (code >= 0x2066 && code <= 0x2069);
}

void msy_text_escape(const char *text, char *out, size_t size)
{
    const uint8_t *at = (const uint8_t *)text;
    for (size_t left = strlen(text); left > 0;) {
        char piece[8];
        size_t step = msy_utf8_length(at, left);
        size_t len = step;
        uint32_t code = step <= 1 ? at[0] : at[0] & (0xffu >> (step + 1));
        for (size_t i = 1; i < step; i++) {
            code = code << 6 | (at[i] & 0x3fu);
        }
        if (step == 0 || text_is_control(code)) {
            len = (size_t)snprintf(piece, sizeof piece, step == 0 ? "\\x%02X" : "\\u%04X",
                                   (unsigned)(code & 0xffff));
            step = step == 0 ? 1 : step;
        } else {
            memcpy(piece, at, step);
        }
        if (len >= size) {
            break;
        }
        memcpy(out, piece, len);
        out += len;
        size -= len;
        at += step;
        left -= step;
    }
    *out = '\0';
}
