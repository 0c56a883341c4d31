/* SPDX-License-Identifier: Apache-2.0 */
/* Connects a command's input and output streams to library calls that take file paths, using socket
 * pairs and a copying thread. */
#include "streams.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "files/bucket_file.h"

enum { STREAMS_PART_BYTES = 16 * 1024 };

const char *streams_name(const char *name)
{
    const size_t len = strlen(STREAMS_MARK);
    return strncmp(name, STREAMS_MARK, len) == 0 ? name + len : name;
}

static void streams_close(int *fd)
{
    if (*fd >= 0) {
        (void)close(*fd); /* A socket has no buffered data to lose. */
    }
    *fd = -1;
}

static int32_t streams_note_progress(void *user, const meshsync_content_progress *now)
{
    struct streams *streams = user;
    if (now->total_bytes == 0) {
        return 0;
    }
    if (!streams->started) {
        return progress_report(&streams->progress, now) ? 0 : 1;
    }
    (void)pthread_mutex_lock(&streams->lock);
    streams->latest = *now;
    (void)pthread_mutex_unlock(&streams->lock);
    return 0;
}

static void streams_show_progress(struct streams *streams)
{
    (void)pthread_mutex_lock(&streams->lock);
    const meshsync_content_progress now = streams->latest;
    streams->latest.size = 0;
    (void)pthread_mutex_unlock(&streams->lock);
    if (now.size != 0) {
        (void)progress_report(&streams->progress, &now); /* Copying notices a lost client. */
    }
}

static void *streams_copy(void *user)
{
    struct streams *streams = user;
    struct io *io = streams->io;
    char part[STREAMS_PART_BYTES];
    sigset_t signals;
    ssize_t n = 0;
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGPIPE);
    (void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
    while (streams->in_fds[1] >= 0 && (n = io_read(io, part, sizeof part)) > 0 &&
           io_write_all(streams->in_fds[1], part, (size_t)n)) {
        /* A failed write means that the library stopped reading. The library reports the reason. */
        streams_show_progress(streams);
    }
    streams->in_failed = n < 0;
    streams_close(&streams->in_fds[1]);
    while (streams->out_fds[1] >= 0 && streams->out_errno == 0 &&
           (n = read(streams->out_fds[1], part, sizeof part)) != 0) {
        if (n > 0 && io->ops->write(io->self, IO_DATA, part, (size_t)n)) {
            streams->out_bytes += (uint64_t)n;
            streams_show_progress(streams);
        } else if (n > 0 || errno != EINTR) {
            streams->out_errno = errno != 0 ? errno : EIO;
        }
    }
    streams_close(&streams->out_fds[1]);
    return NULL;
}

/* If *name is a stream, replaces it with the path of a new socket. */
static bool streams_connect(const char **name, int fds[2], char path[32])
{
    if (*name == NULL || streams_name(*name) == *name) {
        return true;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0) {
        return false;
    }
    (void)snprintf(path, 32, "/proc/self/fd/%d", fds[0]);
    *name = path;
    return true;
}

static void streams_stop(struct streams *streams)
{
    streams_close(&streams->in_fds[0]);
    streams_close(&streams->out_fds[0]);
    if (streams->started) {
        (void)pthread_join(streams->thread, NULL);
    }
    streams_close(&streams->in_fds[1]);
    streams_close(&streams->out_fds[1]);
}

static uint64_t streams_flags(const struct cli_args *args)
{
    return (cli_given(args, CLI_OPT_CONTENT) ? MESHSYNC_ARCHIVE_CONTENT : 0U) |
           (cli_given(args, CLI_OPT_NO_CONTENT) ? MESHSYNC_ARCHIVE_NO_CONTENT : 0U) |
           (cli_given(args, CLI_OPT_ANYWAY) ? MESHSYNC_ARCHIVE_ANYWAY : 0U);
}

int streams_begin(struct cli_context *ctx, struct streams *streams, const char *in, const char *out)
{
    *streams = (struct streams){.in = in,
                                .out = out,
                                .io = &ctx->io,
                                .in_fds = {-1, -1},
                                .out_fds = {-1, -1},
                                .lock = PTHREAD_MUTEX_INITIALIZER,
                                .options = {.size = sizeof streams->options,
                                            .progress = streams_note_progress,
                                            .user = streams,
                                            .flags = streams_flags(&ctx->args)}};
    const int code = progress_begin(&streams->progress, ctx, out != NULL ? "writing" : "storing");
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    int failure = streams_connect(&streams->in, streams->in_fds, streams->in_path) &&
                          streams_connect(&streams->out, streams->out_fds, streams->out_path)
                      ? 0
                      : errno;
    if (failure == 0 && (streams->in != in || streams->out != out)) {
        failure = pthread_create(&streams->thread, NULL, streams_copy, streams);
        streams->started = failure == 0;
    }
    if (failure == 0) {
        return CLI_EXIT_DONE;
    }
    streams_stop(streams);
    return cli_fail(ctx, MESHSYNC_E_RESOURCE, "cannot set up the stream: %s", strerror(failure));
}

int streams_end(struct cli_context *ctx, struct streams *streams, meshsync_status status,
                const meshsync_error *error)
{
    streams_stop(streams);
    streams_show_progress(streams);
    progress_clear(&streams->progress);
    if (streams->out_errno != 0) {
        return files_output_failed(ctx, streams->out_errno);
    }
    if (status != MESHSYNC_OK && streams->in_failed) {
        const meshsync_error *cause = bucket_file_failure(ctx);
        return cause != NULL ? cli_fail(ctx, cause->status, "%s", cause->message)
                             : cli_fail(ctx, MESHSYNC_E_IO, "the input could not be read");
    }
    const int code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, error);
    return code != CLI_EXIT_DONE && streams->out != NULL &&
                   meshsync_error_reason(error) == MESHSYNC_REASON_FOLDER_INCOMPLETE
               ? CLI_EXIT_INCOMPLETE
               : code;
}
