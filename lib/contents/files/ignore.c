/* SPDX-License-Identifier: Apache-2.0 */
/* Compiles and applies ignore patterns. A compiled pattern is: u8 flags, varint length, glob. */
#include "files/ignore.h"

#include "base/glob.h"

enum { IGNORE_NEGATED = 1, IGNORE_DIRECTORY_ONLY = 2, IGNORE_ANCHORED = 4, IGNORE_NEW_SET = 8 };

/* Returns the length without trailing spaces, unless a backslash quotes them. */
static size_t ignore_trim(const uint8_t *line, size_t len)
{
    size_t end = 0;
    for (size_t at = 0; at < len; at++) {
        if (line[at] != ' ') {
            at += line[at] == '\\' && at + 1 < len;
            end = at + 1;
        }
    }
    return end;
}

/* A pattern that was saved in Latin-1 must match the name in UTF-8 too. */
static void ignore_append_latin1(uint8_t flags, meshsync_bytes glob, struct msy_buf *patterns)
{
    size_t len = glob.len;
    for (size_t i = 0; i < glob.len; i++) {
        len += glob.data[i] >> 7;
    }
    (void)msy_buf_append_u8(patterns, flags);
    (void)msy_buf_append_varint(patterns, len);
    for (size_t i = 0; i < glob.len; i++) {
        const uint8_t byte = glob.data[i];
        if (byte >= 0x80) {
            (void)msy_buf_append_u8(patterns, (uint8_t)(0xC0 | byte >> 6));
        }
        (void)msy_buf_append_u8(patterns, byte >= 0x80 ? (uint8_t)(byte & 0xBF) : byte);
    }
}

static void ignore_parse_line(const uint8_t *line, size_t len, struct msy_buf *patterns)
{
    len = ignore_trim(line, len);
    if (len == 0 || line[0] == '#') {
        return;
    }
    size_t first = line[0] == '!';
    uint8_t flags = first > 0 ? IGNORE_NEGATED : 0;
    if (line[len - 1] == '/') {
        flags |= IGNORE_DIRECTORY_ONLY;
        len--;
    }
    if (memchr(line, '/', len) != NULL) {
        flags |= IGNORE_ANCHORED;
        first += line[first] == '/';
    }
    if (first < len) {
        (void)msy_buf_append_u8(patterns, flags);
        (void)msy_buf_append_varint(patterns, len - first);
        (void)msy_buf_append(patterns, line + first, len - first);
        if (!msy_utf8_valid(msy_bytes(line, len))) {
            ignore_append_latin1(flags, msy_bytes(line + first, len - first), patterns);
        }
    }
}

/* A lone CR ends a line too, except in the two ways to write the macOS file name "Icon\r". */
static size_t ignore_line_length(const uint8_t *line, size_t len)
{
    size_t at = 0;
    while (at < len && line[at] != '\n' &&
           (line[at] != '\r' || (at + 1 < len && line[at + 1] == ']') ||
            (at + 2 < len && line[at + 1] == '\r' && line[at + 2] == '\n'))) {
        at++;
    }
    return at;
}

meshsync_status msy_ignore_parse(meshsync_bytes text, struct msy_buf *patterns)
{
    if (text.len > MSY_IGNORE_BYTES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    const size_t start = msy_buf_begin(patterns);
    size_t at = text.len >= 3 && memcmp(text.data, "\xEF\xBB\xBF", 3) == 0 ? 3 : 0;
    while (at < text.len) {
        const size_t len = ignore_line_length(text.data + at, text.len - at);
        ignore_parse_line(text.data + at, len, patterns);
        at += len + 1;
    }
    return msy_buf_end(patterns, start);
}

meshsync_status msy_ignore_begin_set(struct msy_buf *patterns)
{
    const uint8_t separator[] = {IGNORE_NEW_SET, 0};
    return patterns->len > 0 ? msy_buf_append(patterns, separator, sizeof separator) : MESHSYNC_OK;
}

bool msy_ignore_match_entry(meshsync_bytes patterns, meshsync_bytes path, bool is_directory)
{
    struct msy_cursor cursor;
    meshsync_bytes glob;
    uint8_t flags = 0;
    uint64_t len = 0;
    bool is_ignored = false;
    size_t first = path.len;
    while (first > 0 && path.data[first - 1] != '/') {
        first--;
    }
    const meshsync_bytes name = msy_bytes(path.data + first, path.len - first);
    msy_cursor_init(&cursor, patterns);
    while (msy_cursor_u8(&cursor, &flags) && msy_cursor_varint(&cursor, &len) &&
           msy_cursor_bytes(&cursor, len, &glob)) {
        if (flags == IGNORE_NEW_SET && is_ignored) {
            break;
        }
        if (flags != IGNORE_NEW_SET && is_ignored == ((flags & IGNORE_NEGATED) != 0) &&
            (is_directory || (flags & IGNORE_DIRECTORY_ONLY) == 0) &&
            msy_glob_match(glob, (flags & IGNORE_ANCHORED) != 0 ? path : name)) {
            is_ignored = !is_ignored;
        }
    }
    return is_ignored;
}

bool msy_ignore_match(meshsync_bytes patterns, meshsync_bytes path, bool is_directory)
{
    for (size_t at = 0; at < path.len && patterns.len > 0; at++) {
        if (path.data[at] == '/' &&
            msy_ignore_match_entry(patterns, msy_bytes(path.data, at), true)) {
            return true;
        }
    }
    return msy_ignore_match_entry(patterns, path, is_directory);
}
