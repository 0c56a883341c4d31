/* SPDX-License-Identifier: Apache-2.0 */
/* A buffered byte reader with lookahead and line counting, and a growable string, for the import
 * parsers. */
#include "reader/records.h"

#include <stdlib.h>
#include <string.h>

#include "reader/input_budget.h"

enum { INPUTS_FREE_BYTES_MIN = 16 }; /* A smaller buffer might not hold one character. */

bool byte_reader_init(struct byte_reader *reader, struct reader_input input, const char *encoding)
{
    *reader = (struct byte_reader){.line = 1, .cap = BYTES_CHUNK};
    source_init(&reader->source, input, encoding);
    reader->chunk = budget_resize(NULL, 0, reader->cap);
    return reader->chunk != NULL;
}

void byte_reader_fini(struct byte_reader *reader)
{
    source_fini(&reader->source);
    budget_free(reader->chunk, reader->cap);
    reader->chunk = NULL;
}

static void byte_fill(struct byte_reader *reader)
{
    size_t left = reader->len - reader->at;
    if (reader->at > 0) {
        memmove(reader->chunk, reader->chunk + reader->at, left);
    }
    ssize_t n = source_read(&reader->source, reader->chunk + left, reader->cap - left);
    reader->at = 0;
    reader->len = left + (n > 0 ? (size_t)n : 0);
    reader->ended = n <= 0;
}

int byte_peek(struct byte_reader *reader)
{
    if (reader->at == reader->len && !reader->ended) {
        byte_fill(reader);
    }
    return reader->at < reader->len ? reader->chunk[reader->at] : BYTES_END;
}

const char *byte_error(const struct byte_reader *reader)
{
    bool over = reader->ended && reader->at == reader->len;
    return over && reader->source.problem[0] != '\0' ? reader->source.problem : NULL;
}

bool byte_buffer(struct byte_reader *reader, size_t want)
{
    if (want > reader->cap) {
        uint8_t *chunk = budget_resize(reader->chunk, reader->cap, want);
        if (chunk == NULL) {
            return false;
        }
        reader->chunk = chunk;
        reader->cap = want;
    }
    while (!reader->ended && reader->len - reader->at + INPUTS_FREE_BYTES_MIN < want) {
        byte_fill(reader);
    }
    return true;
}

struct byte_reader byte_ahead(const struct byte_reader *reader)
{
    return (struct byte_reader){.chunk = reader->chunk + reader->at,
                                .len = reader->len - reader->at,
                                .line = reader->line,
                                .ended = true};
}

int byte_take(struct byte_reader *reader)
{
    int byte = byte_peek(reader);
    if (byte != BYTES_END) {
        reader->at++;
        reader->bytes++;
        reader->line += byte == '\r' || (byte == '\n' && reader->last != '\r') ? 1 : 0;
        reader->last = byte;
    }
    return byte;
}

bool byte_starts(struct byte_reader *reader, const char *text)
{
    const size_t len = strlen(text);
    while (!reader->ended && reader->len - reader->at < len &&
           len + INPUTS_FREE_BYTES_MIN <= reader->cap) {
        byte_fill(reader);
    }
    return reader->len - reader->at >= len && memcmp(reader->chunk + reader->at, text, len) == 0;
}

void byte_skip_line(struct byte_reader *reader)
{
    int byte = byte_take(reader);
    while (byte != '\n' && byte != '\r' && byte != BYTES_END) {
        byte = byte_take(reader);
    }
    if (byte == '\r' && byte_peek(reader) == '\n') {
        (void)byte_take(reader);
    }
}

bool text_append(struct text *text, const void *data, size_t len)
{
    while (text->len + len + 1 > text->cap) {
        size_t cap = text->cap == 0 ? 64 : text->cap * 2;
        char *more = cap <= TEXT_BYTES_MAX ? budget_resize(text->data, text->cap, cap) : NULL;
        if (more == NULL) {
            return false;
        }
        text->data = more;
        text->cap = cap;
    }
    if (len > 0) {
        memcpy(text->data + text->len, data, len);
    }
    text->len += len;
    text->data[text->len] = '\0';
    return true;
}

bool text_push(struct text *text, char byte)
{
    if (text->len + 2 > text->cap) {
        return text_append(text, &byte, 1);
    }
    text->data[text->len++] = byte;
    text->data[text->len] = '\0';
    return true;
}

void text_fini(struct text *text)
{
    budget_free(text->data, text->cap);
    *text = (struct text){.data = NULL};
}
