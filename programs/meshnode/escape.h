/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes text safe for a terminal. These characters become JSON escapes (\n, \u001B): C0 and C1
 * controls, DEL, bidirectional formatting characters, and line and paragraph separators. Escaping
 * therefore does not change the meaning of JSON text. A byte that is not valid UTF-8 is written in
 * the form \x9B. Backslashes are not escaped, so escaping twice is harmless.
 */
#ifndef MESHNODE_ESCAPE_H
#define MESHNODE_ESCAPE_H

#include <stddef.h>

enum { ESCAPE_BYTES = 8 };

/* Returns the length of the prefix that needs no escaping. */
size_t escape_span(const void *data, size_t len);
/* Escapes the character at which escape_span() stopped. Returns the number of input bytes
 * consumed. */
size_t escape_one(const void *data, size_t len, char escape[ESCAPE_BYTES]);
/* Returns an escaped copy of a line, or NULL if out of memory. A final newline is kept. The caller
 * frees the copy. */
char *escape_line(const char *line);

#endif
