/* SPDX-License-Identifier: Apache-2.0 */
/* The 'bundle create', 'bundle request' and 'bundle apply' commands, which transfer changes in
 * files. */
#include "commands/bundle.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "alarms.h"
#include "commands.h"
#include "commands/space_storage.h"
#include "files/archive_report.h"
#include "lookup.h"
#include "patch/patch.h"
#include "streams.h"
#include "values/values.h"

static meshsync_backup_info bundle_files(const meshsync_bundle_info *info)
{
    return (meshsync_backup_info){.files = info->files,
                                  .file_bytes = info->file_bytes,
                                  .files_omitted = info->files_omitted,
                                  .files_missing = info->files_missing};
}

/* An audit export is plaintext, so the user must state that its recipient qualifies. */
static int bundle_check_label(struct cli_context *ctx, meshsync_space *space)
{
    const char *label = cli_text(&ctx->args, CLI_OPT_LABEL);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space_info info = {.size = sizeof info};
    const meshsync_status status = meshsync_space_get_info(space, &info, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (info.label[0] == '\0') {
        return label == NULL ? CLI_EXIT_DONE
                             : cli_usage(ctx, "--label applies only to a space that requires one");
    }
    return label != NULL && strcmp(label, info.label) == 0
               ? CLI_EXIT_DONE
               : cli_fail(
                     ctx, MESHSYNC_E_REFUSED,
                     "the export is not encrypted; if its recipient qualifies, pass --label %s",
                     info.label);
}

/* Only the owner of the node can fetch files from the storage, or build patches. */
static int bundle_find_space(struct cli_context *ctx, const char *name, bool has_files,
                             meshsync_space **space)
{
    int code = find_space(ctx, name, space);
    if (code != CLI_EXIT_DONE || !has_files || ctx->running) {
        return code;
    }
    const bool builds_patches =
        msy_patch_is_enabled() && cli_given(&ctx->args, CLI_OPT_SINCE) && !ctx->beside;
    if (!builds_patches && !space_storage_exists(*space)) {
        return code;
    }
    meshsync_owner_info owner = {.size = sizeof owner};
    if (!ctx->beside && meshsync_node_owner(ctx->node, &owner, NULL) == MESHSYNC_OK &&
        owner.pid == getpid()) {
        return code; /* This command has opened the node for its folders or its cold tier. */
    }
    code = cli_reach_owner(ctx);
    if (code == CLI_EXIT_DONE && ctx->node == NULL) {
        char program[64];
        return cli_fail(ctx, MESHSYNC_E_STORE_LOCKED,
                        "only the node's owner, %s, can fetch the files of the storage: stop it, "
                        "or add --no-content",
                        cli_owner_name(ctx, program));
    }
    code = code == CLI_EXIT_DONE && !ctx->beside ? cli_reach_cold_tier(ctx) : code;
    return code == CLI_EXIT_DONE ? find_space(ctx, name, space) : code;
}

int bundle_write(struct cli_context *ctx, const char *space_name, const char *file,
                 meshsync_bundle_info *info)
{
    meshsync_space *space = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    const bool audit = ctx->command->handler == cmd_audit_export;
    const bool has_files =
        audit ? cli_given(&ctx->args, CLI_OPT_CONTENT) : !cli_given(&ctx->args, CLI_OPT_NO_CONTENT);
    int code = bundle_find_space(ctx, space_name, has_files, &space);
    if (code == CLI_EXIT_DONE && audit) {
        code = bundle_check_label(ctx, space);
    }
    if (code == CLI_EXIT_DONE) {
        code = streams_begin(ctx, &streams, cli_text(&ctx->args, CLI_OPT_SINCE), file);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    streams.options.flags |=
        cli_given(&ctx->args, CLI_OPT_COMPRESS) ? MESHSYNC_ARCHIVE_COMPRESS : 0U;
    streams.options.flags |= audit                                      ? MESHSYNC_ARCHIVE_AUDIT
                             : cli_given(&ctx->args, CLI_OPT_ENCRYPT)   ? MESHSYNC_ARCHIVE_ENCRYPT
                             : cli_given(&ctx->args, CLI_OPT_PLAINTEXT) ? MESHSYNC_ARCHIVE_PLAINTEXT
                                                                        : 0U;
    const meshsync_status status =
        meshsync_bundle_create_with(space, streams.out, streams.in, &streams.options, info, &error);
    return streams_end(ctx, &streams, status, &error);
}

int cmd_bundle_create(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_bundle_info info = {.size = sizeof info};
    const char *name = streams_name(argv[1]);
    const int code = bundle_write(ctx, argv[0], argv[1], &info);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    char bytes[32];
    const meshsync_backup_info files = bundle_files(&info);
    archive_warn(ctx, info.files_missing,
                 "left out, of which this node has no intact copy; fetch them first, or create the "
                 "bundle on another node");
    if (!ctx->json) {
        io_printf(&ctx->io, "%s: ", name);
        if (info.snapshots > 0) {
            io_printf(&ctx->io, "%" PRIu64 " signed snapshot%s and ", info.snapshots,
                      plural_s(info.snapshots));
        }
        io_printf(&ctx->io, "%" PRIu64 " change%s, %s; the bundle is %s\n", info.changes,
                  plural_s(info.changes), show_bytes(info.bytes, bytes),
                  info.recipients > 0 ? "encrypted for the current members" : "not encrypted");
        return archive_print(ctx, &files, "included");
    }
    json_t *line = json_object();
    if (!json_put(line, "file", json_of_bytes(meshsync_bytes_of(name))) ||
        !json_put(line, "changes", json_of_u64(info.changes)) ||
        (info.snapshots > 0 && !json_put(line, "snapshots", json_of_u64(info.snapshots))) ||
        (info.recipients > 0 && !json_put(line, "recipients", json_of_u64(info.recipients))) ||
        !json_put(line, "bytes", json_of_u64(info.bytes))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return archive_print_json(ctx, &files, line);
}

int cmd_bundle_request(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    const char *name = streams_name(argv[1]);
    int code = find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE) {
        code = streams_begin(ctx, &streams, NULL, argv[1]);
    }
    if (code == CLI_EXIT_DONE) {
        code =
            streams_end(ctx, &streams, meshsync_bundle_request(space, streams.out, &error), &error);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "%s: pass this file to 'bundle create --since' on another node\n",
                  name);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "file", json_of_bytes(meshsync_bytes_of(name)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static json_t *bundle_counts(const meshsync_bundle_info *info)
{
    json_t *line = json_object();
    if (!json_put(line, "space", json_of_hex(info->space, sizeof info->space)) ||
        !json_put(line, "maker", json_of_hex(info->maker, sizeof info->maker)) ||
        !json_put(line, "changes", json_of_u64(info->changes)) ||
        (info->snapshots > 0 && (!json_put(line, "snapshots", json_of_u64(info->snapshots)) ||
                                 !json_put(line, "installed", json_of_u64(info->installed)))) ||
        !json_put(line, "accepted", json_of_u64(info->accepted)) ||
        !json_put(line, "duplicate", json_of_u64(info->duplicate)) ||
        (info->excluded > 0 && !json_put(line, "excluded", json_of_u64(info->excluded))) ||
        !json_put(line, "pending", json_of_u64(info->pending)) ||
        !json_put(line, "rejected", json_of_u64(info->rejected))) {
        json_decref(line);
        return NULL;
    }
    return line;
}

int cmd_bundle_apply(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_bundle_info info = {.size = sizeof info};
    struct streams streams;
    meshsync_queue *alarms = NULL;
    int code = alarms_begin(ctx, &alarms);
    if (code == CLI_EXIT_DONE) {
        code = streams_begin(ctx, &streams, argv[0], NULL);
    }
    if (code == CLI_EXIT_DONE) {
        streams.options.flags = cli_given(&ctx->args, CLI_OPT_TRUST) ? MESHSYNC_ARCHIVE_TRUSTED : 0;
        meshsync_status status =
            meshsync_bundle_apply_with(ctx->node, streams.in, &streams.options, &info, &error);
        code = streams_end(ctx, &streams, status, &error);
    }
    if (alarms_end(ctx, alarms, code) != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_backup_info files = bundle_files(&info);
    archive_warn(ctx, info.files_omitted, "skipped, which this node does not reference or want");
    archive_warn(ctx, info.files_missing,
                 "still missing; run 'bundle request' here, and answer it with 'bundle create "
                 "--since'");
    if (ctx->json) {
        return archive_print_json(ctx, &files, bundle_counts(&info));
    }
    if (info.snapshots > 0) {
        io_printf(&ctx->io, "%" PRIu64 " signed snapshot%s: %" PRIu64 " installed; ",
                  info.snapshots, plural_s(info.snapshots), info.installed);
    }
    io_printf(&ctx->io, "%" PRIu64 " change%s: %" PRIu64 " new, %" PRIu64 " already present",
              info.changes, plural_s(info.changes), info.accepted, info.duplicate);
    if (info.excluded > 0) {
        io_printf(&ctx->io, ", %" PRIu64 " excluded for lack of rights", info.excluded);
    }
    io_text(&ctx->io, "\n");
    return archive_print(ctx, &files, "stored");
}
