/* SPDX-License-Identifier: Apache-2.0 */
/* The 'undo' command, which reverts selected commits. */
#include <inttypes.h>
#include <stdio.h>

#include "commands.h"
#include "commands/access.h"
#include "durations.h"
#include "files/archive_report.h"
#include "lookup.h"
#include "tables/tables.h"

static json_t *undo_json(const meshsync_undo_report *report)
{
    const struct {
        const char *name;
        uint64_t number;
    } members[] = {{"changes", report->changes},   {"changed", report->changed},
                   {"restored", report->restored}, {"left", report->left},
                   {"lost", report->lost},         {"added", report->added},
                   {"commits", report->commits}};
    json_t *line = json_object();
    bool good = line != NULL;
    for (size_t i = 0; i < sizeof members / sizeof members[0] && good; i++) {
        good = json_put(line, members[i].name, json_of_u64(members[i].number));
    }
    if (good && report->files_missing > 0) {
        good = json_put(line, "files_missing", json_of_u64(report->files_missing));
    }
    if (good && report->warning[0] != '\0') {
        good = json_put(line, "warning", json_of_text(report->warning));
    }
    if (good && report->version.len > 0) {
        good = json_put(line, "version", json_of_token(&report->version));
    }
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void undo_print(struct cli_context *ctx, const meshsync_undo_report *report, bool dry)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    if (report->changes == 0 && report->changed == 0 && report->lost == 0) {
        io_text(&ctx->io, "no commits match the selection\n");
        return;
    }
    io_printf(&ctx->io, "selected commits:  %" PRIu64 "\n", report->changes);
    io_printf(&ctx->io, "%s %" PRIu64 ", %" PRIu64 " of them restored to an earlier value\n",
              dry ? "places to change: " : "changed places:   ", report->changed, report->restored);
    if (report->left > 0) {
        io_printf(&ctx->io, "left places:       %" PRIu64 " (overwritten since)\n", report->left);
    }
    if (report->lost > 0) {
        io_printf(&ctx->io, "lost places:       %" PRIu64 " (the old value cannot be restored)\n",
                  report->lost);
    }
    if (report->added > 0) {
        const bool pinned = report->changes == 0; /* An undo to a pinned tag selects no commits. */
        io_printf(
            &ctx->io,
            "%s %" PRIu64 " %s by adding %s; if another node undoes the same commits concurrently, "
            "repeat this undo after the two have synced\n",
            pinned ? "counters:         " : "deleted counters: ", report->added,
            dry ? "would be restored" : "restored", pinned ? "the difference" : "the old amount");
    }
    if (report->version.len > 0) {
        meshsync_token_format(&report->version, version);
        io_printf(&ctx->io, "version:           %s\n", version);
    }
}

int cmd_undo(struct cli_context *ctx, int argc, char **argv)
{
    const struct cli_args *args = &ctx->args;
    const char *by = cli_text(args, CLI_OPT_BY);
    const char *prefix = cli_text(args, CLI_OPT_PREFIX);
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_undo_selection selection = {.size = sizeof selection,
                                         .commit = argc > 1 ? argv[1] : NULL,
                                         .load = cli_text(args, CLI_OPT_LOAD),
                                         .to = cli_text(args, CLI_OPT_TO),
                                         .device = by != NULL ? device : NULL,
                                         .since = cli_text(args, CLI_OPT_SINCE_TIME),
                                         .until = cli_text(args, CLI_OPT_UNTIL),
                                         .collection = cli_text(args, CLI_OPT_COLLECTION),
                                         .why = cli_text(args, CLI_OPT_WHY),
                                         .dry_run = cli_given(args, CLI_OPT_DRY_RUN) ? 1 : 0,
                                         .mass = cli_given(args, CLI_OPT_MASS) ? 1 : 0};
    meshsync_undo_report report = {.size = sizeof report};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_token token;
    if (selection.commit != NULL &&
        meshsync_token_parse(selection.commit, &token, NULL) != MESHSYNC_OK) {
        return cli_usage(ctx,
                         "'%.80s' is not the version of a commit; to revert to a version or a "
                         "time, use 'undo SPACE --to VERSION'",
                         selection.commit);
    }
    struct table_key key = {.typed = false};
    char since[32];
    char until[32];
    int code = read_past_text(ctx, CLI_OPT_SINCE_TIME, since, &selection.since);
    if (code == CLI_EXIT_DONE) {
        code = read_past_text(ctx, CLI_OPT_UNTIL, until, &selection.until);
    }
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code == CLI_EXIT_DONE) {
        code = key_argument(ctx, selection.collection, prefix, KEY_PREFIX, &key);
    }
    selection.prefix = key.bytes;
    if (code == CLI_EXIT_DONE && by != NULL) {
        code = access_find_device(ctx, space, by, device);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = meshsync_undo(space, &selection, &report, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    archive_warn(ctx, report.files_missing,
                 "of this undo can be read only if a peer still has the bytes; this node does not");
    if (report.warning[0] != '\0') {
        cli_warn(ctx, "%s", report.warning);
    }
    if (!ctx->json) {
        undo_print(ctx, &report, selection.dry_run != 0);
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, undo_json(&report)) ? CLI_EXIT_DONE : no_memory(ctx);
}
