/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the JSON scanner to the bytes of cells. */
#ifndef MSY_TABLE_JSON_READER_H
#define MSY_TABLE_JSON_READER_H

#include "base/buf.h"
#include "base/json_scan.h"

/* Maximum nesting of arrays and objects. It bounds the stack of the applications that parse a
 * "json" cell. */
enum { MSY_JSON_CELL_DEPTH_MAX = 256 };

static inline struct msy_json_span msy_json_span_of(meshsync_bytes text)
{
    return (struct msy_json_span){(const char *)text.data, text.len};
}

/* Returns true if the text is one JSON value in UTF-8. *value is the text without outer spaces. */
static inline bool msy_json_check(meshsync_bytes text, meshsync_bytes *value)
{
    struct msy_json_span span = msy_json_span_of(text);
    const bool valid = msy_json_valid(&span, MSY_JSON_CELL_DEPTH_MAX);
    *value = msy_bytes(span.at, span.len);
    return valid;
}

/* The following functions take values that msy_json_check() has accepted, or parts of them. */

/* Counts the items of an array or the members of an object. */
static inline size_t msy_json_count(meshsync_bytes container)
{
    struct msy_json_span rest = msy_json_span_of(container);
    struct msy_json_span unused;
    size_t count = 0;
    while (msy_json_next(&rest, container.data[0] == '{' ? &unused : NULL, &unused)) {
        count++;
    }
    return count;
}

static inline bool msy_json_has_escapes(meshsync_bytes string)
{
    return memchr(string.data, '\\', string.len) != NULL;
}

/* Decodes a string. The result points into the string if it has no escapes, and otherwise into
 * `out`, which must then hold string.len bytes. Returns false for an unpaired surrogate. */
static inline bool msy_json_unescape(meshsync_bytes string, uint8_t *out, meshsync_bytes *text)
{
    *text = msy_bytes(string.data + 1, string.len - 2);
    if (!msy_json_has_escapes(string)) {
        return true;
    }
    if (!msy_json_decode(msy_json_span_of(string), (char *)out, &text->len)) {
        return false;
    }
    text->data = out;
    return true;
}

#endif
