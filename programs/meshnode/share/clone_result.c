/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a complete copy is also the sharer's data, and whether the sharer has ours. */
#include "commands/space_storage.h"
#include "commit.h"
#include "files/copies.h"
#include "share/source.h"

static int clone_upload(struct sharing *sharing, bool has_files)
{
    meshsync_space *space = sharing->ctx->space;
    struct progress *progress = &sharing->progress;
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_space_relay relay = {.size = sizeof relay};
    meshsync_token token;
    if (meshsync_space_peer_at(space, 0, &peer, NULL) != MESHSYNC_OK &&
        space_storage_exists(space)) {
        const meshsync_status sent =
            meshsync_storage_sync(space, &progress->options, &sharing->error);
        progress_clear(progress);
        return sharing_check(sharing, sent);
    }
    const bool relayed = meshsync_space_peer_at(space, 0, &peer, NULL) != MESHSYNC_OK &&
                         meshsync_space_relay_get(space, &relay, NULL) == MESHSYNC_OK;
    const uint64_t begin_ms = monotonic_ms();
    meshsync_status status = meshsync_space_version(space, &token, &sharing->error);
    for (bool waits = status == MESHSYNC_OK; waits;) {
        status =
            relayed ? meshsync_space_relay_wait(space, SHARING_CONNECT_MS, &sharing->error)
                    : meshsync_wait_changes(space, &token, 1, NULL, WAIT_SLICE_MS, &sharing->error);
        waits = status == MESHSYNC_E_TIMEOUT && io_alive(&sharing->ctx->io) &&
                !progress_is_late(progress, begin_ms);
    }
    for (bool waits = status == MESHSYNC_OK && has_files && !relayed; waits;) {
        progress->action = "sending";
        progress->options.collection = sharing->manifest.collection;
        status =
            meshsync_content_wait(space, &token, 1, progress_options(progress), &sharing->error);
        waits = progress_should_repeat(progress, status);
    }
    progress_clear(progress);
    return status == MESHSYNC_E_TIMEOUT
               ? cli_fail(
                     sharing->ctx, status,
                     "this copy's changes are not uploaded yet: %s; repeat the command to resume",
                     sharing->error.message)
               : sharing_check(sharing, status);
}

/* The folder decides which of its problems make the copy differ from the share. */
static int clone_check_synced(struct sharing *sharing, const meshsync_folder_info *folder)
{
    struct cli_context *ctx = sharing->ctx;
    const meshsync_status status = folder == NULL || folder->problems == 0
                                       ? MESHSYNC_OK
                                       : meshsync_folder_sync(ctx->space, folder->collection,
                                                              SHARING_CONNECT_MS, &sharing->error);
    if (status == MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    if (cli_given(&ctx->args, CLI_OPT_CLONE_ANYWAY) || cli_given(&ctx->args, CLI_OPT_FOLLOW)) {
        cli_warn(ctx, "%s", sharing->error.message);
        return CLI_EXIT_DONE;
    }
    (void)cli_error(ctx, status, &sharing->error);
    return CLI_EXIT_NEGATIVE;
}

int clone_conclude(struct sharing *sharing, const meshsync_folder_info *folder)
{
    MSY_ASSERT(folder == NULL || sharing->manifest.ready);
    struct cli_context *ctx = sharing->ctx;
    meshsync_space_info info = {.size = sizeof info};
    int code = sharing_check(sharing, meshsync_space_get_info(ctx->space, &info, &sharing->error));
    if (code == CLI_EXIT_DONE && (info.rights & MESHSYNC_ACTION_WRITE) != 0) {
        code = clone_upload(sharing, folder != NULL);
    }
    code = code == CLI_EXIT_DONE ? clone_check_synced(sharing, folder) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    /* Only a stalled folder on the sharer fails the clone. Another writer may just have deleted its
     * copy, which must not block everyone. */
    meshsync_folder_stall stall = {.size = sizeof stall};
    for (uint32_t i = 0; folder != NULL && meshsync_folder_stall_at(ctx->space, folder->collection,
                                                                    i, &stall, NULL) == MESHSYNC_OK;
         i++) {
        if (msy_source_is_sharer(ctx->space, stall.device, sizeof stall.device)) {
            return cli_fail(ctx, MESHSYNC_E_STATE, "the copy differs from the shared folder: %s",
                            stall.message);
        }
    }
    if (folder != NULL) {
        (void)copies_warn_of_stalls(ctx, ctx->space, folder->collection);
    }
    if (folder != NULL && folder->conflicts > 0) {
        cli_warn(ctx,
                 "files were changed on several machines; 'meshnode folder status %s' lists the "
                 "conflict copies",
                 info.name);
    }
    return code;
}
