/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that create, list, merge and delete branches. */
#include "ml/branch.h"

#include <string.h>

#include <meshsync/branch.h>

#include "lookup.h"
#include "ml/interrupt.h"
#include "print.h"
#include "tables/tables.h"

const char branch_details[] =
    "'branch SPACE COLLECTION NAME' copies a collection, 'branch SPACE' lists the\n"
    "branches, and 'branch SPACE NAME --delete' deletes one, which needs --mass if it\n"
    "has unmerged changes. Repeat an interrupted command to complete it.\n";

const char merge_details[] =
    "A conflict is a key or field that both sides changed differently. Without\n"
    "--prefer, conflicts are listed, nothing is written, and the exit code is 1.\n"
    "'merge SPACE TABLE --conflicts' merges the rows that nodes wrote concurrently,\n"
    "cell by cell. It lists the conflicts that remain, and then exits with 1.\n";

bool cmd_branch_reads(const struct cli_context *ctx)
{
    return ctx->command->handler == cmd_branch && ctx->args.argc == 1;
}

static int branch_show(struct cli_context *ctx, const char *name, const char *source, bool complete)
{
    if (ctx->json) {
        return json_line(ctx, json_pack("{ss ss sb}", "name", name, "source", source, "complete",
                                        complete))
                   ? CLI_EXIT_DONE
                   : no_memory(ctx);
    }
    print_bytes(ctx, meshsync_bytes_of(name));
    io_text(&ctx->io, "  branch of ");
    print_bytes(ctx, meshsync_bytes_of(source));
    io_text(&ctx->io, complete ? "\n" : "  (incomplete: repeat its creation or its deletion)\n");
    return CLI_EXIT_DONE;
}

static int branch_list(struct cli_context *ctx)
{
    meshsync_branch branch = {.size = sizeof branch};
    meshsync_error error = {.status = MESHSYNC_OK};
    int code = CLI_EXIT_DONE;
    while (code == CLI_EXIT_DONE && io_alive(&ctx->io)) {
        const meshsync_status status = meshsync_branch_next(ctx->space, NULL, &branch, &error);
        if (status == MESHSYNC_E_END) {
            break;
        }
        code = status == MESHSYNC_OK
                   ? branch_show(ctx, branch.name, branch.source, branch.complete != 0)
                   : cli_error(ctx, status, &error);
    }
    return code;
}

int cmd_branch(struct cli_context *ctx, int argc, char **argv)
{
    const bool deletes = cli_given(&ctx->args, CLI_OPT_DELETE);
    const bool mass = cli_given(&ctx->args, CLI_OPT_MASS);
    const meshsync_branch_options options = {.size = sizeof options,
                                             .version = cli_text(&ctx->args, CLI_OPT_FROM_VERSION),
                                             .interrupt = io_interrupted,
                                             .user = &ctx->io};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    if (deletes != (argc == 2) || (options.version != NULL && argc != 3) || (mass && !deletes)) {
        return cli_usage(ctx, "give COLLECTION NAME [--from VERSION] to create a branch, or NAME "
                              "--delete [--mass] to delete one");
    }
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE || argc == 1) {
        return code == CLI_EXIT_DONE ? branch_list(ctx) : code;
    }
    const meshsync_status status =
        mass      ? meshsync_branch_delete_anyway(space, argv[1], &error)
        : deletes ? meshsync_branch_delete(space, argv[1], &error)
                  : meshsync_branch_create(space, argv[1], argv[2], &options, &error);
    if (status != MESHSYNC_OK && meshsync_error_reason(&error) == MESHSYNC_REASON_ONLY_COPY) {
        return cli_fail_because(ctx, status, MESHSYNC_REASON_ONLY_COPY,
                                "%s, or add --mass to lose its changes", error.message);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        return CLI_EXIT_DONE;
    }
    return deletes ? print_result(ctx, "deleted", argv[1], "")
                   : branch_show(ctx, argv[2], argv[1], true);
}

/* ---- Merging ---- */

struct merging {
    struct cli_context *ctx;
    const char *name;
    struct tables tables;
    json_t *columns; /* Owned. Those of the next conflict. */
};

static int32_t merge_is_abandoned(void *user)
{
    return !io_alive(&((struct merging *)user)->ctx->io);
}

static int32_t merge_note_cell(void *user, const meshsync_path *path)
{
    return json_array_append_new(((struct merging *)user)->columns, json_of_bytes(path->parts[1]));
}

