/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the JSON reader. */
#include "table/json_reader.h"

#include "table/number.h"

/* Skips spaces, and returns the next byte without consuming it, or 0 at the end. */
static uint8_t json_peek(struct msy_cursor *cursor)
{
    for (; cursor->at != cursor->end; cursor->at++) {
        uint8_t byte = *cursor->at;
        if (byte != ' ' && byte != '\n' && byte != '\r' && byte != '\t') {
            return byte;
        }
    }
    return 0;
}

static bool json_skip_byte(struct msy_cursor *cursor, uint8_t byte)
{
    if (json_peek(cursor) != byte) {
        return false;
    }
    cursor->at += 1;
    return true;
}

/* Returns the value of four hexadecimal digits, or -1. */
static int32_t json_hex(const uint8_t *at)
{
    int32_t code = 0;
    for (int i = 0; i < 4; i++) {
        int letter = at[i] | 0x20;
        bool digit = at[i] >= '0' && at[i] <= '9';
        if (!digit && (letter < 'a' || letter > 'f')) {
            return -1;
        }
        code = code * 16 + (digit ? at[i] - '0' : letter - 'a' + 10);
    }
    return code;
}

static const char json_escapes[] = "\"\\/bfnrt";

static bool json_skip_string(struct msy_cursor *cursor)
{
    uint8_t byte = 0;
    if (!json_skip_byte(cursor, '"')) {
        return false;
    }
    while (msy_cursor_u8(cursor, &byte) && byte >= 0x20 && byte != '"') {
        if (byte != '\\') {
            continue;
        }
        (void)msy_cursor_u8(cursor, &byte);
        const uint8_t *hex = byte == 'u' ? msy_cursor_take(cursor, 4) : NULL;
        if (hex != NULL ? json_hex(hex) < 0 : byte == 0 || strchr(json_escapes, byte) == NULL) {
            return false;
        }
    }
    return byte == '"';
}

static bool json_skip_scalar(struct msy_cursor *cursor)
{
    uint8_t first = json_peek(cursor);
    if (first == '"') {
        return json_skip_string(cursor);
    }
    const char *word = first == 't'   ? "true"
                       : first == 'f' ? "false"
                       : first == 'n' ? "null"
                                      : NULL;
    size_t len = word != NULL ? strlen(word)
                              : msy_number_scan(msy_bytes(cursor->at, msy_cursor_left(cursor)));
    const uint8_t *at = len > 0 ? msy_cursor_take(cursor, len) : NULL;
    return at != NULL && (word == NULL || memcmp(at, word, len) == 0);
}

static bool json_skip_value(struct msy_cursor *cursor, meshsync_bytes *value)
{
    uint8_t closers[MSY_JSON_DEPTH_MAX];
    size_t depth = 0;
    (void)json_peek(cursor);
    const uint8_t *start = cursor->at;
    do {
        if (depth > 0 && closers[depth - 1] == '}' &&
            !(json_skip_string(cursor) && json_skip_byte(cursor, ':'))) {
            return false;
        }
        uint8_t first = json_peek(cursor);
        if (first == '[' || first == '{') {
            uint8_t closer = first == '[' ? ']' : '}';
            cursor->at += 1;
            if (depth == MSY_JSON_DEPTH_MAX) {
                return false;
            }
            if (!json_skip_byte(cursor, closer)) {
                closers[depth++] = closer;
                continue;
            }
        } else if (!json_skip_scalar(cursor)) {
            return false;
        }
        for (; depth > 0 && !json_skip_byte(cursor, ','); depth--) {
            if (!json_skip_byte(cursor, closers[depth - 1])) {
                return false;
            }
        }
    } while (depth > 0);
    *value = msy_bytes(start, (size_t)(cursor->at - start));
    return true;
}

bool msy_json_check(meshsync_bytes text, meshsync_bytes *value)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, text);
    return json_skip_value(&cursor, value) && json_peek(&cursor) == 0 && cursor.at == cursor.end &&
           msy_utf8_valid(text);
}

void msy_json_enter(struct msy_cursor *cursor, meshsync_bytes container)
{
    msy_cursor_init(cursor, msy_bytes(container.data + 1, container.len - 2));
}

bool msy_json_next(struct msy_cursor *cursor, meshsync_bytes *item)
{
    (void)(json_skip_byte(cursor, ',') || json_skip_byte(cursor, ':'));
    return json_skip_value(cursor, item);
}

size_t msy_json_count(meshsync_bytes container)
{
    struct msy_cursor cursor;
    meshsync_bytes item;
    size_t count = 0;
    msy_json_enter(&cursor, container);
    while (msy_json_next(&cursor, &item)) {
        count++;
    }
    return count;
}

static size_t json_put_utf8(uint32_t code, uint8_t *out)
{
    static const uint8_t leads[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t len = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    for (size_t i = len - 1; i > 0; i--, code >>= 6) {
        out[i] = (uint8_t)(0x80 | (code & 0x3f));
    }
    out[0] = (uint8_t)(leads[len] | code);
    return len;
}

bool msy_json_unescape(meshsync_bytes string, uint8_t *out, meshsync_bytes *text)
{
    const uint8_t *end = string.data + string.len - 1;
    size_t len = 0;
    *text = msy_bytes(string.data + 1, string.len - 2);
    if (!msy_json_has_escapes(string)) {
        return true;
    }
    for (const uint8_t *at = string.data + 1; at < end; at++) {
        if (*at != '\\') {
            out[len++] = *at;
        } else if (*++at != 'u') {
            out[len++] = (uint8_t) "\"\\/\b\f\n\r\t"[strcspn(json_escapes, (char[]){(char)*at, 0})];
        } else {
            int32_t code = json_hex(at + 1);
            at += 4;
            if (code >= 0xd800 && code <= 0xdfff) {
                int32_t low = at[1] == '\\' && at[2] == 'u' ? json_hex(at + 3) : 0;
                if (code >= 0xdc00 || low < 0xdc00 || low > 0xdfff) {
                    return false;
                }
                code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
                at += 6;
            }
            len += json_put_utf8((uint32_t)code, out + len);
        }
    }
    *text = msy_bytes(out, len);
    return true;
}
