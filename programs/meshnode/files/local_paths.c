/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps s3:// URLs out of the arguments that are local paths. */
#include "files/local_paths.h"

#include <stdlib.h>
#include <string.h>

#include "bucket/bucket.h"
#include "commands.h"

#define LOCAL_REMEDY                                                                               \
    "only 'backup', 'restore', 'storage', 'push --to' and --cold-tier take s3://BUCKET/NAME"

/* The placeholder is the first word of `synopsis`. */
static bool local_is_path(const char *synopsis)
{
    const char *word = synopsis + strspn(synopsis, "[");
    return strncmp(word, "FILE", 4) == 0 || strncmp(word, "DIR", 3) == 0 ||
           strncmp(word, "PATH", 4) == 0;
}

int local_paths_check(struct cli_context *ctx)
{
    const struct cli_command *command = ctx->command;
    const bool takes_url = command->handler == cmd_backup || command->handler == cmd_restore;
    const char *synopsis = command->arguments != NULL ? command->arguments : "";
    for (int i = 0; i < ctx->args.argc; i++) {
        const char *text = ctx->args.argv[i];
        const size_t len = strcspn(synopsis, " ");
        if (local_is_path(synopsis) && msy_bucket_is_no_path(text) &&
            !(takes_url && msy_bucket_is_url(text))) {
            return cli_usage(ctx, "%.*s must be a local path; " LOCAL_REMEDY, (int)len, synopsis);
        }
        synopsis += synopsis[len] != '\0' ? len + 1 : 0;
    }
    for (int i = 0; i < ctx->args.given_count; i++) {
        const struct cli_use *use = &ctx->args.given[i];
        const struct cli_option_info info = cli_option_describe(command, use->option);
        if (info.argument != NULL && local_is_path(info.argument) &&
            msy_bucket_is_no_path(use->text)) {
            return cli_usage(ctx, "--%s must be a local path; " LOCAL_REMEDY, info.name);
        }
    }
    return !cli_given(&ctx->args, CLI_OPT_DIR) && msy_bucket_is_no_path(getenv("MESHNODE_DIR"))
               ? cli_usage(ctx, "MESHNODE_DIR must be a local path; " LOCAL_REMEDY)
               : CLI_EXIT_DONE;
}
