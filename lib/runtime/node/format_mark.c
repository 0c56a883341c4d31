/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the file that repeats a node's format. */
#include "node/format_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"

static const char *const format_marks[MSY_FORMATS] = {
    [MSY_FORMAT_INHERITED] = "format.inherited", [MSY_FORMAT_KEPT_0_3] = "format.0.3"};

static bool format_mark_exists(int folder_fd, enum msy_format format)
{
    struct stat found;
    return folder_fd >= 0 &&
           fstatat(folder_fd, format_marks[format], &found, AT_SYMLINK_NOFOLLOW) == 0;
}

enum msy_format msy_format_mark_choose(const meshsync_node *node)
{
    for (enum msy_format format = MSY_FORMATS - 1; format > MSY_FORMAT_CURRENT; format--) {
        if (format_mark_exists(node->folder_fd, format)) {
            return format;
        }
    }
    return MSY_FORMAT_CURRENT;
}

int msy_format_mark_set(int folder_fd, enum msy_format format)
{
    bool is_changed = format != MSY_FORMAT_CURRENT && !format_mark_exists(folder_fd, format);
    if (is_changed) {
        const int fd = openat(folder_fd, format_marks[format],
                              O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        if (fd < 0) {
            return errno;
        }
        (void)close(fd); /* The file is empty, so the folder's sync covers it. */
        msy_fs_match_owner(folder_fd, format_marks[format]);
    }
    for (enum msy_format other = MSY_FORMAT_INHERITED; other < MSY_FORMATS; other++) {
        if (other != format && format_mark_exists(folder_fd, other)) {
            if (unlinkat(folder_fd, format_marks[other], 0) != 0) {
                return errno;
            }
            is_changed = true;
        }
    }
    return is_changed ? msy_fs_sync_dir(folder_fd) : 0;
}

meshsync_status msy_format_mark_update(int folder_fd, struct msy_store *store)
{
    struct msy_store_txn *txn = NULL;
    enum msy_format format = MSY_FORMAT_CURRENT;
    meshsync_status status = msy_store_begin(store, MSY_TXN_READ, &txn);
    status = status == MESHSYNC_OK ? msy_format_get(txn, &format) : status;
    msy_store_abort(txn);
    const int result = status == MESHSYNC_OK ? msy_format_mark_set(folder_fd, format) : 0;
    return result == 0 ? status : msy_fs_status(result);
}
