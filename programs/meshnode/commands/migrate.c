/* SPDX-License-Identifier: Apache-2.0 */
/* The 'migrate' command. */
#include <meshsync/compact.h>

#include "commands.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

int cmd_migrate(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    (void)argc;
    cli_node_options(ctx, &options);
    const meshsync_status status = meshsync_migrate(&options, argv[0], &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "the store has the current format, which needs release 0.6 or later\n");
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, json_pack("{s:s}", "release", argv[0])) ? CLI_EXIT_DONE : no_memory(ctx);
}
