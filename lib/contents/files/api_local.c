/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a binding read a user's file as carefully as the library does. */
#include <errno.h>
#include <fcntl.h>

#include <meshsync/folder.h>

#include "fs/fs.h"

meshsync_status meshsync_local_read(const char *path, uint64_t offset, void *buffer, size_t len,
                                    size_t *got, meshsync_error *error)
{
    if (path == NULL || buffer == NULL || got == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL",
                        path == NULL     ? "path"
                        : buffer == NULL ? "buffer"
                                         : "got");
    }
    *got = 0;
    const int file = msy_fs_open_user(AT_FDCWD, path, O_RDONLY);
    const int result = file < 0 ? errno : msy_fs_read_at(file, buffer, len, offset, got);
    msy_fs_close(file);
    return result == 0 ? MESHSYNC_OK : msy_fs_fail(path, result, "cannot read the file", error);
}
