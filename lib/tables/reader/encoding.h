/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes all text input. The output is UTF-8 without a byte order mark; input that cannot be
 * decoded produces an error message. */
#ifndef READER_ENCODING_H
#define READER_ENCODING_H

#include <iconv.h>
#include <stdbool.h>
#include <stdint.h>

#include "reader/input.h"

enum { SOURCE_RAW_BYTES = 16 * 1024, SOURCE_MESSAGE_BYTES = 192 };

struct source {
    struct reader_input input;
    const char *encoding; /* Input encoding, or NULL for UTF-8; borrowed. */
    iconv_t converter;    /* Valid only if the `converts` flag is true. */
    uint8_t *raw;         /* Undecoded input; owned. */
    size_t raw_len, raw_at;
    bool begun, ended, converts;
    size_t header_len;  /* Bytes checked for a zero byte, or the limit once the header has ended. */
    bool has_separator; /* True if those bytes include a field separator. */
    bool marked;        /* True if the input has a byte order mark. */
    char problem[SOURCE_MESSAGE_BYTES]; /* Error message, or "" if no error has occurred. */
};

/* `encoding` is an iconv name, or NULL for UTF-8. A byte order mark in the input overrides it. */
void source_init(struct source *source, struct reader_input input, const char *encoding);
void source_fini(struct source *source);
/* Reads up to len bytes of UTF-8; len must be at least 8. Returns 0 at the end of the input, or -1
 * with a message in source->problem. */
ssize_t source_read(struct source *source, void *data, size_t len);
/* Returns true if iconv supports the encoding. */
bool source_supports(const char *encoding);

#endif
