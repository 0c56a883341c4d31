/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Files and streams that commands name. Only the process that the user started can open its own
 * standard input, /dev/fd/63 and the like. So it opens every stream, and the handler, which may run
 * in a node, reaches it through struct io. Regular backups and bundles are passed by name.
 */
#ifndef MESHNODE_STREAMS_H
#define MESHNODE_STREAMS_H

#include <pthread.h>

#include "cli.h"

/* Marks the name of a stream on its way to the handler. No file can have such a name, so a node of
 * an earlier release refuses it instead of writing a file called "-". */
#define STREAMS_MARK "/dev/null/"

/* ---- files.c: in the process that the user started ---- */

enum { FILES_NAMES_MAX = 2 };

struct files {
    char *names[FILES_NAMES_MAX]; /* Replace the names in the arguments; owned. */
    int names_count;
};

/* Opens the streams of the command as the input and data of ctx->io, and rewrites the names of
 * backups and bundles. Returns an exit code. Call files_close() either way. */
int files_open(struct cli_context *ctx, struct files *files);
void files_close(struct cli_context *ctx, struct files *files);
/* Reports that IO_DATA could not be written. Returns the exit code. */
int files_output_failed(struct cli_context *ctx, int errno_value);

/* ---- streams.c: in the handler ---- */

/* A thread copies the input to the library, and then the library's output to IO_DATA. */
struct streams {
    const char *in; /* Paths for the library. */
    const char *out;
    uint64_t out_bytes; /* Written to the output stream. */
    struct io *io;
    int in_fds[2], out_fds[2]; /* Socket pairs, the library's end first; -1: not a stream. */
    char in_path[32], out_path[32];
    bool in_failed;
    int out_errno;
    bool started;
    pthread_t thread;
};

/* in and out are names from the arguments, or NULL. After CLI_EXIT_DONE, ctx->io must not be used
 * until streams_end(). */
int streams_begin(struct cli_context *ctx, struct streams *streams, const char *in,
                  const char *out);
/* Reports a failed stream, or else a failed call of the library. Returns an exit code. */
int streams_end(struct cli_context *ctx, struct streams *streams, meshsync_status status,
                const meshsync_error *error);
/* A name as the user gave it. */
const char *streams_name(const char *name);

#endif
