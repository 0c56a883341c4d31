/* SPDX-License-Identifier: Apache-2.0 */
/* Decides where a command runs. Some commands need no node. The others are sent to the running node
 * through its control socket or, if no node is running, open the store directly. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "daemon/control.h"
#include "init_rollback.h"
#include "streams.h"

enum {
    DISPATCH_SLICE_MS = 250,               /* Time to wait for the writer lock in each attempt. */
    DISPATCH_SNAPSHOT_MS_MAX = 3600 * 1000 /* Maximum age of a snapshot. It can be long, because
                                              this process serves no other client. */
};

int cli_run(struct cli_context *ctx)
{
    if ((ctx->command->flags & CLI_RUNNING) != 0 && !ctx->running) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "no node is running in '%s'; start one with 'meshnode run'", ctx->dir);
    }
    int code = cli_execute(ctx);
    io_flush(&ctx->io);
    return code;
}

static meshsync_status dispatch_try_open(struct cli_context *ctx, int create, meshsync_error *error)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = ctx->dir;
    options.create = create;
    const bool reads =
        (ctx->command->flags & CLI_WRITES) == 0 ||
        (ctx->command->handler == cmd_tag && cmd_tag_reads(&ctx->args)) ||
        (ctx->command->handler == cmd_space_compact && cmd_space_compact_reads(&ctx->args));
    options.mode = reads ? MESHSYNC_MODE_READ : MESHSYNC_MODE_WRITE;
    options.busy_wait_ms = DISPATCH_SLICE_MS;
    options.snapshot_ms_max = DISPATCH_SNAPSHOT_MS_MAX;
    return create != 0 ? creation_open(ctx, &options, error)
                       : meshsync_node_open(&options, &ctx->node, error);
}

/* Opens the store, and creates it if the command has CLI_CREATES. */
static meshsync_status dispatch_open(struct cli_context *ctx, meshsync_error *error)
{
    meshsync_status status = dispatch_try_open(ctx, 0, error);
    if (status == MESHSYNC_E_NOT_FOUND && (ctx->command->flags & CLI_CREATES) != 0) {
        status = dispatch_try_open(ctx, cli_given(&ctx->args, CLI_OPT_ANYWAY) ? 2 : 1, error);
    }
    return status;
}

static int dispatch_on_store(struct cli_context *ctx)
{
    int code = cli_run(ctx);
    meshsync_status status = meshsync_node_close(ctx->node);
    ctx->node = NULL;
    return code != CLI_EXIT_DONE || status == MESHSYNC_OK ? code : cli_error(ctx, status, NULL);
}

static bool dispatch_has_key(const struct cli_context *ctx)
{
    char *path = NULL;
    if (asprintf(&path, "%s/identity.key", ctx->dir) < 0) {
        return false;
    }
    bool has = access(path, F_OK) == 0;
    free(path);
    return has;
}

static int dispatch_open_failed(struct cli_context *ctx, meshsync_status status,
                                const meshsync_error *error)
{
    if (status == MESHSYNC_E_NOT_FOUND && (ctx->command->flags & CLI_CREATES) == 0) {
        return cli_fail(ctx, status,
                        dispatch_has_key(ctx)
                            ? "'%s' has a key but no store, as after 'meshnode repair'; create a "
                              "store with 'meshnode init' or 'meshnode space join'"
                            : "there is no node in '%s'; create one with 'meshnode init', or "
                              "select another directory with -d DIR",
                        ctx->dir);
    }
    if (status == MESHSYNC_E_STORE_LOCKED) {
        return cli_fail(
            ctx, status,
            "another process is writing to '%s' and did not finish within 5 s; try again later",
            ctx->dir);
    }
    return cli_error_open(ctx, status, error);
}

/* Sends the command to the running node, or opens the store directly if no node is running. If
 * another process holds the writer lock, retries both, because that process may be a node that is
 * still starting. */
static int dispatch_to_node(struct cli_context *ctx, int in_fd)
{
    const uint64_t begin_ms = monotonic_ms();
    for (;;) {
        int fd = control_socket(ctx->dir, false);
        if (fd >= 0) {
            int code = control_run_command(ctx, fd, in_fd);
            (void)close(fd);
            return code;
        }
        /* A permission error means that the socket belongs to another user. The socket may be
         * stale; the writer lock will show whether that user's node is still running. */
        bool foreign = errno == EACCES || errno == EPERM;
        if (foreign && (ctx->command->flags & CLI_RUNNING) != 0) {
            return cli_fail(ctx, MESHSYNC_E_PERMISSION,
                            "cannot connect to the node of another user in '%s': %s; run the "
                            "command as that user or as root",
                            ctx->dir, strerror(errno));
        }
        if ((ctx->command->flags & CLI_RUNNING) != 0) {
            return cli_run(ctx); /* Reports that no node is running. */
        }
        meshsync_error error = {.status = MESHSYNC_OK};
        meshsync_status status = dispatch_open(ctx, &error);
        if (status == MESHSYNC_OK) {
            return dispatch_on_store(ctx);
        }
        bool late = monotonic_ms() - begin_ms >= CLI_BUSY_MS_MAX;
        if (status == MESHSYNC_E_STORE_LOCKED && foreign && late) {
            return cli_fail(
                ctx, MESHSYNC_E_PERMISSION,
                "another user is running a node in '%s'; run the command as that user or as root",
                ctx->dir);
        }
        if (status != MESHSYNC_E_STORE_LOCKED || late) {
            return dispatch_open_failed(ctx, status, &error);
        }
    }
}

int cli_dispatch(struct cli_context *ctx)
{
    const struct io_process *process = ctx->io.self;
    struct files files;
    int code = files_open(ctx, &files);
    if (code == CLI_EXIT_DONE) {
        code = (ctx->command->flags & CLI_LOCAL) != 0 ? cli_run(ctx)
                                                      : dispatch_to_node(ctx, process->in_fd);
    }
    files_close(ctx, &files);
    return code;
}
