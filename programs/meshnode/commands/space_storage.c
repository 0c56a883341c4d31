/* SPDX-License-Identifier: Apache-2.0 */
/* The 'storage' commands, which sync a space through a bucket or a directory. */
#include "commands/space_storage.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "admission_warnings.h"
#include "alarms.h"
#include "commands/access.h"
#include "commands/sync.h"
#include "input.h"
#include "lookup.h"
#include "print.h"
#include "remedies.h"
#include "share/source.h"
#include "values/values.h"
#include "versions/versions.h"

bool space_storage_exists(meshsync_space *space)
{
    meshsync_storage_info info = {.size = sizeof info};
    return meshsync_storage_get(space, &info, NULL) == MESHSYNC_OK;
}

bool space_storage_any(meshsync_node *node)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        if (space_storage_exists(space)) {
            return true;
        }
    }
    return false;
}

/* ---- The state ---- */

static json_t *storage_json(meshsync_space *space, const meshsync_storage_info *info)
{
    uint8_t guest[MESHSYNC_NODE_ID_BYTES];
    json_t *guests = json_array();
    json_t *line = json_pack(
        "{s:s,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:o,s:b,s:o}", "space", meshsync_space_name(space), "url",
        json_of_bytes(meshsync_bytes_of(info->url)), "local_url",
        json_of_bytes(meshsync_bytes_of(info->local_url)), "problem",
        info->problem[0] != '\0' ? json_of_bytes(meshsync_bytes_of(RESTATED(info->problem)))
                                 : json_null(),
        "unsent", json_of_u64(info->unsent_changes), "envelopes", json_of_u64(info->envelopes),
        "log_bytes", json_of_u64(info->log_bytes), "synced_ms",
        info->synced_ms != 0 ? json_of_u64(info->synced_ms) : json_null(), "open_tickets",
        json_of_u64(info->open_tickets), "erasure_pending", info->erasure_pending, "unconfirmed",
        guests);
    for (uint32_t i = 0; line != NULL && i < info->unconfirmed &&
                         meshsync_storage_unconfirmed_at(space, i, guest, NULL) == MESHSYNC_OK;
         i++) {
        if (json_array_append_new(guests, json_of_hex(guest, sizeof guest)) != 0) {
            json_decref(line);
            return NULL;
        }
    }
    return line;
}

static void storage_print(struct cli_context *ctx, meshsync_space *space,
                          const meshsync_storage_info *info)
{
    uint8_t guest[MESHSYNC_NODE_ID_BYTES];
    io_text(&ctx->io, "storage ");
    print_bytes(ctx, meshsync_bytes_of(info->local_url));
    io_printf(&ctx->io, ": %" PRIu64 " change%s to send, %s", info->unsent_changes,
              plural_s(info->unsent_changes), info->synced_ms != 0 ? "last read " : "never read");
    if (info->synced_ms != 0) {
        print_timestamp(ctx, info->synced_ms << 16);
    }
    io_text(&ctx->io, "\n");
    if (info->problem[0] != '\0') {
        io_printf(&ctx->io, "  %s\n", RESTATED(info->problem));
    }
    if (info->erasure_pending != 0) {
        io_text(&ctx->io, "  it may still hold erased data; " STORAGE_ERASURE_REMEDY "\n");
    }
    for (uint32_t i = 0; i < info->unconfirmed &&
                         meshsync_storage_unconfirmed_at(space, i, guest, NULL) == MESHSYNC_OK;
         i++) {
        io_text(&ctx->io, "  ");
        print_hex(ctx, guest, 8);
        io_text(&ctx->io, " was first seen after its ticket had closed, and gets new data only "
                          "after 'meshnode storage confirm'\n");
    }
}

bool space_storage_report(struct cli_context *ctx, meshsync_space *space, json_t *item)
{
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = meshsync_storage_get(space, &info, &error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        cli_warn(ctx, "%s", error.message);
    }
    if (status == MESHSYNC_OK && !ctx->json) {
        io_text(&ctx->io, "  ");
        storage_print(ctx, space, &info);
    }
    return status != MESHSYNC_OK || json_put(item, "storage", storage_json(space, &info));
}

