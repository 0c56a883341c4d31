/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the node's path in a row of the content store, which earlier releases ignore. */
#include "folder/moved.h"

#include "base/moved_path.h"
#include "fs/kernel.h"

/* Gets the node's recorded and current paths, or "" for an unknown one. Returns the row's key. */
static meshsync_bytes moved_read(struct msy_folder *folder, const char **then, const char **now)
{
    struct msy_rows *rows = &folder->rows;
    struct msy_cstore *store = NULL;
    char *real = msy_rows_take(rows, MESHSYNC_FILE_PATH_BYTES_MAX);
    const char *home = msy_folder_parent(folder, msy_files_directory(folder->space->node));
    const meshsync_bytes key = msy_key_name(msy_rows_join(rows, "home", folder->collection));
    (void)msy_files_store(folder->space, false, &store, NULL); /* Its users report a failure. */
    *now = real != NULL && msy_fs_realpath(home, real) != NULL ? real : "";
    *then = store != NULL && msy_cstore_row_get(store, key, &rows->value) == MESHSYNC_OK
                ? msy_rows_text(rows, msy_buf_bytes(&rows->value))
                : "";
    return key;
}

void msy_moved_note_home(struct msy_folder *folder)
{
    const char *then = NULL;
    const char *now = NULL;
    const meshsync_bytes key = moved_read(folder, &then, &now);
    if (now[0] != 0 && strcmp(then, now) != 0 && msy_folder_save(folder)) {
        folder->has_shared |=
            msy_cstore_row_put(folder->contents, key, msy_key_name(now)) == MESHSYNC_OK;
    }
}

const char *msy_moved_directory(struct msy_folder *folder)
{
    const char *then = NULL;
    const char *now = NULL;
    (void)moved_read(folder, &then, &now);
    char *path = msy_rows_take(&folder->rows, sizeof folder->directory);
    return path != NULL &&
                   msy_moved_path(folder->directory, then, now, path, sizeof folder->directory)
               ? path
               : NULL;
}
