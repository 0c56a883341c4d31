/* SPDX-License-Identifier: Apache-2.0 */
/* Byte spans, growing buffers, and JSON that is read and written in place, without a tree. Numbers
 * and nested values therefore pass through a driver unchanged. */
#ifndef DRIVERS_TEXT_H
#define DRIVERS_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

/* Borrowed bytes. `data` is NULL for an absent value, which differs from an empty one. */
struct span {
    const char *data;
    size_t len;
};

/* Returns an absent span for NULL. */
struct span span_of(const char *text);
bool span_is(struct span span, const char *text);

/* Starts as all zeros; set `len` to 0 to reuse it. The process exits if memory runs out. */
struct text {
    char *data;
    size_t len, capacity;
};

/* Returns space for `len` bytes and a terminator at the end, without changing the length. */
char *text_reserve(struct text *text, size_t len);
/* Both return the contents with a zero terminator, valid until the next change. */
struct span text_span(struct text *text);
const char *text_str(struct text *text);

static inline void text_fini(struct text *text)
{
    free(text->data);
    *text = (struct text){.len = 0};
}

void text_add(struct text *text, const void *data, size_t len);
void text_add_str(struct text *text, const char *str);
void text_add_int(struct text *text, int64_t number);
void text_printf(struct text *text, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Adds a JSON string. Bytes that are not UTF-8 become U+FFFD, so use text_add_bytes() for data. */
void text_add_quoted(struct text *text, struct span string);
/* Adds a JSON string if the bytes are UTF-8, and {"b64":"..."} otherwise. */
void text_add_bytes(struct text *text, struct span bytes);
void text_add_b64(struct text *text, struct span bytes);
/* Adds only the encoded bytes, without padding or quotes. */
void text_add_base64url(struct text *text, struct span bytes);
/* Adds the bytes that `coded` stands for. `ignore` and `variant` are those of sodium_base642bin().
 * Returns false, and adds nothing, if the text is malformed. */
bool text_add_from_base64(struct text *text, struct span coded, const char *ignore, int variant);
/* Adds valid JSON, with spaces in place of its line breaks. */
void text_add_json(struct text *text, struct span json);

/* Returns true for exactly one JSON value in UTF-8. */
bool scan_valid(struct span json);

/* The functions below are memory-safe on any input, and accept an absent span, but do not detect
 * every syntax error: call scan_valid() first on foreign bytes. Values are spans of JSON text, so
 * a string includes its quotes: span_is(value, "\"put\""), span_is(value, "null"). */

/* Returns a member of an object, or an absent span. It stops at the first match. */
struct span scan_member(struct span object, const char *name);
/* Looks up several members in one pass. */
void scan_members(struct span object, const char *const *names, size_t count, struct span *values);
/* Iterates over an object, or over an array if `name` is NULL. `rest` starts as the container. */
bool scan_next(struct span *rest, struct span *name, struct span *value);
/* Appends the decoded contents of a string. Returns false for any other value. */
bool scan_string(struct span value, struct text *out);
/* Like scan_string(), but also decodes {"b64":"..."}. */
bool scan_bytes(struct span value, struct text *out);
bool scan_int(struct span value, int64_t *number);

#endif
