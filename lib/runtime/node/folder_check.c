/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a node's folder for remote file systems, unmounted disks, lost data and wrong
 * ownership. */
#include "node/folder_check.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/error.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/lease.h"
#include "fs/remote.h"
#include "store/store.h"

enum { FOLDER_LINE_BYTES_MAX = 4096 };

void msy_reserve_std_fds(void)
{
    int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    while (fd >= 0 && fd <= STDERR_FILENO) {
        fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    }
    if (fd >= 0) {
        (void)close(fd); /* No data was written through this descriptor. */
    }
}

/* ---- Remote file systems ---- */

meshsync_status msy_folder_check_host(const char *folder, meshsync_error *error)
{
    struct statfs found;
    if (statfs(folder, &found) != 0 || !msy_fs_is_gvisor_volume((uint32_t)found.f_type)) {
        return MESHSYNC_OK;
    }
    const int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool may_run = fd >= 0 && msy_store_may_have_host_writer(fd);
    msy_fs_close(fd);
    if (!may_run) {
        return MESHSYNC_OK;
    }
    (void)msy_fail(error, MESHSYNC_E_STORE_LOCKED,
                   "the node in %.80s was opened outside this gVisor sandbox: stop it there; if "
                   "it no longer runs, create the empty file " MSY_FS_LEASE_NAME " in its folder",
                   folder);
    if (error != NULL) {
        error->system_errno = EREMOTE; /* Callers cannot look up this owner. */
    }
    return MESHSYNC_E_STORE_LOCKED;
}

void msy_folder_warn_remote(const char *folder, const struct msy_log *log)
{
    const char *remote = msy_fs_remote(folder);
    if (remote != NULL) {
        msy_log_write(log, MSY_LOG_WARN, "node",
                      "%.200s is on a remote file system (%s), where another machine or a lost "
                      "connection can damage the store: move the folder to a local disk",
                      folder, remote);
    }
}

/* ---- Unmounted disks ---- */

/* Buffers that are too large for the stack. */
struct folder_scratch {
    char path[PATH_MAX];
    char above[PATH_MAX];
    char line[FOLDER_LINE_BYTES_MAX];
    char mounts_line[FOLDER_LINE_BYTES_MAX];
};

/* True if path is dir or below it. */
static bool folder_below(const char *path, const char *dir)
{
    size_t len = strlen(dir);
    return strncmp(path, dir, len) == 0 && (path[len] == '\0' || path[len] == '/');
}

static bool folder_mounted(struct folder_scratch *scratch, const char *dir)
{
    struct mntent entry;
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    /* If the mounts cannot be read, assume that the disk is mounted. */
    bool mounted = mounts == NULL;
    while (!mounted &&
           getmntent_r(mounts, &entry, scratch->mounts_line, sizeof scratch->mounts_line) != NULL) {
        mounted = strcmp(entry.mnt_dir, dir) == 0;
    }
    if (mounts != NULL) {
        (void)endmntent(mounts);
    }
    return mounted;
}

/* Checks whether scratch->path lies below a mount point in /etc/fstab that is not currently
 * mounted. If so, returns the mount point's path, which points into scratch->line. Otherwise
 * returns NULL. */
static const char *folder_unmounted(struct folder_scratch *scratch)
{
    struct mntent entry;
    const char *found = NULL;
    FILE *table = setmntent("/etc/fstab", "re");
    while (table != NULL && found == NULL &&
           getmntent_r(table, &entry, scratch->line, sizeof scratch->line) != NULL) {
        bool missing = entry.mnt_dir[0] == '/' && entry.mnt_dir[1] != '\0' &&
                       folder_below(scratch->path, entry.mnt_dir) &&
                       !folder_mounted(scratch, entry.mnt_dir);
        found = missing ? entry.mnt_dir : NULL;
    }
    if (table != NULL) {
        (void)endmntent(table);
    }
    return found;
}

/* ---- A new node ---- */

