/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lossless conversion between JSON text and jansson trees. A number that is not a 64-bit integer
 * keeps its original text. jansson has no type for that, so the text is stored as a string whose
 * first byte is invalid in UTF-8. Only the functions in this header create, recognize and write
 * such strings.
 */
#ifndef READER_JSON_TEXT_H
#define READER_JSON_TEXT_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/json_scan.h"

enum {
    JSON_MESSAGE_BYTES = 160,
    JSON_TREE_BYTES_MAX = 64 << 10 /* A tree takes up to 80 times the memory of its text. */
};

/* Position and description of a syntax error. */
struct json_syntax_error {
    size_t at; /* Offset in the text. */
    char message[JSON_MESSAGE_BYTES];
    bool too_large; /* The text exceeds a limit, and may be valid. */
};

/* Parses exactly one value. Returns a new reference, or NULL with *problem set. */
json_t *json_read(const char *text, size_t len, struct json_syntax_error *problem);
/*
 * Like json_read(), but with bounded memory. In a text of over JSON_TREE_BYTES_MAX, only objects
 * and short arrays of the first two levels become trees. Other containers, and objects with more
 * members than a transaction could write, are validated and deferred: they borrow from `text`.
 */
json_t *json_read_shallow(const char *text, size_t len, struct json_syntax_error *problem);
/* Like json_read_shallow(), but also reads NaN, Infinity and -Infinity as numbers, as Python writes
 * them. The result is for typed columns, and must not be stored as JSON. */
json_t *json_read_nonfinite(const char *text, size_t len, struct json_syntax_error *problem);

/* Reads a value that will only be written. A large container becomes compact, verbatim text. */
json_t *json_read_opaque(const char *text, size_t len, struct json_syntax_error *problem);

/* Returns the text of a deferred container, or an empty span for any other value. */
struct msy_json_span json_deferred(const json_t *json);
/* Returns true for a deferred container that starts with this bracket. */
bool json_is_deferred(const json_t *json, char bracket);
/* Returns a new reference to the value, with two more levels read if it is deferred. */
json_t *json_expand(json_t *json);

/* Iterates over an array, which may be deferred. */
struct json_cursor {
    const json_t *array;
    struct msy_json_span rest;
    size_t index, count;
};
/* Returns false if the value is not an array. */
bool json_cursor_init(struct json_cursor *cursor, const json_t *array);
/* Returns a new reference, or NULL after the last item or if out of memory. */
json_t *json_cursor_next(struct json_cursor *cursor);

/* Stores valid JSON as text, which is written unchanged. Returns NULL if out of memory. */
json_t *json_verbatim(const char *text, size_t len);
/* Returns the zero-terminated text of a number that is stored as text, or NULL for any other value.
 * The text is borrowed from json. */
const char *json_number_text(const json_t *json);
/* Returns true for a real string, as opposed to a number stored as text. */
bool json_is_text(const json_t *json);
/* Returns true for any number, including one stored as text. */
bool json_is_numeric(const json_t *json);

/* Output format. */
enum json_layout { JSON_ONE_LINE, JSON_INDENTED };
typedef void (*json_sink_fn)(void *user, const void *data, size_t len);
void json_write(const json_t *json, enum json_layout layout, json_sink_fn sink, void *user);
/* Like json_write(), but returns a string that the caller frees, or NULL if out of memory. */
char *json_text(const json_t *json, enum json_layout layout);

enum { REAL_TEXT_BYTES = 48 };
/* Formats a finite number as the shortest text that parses back to the same value. */
const char *real_text(double real, char text[REAL_TEXT_BYTES]);

#endif
