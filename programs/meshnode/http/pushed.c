/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the versions of a pushed path, and their differences. Any other space has no versions. */
#include "http/pushed.h"

#include <string.h>

#include "versions/report.h"
#include "workcopy/data_set.h"

static int versions_answer(struct cli_context *ctx, enum path_report_kind kind,
                           meshsync_status status, meshsync_workcopy_report *report,
                           const meshsync_error *error)
{
    const int code = status == MESHSYNC_OK ? path_report_print(ctx, kind, report)
                     : status == MESHSYNC_E_NOT_FOUND && ctx->args.argc == 0 &&
                             !cli_given(&ctx->args, CLI_OPT_COLLECTION)
                         ? CLI_EXIT_DONE
                         : cli_error(ctx, status, error);
    meshsync_workcopy_report_free(report);
    return code;
}

static int versions_list_path(struct cli_context *ctx, const char *collection)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_workcopy_report *report = NULL;
    const meshsync_status status =
        meshsync_workcopy_collection_log(ctx->space, collection, &report, &error);
    return versions_answer(ctx, PATH_REPORT_LOG, status, report, &error);
}

/* Without a collection, this lists the paths of a project one after another. */
static int versions_list(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const char *collection = cli_text(&ctx->args, CLI_OPT_COLLECTION);
    struct msy_data_set set;
    int code = CLI_EXIT_DONE;
    (void)argc, (void)argv;
    meshsync_status status = msy_data_set_open(ctx->space, &set, &error);
    if (collection != NULL || !set.is_project) {
        return versions_list_path(ctx, collection);
    }
    while (code == CLI_EXIT_DONE && io_alive(&ctx->io) &&
           (status = msy_data_set_next(&set, &error)) == MESHSYNC_OK) {
        code = versions_list_path(ctx, set.collection);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? code
                                                             : cli_error(ctx, status, &error);
}

/* The arguments are [TO [FROM]]. */
static int versions_compare(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_workcopy_report *report = NULL;
    const char *collection = cli_text(&ctx->args, CLI_OPT_COLLECTION);
    const char *to = argc > 0 ? argv[0] : "main";
    meshsync_status status = meshsync_workcopy_collection_diff(
        ctx->space, collection, argc > 1 ? argv[1] : to, to, &report, &error);
    if (status == MESHSYNC_OK && argc < 2 && report->versions_count > 0) {
        meshsync_workcopy_report *resolved = report;
        const meshsync_workcopy_version *version = resolved->versions[0];
        status = meshsync_workcopy_collection_diff(
            ctx->space, collection, version->parents_count > 0 ? version->parents[0] : "",
            version->id, &report, &error);
        meshsync_workcopy_report_free(resolved);
    }
    return versions_answer(ctx, PATH_REPORT_DIFF, status, report, &error);
}

const struct cli_command *http_pushed_command(const char *name)
{
    static const enum cli_option options[] = {CLI_OPT_COLLECTION, CLI_OPT_COUNT};
    static const struct cli_command commands[] = {{.name = "versions",
                                                   .arguments = "",
                                                   .options = options,
                                                   .flags = CLI_PRINTS,
                                                   .handler = versions_list},
                                                  {.name = "versions diff",
                                                   .arguments = "",
                                                   .options = options,
                                                   .flags = CLI_PRINTS,
                                                   .args_max = 2,
                                                   .handler = versions_compare}};
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return &commands[i];
        }
    }
    return NULL;
}
