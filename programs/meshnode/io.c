/* SPDX-License-Identifier: Apache-2.0 */
/* Buffered output with escaping, and the I/O callbacks for this process's standard streams. */
#include "io.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "escape.h"
#include "fs/fs.h"
#include "output_queue.h"

/* A new file is written back in parts of this size, so that its final sync is short. */
enum { IO_WRITE_BACK_BYTES = 8 << 20 };

bool io_init(struct io *io, const struct io_ops *ops, void *self)
{
    *io = (struct io){.ops = ops, .self = self};
    io->buffer = malloc(IO_BUFFER_BYTES);
    return io->buffer != NULL;
}

void io_fini(struct io *io)
{
    free(io->buffer);
    io->buffer = NULL;
}

void io_flush(struct io *io)
{
    if (io->buffer_len > 0 && !io->broken) {
        io->broken = !io->ops->write(io->self, IO_OUT, io->buffer, io->buffer_len);
        io->flushed = true;
    }
    io->buffer_len = 0;
}

bool io_deliver(struct io *io)
{
    char byte = 0;
    io_flush(io);
    return !io->broken && (!io->confirms || io_read(io, &byte, 1) == 0);
}

void io_discard(struct io *io)
{
    io->buffer_len = 0;
}

static void io_append(struct io *io, const void *data, size_t len)
{
    const char *at = data;
    while (len > 0) {
        size_t available = IO_BUFFER_BYTES - io->buffer_len;
        if (available == 0) {
            io_flush(io);
            continue;
        }
        size_t part = len < available ? len : available;
        memcpy(io->buffer + io->buffer_len, at, part);
        io->buffer_len += part;
        at += part;
        len -= part;
    }
}

/* Returns true if text[at] is a tab or part of a line ending. */
static bool io_is_layout(const char *text, size_t len, size_t at)
{
    return text[at] == '\n' || text[at] == '\t' ||
           (text[at] == '\r' && at + 1 < len && text[at + 1] == '\n');
}

/*
 * Appends text with control characters escaped. Tabs and line endings are escaped only if they came
 * from an untrusted argument. The `foreign` parameter is a copy of the text in which only the
 * untrusted tabs and line endings remain; the others are spaces. If `foreign` is NULL, all tabs and
 * line endings are trusted.
 */
static void io_escaped(struct io *io, const char *text, size_t len, const char *foreign)
{
    for (size_t at = 0; at < len;) {
        char escape[ESCAPE_BYTES];
        const size_t span = escape_span(text + at, len - at);
        io_append(io, text + at, span);
        at += span;
        if (at == len) {
            break;
        }
        if (io_is_layout(text, len, at) && (foreign == NULL || foreign[at] != text[at])) {
            io_append(io, text + at++, 1);
        } else {
            at += escape_one(text + at, len - at, escape);
            io_append(io, escape, strlen(escape));
        }
    }
}

void io_textn(struct io *io, const void *text, size_t len)
{
    io_escaped(io, text, len, NULL);
}

void io_text(struct io *io, const char *text)
{
    io_textn(io, text, strlen(text));
}

void io_out(struct io *io, const void *data, size_t len)
{
    if (io->out_is_tty) {
        io_textn(io, data, len);
    } else {
        io_append(io, data, len);
    }
}

/* Formats like vasprintf(), but first replaces each tab and newline in the format string with a
 * space. Any tab or newline in the result therefore came from an argument. Returns NULL if out of
 * memory. */
__attribute__((format(printf, 1, 0))) static char *io_format_flat(const char *format, va_list list)
{
    char *flat = strdup(format);
    char *text = NULL;
    if (flat == NULL) {
        return NULL;
    }
    for (char *at = strpbrk(flat, "\t\n"); at != NULL; at = strpbrk(at, "\t\n")) {
        *at = ' ';
    }
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral" /* The copy has the same conversions as
                                                        `format`. */
    const int len = vasprintf(&text, flat, list);
#pragma GCC diagnostic pop
    free(flat);
    return len >= 0 ? text : NULL;
}

