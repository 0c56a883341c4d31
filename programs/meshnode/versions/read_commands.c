/* SPDX-License-Identifier: Apache-2.0 */
/* 'ls' and 'cat', which read a version of a pushed path without pulling it. */
#include <meshsync/workcopy_read.h>
#include <signal.h>
#include <stdlib.h>

#include "values/values.h"
#include "versions/path_call.h"
#include "versions/versions.h"

/* Parts grow, so that 'cat | head' fetches little, and a large file takes few requests. */
enum { CAT_PART_BYTES_MIN = 256 << 10, CAT_PART_BYTES_MAX = 32 << 20 };

typedef meshsync_status (*read_function)(struct path_call *call, meshsync_workcopy_reader *reader);

static int32_t ls_print(void *user, const meshsync_workcopy_entry *entry)
{
    struct cli_context *ctx = user;
    const bool is_directory = entry->kind == MESHSYNC_CONTENT_DIRECTORY;
    const bool is_link = entry->kind == MESHSYNC_CONTENT_SYMLINK;
    char size[32];
    if (ctx->json) {
        return !json_line(ctx, json_pack("{s:o,s:s,s:o,s:b}", "path",
                                         json_of_bytes(meshsync_bytes_of(entry->name)), "kind",
                                         is_directory ? "directory"
                                         : is_link    ? "link"
                                                      : "file",
                                         "bytes", json_of_u64(entry->bytes), "executable",
                                         entry->executable != 0));
    }
    io_printf(&ctx->io, "%10s  %s%s\n",
              is_directory ? ""
              : is_link    ? "link"
                           : show_bytes(entry->bytes, size),
              entry->name, is_directory ? "/" : "");
    return ctx->io.broken || path_is_signalled(NULL);
}

static meshsync_status ls_run(struct path_call *call, meshsync_workcopy_reader *reader)
{
    const bool is_recursive = cli_given(&call->ctx->args, CLI_OPT_RECURSIVE);
    return meshsync_workcopy_list(reader, NULL, is_recursive ? MESHSYNC_WORKCOPY_LIST_RECURSIVE : 0,
                                  ls_print, call->ctx, &call->error);
}

static meshsync_status cat_run(struct path_call *call, meshsync_workcopy_reader *reader)
{
    struct io *io = &call->ctx->io;
    meshsync_workcopy_range part = {.buffer = malloc(CAT_PART_BYTES_MAX),
                                    .len = CAT_PART_BYTES_MIN};
    meshsync_status status = MESHSYNC_OK;
    if (part.buffer == NULL) {
        call->error = (meshsync_error){.status = MESHSYNC_E_NO_MEMORY, .message = "out of memory"};
        return call->error.status;
    }
    while ((status = meshsync_workcopy_read(reader, NULL, &part, &call->error)) == MESHSYNC_OK &&
           part.got > 0) {
        progress_clear(&call->progress);
        io_out(io, part.buffer, part.got);
        io_flush(io);
        if (io->broken || path_is_signalled(NULL)) {
            break;
        }
        part.offset += part.got;
        part.len = part.len < CAT_PART_BYTES_MAX ? 2 * part.len : part.len;
    }
    free(part.buffer);
    return status;
}

/* A closed pipe ends the process only after the node of a read key is deleted. */
static int read_run(struct cli_context *ctx, const char *path, read_function function)
{
    meshsync_workcopy_reader *reader = NULL;
    struct path_call call;
    sigset_t pipe_signal, before;
    const int code = path_begin(&call, ctx, path);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (ctx->json && function == cat_run) {
        return cli_usage(ctx, "'cat' prints the file's own bytes; omit --json");
    }
    (void)sigemptyset(&pipe_signal);
    (void)sigaddset(&pipe_signal, SIGPIPE);
    (void)pthread_sigmask(SIG_BLOCK, &pipe_signal, &before);
    meshsync_status status =
        meshsync_workcopy_open(call.path, &call.options, &reader, &call.report, &call.error);
    progress_clear(&call.progress);
    status = status == MESHSYNC_OK ? function(&call, reader) : status;
    meshsync_workcopy_close(reader);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return path_end(&call, PATH_REPORT_READ, ctx->io.broken ? MESHSYNC_OK : status);
}

int cmd_ls(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return read_run(ctx, argv[0], ls_run);
}

int cmd_cat(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return read_run(ctx, argv[0], cat_run);
}
