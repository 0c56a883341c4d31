/* SPDX-License-Identifier: Apache-2.0 */
/* Explains why other nodes cannot confirm their copies, and waits for the copies of folders. */
#include "files/copies.h"

#include <meshsync/space_relay.h>

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

#include "commands/space_storage.h"
#include "sharer/source.h"

void copies_warn_of_route(struct cli_context *ctx, bool waits)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    meshsync_space_relay relay = {.size = sizeof relay};
    const bool is_alone = meshsync_space_peer_at(ctx->space, 0, &peer, NULL) == MESHSYNC_E_END;
    if (is_alone && space_storage_exists(ctx->space)) {
        cli_warn(ctx, "no peer is connected, and the storage is no peer; 'meshnode storage sync' "
                      "waits until the storage has every file");
    } else if (is_alone &&
               (waits ? ctx->running
                      : meshsync_space_relay_get(ctx->space, &relay, NULL) == MESHSYNC_OK)) {
        cli_warn(ctx, "no peer is connected, and a relay or a bundle cannot confirm that another "
                      "node keeps a file; connect to that node or to a hub");
    }
}

struct copies_check {
    struct cli_context *ctx;
    const char *directory;
    int code;
};

static int32_t copies_warn_of_problem(void *user, const meshsync_folder_item *item)
{
    struct copies_check *check = user;
    if (msy_source_problem_has_data(check->directory, item)) {
        cli_warn(check->ctx, "%s/%s is not synced: %s", check->directory, item->path, item->detail);
        check->code = CLI_EXIT_STORE;
    }
    return check->code != CLI_EXIT_DONE;
}

bool copies_warn_of_differences(struct cli_context *ctx, meshsync_space *space,
                                const meshsync_folder_info *info)
{
    struct copies_check check = {ctx, info->directory, CLI_EXIT_DONE};
    const bool is_listed =
        info->receive_only ||
        meshsync_folder_list(space, info->collection, MESHSYNC_FOLDER_PROBLEM,
                             copies_warn_of_problem, &check, NULL) == MESHSYNC_OK;
    return copies_warn_of_stalls(ctx, space, info->collection) || !is_listed ||
           check.code != CLI_EXIT_DONE;
}

bool copies_warn_of_stalls(struct cli_context *ctx, meshsync_space *space, const char *collection)
{
    meshsync_folder_stall stall = {.size = sizeof stall};
    uint32_t count = 0;
    for (; meshsync_folder_stall_at(space, collection, count, &stall, NULL) == MESHSYNC_OK;
         count++) {
        cli_warn(ctx, "%s", stall.message);
    }
    return count > 0;
}

int copies_await_folders(struct progress *progress, const struct folders *folders, uint32_t peers)
{
    struct cli_context *ctx = progress->ctx;
    int code = CLI_EXIT_DONE;
    copies_warn_of_route(ctx, true);
    progress->action = "sending";
    for (uint32_t i = 0; code == CLI_EXIT_DONE && i < folders->count; i++) {
        meshsync_error error = {.status = MESHSYNC_OK};
        const meshsync_status status = meshsync_folder_wait(
            ctx->space, folders->infos[i].collection, peers, progress_options(progress), &error);
        code = progress_end(progress, status, &error);
    }
    return code;
}