static bool folder_has(int folder_fd, const char *name)
{
    struct stat found;
    return fstatat(folder_fd, name, &found, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool folder_is_marked(int folder_fd)
{
    struct stat found;
    return fstatat(folder_fd, "writer.lock", &found, AT_SYMLINK_NOFOLLOW) == 0 && found.st_size > 0;
}

void msy_folder_mark(const char *folder)
{
    int folder_fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int fd = folder_fd < 0 || folder_is_marked(folder_fd)
                 ? -1
                 : openat(folder_fd, "writer.lock", O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0) {
        (void)ftruncate(fd, 1); /* May fail on a full disk. The next open retries. */
        (void)close(fd);
    }
    if (folder_fd >= 0) {
        (void)close(folder_fd);
    }
}

/* Stores the folder's real path in scratch->path. If the folder does not exist, stores the path of
 * its parent. */
static bool folder_resolve(struct folder_scratch *scratch, const char *folder)
{
    if (msy_fs_realpath(folder, scratch->path) != NULL) {
        return true;
    }
    size_t len = strlen(folder);
    while (len > 1 && folder[len - 1] == '/') {
        len--;
    }
    while (len > 0 && folder[len - 1] != '/') {
        len--;
    }
    int wrote = len == 0
                    ? snprintf(scratch->above, sizeof scratch->above, ".")
                    : snprintf(scratch->above, sizeof scratch->above, "%.*s", (int)len, folder);
    return wrote > 0 && (size_t)wrote < sizeof scratch->above &&
           msy_fs_realpath(scratch->above, scratch->path) != NULL;
}

static meshsync_status folder_check(struct folder_scratch *scratch, const char *folder,
                                    bool had_node, meshsync_error *error)
{
    if (had_node) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "cannot create a node in %.80s: an earlier node's identity.key and "
                        "data.mdb are missing; restore them from a backup",
                        folder);
    }
    const char *missing = folder_unmounted(scratch);
    if (missing != NULL) {
        return msy_fail(error, MESHSYNC_E_STATE,
                        "cannot create a node in %.80s: nothing is mounted at %.60s, which is in "
                        "/etc/fstab",
                        folder, missing);
    }
    const char *remote = msy_fs_remote(scratch->path);
    return remote == NULL ? MESHSYNC_OK
                          : msy_fail(error, MESHSYNC_E_STATE,
                                     "cannot create a node in %.80s: a remote file system (%s) can "
                                     "damage the store; use a local disk",
                                     folder, remote);
}

meshsync_status msy_folder_check_new(struct msy_alloc *alloc, const char *folder,
                                     meshsync_error *error)
{
    int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    bool has_key = fd >= 0 && folder_has(fd, "identity.key");
    /* If any of the following tests succeeds, the folder once held a complete node. The
     * tested files are written only after identity.key and data.mdb exist. Other files prove
     * nothing, because an interrupted attempt to create a node can leave them behind. */
    bool had_node =
        fd >= 0 && (folder_is_marked(fd) || folder_has(fd, "journal") ||
                    folder_has(fd, "journal.encrypted") || folder_has(fd, "data.mdb.damaged-1"));
    if (fd >= 0) {
        (void)close(fd);
    }
    if (has_key) {
        return MESHSYNC_OK; /* The folder still has its identity, so this is the same node. */
    }
    struct folder_scratch *scratch = (struct folder_scratch *)msy_new(alloc, sizeof *scratch);
    if (scratch == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    /* If the path cannot be resolved, skip the checks. The later attempt to create the folder
     * reports the error. */
    meshsync_status status = folder_resolve(scratch, folder)
                                 ? folder_check(scratch, folder, had_node, error)
                                 : MESHSYNC_OK;
    msy_free(alloc, scratch, sizeof *scratch);
    return status;
}

/* ---- File permissions ---- */

void msy_folder_explain_denied(const char *folder, meshsync_error *error)
{
    static const char *const names[] = {"data.mdb",         "lock.mdb",     "writer.lock",
                                        "journal",          "identity.key", "addresses.txt",
                                        "journal.encrypted"};
    struct stat info;
    const char *name = "";
    if (error == NULL || error->status != MESHSYNC_E_PERMISSION || stat(folder, &info) != 0) {
        return;
    }
    int fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    bool found = msy_fs_access(AT_FDCWD, folder, R_OK | W_OK | X_OK) != 0;
    for (size_t i = 0; i < sizeof names / sizeof names[0] && fd >= 0 && !found; i++) {
        found = msy_fs_access(fd, names[i], R_OK | W_OK) != 0 && errno == EACCES &&
                fstatat(fd, names[i], &info, AT_SYMLINK_NOFOLLOW) == 0;
        name = found ? names[i] : "";
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    if (found && info.st_uid != geteuid()) {
        (void)msy_fail_errno(error, MESHSYNC_E_PERMISSION, error->system_errno,
                             "%.100s/%s belongs to user %u, not to user %u: run as user %u, or "
                             "have root run chown -R %u DIR",
                             folder, name, (unsigned)info.st_uid, (unsigned)geteuid(),
                             (unsigned)info.st_uid, (unsigned)geteuid());
    }
}
