/* SPDX-License-Identifier: Apache-2.0 */
/* Moves a damaged store out of the way. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/fs.h"
#include "fs/lease.h"
#include "fs/range_lock.h"
#include "node/folder_check.h"
#include "node/git_ignore.h"
#include "node/node.h"
#include "node/private_files.h"

enum { ASIDE_COUNT_MAX = 1000, ASIDE_NAME_BYTES = 40 };

static meshsync_status aside_fail(const char *folder, const char *what, meshsync_error *error)
{
    int errno_value = errno;
    return msy_fail_errno(error, errno_value == ENOENT ? MESHSYNC_E_NOT_FOUND : MESHSYNC_E_IO,
                          errno_value, "%.120s: %s", folder, what);
}

/* Tells later joins that the node has lost data. The folder of an index needs no mark. */
static bool aside_mark(const char *folder, int folder_fd)
{
    struct stat found;
    if (fstatat(folder_fd, "identity.key", &found, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT;
    }
    msy_git_hide(folder);
    const int fd =
        openat(folder_fd, MSY_REPAIRED_FILE, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    return fd >= 0 && close(fd) == 0; /* The file is empty, so the folder's sync covers it. */
}

/* Renames the store's files. Takes the lock on writer.lock first, so that a store that is open for
 * writing is never moved. */
static meshsync_status aside_move(const char *folder, int folder_fd, int lock_fd,
                                  meshsync_error *error)
{
    /* Every writer locks the first byte. Readers lock a later one. */
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_len = 1};
    struct stat found;
    char name[ASIDE_NAME_BYTES];
    unsigned number = 0;
    int taken = 0;
    if (lock_fd < 0) {
        return aside_fail(folder, "cannot open writer.lock", error);
    }
    if (msy_folder_check_host(folder, error) != MESHSYNC_OK) {
        return MESHSYNC_E_STORE_LOCKED;
    }
    const bool is_leased = msy_fs_lease_is_live(folder_fd);
    if (is_leased || msy_fs_set_lock(lock_fd, &lock) != 0) {
        return is_leased || errno == EAGAIN || errno == EACCES
                   ? msy_fail(error, MESHSYNC_E_STORE_LOCKED,
                              "%.120s is open for writing: close the node first", folder)
                   : aside_fail(folder, "cannot lock writer.lock", error);
    }
    while (taken == 0 && number < ASIDE_COUNT_MAX) {
        number += 1;
        (void)snprintf(name, sizeof name, "data.mdb.damaged-%u", number);
        taken = fstatat(folder_fd, name, &found, AT_SYMLINK_NOFOLLOW);
    }
    if (taken == 0) {
        return msy_fail(
            error, MESHSYNC_E_LIMIT,
            "%.120s: too many stores were set aside: delete old data.mdb.damaged-* files", folder);
    }
    if (errno != ENOENT) { /* fstatat() failed for another reason, so a file with this name may
                              exist. Do not risk overwriting it. */
        return aside_fail(folder, "cannot stat data.mdb.damaged-*", error);
    }
    if (!aside_mark(folder, folder_fd)) {
        return aside_fail(folder, "cannot mark the folder as repaired", error);
    }
    if (renameat(folder_fd, "data.mdb", folder_fd, name) != 0) {
        return aside_fail(folder, "cannot move data.mdb", error);
    }
    /* Also move the journal, which holds the newest commits. A failure is ignored, because creating
     * a new store in this folder deletes any old journal. */
    (void)snprintf(name, sizeof name, "journal.damaged-%u", number);
    (void)renameat(folder_fd, "journal", folder_fd, name);
    (void)snprintf(name, sizeof name, "journal.encrypted.damaged-%u", number);
    (void)renameat(folder_fd, "journal.encrypted", folder_fd, name);
    return msy_fs_sync_dir(folder_fd) == 0 ? MESHSYNC_OK
                                           : aside_fail(folder, "cannot sync the folder", error);
}

meshsync_status msy_node_set_aside(const char *folder, meshsync_error *error)
{
    struct stat found;
    int folder_fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder_fd < 0) {
        return aside_fail(folder, "cannot open the folder", error);
    }
    meshsync_status status = MESHSYNC_OK;
    int lock_fd = -1;
    if (fstatat(folder_fd, "data.mdb", &found, AT_SYMLINK_NOFOLLOW) != 0) {
        status = aside_fail(folder, "there is no data.mdb", error);
    } else {
        lock_fd = openat(folder_fd, "writer.lock", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        msy_inherit_register(lock_fd);
        status = aside_move(folder, folder_fd, lock_fd, error);
    }
    if (lock_fd >= 0) {
        msy_fs_close_locked(lock_fd); /* Nothing was written to the lock file. */
    }
    (void)close(folder_fd); /* No data was written through this descriptor. */
    return status;
}
