/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Input and output of a command. The same handler runs either in the process that the user started
 * or in a running node on behalf of that process. Only the three callbacks in struct io_ops differ.
 *
 * Output is safe by default: every function except io_raw() escapes control characters (see
 * escape.h), although io_out() does so only for a terminal.
 */
#ifndef MESHNODE_IO_H
#define MESHNODE_IO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "reader/input.h"

enum io_stream { IO_OUT = 0, IO_ERR = 1, IO_DATA = 2 /* Binary output; see streams.h. */ };

enum { IO_BUFFER_BYTES = 64 * 1024 };

struct io_ops {
    /* Writes all of data to a stream. Returns false if the write fails. */
    bool (*write)(void *self, enum io_stream stream, const void *data, size_t len);
    /* Reads up to len bytes of input. Returns 0 at the end of the input, or -1 on error. */
    ssize_t (*read)(void *self, void *data, size_t len);
    /* Returns false if the client has disconnected or the node is stopping. */
    bool (*alive)(void *self);
};

struct io {
    const struct io_ops *ops;
    void *self;   /* Argument for the callbacks; borrowed. */
    char *buffer; /* Buffered standard output; owned. */
    size_t buffer_len;
    bool flushed;    /* True if some output has already been written. */
    bool broken;     /* True if a write failed, so further output is discarded. */
    bool err_is_tty; /* True if the user's standard error is a terminal. */
    bool out_is_tty;
    bool confirms; /* True if the client confirms that it has written the output, which it does by
                      ending its input stream. */
};

/* Returns false if out of memory. */
bool io_init(struct io *io, const struct io_ops *ops, void *self);
void io_fini(struct io *io);
/* Writes to the output buffer. The format string is trusted, but the arguments are escaped,
 * including their newlines and tabs. Always pass text from other devices as an argument. */
void io_printf(struct io *io, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Writes the program's own text or JSON. Newlines and tabs are kept. */
void io_text(struct io *io, const char *text);
void io_textn(struct io *io, const void *text, size_t len);
/* Writes stored data. A pipe or file receives the exact bytes. For a terminal, the data is escaped
 * as by io_textn(), so a call should not end in the middle of a character. */
void io_out(struct io *io, const void *data, size_t len);
/* Writes without escaping. Use this only for the program's own control sequences. */
void io_raw(struct io *io, enum io_stream stream, const char *text);
void io_flush(struct io *io);
/* Flushes, and returns false if the output did not reach the user's standard output. */
bool io_deliver(struct io *io);
/* Discards buffered output. */
void io_discard(struct io *io);
/* Writes at most one line to standard error, unbuffered. All newlines but a final one are
 * escaped. */
void io_err(struct io *io, const char *text);
/* Like io_err(). Use it for a line with several parts, so that no log line lands between them. */
void io_errf(struct io *io, const char *format, ...) __attribute__((format(printf, 2, 3)));
ssize_t io_read(struct io *io, void *data, size_t len);
/* Returns the input in the form that the file reader takes. */
struct reader_input io_input(struct io *io);
bool io_alive(struct io *io);

/* State for io_process_ops, which writes to this process's standard output and error, and reads
 * from in_fd. */
struct io_process {
    int in_fd;
    int data_fd;        /* Destination of IO_DATA. */
    bool data_is_new;   /* True if data_fd is a new file, in which zeros can be left as holes. */
    bool closed[3];     /* Which standard streams were closed at startup. */
    size_t dirty_bytes; /* Of IO_DATA, since the last write-back. */
    struct bucket_file *bucket_file; /* See files/bucket_file.h. */
};
extern const struct io_ops io_process_ops;

/* Like read(), but continues after a signal. */
ssize_t io_read_fd(int fd, void *data, size_t len);
/* Writes all of data. Returns false and sets errno on failure. */
bool io_write_all(int fd, const void *data, size_t len);

#endif
