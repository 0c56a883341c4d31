/* SPDX-License-Identifier: Apache-2.0 */
/* The default path of a clone, and the takeover of another node's copy. */
#include "share/destination.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "commit.h"
#include "files/folder.h"
#include "share/marker.h"

int destination_choose(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    const struct manifest *manifest = &sharing->manifest;
    const uint8_t *space_id = meshsync_space_id(ctx->space);
    const bool is_folder = strcmp(manifest->format, "folder") == 0;
    meshsync_folder_info known = {.size = sizeof known};
    struct stat about;
    if (!is_folder && cli_given(&ctx->args, CLI_OPT_WORK_DIR)) {
        return cli_usage(ctx, "--work-dir applies only to a folder; omit it");
    }
    if (sharing->path[0] != '\0') {
        return CLI_EXIT_DONE;
    }
    if (meshsync_folder_get_info(ctx->space, manifest->collection, &known, NULL) == MESHSYNC_OK &&
        marker_read(known.directory, space_id, NULL)) {
        return sharing_locate(sharing, known.directory);
    }
    /* The sharer chose the name and is not trusted, so it must not be the node's directory, or a
     * link to some other place. */
    if (strcmp(manifest->name, SHARING_NODE_NAME) == 0 ||
        (lstat(manifest->name, &about) == 0 &&
         !(is_folder ? S_ISDIR(about.st_mode) || marker_read(manifest->name, space_id, NULL)
                     : S_ISREG(about.st_mode)))) {
        return cli_fail(ctx, MESHSYNC_E_EXISTS,
                        "the share's name '%s' is taken here; give a path after the ticket",
                        manifest->name);
    }
    return sharing_locate(sharing, manifest->name);
}

static bool destination_is_vacant(const char *path)
{
    DIR *listing = opendir(path);
    bool vacant = true;
    if (listing == NULL) {
        return errno == ENOENT;
    }
    for (const struct dirent *entry = NULL; vacant && (entry = readdir(listing)) != NULL;) {
        vacant = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
                 strcmp(entry->d_name, "lost+found") == 0 ||
                 strcmp(entry->d_name, ".meshsync") == 0;
    }
    (void)closedir(listing);
    return vacant;
}

int destination_check(struct cli_context *ctx, const char *path, const uint8_t *space_id)
{
    return destination_is_vacant(path) || marker_read(path, space_id, NULL)
               ? CLI_EXIT_DONE
               : cli_fail(ctx, MESHSYNC_E_EXISTS,
                          "%s exists, and is neither empty nor a clone of this folder; choose a "
                          "new directory, and give its path after the ticket",
                          path);
}

/* Waits for the previous node, which may belong to a job that is about to end. */
static int destination_take_over(struct sharing *sharing, struct marker *marker)
{
    struct cli_context *ctx = sharing->ctx;
    meshsync_space_info info = {.size = sizeof info};
    int code = sharing_check(sharing, meshsync_space_get_info(ctx->space, &info, &sharing->error));
    if (code == CLI_EXIT_DONE &&
        msy_source_is_sharer(ctx->space, marker->owner, sizeof marker->owner)) {
        return cli_fail(ctx, MESHSYNC_E_EXISTS,
                        "%s is the sharer's own folder, or was copied from it; choose a new "
                        "directory",
                        sharing->path);
    }
    for (const uint64_t begin_ms = monotonic_ms(); code == CLI_EXIT_DONE &&
                                                   marker_read(sharing->path, info.id, marker) &&
                                                   marker_owner_runs(marker);) {
        if (cli_given(&ctx->args, CLI_OPT_TIMEOUT)
                ? progress_is_late(&sharing->progress, begin_ms)
                : monotonic_ms() - begin_ms >= SHARING_CONNECT_MS) {
            progress_clear(&sharing->progress);
            return cli_fail(ctx, MESHSYNC_E_EXISTS,
                            "%s belongs to another node that is running; select that node with -d "
                            "DIR, stop it, or wait for it with --timeout",
                            sharing->path);
        }
        code = sharing_report(sharing, "waiting",
                              (meshsync_content_progress){.reason = "another node syncs the copy"});
        (void)poll(NULL, 0, SHARING_POLL_MS);
    }
    return code != CLI_EXIT_DONE || marker_release(sharing->path, marker)
               ? code
               : cli_fail(ctx, MESHSYNC_E_PERMISSION,
                          "cannot take over the copy in %s: %s; choose a new directory",
                          sharing->path, strerror(errno));
}

int destination_claim(struct sharing *sharing, bool *resumes)
{
    MSY_ASSERT(sharing->path[0] == '/' && sharing->manifest.ready);
    struct cli_context *ctx = sharing->ctx;
    const char *name = sharing->manifest.collection;
    const uint8_t *space_id = meshsync_space_id(ctx->space);
    meshsync_folder_info known = {.size = sizeof known};
    uint8_t self[MESHSYNC_NODE_ID_BYTES] = {0};
    struct marker marker;
    const meshsync_status status =
        meshsync_folder_get_info(ctx->space, name, &known, &sharing->error);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return sharing_check(sharing, status);
    }
    const bool is_known = status == MESHSYNC_OK;
    const bool is_here = is_known && strcmp(known.directory, sharing->path) == 0;
    if (is_known && !is_here && marker_read(known.directory, space_id, NULL)) {
        return cli_fail(ctx, MESHSYNC_E_EXISTS,
                        "this node has already cloned the folder to %s; name that path, or add -d "
                        "DIR for a second node",
                        known.directory);
    }
    const bool is_vacant = destination_is_vacant(sharing->path);
    const bool is_copy = marker_read(sharing->path, space_id, &marker);
    const bool is_own = is_copy && meshsync_node_id(ctx->node, self) == MESHSYNC_OK &&
                        memcmp(marker.owner, self, sizeof marker.owner) == 0;
    /* The library also knows its directory after a key rotation, or without the marker. */
    *resumes = (is_known && is_own) ||
               (is_here && (is_copy || !is_vacant) &&
                folder_sync_slice(ctx->space, name, &sharing->error) != MESHSYNC_E_STATE);
    if (*resumes) {
        return CLI_EXIT_DONE;
    }
    int code = destination_check(ctx, sharing->path, space_id);
    if (code == CLI_EXIT_DONE && is_copy && !is_own) {
        code = destination_take_over(sharing, &marker);
    }
    /* The user has deleted the earlier clone, or another node has had it meanwhile. */
    return code == CLI_EXIT_DONE && is_known
               ? sharing_check(sharing, meshsync_folder_remove(ctx->space, name, &sharing->error))
               : code;
}
