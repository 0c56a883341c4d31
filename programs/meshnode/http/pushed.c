/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the versions of a pushed path, and their differences. Any other space has no versions. */
#include "http/pushed.h"

#include <string.h>

#include "versions/report.h"

static int versions_answer(struct cli_context *ctx, enum path_report_kind kind,
                           meshsync_status status, meshsync_workcopy_report *report,
                           const meshsync_error *error)
{
    const int code = status == MESHSYNC_OK ? path_report_print(ctx, kind, report)
                     : status == MESHSYNC_E_NOT_FOUND && ctx->args.argc == 0
                         ? CLI_EXIT_DONE
                         : cli_error(ctx, status, error);
    meshsync_workcopy_report_free(report);
    return code;
}

static int versions_list(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_workcopy_report *report = NULL;
    (void)argc, (void)argv;
    const meshsync_status status = meshsync_workcopy_space_log(ctx->space, &report, &error);
    return versions_answer(ctx, PATH_REPORT_LOG, status, report, &error);
}

/* The arguments are [TO [FROM]]. */
static int versions_compare(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_workcopy_report *report = NULL;
    const char *to = argc > 0 ? argv[0] : "main";
    meshsync_status status =
        meshsync_workcopy_space_diff(ctx->space, argc > 1 ? argv[1] : to, to, &report, &error);
    if (status == MESHSYNC_OK && argc < 2 && report->versions_count > 0) {
        meshsync_workcopy_report *resolved = report;
        const meshsync_workcopy_version *version = resolved->versions[0];
        status = meshsync_workcopy_space_diff(ctx->space,
                                              version->parents_count > 0 ? version->parents[0] : "",
                                              version->id, &report, &error);
        meshsync_workcopy_report_free(resolved);
    }
    return versions_answer(ctx, PATH_REPORT_DIFF, status, report, &error);
}

const struct cli_command *http_pushed_command(const char *name)
{
    static const struct cli_command commands[] = {
        {.name = "versions", .arguments = "", .flags = CLI_PRINTS, .handler = versions_list},
        {.name = "versions diff",
         .arguments = "",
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
