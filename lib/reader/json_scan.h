/* SPDX-License-Identifier: Apache-2.0 */
/* Validates JSON and finds the members of an object in place, without a tree. The text
 * must be followed by a zero byte, though not necessarily at once. */
#ifndef READER_JSON_SCAN_H
#define READER_JSON_SCAN_H

#include <stdbool.h>
#include <stddef.h>

/* The text of one value, with its quotes if it is a string. `at` is NULL if there is no value. */
struct json_span {
    const char *at;
    size_t len;
};

/* Set `at`, and the rest to zero. */
struct json_scan {
    const char *at; /* NULL after a syntax error. */
    bool begun;
    bool too_deep; /* Containers below JSON_DEPTH_MAX were skipped without validation. */
};

/* Gets the next member of an object. Returns false after a syntax error, or with scan->at past the
 * object and any white space. */
bool json_scan_member(struct json_scan *scan, struct json_span *name, struct json_span *value);
/* Returns true if the text is exactly one value, and removes the white space around it. */
bool json_scan_valid(struct json_span *text);
/* Decodes a scanned string into string.len bytes at `out`, and adds a zero. Returns false if it has
 * an unpaired surrogate. `out` may be the string itself. */
bool json_scan_string(struct json_span string, char *out, size_t *len);

#endif
