/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the sharer which links of a folder will lead nowhere on another machine. */
#include <stdio.h>
#include <unistd.h>

#include "folder/names.h"
#include "share/source.h"

enum { OUTSIDE_NAMED_MAX = 10 }; /* Enough to show the user a pattern. */

static void outside_check_entry(struct sharing *sharing, const meshsync_entry *entry,
                                unsigned *count)
{
    meshsync_content_description about = {.size = sizeof about};
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    char name[MESHSYNC_FILE_PATH_BYTES_MAX];
    char path[2 * PATH_MAX];
    if (meshsync_content_describe(&entry->value, &about, NULL) != MESHSYNC_OK ||
        about.kind != MESHSYNC_CONTENT_SYMLINK ||
        meshsync_entry_part(entry->key, 0, key, &len) != MESHSYNC_OK ||
        meshsync_file_path((meshsync_bytes){key, len}, &entry->value, name, NULL) != MESHSYNC_OK) {
        return;
    }
    char target[PATH_MAX] = "";
    (void)snprintf(path, sizeof path, "%s/%s", sharing->path, name);
    if (readlink(path, target, sizeof target - 1) > 0 && !msy_file_link_is_inside(name, target) &&
        ++*count <= OUTSIDE_NAMED_MAX) {
        cli_warn(sharing->ctx, "the link '%s' leads out of the folder, to %s", name, target);
    }
}

meshsync_status share_warn_of_links(struct sharing *sharing)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    unsigned count = 0;
    meshsync_status status =
        meshsync_snapshot_open(sharing->ctx->space, &snapshot, &sharing->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, sharing->manifest.collection, NULL, &scan,
                                    &sharing->error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, &sharing->error)) == MESHSYNC_OK) {
        outside_check_entry(sharing, &entry, &count);
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    if (count > 0) {
        cli_warn(sharing->ctx,
                 "clones will lack the data behind %u link%s; add --copy-links to share it", count,
                 plural_s(count));
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
