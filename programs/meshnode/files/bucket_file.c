/* SPDX-License-Identifier: Apache-2.0 */
/* The input and output of a command whose file is an object in a bucket. */
#include "files/bucket_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "bucket/stream.h"

enum { BUCKET_REPORT_BYTES_MAX = 32 * 1024 }; /* Two lines, with a URL that may be escaped. */

struct bucket_file {
    struct bucket_stream *stream;
    bool reads;
    meshsync_error error;
    /* The command reports success before the upload is complete, so its output is held back. */
    char report[BUCKET_REPORT_BYTES_MAX];
    size_t report_len;
};

static bool bucket_file_write(void *self, enum io_stream stream, const void *data, size_t len)
{
    struct bucket_file *file = ((struct io_process *)self)->bucket_file;
    if (file->reads || stream == IO_ERR) {
        return io_process_ops.write(self, stream, data, len);
    }
    if (stream == IO_DATA) {
        return file->error.status == MESHSYNC_OK &&
               bucket_stream_write(file->stream, data, len, &file->error) == MESHSYNC_OK;
    }
    if (len > sizeof file->report - file->report_len) {
        errno = ENOBUFS;
        return false;
    }
    memcpy(file->report + file->report_len, data, len);
    file->report_len += len;
    return true;
}

static ssize_t bucket_file_read(void *self, void *data, size_t len)
{
    struct bucket_file *file = ((struct io_process *)self)->bucket_file;
    size_t got = 0;
    return file->reads && file->error.status == MESHSYNC_OK &&
                   bucket_stream_read(file->stream, data, len, &got, &file->error) == MESHSYNC_OK
               ? (ssize_t)got
               : -1;
}

static bool bucket_file_alive(void *self)
{
    return io_process_ops.alive(self);
}

static const struct io_ops bucket_file_ops = {bucket_file_write, bucket_file_read,
                                              bucket_file_alive};

static struct bucket_file *bucket_file_of(const struct cli_context *ctx)
{
    return ctx->io.ops == &bucket_file_ops ? ((struct io_process *)ctx->io.self)->bucket_file
                                           : NULL;
}

/* Any reader of the bucket could otherwise act as this device. */
static int bucket_file_check_key(struct cli_context *ctx)
{
    meshsync_key_info key = {.size = sizeof key};
    meshsync_error error;
    const meshsync_status status = meshsync_key_inspect(ctx->dir, &key, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    return key.is_protected != 0 || cli_given(&ctx->args, CLI_OPT_PLAINTEXT)
               ? CLI_EXIT_DONE
               : cli_fail(ctx, MESHSYNC_E_REFUSED,
                          "the backup would put the node's unprotected secret key in a bucket; run "
                          "'meshnode key protect' first, or add --plaintext");
}

int bucket_file_open(struct cli_context *ctx, const char *url, bool reads)
{
    const int code = reads ? CLI_EXIT_DONE : bucket_file_check_key(ctx);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    struct bucket_file *file = calloc(1, sizeof *file);
    if (file == NULL) {
        return no_memory(ctx);
    }
    file->reads = reads;
    ((struct io_process *)ctx->io.self)->bucket_file = file;
    ctx->io.ops = &bucket_file_ops;
    const meshsync_status status = reads ? bucket_stream_open(url, &file->stream, &file->error)
                                         : bucket_stream_create(url, &file->stream, &file->error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_fail(ctx, status, "%s", file->error.message);
}

const meshsync_error *bucket_file_failure(const struct cli_context *ctx)
{
    const struct bucket_file *file = bucket_file_of(ctx);
    return file != NULL && file->error.status != MESHSYNC_OK ? &file->error : NULL;
}

int bucket_file_close(struct cli_context *ctx, int code)
{
    struct bucket_file *file = bucket_file_of(ctx);
    meshsync_error error;
    if (file == NULL) {
        return code;
    }
    io_flush(&ctx->io);
    ctx->io.ops = &io_process_ops;
    if ((code == CLI_EXIT_DONE || code == CLI_EXIT_INCOMPLETE) && !file->reads &&
        (file->error.status != MESHSYNC_OK ||
         bucket_stream_complete(file->stream, &file->error) != MESHSYNC_OK)) {
        code = cli_fail(ctx, file->error.status, "%s", file->error.message);
    }
    if (code == CLI_EXIT_DONE && file->report_len > 0 &&
        !io_process_ops.write(ctx->io.self, IO_OUT, file->report, file->report_len)) {
        ctx->io.broken = true;
    }
    if (bucket_stream_close(file->stream, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "the unfinished upload takes space until it is aborted: %s", error.message);
    }
    free(file);
    return code;
}
