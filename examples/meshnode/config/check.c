/* SPDX-License-Identifier: Apache-2.0 */
/* The 'config check' command. */
#include "commands.h"
#include "config/spaces.h"
#include "daemon/daemon.h"

int cmd_config_check(struct cli_context *ctx, int argc, char **argv)
{
    const struct cli_args no_flags = {.given_count = 0};
    struct settings *settings =
        settings_load(argc > 0 ? argv[0] : SETTINGS_SYSTEM_PATH, &no_flags, NULL);
    if (settings == NULL) {
        return no_memory(ctx);
    }
    const int code = config_report(&settings->file, ctx);
    if (code == CLI_EXIT_DONE) {
        const struct cli_args own = ctx->args;
        ctx->args = settings->args;
        cli_warn_of_useless(ctx);
        ctx->args = own;
        config_spaces_check(ctx, settings);
        if (ctx->json) {
            io_text(&ctx->io, "{\"valid\":true}\n");
        } else {
            io_printf(&ctx->io, "%s is valid\n", settings->file.path);
        }
    }
    daemon_settings_release(settings);
    return code;
}
