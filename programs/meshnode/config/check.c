/* SPDX-License-Identifier: Apache-2.0 */
/* The 'config check' command. */
#include <errno.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "commands.h"
#include "config/spaces.h"
#include "daemon/daemon.h"
#include "secret/source.h"

/* This is no part of loading the settings, because a reload needs no secret. */
static void check_secret(struct cli_context *ctx, struct settings *settings, enum cli_option option,
                         const char *key)
{
    const char *path = cli_text(&settings->args, option);
    struct config_file *file = &settings->file;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct stat about;
    if (path == NULL) {
        return;
    }
    const bool exists = stat(path, &about) == 0;
    const bool is_gone = !exists && errno == ENOENT;
    if (strcmp(path, "-") == 0 || (exists && S_ISFIFO(about.st_mode))) {
        cli_warn(ctx, "%s is not checked, because a pipe can be read only once", key);
        return;
    }
    if (is_gone && option == CLI_OPT_OLD_SECRET_FILE) {
        cli_warn(ctx, "%s does not exist, so the secret will not be changed", key);
        return;
    }
    struct secret *secret = secret_from_file(path, &error);
    if (secret == NULL) {
        unsigned line = 0;
        bool in_node = false;
        for (size_t i = 0; i < file->entries_count; i++) {
            const struct config_entry *entry = &file->entries[i];
            in_node = entry->header ? strcmp(entry->key, "node") == 0 : in_node;
            line = in_node && strcmp(entry->key, key) == 0 ? entry->line : line;
        }
        config_problem(file, line, "%s: %s", key, error.message);
    }
    secret_free(secret);
}

int cmd_config_check(struct cli_context *ctx, int argc, char **argv)
{
    const struct cli_args no_flags = {.given_count = 0};
    struct settings *settings =
        settings_load(argc > 0 ? argv[0] : SETTINGS_SYSTEM_PATH, &no_flags, NULL);
    if (settings == NULL) {
        return no_memory(ctx);
    }
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}); /* A core dump could hold a secret. */
    check_secret(ctx, settings, CLI_OPT_SECRET_FILE, "secret_file");
    check_secret(ctx, settings, CLI_OPT_OLD_SECRET_FILE, "old_secret_file");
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