static int32_t merge_show_conflict(void *user, const meshsync_path *path)
{
    struct merging *merging = user;
    struct cli_context *ctx = merging->ctx;
    json_t *columns = merging->columns;
    struct table_key text;
    const meshsync_bytes key = key_to_text(&merging->tables, merging->name, path->parts[0], &text);
    if (ctx->json) {
        json_t *parts = json_array();
        int failed = 0;
        for (size_t i = 0; i < path->parts_count; i++) {
            failed |= json_array_append_new(parts, json_of_bytes(i == 0 ? key : path->parts[i]));
        }
        failed |= !json_line(ctx, json_array_size(columns) > 0
                                      ? json_pack("{so sO}", "conflict", parts, "columns", columns)
                                      : json_pack("{so}", "conflict", parts));
        return json_array_clear(columns) | failed;
    }
    io_text(&ctx->io, "conflict:");
    for (size_t i = 0; i < path->parts_count; i++) {
        io_text(&ctx->io, " ");
        print_bytes(ctx, i == 0 ? key : path->parts[i]);
    }
    const size_t count = path->parts_count == 1 ? json_array_size(columns) : 0;
    for (size_t i = 0; i < count; i++) {
        const char *name = json_string_value(json_array_get(columns, i));
        io_text(&ctx->io, i == 0 ? " (" : ", ");
        print_bytes(ctx, meshsync_bytes_of(name != NULL ? name : "?"));
    }
    io_text(&ctx->io, count > 0 ? ")\n" : "\n");
    return json_array_clear(columns);
}

static int merge_show(struct cli_context *ctx, const meshsync_branch_report *report, bool merged)
{
    const char *prefer = cli_text(&ctx->args, CLI_OPT_PREFER);
    char changes[32], conflicts[32];
    if (ctx->json) {
        return json_line(ctx, json_pack("{sb so so so so}", "merged", merged, "changes",
                                        json_of_u64(report->changes), "skipped",
                                        json_of_u64(report->skipped), "conflicts",
                                        json_of_u64(report->conflicts), "version",
                                        report->version.len > 0 ? json_of_token(&report->version)
                                                                : json_null()))
                   ? CLI_EXIT_DONE
                   : no_memory(ctx);
    }
    io_printf(&ctx->io, "%s %s, %s conflict%s", group_digits(report->changes, changes),
              merged ? "applied" : "to apply", group_digits(report->conflicts, conflicts),
              plural_s(report->conflicts));
    if (report->conflicts > 0 && prefer != NULL) {
        io_printf(&ctx->io, " settled for the %s", prefer);
    }
    io_text(&ctx->io, merged ? "\n" : "; nothing written\n");
    if (report->conflicts > 0 && prefer == NULL) {
        io_text(&ctx->io,
                cli_given(&ctx->args, CLI_OPT_CONFLICTS)
                    ? "'meshnode conflicts' shows their values; write a row to resolve it\n"
                    : "make the values equal, or add --prefer branch or --prefer target\n");
    }
    return CLI_EXIT_DONE;
}

int cmd_merge(struct cli_context *ctx, int argc, char **argv)
{
    const char *prefer = cli_text(&ctx->args, CLI_OPT_PREFER);
    struct merging merging = {.ctx = ctx, .name = argv[1]};
    meshsync_branch_merge_options options = {.size = sizeof options,
                                             .dry_run = cli_given(&ctx->args, CLI_OPT_DRY_RUN),
                                             .mass = cli_given(&ctx->args, CLI_OPT_MASS),
                                             .why = cli_text(&ctx->args, CLI_OPT_WHY),
                                             .conflict = merge_show_conflict,
                                             .interrupt = merge_is_abandoned,
                                             .user = &merging,
                                             .cell = merge_note_cell};
    meshsync_branch_report report = {.size = sizeof report};
    meshsync_error error = {.status = MESHSYNC_OK};
    (void)argc;
    if (prefer != NULL && strcmp(prefer, "branch") != 0 && strcmp(prefer, "target") != 0) {
        return cli_usage(ctx, "--prefer takes branch or target");
    }
    if (prefer != NULL) {
        options.prefer =
            strcmp(prefer, "branch") == 0 ? MESHSYNC_PREFER_BRANCH : MESHSYNC_PREFER_TARGET;
    }
    int code = find_space(ctx, argv[0], &merging.tables.space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if ((merging.columns = json_array()) == NULL) {
        return no_memory(ctx);
    }
    const bool siblings = cli_given(&ctx->args, CLI_OPT_CONFLICTS);
    const meshsync_status status = (siblings ? meshsync_conflicts_merge : meshsync_branch_merge)(
        ctx->space, argv[1], &options, &report, &error);
    json_decref(merging.columns);
    tables_close(&merging.tables);
    ctx->version = report.version;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_CONFLICT) {
        return cli_error(ctx, status, &error);
    }
    code = merge_show(ctx, &report, status == MESHSYNC_OK && options.dry_run == 0);
    return code == CLI_EXIT_DONE && (status != MESHSYNC_OK || (siblings && report.conflicts > 0))
               ? CLI_EXIT_NEGATIVE
               : code;
}