void io_printf(struct io *io, const char *format, ...)
{
    char *text = NULL;
    va_list list;
    va_start(list, format);
    const int len = vasprintf(&text, format, list);
    va_end(list);
    va_start(list, format);
    char *foreign = io_format_flat(format, list);
    va_end(list);
    if (len >= 0 && foreign != NULL) {
        io_escaped(io, text, (size_t)len, foreign);
    } else {
        io->broken = true; /* Out of memory. Missing output must not go unnoticed. */
    }
    free(len >= 0 ? text : NULL);
    free(foreign);
}

void io_raw(struct io *io, enum io_stream stream, const char *text)
{
    if (stream == IO_OUT) {
        io_append(io, text, strlen(text));
    } else if (!io->ops->write(io->self, IO_ERR, text, strlen(text))) {
        io->broken = true;
    }
}

void io_err(struct io *io, const char *text)
{
    char *line = escape_line(text);
    io_raw(io, IO_ERR, line != NULL ? line : "meshnode: out of memory\n");
    free(line);
}

void io_errf(struct io *io, const char *format, ...)
{
    char *text = NULL;
    va_list list;
    va_start(list, format);
    const int len = vasprintf(&text, format, list);
    va_end(list);
    io_err(io, len >= 0 ? text : "meshnode: out of memory\n");
    free(len >= 0 ? text : NULL);
}

ssize_t io_read(struct io *io, void *data, size_t len)
{
    return io->ops->read(io->self, data, len);
}

struct reader_input io_input(struct io *io)
{
    return (struct reader_input){.read = io->ops->read, .self = io->self};
}

bool io_alive(struct io *io)
{
    return !io->broken && io->ops->alive(io->self);
}

bool io_write_all(int fd, const void *data, size_t len)
{
    return msy_fs_write(fd, msy_bytes(data, len)) == 0;
}

static bool process_write(void *self, enum io_stream stream, const void *data, size_t len)
{
    struct io_process *process = self;
    if (stream == IO_DATA) {
        if (process->data_is_new && process->dirty_bytes >= IO_WRITE_BACK_BYTES) {
            (void)sync_file_range(process->data_fd, 0, 0, SYNC_FILE_RANGE_WRITE); /* A hint. */
            process->dirty_bytes = 0;
        }
        process->dirty_bytes += len;
        const char *bytes = data;
        const bool hole = process->data_is_new && len > 0 && bytes[0] == 0 &&
                          memcmp(bytes, bytes + 1, len - 1) == 0;
        return hole ? lseek(process->data_fd, (off_t)len, SEEK_CUR) >= 0
                    : io_write_all(process->data_fd, data, len);
    }
    bool wrote = output_queue_write(stream == IO_OUT ? STDOUT_FILENO : STDERR_FILENO, data, len);
    if (!wrote && stream == IO_OUT && errno != EPIPE) { /* A closed pipe is not reported. */
        char text[128];
        (void)snprintf(text, sizeof text, "meshnode: cannot write the output: %s\n",
                       strerror(errno));
        (void)output_queue_write(STDERR_FILENO, text, strlen(text));
    }
    return wrote;
}

ssize_t io_read_fd(int fd, void *data, size_t len)
{
    for (;;) {
        ssize_t n = read(fd, data, len);
        if (n >= 0 || errno != EINTR) {
            return n;
        }
    }
}

static ssize_t process_read(void *self, void *data, size_t len)
{
    return io_read_fd(((const struct io_process *)self)->in_fd, data, len);
}

static bool process_alive(void *self)
{
    (void)self; /* Always true, because a signal terminates this process directly instead of
                   requesting a shutdown. */
    return true;
}

const struct io_ops io_process_ops = {process_write, process_read, process_alive};
