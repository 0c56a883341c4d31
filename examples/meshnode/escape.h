/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes text safe for a terminal. C0 and C1 controls, DEL, bidirectional formatting characters and
 * the line and paragraph separators become JSON escapes (\n, \u001B), so escaped JSON is equal as
 * JSON. A byte that is not UTF-8 becomes \x9B. Backslashes are kept: escaping twice is harmless.
 */
#ifndef MESHNODE_ESCAPE_H
#define MESHNODE_ESCAPE_H

#include <stddef.h>

enum { ESCAPE_BYTES = 8 };

/* Length of the prefix that needs no escape. */
size_t escape_span(const void *data, size_t len);
/* Escapes the character at which escape_span() stopped; returns the number of bytes it replaces. */
size_t escape_one(const void *data, size_t len, char escape[ESCAPE_BYTES]);
/* An escaped copy of a line, which keeps a final newline. The caller frees it; NULL: no memory. */
char *escape_line(const char *line);

#endif
