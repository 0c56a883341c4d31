/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves paths, and checks and changes the working directory of a folder. */
#include "folder/places.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "folder/layout.h"
#include "fs/kernel.h"

const char *msy_places_home(struct msy_rows *rows, const meshsync_node *node)
{
    const char *contents = msy_files_directory(node);
    return msy_rows_text(rows, msy_bytes(contents, (size_t)(msy_file_name(contents) - contents)));
}

void msy_places_locate(const struct msy_folders *folders, struct msy_folder *folder)
{
    msy_layout_locate(folder, msy_places_home(&folder->rows, folders->node),
                      msy_node_store_key(folders->node) != NULL);
}

const char *msy_places_resolve(struct msy_folder *folder, const char *path, size_t *existing)
{
    struct msy_rows *rows = &folder->rows;
    char *resolved = msy_rows_take(rows, MESHSYNC_FILE_PATH_BYTES_MAX);
    const char *rest = "";
    path = msy_rows_join(rows, path[0] == '/' ? "/." : ".", path);
    while (msy_rows_ok(rows) && msy_fs_realpath(path, resolved) == NULL) {
        const int result = errno;
        const char *name = msy_file_name(path);
        if (result != ENOENT || name == path || strcmp(name, "..") == 0) {
            (void)msy_rows_check_errno(rows, result, "find the directory");
        } else if (name[0] != 0 && strcmp(name, ".") != 0) {
            rest = rest[0] != 0 ? msy_rows_join(rows, name, rest) : name;
        }
        path = msy_folder_parent(folder, path);
    }
    *existing = msy_rows_ok(rows) ? strlen(resolved) : 0;
    const char *whole = *existing == 0 ? ""
                        : rest[0] == 0 ? resolved
                                       : msy_rows_join(rows, resolved, rest);
    return whole + (strncmp(whole, "//", 2) == 0);
}

bool msy_places_overlaps(const char *a, const char *b)
{
    const size_t len = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    return len == 1 || (strncmp(a, b, len) == 0 && (a[len] == 0 || a[len] == '/') &&
                        (b[len] == 0 || b[len] == '/'));
}

const char *msy_places_work_dir(struct msy_folders *folders, struct msy_folder *folder,
                                const meshsync_folder_options *options)
{
    size_t existing = 0;
    const bool is_given = options->work_dir != NULL && options->work_dir[0] != 0;
    if ((!is_given && options->marker_file == 0) || !msy_folder_ok(folder)) {
        return NULL;
    }
    if (!is_given) {
        return "";
    }
    const char *path = msy_places_resolve(folder, options->work_dir, &existing);
    for (uint32_t i = 0; i <= folders->count && msy_folder_ok(folder); i++) {
        const char *other = (i < folders->count ? folders->slots[i]->folder : folder)->directory;
        if (strlen(path) >= strlen(other) && msy_places_overlaps(path, other)) {
            (void)msy_fail(
                &folder->rows.error, MESHSYNC_E_INVALID,
                "the working directory is inside the synced folder %.140s: choose one beside it",
                other);
        }
    }
    for (size_t len = existing + 1; len <= strlen(path) && msy_folder_ok(folder); len++) {
        if (path[len] == '/' || path[len] == 0) {
            (void)mkdir(msy_rows_text(&folder->rows, msy_bytes(path, len)), 0777);
        }
    }
    (void)msy_rows_check_errno(
        &folder->rows, access(msy_rows_join(&folder->rows, path, "."), W_OK) == 0 ? 0 : errno,
        "write to the working directory");
    const char *home =
        msy_places_resolve(folder, msy_places_home(&folder->rows, folders->node), &existing);
    return !msy_folder_ok(folder) ? NULL : strcmp(path, home) == 0 ? "" : path;
}

void msy_places_move_work(struct msy_folders *folders, struct msy_folder *folder,
                          meshsync_folder_options options)
{
    options.marker_file = 0;
    const char *path = msy_places_work_dir(folders, folder, &options);
    if (path == NULL || (folder->disk.wants_marker_file && strcmp(path, folder->work_dir) == 0)) {
        return;
    }
    if (!msy_folder_attach(folder) ||
        msy_rows_get(&folder->rows, MSY_ROW_JOURNAL, msy_key_name(""), NULL)) {
        (void)msy_fail(
            &folder->rows.error, MESHSYNC_E_STATE,
            "the folder is paused or was interrupted: request a sync of the folder before "
            "changing its working directory");
    } else if (msy_folder_open_contents(folder)) {
        msy_layout_convert(folder, false);
    }
    if ((path = msy_places_work_dir(folders, folder, &options)) != NULL) {
        (void)snprintf(folder->work_dir, sizeof folder->work_dir, "%s", path);
        msy_places_locate(folders, folder);
        msy_layout_convert(folder, true);
        msy_layout_clean(folder);
    }
    msy_disk_detach(&folder->disk);
}
