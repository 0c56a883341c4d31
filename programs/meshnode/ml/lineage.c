/* SPDX-License-Identifier: Apache-2.0 */
/* The 'lineage' command, which shows what a collection was made from, or what was made from it. */
#include "ml/lineage.h"

#include <meshsync/lineage.h>

#include "commands/op_format.h"
#include "durations.h"
#include "lookup.h"
#include "ml/interrupt.h"
#include "print.h"
#include "values/values.h"

const char lineage_details[] =
    "Follows the inputs that writes declared with --input SPACE/COLLECTION[@VERSION].\n"
    "Each line reads 'OUTPUT <- INPUT'. The default direction is upstream, or\n"
    "downstream with --since. Downstream, COLLECTION may also be an external input,\n"
    "such as the URI of a file.\n";

/* Deeper steps are not indented further, so that a long chain stays readable. */
enum { LINEAGE_INDENT_LEVELS_MAX = 32 };

static bool lineage_append(json_t *steps, const meshsync_lineage_step *step)
{
    json_t *item = json_pack(
        "{sI ss ss* ss* sb sI so so so so ss*}", "depth", (json_int_t)step->depth, "collection",
        step->collection, "input", step->input, "source", step->source, "unknown_version",
        step->unknown_version, "commits", (json_int_t)step->commits, "first",
        json_of_token(&step->first), "version", json_of_token(&step->version), "hlc",
        json_of_hlc(step->hlc), "device", json_of_hex(step->device, sizeof step->device),
        "device_name", step->device_name[0] != '\0' ? step->device_name : NULL);
    meshsync_lineage declared = *step->lineage;
    declared.inputs_count = 0; /* Each input has a step of its own. */
    return json_array_append_new(steps, item) == 0 && op_set_lineage(item, &declared);
}

static int lineage_json(struct cli_context *ctx, meshsync_lineage_walk *walk, uint64_t before_ms)
{
    meshsync_lineage_step step = {.size = sizeof step};
    json_t *steps = json_array();
    bool good = true;
    while (good && meshsync_lineage_next(walk, &step, NULL) == MESHSYNC_OK) {
        good = lineage_append(steps, &step);
    }
    good = good && json_line(ctx, json_pack("{sb sI sO}", "complete", before_ms == 0,
                                            "compacted_ms", (json_int_t)before_ms, "steps", steps));
    json_decref(steps);
    return good ? CLI_EXIT_DONE : no_memory(ctx);
}

static void lineage_text(struct cli_context *ctx, const char *before, const char *text,
                         const char *after)
{
    if (text != NULL) {
        io_text(&ctx->io, before);
        print_bytes(ctx, meshsync_bytes_of(text));
        io_text(&ctx->io, after);
    }
}

static void lineage_print(struct cli_context *ctx, const meshsync_lineage_step *step)
{
    char number[32];
    for (uint64_t i = 0; i < step->depth && i < LINEAGE_INDENT_LEVELS_MAX; i++) {
        io_text(&ctx->io, "  ");
    }
    lineage_text(ctx, "", step->collection, " <- ");
    lineage_text(ctx, "", step->input != NULL ? step->input : "(no inputs)",
                 step->unknown_version != 0 ? " (unknown version)   " : "   ");
    lineage_text(ctx, "job ", step->lineage->job, ", ");
    lineage_text(ctx, "run ", step->lineage->run, ", ");
    if (step->commits > 1) {
        io_printf(&ctx->io, "%s commits, ", group_digits(step->commits, number));
    }
    lineage_text(ctx, "by ", step->device_name, "");
    if (step->device_name[0] == '\0') {
        print_hex(ctx, step->device, 4);
    }
    lineage_text(ctx, ": ", step->lineage->why, "");
    io_text(&ctx->io, "\n");
}

static int lineage_print_all(struct cli_context *ctx, meshsync_lineage_walk *walk,
                             uint64_t before_ms)
{
    meshsync_lineage_step step = {.size = sizeof step};
    while (io_alive(&ctx->io) && meshsync_lineage_next(walk, &step, NULL) == MESHSYNC_OK) {
        lineage_print(ctx, &step);
    }
    if (step.commits == 0) {
        io_text(&ctx->io, "no commits found\n");
    }
    if (before_ms != 0) {
        io_text(&ctx->io, "steps may be missing: history was compacted up to ");
        print_timestamp(ctx, before_ms << 16);
        io_text(&ctx->io, "\n");
    }
    return CLI_EXIT_DONE;
}

/* Lets --since take a duration, as it does in other commands, unless a tag has that name. */
static int lineage_read_since(struct cli_context *ctx, meshsync_space *space, char time[32],
                              const char **version)
{
    meshsync_version_position at = {.size = sizeof at};
    uint64_t ms = 0;
    if (*version == NULL || meshsync_duration_parse(*version, 0, &ms, NULL) != MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    const meshsync_status as_tag = meshsync_version_locate(space, *version, NULL, 0, &at, NULL);
    if (as_tag != MESHSYNC_E_NOT_FOUND && as_tag != MESHSYNC_E_INVALID) {
        return CLI_EXIT_DONE;
    }
    const int code = read_past_text(ctx, CLI_OPT_SINCE_VERSION, time, version);
    if (meshsync_version_locate(space, *version, NULL, 0, &at, NULL) == MESHSYNC_E_INVALID) {
        *version = NULL; /* The period covers the whole life of the space. */
    }
    return code;
}

int cmd_lineage(struct cli_context *ctx, int argc, char **argv)
{
    const bool down =
        cli_given(&ctx->args, CLI_OPT_DOWNSTREAM) || cli_given(&ctx->args, CLI_OPT_SINCE_VERSION);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_lineage_walk *walk = NULL;
    meshsync_space *space = NULL;
    uint64_t before_ms = 0;
    (void)argc;
    if (down && (cli_given(&ctx->args, CLI_OPT_UPSTREAM) || cli_given(&ctx->args, CLI_OPT_AT))) {
        return cli_usage(ctx,
                         "--upstream and --at cannot be combined with --downstream or --since");
    }
    const char *version = cli_text(&ctx->args, down ? CLI_OPT_SINCE_VERSION : CLI_OPT_AT);
    char time[32];
    int code = find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE && down) {
        code = lineage_read_since(ctx, space, time, &version);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_set_interrupt(io_interrupted, &ctx->io);
    meshsync_status status = meshsync_lineage_open(
        space, argv[1], down ? MESHSYNC_DOWNSTREAM : MESHSYNC_UPSTREAM, version, &walk, &error);
    meshsync_set_interrupt(NULL, NULL);
    status = status == MESHSYNC_OK ? meshsync_lineage_compacted(walk, &before_ms, &error) : status;
    code = status != MESHSYNC_OK ? cli_error(ctx, status, &error)
           : ctx->json           ? lineage_json(ctx, walk, before_ms)
                                 : lineage_print_all(ctx, walk, before_ms);
    meshsync_lineage_close(walk);
    return code;
}
