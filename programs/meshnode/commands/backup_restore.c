/* SPDX-License-Identifier: Apache-2.0 */
/* The 'backup' and 'restore' commands, which copy a whole node to and from a file. */
#include <sys/stat.h>
#include <unistd.h>

#include "audit/tokens.h"
#include "commands.h"
#include "commands/space_storage.h"
#include "files/archive_report.h"
#include "print.h"
#include "secret/unlock.h"
#include "streams.h"
#include "tier/location.h"
#include "tier/setup.h"
#include "values/values.h"

static void backup_warn_of_rules(struct cli_context *ctx)
{
    meshsync_content_rule rule = {.size = sizeof rule};
    meshsync_space *space = NULL;
    meshsync_error error;
    for (uint32_t i = 0; meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        const meshsync_status status = meshsync_content_rule_at(space, 0, &rule, &error);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            cli_warn(ctx, "the rules and pins for files are left out: %s", error.message);
        }
    }
}

int cmd_backup(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    meshsync_backup_info info = {.size = sizeof info};
    struct stat about = {.st_size = 0};
    const char *name = streams_name(argv[0]);
    int code = streams_begin(ctx, &streams, NULL, argv[0]);
    if (code == CLI_EXIT_DONE) {
        const bool was_recorded = backup_is_recorded(ctx->node, ctx->dir, NULL);
        code = streams_end(
            ctx, &streams,
            meshsync_node_backup_with(ctx->node, streams.out, &streams.options, &info, &error),
            &error);
        /* The library cannot know that a stream has failed behind its pipe. */
        if (code != CLI_EXIT_DONE && code != CLI_EXIT_INCOMPLETE && !was_recorded) {
            backup_record_remove(ctx->dir);
        }
    }
    if (code == CLI_EXIT_INCOMPLETE) { /* It has the key of the tier too. */
        cold_tier_after_backup(ctx);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (name == argv[0] && stat(name, &about) != 0) {
        return cli_fail(ctx, MESHSYNC_E_IO,
                        "the backup '%s' is missing after it was written; run the command again",
                        name);
    }
    const uint64_t size = name == argv[0] ? (uint64_t)about.st_size : streams.out_bytes;
    char bytes[32];
    backup_warn_of_rules(ctx);
    cold_tier_after_backup(ctx);
    archive_warn(ctx, info.files_missing,
                 space_storage_any(ctx->node) && !cli_given(&ctx->args, CLI_OPT_ANYWAY)
                     ? "left out, which only a storage or other nodes keep; back up the storage too"
                     : "left out, of which this node keeps no intact copy; back up a node that "
                       "keeps all files");
    if (!ctx->json) {
        meshsync_key_info key = {.size = sizeof key};
        const bool known = meshsync_node_key_info(ctx->node, &key, NULL) == MESHSYNC_OK;
        io_printf(&ctx->io, "%s: %s; %s\n", name, show_bytes(size, bytes),
                  !known || key.is_protected == 0 ? "it contains the node's secret key"
                  : key.is_encrypted != 0
                      ? "encrypted; restoring it needs the current secret"
                      : "its data is not encrypted; restoring it needs the current secret");
        return archive_print(ctx, &info, "included");
    }
    json_t *line = json_object();
    if (!json_put(line, "file", json_of_bytes(meshsync_bytes_of(name))) ||
        !json_put(line, "bytes", json_of_u64(size))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return archive_print_json(ctx, &info, line);
}

/* Names the local state that does not work yet. Returns true if the node had a cold tier. */
static bool restore_warn_of_state(struct cli_context *ctx, bool *has_storage)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    struct token *tokens = NULL;
    size_t count = 0;
    cli_node_options(ctx, &options);
    options.mode = MESHSYNC_MODE_READ;
    if (cli_node_open(&options, &node, NULL) == MESHSYNC_OK &&
        token_list(node, &tokens, &count, NULL) == MESHSYNC_OK && count > 0) {
        cli_warn(ctx, "the API tokens are suspended; 'meshnode token list' lists them, and "
                      "'meshnode token enable NAME' resumes each");
    }
    free(tokens);
    *has_storage = node != NULL && space_storage_any(node);
    const bool had_tier = node != NULL && cold_tier_after_restore(ctx, node);
    (void)meshsync_node_close(node); /* Nothing was written. */
    return had_tier;
}

int cmd_restore(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    meshsync_backup_info info = {.size = sizeof info};
    uint32_t peers = 0;
    meshsync_options target;
    cli_node_options(ctx, &target);
    target.content_path = cli_text(&ctx->args, CLI_OPT_CONTENT_PATH);
    int code = streams_begin(ctx, &streams, argv[0], NULL);
    if (code == CLI_EXIT_DONE) {
        code = streams_end(
            ctx, &streams,
            meshsync_restore_into(streams.in, &target, &streams.options, &info, &error), &error);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    bool has_storage = false;
    const bool had_tier = restore_warn_of_state(ctx, &has_storage);
    (void)unlock_check(ctx); /* Warns if a secret was given for a plain backup. */
    if (!has_storage && meshsync_known_peers_with(&target, &peers, NULL) == MESHSYNC_OK &&
        peers == 0) {
        cli_warn(ctx,
                 "the restored node knows no peer; unless peers connect to it, start it with 'run "
                 "--peer ADDR:PORT' or 'run --lan all'");
    }
    if (info.was_relay != 0) {
        cli_warn(ctx, "the node was a relay, and a backup has no mailboxes; run 'meshnode relay "
                      "create NAME' for each, and have an administrator of its space add the "
                      "ticket");
    }
    char folders[MESHSYNC_FILE_PATH_BYTES_MAX];
    if (snprintf(folders, sizeof folders, "%s/folders", ctx->dir) < (int)sizeof folders &&
        access(folders, F_OK) == 0) {
        cli_warn(
            ctx,
            "the synced folders are paused; 'meshnode folder status' lists them, and 'meshnode "
            "folder add' resumes each");
    }
    archive_warn(
        ctx, info.files_omitted + info.files_missing,
        had_tier ? "not in the backup; they return from the cold tier or from peers"
        : has_storage
            ? "not in the backup; they return from the storage or from peers"
            : "not in the backup; run the node to fetch those that it wants from its peers");
    if (ctx->json) {
        return archive_print_json(
            ctx, &info, json_pack("{s:o}", "path", json_of_bytes(meshsync_bytes_of(ctx->dir))));
    }
    code = print_result(ctx, "path", ctx->dir, "restored to");
    return code == CLI_EXIT_DONE ? archive_print(ctx, &info, "restored") : code;
}