static int storage_show(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = meshsync_storage_get(space, &info, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (ctx->json) {
        return json_line(ctx, storage_json(space, &info)) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    storage_print(ctx, space, &info);
    return CLI_EXIT_DONE;
}

int cmd_storage_status(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_space *space = NULL;
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    warn_if_not_admitted(ctx, space);
    return storage_show(ctx, space);
}

/* ---- Visits ---- */

bool space_storage_has_sent(meshsync_status status, const meshsync_error *error)
{
    return status == MESHSYNC_OK || meshsync_error_reason(error) == MESHSYNC_REASON_SYNC_INCOMPLETE;
}

int space_storage_publish(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = versions_are_in(space) && space_storage_exists(space)
                                       ? meshsync_storage_sync(space, NULL, &error)
                                       : MESHSYNC_OK;
    meshsync_storage_info info = {.size = sizeof info};
    if (space_storage_has_sent(status, &error)) {
        return CLI_EXIT_DONE;
    }
    if (meshsync_error_reason(&error) == MESHSYNC_REASON_TAG_INCOMPLETE) { /* It is delivered. */
        (void)cli_error(ctx, status, &error);
        return CLI_EXIT_INCOMPLETE;
    }
    return meshsync_storage_get(space, &info, NULL) == MESHSYNC_OK && info.unsent_changes == 0
               ? cli_error(ctx, status, &error)
               : cli_fail(ctx, status,
                          "the change is recorded here, but others get it only after your next "
                          "push or pull: %s",
                          error.message);
}

/* Leaves a lack of wanted files in *lack, since everything else was exchanged. */
static meshsync_status storage_sync_once(struct progress *progress, meshsync_space *space,
                                         meshsync_error *lack, meshsync_error *error)
{
    const meshsync_status status = meshsync_storage_sync(space, progress_options(progress), error);
    const bool lacks =
        status != MESHSYNC_OK && meshsync_error_reason(error) == MESHSYNC_REASON_SYNC_INCOMPLETE;
    progress_clear(progress);
    *lack = lacks ? *error : (meshsync_error){.status = MESHSYNC_OK};
    return lacks ? MESHSYNC_OK : status;
}

/* Folders commit their changes before the visit, and install what arrived after it. */
int space_storage_exchange(struct progress *progress, meshsync_space *space, bool needs_files)
{
    struct cli_context *ctx = progress->ctx;
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_error lack;
    meshsync_status status = meshsync_storage_get(space, &info, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    (void)sync_space_folders(progress, space, false);
    if (!ctx->running) {
        sources_publish(ctx->node);
    }
    status = storage_sync_once(progress, space, &lack, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    const bool is_synced = sync_space_folders(progress, space, true);
    (void)sync_space_warn_of_differences(ctx, space);
    status = meshsync_storage_get(space, &info, &error);
    if (status == MESHSYNC_OK && info.unsent_changes > 0) { /* Such as conflict copies. */
        progress->options.flags = 0;
        status = storage_sync_once(progress, space, &lack, &error);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (needs_files && lack.status != MESHSYNC_OK) {
        return cli_error(ctx, lack.status, &lack);
    }
    return is_synced ? CLI_EXIT_DONE
                     : cli_fail(ctx, MESHSYNC_E_TIMEOUT,
                                "the storage was visited, but a folder is not synced; 'meshnode "
                                "folder status' says why");
}

/* Adds the storage first, unless `url` is NULL. */
static int storage_visit(struct cli_context *ctx, const char *name, const char *url, uint64_t flags)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_queue *alarms = NULL;
    struct progress progress;
    int code = progress_begin(&progress, ctx, "syncing");
    code = code == CLI_EXIT_DONE ? find_space(ctx, name, &space) : code;
    code = code == CLI_EXIT_DONE && !ctx->running ? alarms_begin(ctx, &alarms) : code;
    if (code == CLI_EXIT_DONE && url != NULL) {
        const meshsync_status status = meshsync_storage_add(
            space, url, cli_text(&ctx->args, CLI_OPT_LABEL), &progress.options, &error);
        progress_clear(&progress);
        code = status == MESHSYNC_OK ? code : cli_error(ctx, status, &error);
    }
    progress.options.flags = flags;
    /* A new storage cannot have the files of other devices yet. */
    const bool needs_files = url == NULL && flags != MESHSYNC_STORAGE_COMPACT;
    code = code == CLI_EXIT_DONE ? space_storage_exchange(&progress, space, needs_files) : code;
    code = code == CLI_EXIT_DONE ? storage_show(ctx, space) : code;
    return alarms_end(ctx, alarms, code);
}

int cmd_storage_add(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return storage_visit(ctx, argv[0], argv[1], 0);
}

int cmd_storage_sync(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return storage_visit(ctx, argv[0], NULL, 0);
}

int cmd_storage_compact(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return storage_visit(ctx, argv[0], NULL, MESHSYNC_STORAGE_COMPACT);
}

int cmd_storage_repair(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return storage_visit(ctx, argv[0], NULL, MESHSYNC_STORAGE_REPAIR);
}

int cmd_storage_recover(struct cli_context *ctx, int argc, char **argv)
{
    enum { INPUT_BYTES_MAX = 4096 };
    meshsync_error error = {.status = MESHSYNC_OK};
    char *key = NULL;
    size_t len = 0;
    int code = read_text(ctx, INPUT_BYTES_MAX, &key, &len);
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status = meshsync_storage_recover(
            ctx->node, argv[0], argv[1], key, cli_text(&ctx->args, CLI_OPT_LABEL), &error);
        code = status == MESHSYNC_OK ? code : cli_error(ctx, status, &error);
    }
    if (key != NULL) {
        explicit_bzero(key, len);
    }
    free(key);
    return code == CLI_EXIT_DONE ? cmd_storage_status(ctx, argc, argv) : code;
}

/* ---- Settings ---- */

int only_copy_error(struct cli_context *ctx, meshsync_status status, const meshsync_error *error)
{
    return meshsync_error_reason(error) == MESHSYNC_REASON_ONLY_COPY
               ? cli_fail_because(ctx, status, MESHSYNC_REASON_ONLY_COPY,
                                  "%s; to lose that data instead, add --force", error->message)
               : cli_error(ctx, status, error);
}

int cmd_storage_remove(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = cli_given(&ctx->args, CLI_OPT_FORCE_DISCARD)
                                       ? meshsync_storage_abandon(space, &error)
                                       : meshsync_storage_remove(space, &error);
    return status == MESHSYNC_OK ? print_result(ctx, "space", argv[0], "removed the storage of")
                                 : only_copy_error(ctx, status, &error);
}

int cmd_storage_locate(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = meshsync_storage_locate(space, argv[1], &error);
    return status == MESHSYNC_OK ? storage_show(ctx, space) : cli_error(ctx, status, &error);
}

int cmd_storage_confirm(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    uint8_t guest[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    int code = find_space(ctx, argv[0], &space);
    code = code == CLI_EXIT_DONE ? access_find_device(ctx, space, argv[1], guest) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = meshsync_storage_confirm(space, guest, &error);
    return status == MESHSYNC_OK ? storage_show(ctx, space) : cli_error(ctx, status, &error);
}

/* ---- Warnings of other commands ---- */

void space_storage_warn_of_revoked(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_storage_info info = {.size = sizeof info};
    if (meshsync_storage_get(space, &info, NULL) != MESHSYNC_OK) {
        return;
    }
    cli_warn(ctx,
             "withdraw the device's credentials for %s: until then, it can read the earlier data "
             "there, and delete any object, even this revocation",
             info.url);
}

void space_storage_warn_of_failure(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_storage_info info = {.size = sizeof info};
    if (meshsync_storage_get(space, &info, NULL) == MESHSYNC_OK && info.status != MESHSYNC_OK) {
        cli_warn(ctx,
                 "space '%s' is not synced with its storage, so devices that use it may lack "
                 "recent tickets, decisions and data: %s",
                 meshsync_space_name(space), info.problem);
    }
}
