/* SPDX-License-Identifier: Apache-2.0 */
/* Splits JSON (RFC 8259) into the texts of its values. It allocates nothing, needs no terminator,
 * and converts no numbers, so that no digit is lost. */
#ifndef MSY_BASE_JSON_SCAN_H
#define MSY_BASE_JSON_SCAN_H

#include <stdbool.h>
#include <stddef.h>

/* The largest depth_max. The scanner keeps one byte on the stack for each level of nesting. */
enum { MSY_JSON_DEPTH_MAX = 2048 };

/* The text of one value, with its quotes if it is a string. */
struct msy_json_span {
    const char *at;
    size_t len;
};

/* Set `at` and `end`, and the rest to zero. */
struct msy_json_scan {
    const char *at; /* NULL after a syntax error. */
    const char *end;
    bool begun;
    bool too_deep; /* Containers below MSY_JSON_DEPTH_MAX were skipped without validation. */
};

/* Returns true if the text is exactly one value in UTF-8 with at most depth_max levels of arrays
 * and objects, and removes the white space around it. */
bool msy_json_valid(struct msy_json_span *text, size_t depth_max);
/* Validates and gets the next member of an object. Returns false after a syntax error, or with
 * scan->at past the object and any white space. */
bool msy_json_member(struct msy_json_scan *scan, struct msy_json_span *name,
                     struct msy_json_span *value);
/* Gets the next member of an object, or item of an array if `name` is NULL. `rest` starts as the
 * container. This is memory-safe on any text, but it is fast because it does not validate. */
bool msy_json_next(struct msy_json_span *rest, struct msy_json_span *name,
                   struct msy_json_span *value);
/* Decodes a validated string into string.len bytes at `out`, and adds a zero. Returns false if it
 * has an unpaired surrogate. */
bool msy_json_decode(struct msy_json_span string, char *out, size_t *len);
/* Returns true if the whole text is a number. */
bool msy_json_is_number(const char *text, size_t len);

#endif
