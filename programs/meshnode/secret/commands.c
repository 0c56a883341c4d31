/* SPDX-License-Identifier: Apache-2.0 */
/* The commands 'key status', 'key protect', 'key unprotect' and 'encrypt'. They always run in the
 * user's process, so no secret crosses the control socket. */
#include "commands.h"
#include "secret/unlock.h"
#include "values/values.h"

static int key_inspect(struct cli_context *ctx, meshsync_key_info *info)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    *info = (meshsync_key_info){.size = sizeof *info};
    const meshsync_status status = meshsync_key_inspect(ctx->dir, info, &error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return cli_fail(ctx, status,
                        "there is no node in '%s'; create one with 'meshnode init --encrypt', or "
                        "select another directory with -d DIR",
                        ctx->dir);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int cmd_key_status(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    meshsync_key_info info;
    const int code = key_inspect(ctx, &info);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const char *cost = info.is_protected != 0 ? unlock_cost_name(info.cost) : NULL;
    if (ctx->json) {
        json_t *line = json_pack("{s:b,s:b,s:s?,s:b}", "protected", info.is_protected, "encrypted",
                                 info.is_encrypted, "cost", cost, "converting", info.is_converting);
        return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    io_printf(
        &ctx->io, "key    %s%s\ndata   %s\n",
        cost != NULL ? "protected by a secret, cost " : "not protected", cost != NULL ? cost : "",
        info.is_converting != 0  ? "being converted; if 'meshnode encrypt' has ended, run it again"
        : info.is_encrypted != 0 ? "encrypted"
                                 : "not encrypted");
    return CLI_EXIT_DONE;
}

static int key_change(struct cli_context *ctx,
                      meshsync_status (*change)(const meshsync_options *, meshsync_error *))
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    meshsync_key_info before;
    const int code = key_inspect(ctx, &before);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    cli_node_options(ctx, &options);
    if (change == meshsync_encrypt && before.is_protected != 0 &&
        cli_given(&ctx->args, CLI_OPT_COST) && options.cost != (uint64_t)before.cost) {
        return cli_usage(ctx, "--cost applies only to a new secret; use 'meshnode key protect'");
    }
    const meshsync_status status = change(&options, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    unlock_changed();
    return cmd_key_status(ctx, 0, NULL);
}

int cmd_key_protect(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return key_change(ctx, meshsync_key_protect);
}

int cmd_key_unprotect(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return key_change(ctx, meshsync_key_unprotect);
}

int cmd_encrypt(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    return key_change(ctx, meshsync_encrypt);
}
