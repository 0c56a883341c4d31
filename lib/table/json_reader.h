/* SPDX-License-Identifier: Apache-2.0 */
/* Splits JSON text (RFC 8259) into the texts of its values. It allocates nothing and converts no
 * numbers, so that no digit is lost. */
#ifndef MSY_TABLE_JSON_READER_H
#define MSY_TABLE_JSON_READER_H

#include "base/buf.h"

/* Maximum nesting of arrays and objects. It bounds the stack of the applications that parse a
 * "json" cell. */
enum { MSY_JSON_DEPTH_MAX = 256 };

/* Returns true if the text is one JSON value in UTF-8. *value is the text without outer spaces. */
bool msy_json_check(meshsync_bytes text, meshsync_bytes *value);

/* The following functions take values that msy_json_check() has accepted, or parts of them. */

/* Starts to read the items of an array, or alternately the names and values of an object. */
void msy_json_enter(struct msy_cursor *cursor, meshsync_bytes container);
/* Returns false after the last item. */
bool msy_json_next(struct msy_cursor *cursor, meshsync_bytes *item);
size_t msy_json_count(meshsync_bytes container);
/* Decodes a string. The result points into the string if it has no escapes, and otherwise into
 * `out`, which must then hold string.len bytes. Returns false for an unpaired surrogate. */
bool msy_json_unescape(meshsync_bytes string, uint8_t *out, meshsync_bytes *text);

static inline bool msy_json_has_escapes(meshsync_bytes string)
{
    return memchr(string.data, '\\', string.len) != NULL;
}

#endif
