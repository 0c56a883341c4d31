/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Files and streams named on the command line. Only the process that the user started can open its
 * own standard input, or paths such as /dev/fd/63. That process therefore opens every stream. The
 * command's handler may run in another process, the running node, and accesses the stream through
 * struct io. Backups and bundles in regular files are passed by name instead.
 */
#ifndef MESHNODE_STREAMS_H
#define MESHNODE_STREAMS_H

#include <pthread.h>

#include "files/output_file.h"
#include "files/progress.h"

/* Prefix that tells the command handler that a file name refers to a stream. No real file can have
 * this prefix. A node of release 0.2 or earlier therefore rejects the name instead of writing a
 * file called "-". */
#define STREAMS_MARK "/dev/null/"

/* ---- Called in the process that the user started ---- */

enum { FILES_NAMES_MAX = 2 };

struct files {
    char *names[FILES_NAMES_MAX]; /* Rewritten file names; owned. The command's arguments point to
                                     these strings. */
    int names_count;
    struct output_file output;
};

/* Opens the streams named on the command line and attaches them to ctx->io, as its input and its
 * IO_DATA output. Also rewrites the file names of backups and bundles. Returns an exit code. Call
 * files_close() even after a failure. */
int files_open(struct cli_context *ctx, struct files *files);
/* Publishes the file of 'get --file', or the object of a backup, if `code` means success. Returns
 * the final exit code. */
int files_close(struct cli_context *ctx, struct files *files, int code);
/* Refuses a name from which no bundle can be read. Returns an exit code. */
int files_check_input(struct cli_context *ctx, const char *name);
/* Reports that IO_DATA could not be written. Returns the exit code. */
int files_output_failed(struct cli_context *ctx, int errno_value);

/* ---- Called by the handler ---- */

/* Decodes the --file argument of a write. If the input is a large regular file, this sets *size.
 * It returns the file's path if this process can read that same file, and otherwise NULL. */
const char *files_large_input(const char *name, uint64_t *size);

/* State of the copying thread. It first passes the command's input to the library, and then passes
 * the library's output to IO_DATA. */
struct streams {
    const char *in; /* `in` and `out` are the paths to pass to the library. */
    const char *out;
    uint64_t out_bytes; /* Bytes written to the output stream. */
    struct io *io;
    int in_fds[2], out_fds[2]; /* Socket pairs, with the library's end first; -1 if unused. */
    char in_path[32], out_path[32];
    bool in_failed;
    int out_errno;
    bool started;
    pthread_t thread;
    meshsync_content_options options; /* For the library call; reports its progress. */
    struct progress progress;
    pthread_mutex_t lock; /* Guards `latest`, which the copying thread reports as it owns the io. */
    meshsync_content_progress latest;
};

/* `in` and `out` are file names from the arguments, or NULL. If this returns CLI_EXIT_DONE, do not
 * use ctx->io until streams_end(). */
int streams_begin(struct cli_context *ctx, struct streams *streams, const char *in,
                  const char *out);
/* Stops the copying thread and returns an exit code. If both a stream and the library call failed,
 * the stream's failure is reported. */
int streams_end(struct cli_context *ctx, struct streams *streams, meshsync_status status,
                const meshsync_error *error);
/* Returns the name without STREAMS_MARK, as the user gave it. */
const char *streams_name(const char *name);

#endif
