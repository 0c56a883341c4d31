/* SPDX-License-Identifier: Apache-2.0 */
/* Removes from a secret what editors and shells add to text. These rules must never change, because
 * existing secret files would stop unlocking their nodes. */
#include "base/secret_text.h"

#include <string.h>

#include "base/buf.h"

/* Returns the UTF-16 character at *at and advances, or returns 0 if it is invalid. `high` is the
 * position of a unit's more significant byte. */
static uint32_t secret_utf16_next(meshsync_bytes text, size_t high, size_t *at)
{
    uint32_t units[2] = {0, 0};
    for (size_t i = 0, from = *at; i < 2 && from + 2 <= text.len; i++, from += 2) {
        units[i] = (uint32_t)text.data[from + high] << 8 | text.data[from + 1 - high];
    }
    const bool pair = (units[0] & 0xfc00) == 0xd800 && (units[1] & 0xfc00) == 0xdc00;
    *at += pair ? 4 : 2;
    return pair ? 0x10000 + ((units[0] & 0x3ff) << 10) + (units[1] & 0x3ff)
           : (units[0] & 0xf800) == 0xd800 ? 0
                                           : units[0];
}

/* Converts marked UTF-16 to UTF-8, and leaves other input as it is. Returns the length, or
 * SIZE_MAX if the text is too long. */
static size_t secret_from_utf16(uint8_t *bytes, size_t len)
{
    static const uint8_t leads[] = {0x00, 0xc0, 0xe0, 0xf0};
    meshsync_bytes text = {bytes, len};
    const size_t high = len > 0 && bytes[0] == 0xff ? 1 : 0;
    size_t at = 0;
    bool valid = secret_utf16_next(text, high, &at) == 0xfeff;
    while (valid && at < len) {
        valid = secret_utf16_next(text, high, &at) != 0;
    }
    if (!valid || len + len / 2 > MESHSYNC_SECRET_BYTES_MAX) {
        return valid ? SIZE_MAX : len;
    }
    /* The output is at most half as long again, so it never overtakes input at the buffer's end. */
    text.data = memmove(bytes + MESHSYNC_SECRET_BYTES_MAX - len, bytes, len);
    size_t out = 0;
    for (at = 2; at < len;) {
        const uint32_t code = secret_utf16_next(text, high, &at);
        int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
        bytes[out++] = (uint8_t)(leads[more] | code >> 6 * more);
        while (more-- > 0) {
            bytes[out++] = (uint8_t)(0x80 | (code >> 6 * more & 0x3f));
        }
    }
    return out;
}

static size_t secret_from_utf8(uint8_t *bytes, size_t len)
{
    size_t at = 0;
    size_t out = 0;
    if (len == SIZE_MAX || memchr(bytes, 0, len) != NULL ||
        !msy_utf8_valid((meshsync_bytes){bytes, len})) {
        return len;
    }
    while (at + 3 <= len && memcmp(bytes + at, "\xef\xbb\xbf", 3) == 0) {
        at += 3;
    }
    for (; at < len; at++) {
        while (bytes[at] == '\n' && out > 0 && bytes[out - 1] == '\r') {
            out--;
        }
        bytes[out++] = bytes[at];
    }
    while (out > 0 && (bytes[out - 1] == '\n' || bytes[out - 1] == '\r')) {
        out--;
    }
    return out;
}

size_t msy_secret_normalize(uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX], size_t len)
{
    return secret_from_utf8(bytes, secret_from_utf16(bytes, len));
}
