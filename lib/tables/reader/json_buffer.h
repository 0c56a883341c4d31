/* SPDX-License-Identifier: Apache-2.0 */
/* Builds JSON text in memory piece by piece, which is faster than building a tree. */
#ifndef READER_JSON_BUFFER_H
#define READER_JSON_BUFFER_H

#include "reader/json_text.h"

/* Start with zeros. The owner frees `data`, which ends with a zero after each addition. */
struct json_buffer {
    char *data;
    size_t len, cap;
    bool failed; /* Memory ran out, so further additions are ignored. */
};

void json_buffer_add(struct json_buffer *buffer, const void *data, size_t len);
void json_buffer_text(struct json_buffer *buffer, const char *text);
/* Adds valid UTF-8 as a quoted string. */
void json_buffer_string(struct json_buffer *buffer, const void *text, size_t len);
/* Adds a tree and releases it. NULL counts as a lack of memory. */
void json_buffer_take(struct json_buffer *buffer, json_t *json);

#endif
