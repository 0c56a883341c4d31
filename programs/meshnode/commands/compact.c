/* SPDX-License-Identifier: Apache-2.0 */
/* The 'space compact' and 'shrink' commands, which reclaim disk space. */
#include <inttypes.h>

#include "commands.h"
#include "commands/compact_blocker.h"
#include "durations.h"
#include "lookup.h"
#include "print.h"
#include "secret/unlock.h"
#include "values/values.h"

static json_t *compact_json(const struct blocker *blocker)
{
    const meshsync_compact_report *report = &blocker->report;
    json_t *line = json_object();
    bool good =
        json_put(line, "changes", json_of_u64(report->changes)) &&
        json_put(line, "trimmed", json_of_u64(report->trimmed)) &&
        json_put(line, "bytes", json_of_u64(report->bytes)) &&
        json_put(line, "looked_at", json_of_u64(report->looked_at)) &&
        json_put(line, "readable_ms",
                 report->readable_ms != 0 ? json_of_u64(report->readable_ms) : json_null()) &&
        json_put(line, "permanent_bytes", json_of_u64(report->permanent_bytes)) &&
        blocker_put(line, blocker);
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

/* Prints the reason that blocks further compaction, and the remedy. */
static void compact_print_blocker(struct cli_context *ctx, const struct blocker *blocker)
{
    const meshsync_compact_report *report = &blocker->report;
    const uint64_t stamp = report->held_ms << 16;
    switch (report->held_by) {
    case MESHSYNC_HELD_BY_NOTHING: return;
    case MESHSYNC_HELD_BY_HISTORY:
        io_text(&ctx->io, "kept:       all versions");
        io_text(&ctx->io, report->name[0] != '\0' ? " of " : "");
        print_bytes(ctx, meshsync_bytes_of(report->name));
        if (stamp != 0) {
            io_text(&ctx->io, " since ");
            print_timestamp(ctx, stamp);
        }
        io_text(&ctx->io, report->name[0] != '\0' ? ", as required by its --history\n"
                                                  : ", as required by --keep\n");
        return;
    case MESHSYNC_HELD_BY_TAG:
        io_text(&ctx->io, "kept:       changes after the tag ");
        print_bytes(ctx, meshsync_bytes_of(report->name));
        io_text(&ctx->io, ", created ");
        print_timestamp(ctx, stamp);
        io_text(&ctx->io, "; delete the tag to discard more\n");
        return;
    default:
        io_text(&ctx->io, "kept:       ");
        blocker_print(ctx, blocker);
        return;
    }
}

static void compact_print(struct cli_context *ctx, const struct blocker *blocker, bool dry)
{
    const meshsync_compact_report *report = &blocker->report;
    char number[32];
    if (dry) {
        io_printf(&ctx->io, "candidates: %s change%s; only obsolete changes would be discarded\n",
                  group_digits(report->looked_at, number), plural_s(report->looked_at));
    } else {
        io_printf(&ctx->io, "forgotten:  %s change%s", group_digits(report->changes, number),
                  plural_s(report->changes));
        io_printf(&ctx->io, " of %s examined\n", group_digits(report->looked_at, number));
        if (report->trimmed > 0) {
            io_printf(&ctx->io,
                      "trimmed:    %s change%s, of which only the current values were kept\n",
                      group_digits(report->trimmed, number), plural_s(report->trimmed));
        }
        io_printf(&ctx->io, "freed:      %s bytes, reusable for new data\n",
                  group_digits(report->bytes, number));
    }
    io_text(&ctx->io, "versions:   ");
    if (report->readable_ms == 0) {
        io_text(&ctx->io, "all can be read\n");
    } else {
        const bool longer = report->held_by == MESHSYNC_HELD_BY_HISTORY && report->name[0] != '\0';
        io_text(&ctx->io, longer ? "all collections are readable from " : "readable from ");
        print_timestamp(ctx, report->readable_ms << 16);
        io_text(&ctx->io, " onward\n");
    }
    if (report->permanent_bytes > 0) {
        io_printf(
            &ctx->io,
            "permanent:  about %s bytes for epochs, counters, collections, access and erasures\n",
            group_digits(report->permanent_bytes, number));
    }
    compact_print_blocker(ctx, blocker);
}

bool cmd_space_compact_reads(const struct cli_args *args)
{
    return cli_given(args, CLI_OPT_DRY_RUN);
}

int cmd_space_compact(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    const char *keep = cli_text(&ctx->args, CLI_OPT_KEEP_SPAN);
    meshsync_compact_options options = {
        .size = sizeof options,
        .dry_run = cli_given(&ctx->args, CLI_OPT_DRY_RUN) ? 1 : 0,
        .flags = cli_given(&ctx->args, CLI_OPT_FORCE_SIGN) ? MESHSYNC_COMPACT_FORCE : 0};
    struct blocker blocker;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    int code = keep != NULL ? read_span(ctx, "--keep", keep, &options.keep_ms) : CLI_EXIT_DONE;
    if (code == CLI_EXIT_DONE) {
        code = find_space(ctx, argv[0], &space);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const bool drops = cli_given(&ctx->args, CLI_OPT_DROP_PREVIOUS);
    options.flags |= drops ? MESHSYNC_COMPACT_DROP_PREVIOUS : 0;
    meshsync_status status = blocker_compact(ctx, space, &options, &blocker, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json && drops) {
        io_text(&ctx->io, "no previous copy remains\n");
        return CLI_EXIT_DONE;
    }
    if (!ctx->json) {
        compact_print(ctx, &blocker, options.dry_run != 0);
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, compact_json(&blocker)) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_shrink(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    uint64_t freed = 0;
    char number[32];
    (void)argc;
    (void)argv;
    meshsync_options options;
    cli_node_options(ctx, &options);
    meshsync_status status = meshsync_shrink_with(&options, &freed, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "%s bytes returned to the file system\n", group_digits(freed, number));
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "bytes", json_of_u64(freed))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}
