/* SPDX-License-Identifier: Apache-2.0 */
/* The 'backup' and 'restore' commands, which copy a whole node to and from a file. */
#include <sys/stat.h>

#include "commands.h"
#include "print.h"
#include "streams.h"
#include "values/values.h"

int cmd_backup(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    struct stat about = {.st_size = 0};
    const char *name = streams_name(argv[0]);
    int code = streams_begin(ctx, &streams, NULL, argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = streams_end(ctx, &streams, meshsync_node_backup(ctx->node, streams.out, &error),
                           &error);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (name == argv[0] && stat(name, &about) != 0) {
        return cli_fail(ctx, MESHSYNC_E_IO,
                        "the backup '%s' is missing after it was written; run the command again",
                        name);
    }
    const uint64_t size = name == argv[0] ? (uint64_t)about.st_size : streams.out_bytes;
    char bytes[32];
    if (!ctx->json) {
        io_printf(&ctx->io, "%s: %s; it contains the node's secret key\n", name,
                  show_bytes(size, bytes));
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "file", json_of_bytes(meshsync_bytes_of(name))) ||
        !json_put(line, "bytes", json_of_u64(size))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_restore(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    uint32_t peers = 0;
    int code = streams_begin(ctx, &streams, argv[0], NULL);
    if (code == CLI_EXIT_DONE) {
        code = streams_end(ctx, &streams, meshsync_restore(streams.in, ctx->dir, &error), &error);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (meshsync_known_peers(ctx->dir, &peers, NULL) == MESHSYNC_OK && peers == 0) {
        cli_warn(ctx,
                 "the restored node knows no peer; unless peers connect to it, start it with 'run "
                 "--peer ADDR:PORT' or 'run --lan all'");
    }
    return print_result(ctx, "path", ctx->dir, "restored to");
}
