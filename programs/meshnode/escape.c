/* SPDX-License-Identifier: Apache-2.0 */
/* Escapes characters that could control a terminal or forge a line of output. */
#include "escape.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "values/values.h"

/* Decodes the first character and returns its length, or 0 if it is not valid UTF-8. */
static size_t escape_decode(const uint8_t *at, size_t len, uint32_t *code)
{
    const size_t step = at[0] < 0x80 ? 1 : at[0] < 0xe0 ? 2 : at[0] < 0xf0 ? 3 : 4;
    if (step > len || !utf8_valid(at, step)) {
        return 0;
    }
    *code = step == 1 ? at[0] : at[0] & (0xffu >> (step + 1));
    for (size_t i = 1; i < step; i++) {
        *code = *code << 6 | (at[i] & 0x3fu);
    }
    return step;
}

/* Returns true if the code point is in Unicode category Cc, Zl or Zp, or has the property
 * Bidi_Control. The library uses the same rule. */
static bool escape_needed(uint32_t code)
{
    return code < 0x20 || (code >= 0x7f && code <= 0x9f) || code == 0x61c || code == 0x200e ||
           code == 0x200f || (code >= 0x2028 && code <= 0x202e) ||
           (code >= 0x2066 && code <= 0x2069);
}

size_t escape_span(const void *data, size_t len)
{
    const uint8_t *text = data;
    size_t at = 0;
    while (at < len) {
        uint32_t code = text[at];
        const size_t step = code < 0x80 ? 1 : escape_decode(text + at, len - at, &code);
        if (step == 0 || escape_needed(code)) {
            break;
        }
        at += step;
    }
    return at;
}

size_t escape_one(const void *data, size_t len, char escape[ESCAPE_BYTES])
{
    const uint8_t *text = data;
    uint32_t code = 0;
    const size_t step = escape_decode(text, len, &code);
    if (step == 0) {
        (void)snprintf(escape, ESCAPE_BYTES, "\\x%02X", (unsigned)text[0]);
        return 1;
    }
    if (code == '\n' || code == '\r' || code == '\t') {
        (void)snprintf(escape, ESCAPE_BYTES, "\\%c", code == '\n' ? 'n' : code == '\r' ? 'r' : 't');
    } else {
        (void)snprintf(escape, ESCAPE_BYTES, "\\u%04X", (unsigned)(code & 0xffff));
    }
    return step;
}

char *escape_line(const char *line)
{
    const size_t whole = strlen(line);
    const size_t len = whole > 0 && line[whole - 1] == '\n' ? whole - 1 : whole;
    char *copy = malloc(len * strlen("\\u0000") + ESCAPE_BYTES);
    if (copy == NULL) {
        return NULL;
    }
    char *end = copy;
    for (size_t at = 0; at < len;) {
        const size_t span = escape_span(line + at, len - at);
        end = mempcpy(end, line + at, span);
        at += span;
        if (at < len) {
            at += escape_one(line + at, len - at, end);
            end += strlen(end);
        }
    }
    memcpy(end, line + len, whole - len + 1);
    return copy;
}
