/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where a command reads and writes. The same handler runs in the process that the user started and
 * in a running node on behalf of one: only these three functions differ.
 *
 * Output is safe by default: every function but io_raw() escapes control characters (escape.h).
 */
#ifndef MESHNODE_IO_H
#define MESHNODE_IO_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum io_stream { IO_OUT = 0, IO_ERR = 1, IO_DATA = 2 /* A backup or bundle: streams.h. */ };

enum { IO_BUFFER_BYTES = 64 * 1024 };

struct io_ops {
    /* All of data to a stream; false: nobody reads it any more. */
    bool (*write)(void *self, enum io_stream stream, const void *data, size_t len);
    /* Up to len bytes of standard input; 0: its end, -1: it broke. */
    ssize_t (*read)(void *self, void *data, size_t len);
    /* False: whoever asked is gone, or this process is to stop. */
    bool (*alive)(void *self);
};

struct io {
    const struct io_ops *ops;
    void *self;   /* Of ops; the caller's. */
    char *buffer; /* Output not written yet; owned. */
    size_t buffer_len;
    bool flushed;    /* Some output went out already. */
    bool broken;     /* A write failed: the rest is dropped. */
    bool err_is_tty; /* The asker's standard error is a terminal. */
    bool out_is_tty;
    bool confirms; /* The asker ends its input once it has written the output. */
};

/* False: no memory. */
bool io_init(struct io *io, const struct io_ops *ops, void *self);
void io_fini(struct io *io);
/* Buffered output. The format is trusted; arguments are escaped, newlines and tabs included. Print
 * anything that another device may have written through an argument. */
void io_printf(struct io *io, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The program's own text, or JSON: newlines and tabs are kept. */
void io_text(struct io *io, const char *text);
void io_textn(struct io *io, const void *text, size_t len);
/* Stored data: byte-exact in a pipe or file. A terminal gets it as from io_textn(), so one call
 * should not end inside a character. */
void io_out(struct io *io, const void *data, size_t len);
/* Never escaped: for the program's own control sequences. */
void io_raw(struct io *io, enum io_stream stream, const char *text);
/* Writes out what is buffered. */
void io_flush(struct io *io);
/* Flushes. False: the output did not reach the user's standard output. */
bool io_deliver(struct io *io);
/* Forgets output that has not been written. */
void io_discard(struct io *io);
/* At most one line to standard error, at once. Only a final newline is kept. */
void io_err(struct io *io, const char *text);
ssize_t io_read(struct io *io, void *data, size_t len);
bool io_alive(struct io *io);

/* Of this process: its standard output and error, and fd as input. */
struct io_process {
    int in_fd;
    int data_fd;    /* Of IO_DATA. */
    bool closed[3]; /* Standard streams that were closed at the start. */
};
extern const struct io_ops io_process_ops;

/* Writes all of it; false with errno on failure. */
bool io_write_all(int fd, const void *data, size_t len);

#endif
