/* SPDX-License-Identifier: Apache-2.0 */
/*
 * JSON between text and jansson's trees, without loss. A number that is no integer of 64 bits keeps
 * its text: jansson has no place for it, so it is a string there that begins with a byte which no
 * UTF-8 has. Only the functions below make such strings, tell them from others, and write them.
 */
#ifndef MESHNODE_VALUES_JSON_TEXT_H
#define MESHNODE_VALUES_JSON_TEXT_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { JSON_WORDS_BYTES = 160, JSON_DEPTH_MAX = 2048 };

/* Where and why a text is no JSON. */
struct json_wrong {
    size_t at; /* Offset in the text. */
    char words[JSON_WORDS_BYTES];
};

/* One value with nothing behind it: a new reference, or NULL and *wrong. */
json_t *json_read(const char *text, size_t len, struct json_wrong *wrong);

/* The text of a number that is kept as text, else NULL. Zero-terminated, lent. */
const char *json_number_text(const json_t *json);
/* A string, and no number. */
bool json_is_text(const json_t *json);
/* Any number. */
bool json_is_numeric(const json_t *json);

/* How the text comes out. */
enum json_layout { JSON_ONE_LINE, JSON_INDENTED };
typedef void (*json_sink_fn)(void *user, const void *data, size_t len);
void json_write(const json_t *json, enum json_layout layout, json_sink_fn sink, void *user);
/* The same as zero-terminated text, the caller's to free; NULL: no memory. */
char *json_text(const json_t *json, enum json_layout layout);

enum { REAL_TEXT_BYTES = 48 };
/* The shortest text that is read back as the same number. It is finite. */
const char *real_text(double real, char text[REAL_TEXT_BYTES]);

#endif
