/* SPDX-License-Identifier: Apache-2.0 */
/* Passes an input through zlib if it needs that. See unpack.h. */
#include "import_export/unpack.h"

#include <limits.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

enum { UNPACK_BUFFER_BYTES = 64 * 1024, UNPACK_GZIP_WINDOW = 16 + MAX_WBITS };
enum unpack_state { UNPACK_UNKNOWN, UNPACK_PLAIN, UNPACK_IN_MEMBER, UNPACK_AFTER_MEMBER };

struct unpack {
    struct reader_input source;
    enum unpack_state state;
    z_stream stream; /* Its input is the unread part of `buffer`, in every state. */
    const char *problem;
    Bytef buffer[UNPACK_BUFFER_BYTES];
};

struct unpack *unpack_new(struct reader_input source)
{
    struct unpack *unpack = calloc(1, sizeof *unpack);
    if (unpack != NULL) {
        unpack->source = source;
        unpack->stream.next_in = unpack->buffer;
    }
    return unpack;
}

void unpack_free(struct unpack *unpack)
{
    if (unpack != NULL && unpack->state >= UNPACK_IN_MEMBER) {
        (void)inflateEnd(&unpack->stream);
    }
    free(unpack);
}

const char *unpack_problem(const struct unpack *unpack)
{
    return unpack->problem;
}

/* Appends to the unread bytes, which must be none or start the buffer. */
static ssize_t unpack_fill(struct unpack *unpack)
{
    z_stream *stream = &unpack->stream;
    const ssize_t n = unpack->source.read(unpack->source.self, unpack->buffer + stream->avail_in,
                                          sizeof unpack->buffer - stream->avail_in);
    stream->next_in = unpack->buffer;
    stream->avail_in += n > 0 ? (uInt)n : 0;
    return n;
}

static bool unpack_detect(struct unpack *unpack)
{
    /* A CSV file may have a column PAR1, but no control character follows that. */
    static const char parquet[] = "PAR1\x15";
    z_stream *stream = &unpack->stream;
    ssize_t n = 1;
    while (n > 0 && stream->avail_in < strlen(parquet)) {
        n = unpack_fill(unpack);
    }
    if (n < 0 || memcmp(unpack->buffer, parquet, strlen(parquet)) == 0) {
        unpack->problem = n < 0 ? NULL : UNPACK_PARQUET;
        return false;
    }
    const bool gzip = memcmp(unpack->buffer, "\x1f\x8b", 2) == 0;
    if (gzip && inflateInit2(stream, UNPACK_GZIP_WINDOW) != Z_OK) {
        unpack->problem = "out of memory";
        return false;
    }
    unpack->state = gzip ? UNPACK_IN_MEMBER : UNPACK_PLAIN;
    return true;
}

/* A file may have several members, as 'cat a.gz b.gz' and bgzip write it, and zeros after them. */
static ssize_t unpack_inflate(struct unpack *unpack, void *data, uInt len)
{
    z_stream *stream = &unpack->stream;
    stream->next_out = data;
    stream->avail_out = len;
    while (stream->avail_out == len && unpack->problem == NULL) {
        const ssize_t n = stream->avail_in == 0 ? unpack_fill(unpack) : 1;
        if (n < 0 || (n == 0 && unpack->state == UNPACK_AFTER_MEMBER)) {
            return n;
        }
        if (unpack->state == UNPACK_AFTER_MEMBER && *stream->next_in == 0) {
            stream->next_in++;
            stream->avail_in--;
            continue;
        }
        int result = unpack->state == UNPACK_AFTER_MEMBER ? inflateReset(stream) : Z_OK;
        result = result == Z_OK ? inflate(stream, Z_NO_FLUSH) : result;
        unpack->state = result == Z_STREAM_END ? UNPACK_AFTER_MEMBER : UNPACK_IN_MEMBER;
        unpack->problem = result == Z_OK || result == Z_STREAM_END ? NULL
                          : result == Z_MEM_ERROR                  ? "out of memory"
                          : result == Z_BUF_ERROR
                              ? "the gzip file is cut short; get a complete copy"
                              : "the gzip file is damaged; get an intact copy";
    }
    return unpack->problem == NULL ? (ssize_t)(len - stream->avail_out) : -1;
}

static ssize_t unpack_read(void *self, void *data, size_t len)
{
    struct unpack *unpack = self;
    z_stream *stream = &unpack->stream;
    const uInt wanted = len < INT_MAX ? (uInt)len : INT_MAX;
    if (unpack->problem != NULL || (unpack->state == UNPACK_UNKNOWN && !unpack_detect(unpack))) {
        return -1;
    }
    if (unpack->state != UNPACK_PLAIN) {
        return wanted > 0 ? unpack_inflate(unpack, data, wanted) : 0;
    }
    if (stream->avail_in == 0) {
        return unpack->source.read(unpack->source.self, data, len);
    }
    const uInt part = wanted < stream->avail_in ? wanted : stream->avail_in;
    memcpy(data, stream->next_in, part);
    stream->next_in += part;
    stream->avail_in -= part;
    return (ssize_t)part;
}

struct reader_input unpack_input(struct unpack *unpack)
{
    return (struct reader_input){unpack_read, unpack, unpack->source.spelling};
}
