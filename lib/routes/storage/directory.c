/* SPDX-License-Identifier: Apache-2.0 */
/* Other people can write to the directory, so no link inside it is followed. */
#include "storage/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/remote.h"
#include "secure/crypto.h"

enum {
    DIRECTORY_NAME_BYTES = 256 + 32,
    DIRECTORY_TEMPORARY_BYTES = 32 + 1,
    DIRECTORY_TRIES_MAX = 8, /* Each sweep by another member costs a put one try. */
    DIRECTORY_FUSE_MAGIC = 0x65735546
};

#define DIRECTORY_SECONDS_MAX (INT64_C(1) << 37) /* Within the range of a change's timestamp. */

/* The open directories above an object. A name has at most one slash. */
struct directory_at {
    int root_fd, fd;
    const char *leaf;
    struct stat root;
};

static meshsync_status directory_fail(const char *path, const char *doing, const char *name,
                                      int failure, meshsync_error *error)
{
    if (failure == ENOMEDIUM) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "there is no storage in '%.150s'; mount its disk, or give its path on this "
                        "machine",
                        path);
    }
    return failure == 0
               ? MESHSYNC_OK
               : msy_fail_errno(error,
                                failure == ENOSPC || failure == EDQUOT ? MESHSYNC_E_DISK_FULL
                                                                       : MESHSYNC_E_IO,
                                failure, "cannot %s '%.120s/%s'", doing, path, name);
}

/* All users of the directory may use what is created in it, whatever the writer's umask. Some
 * file systems have no permissions. */
static void directory_inherit(int fd, const struct stat *root, mode_t mask)
{
    const bool has_group = fchown(fd, geteuid() == 0 ? root->st_uid : (uid_t)-1, root->st_gid) == 0;
    const mode_t mode = root->st_mode & mask;
    (void)fchmod(fd, has_group ? mode : (mode & 0707) | (mode & 07) << 3);
}

static int directory_enter(const struct directory_at *at, const char *name, bool creates, int *fd)
{
    const bool is_new = creates && mkdirat(at->root_fd, name, at->root.st_mode & 0777) == 0;
    if (creates && !is_new && errno != EEXIST) {
        return errno;
    }
    *fd = openat(at->root_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (*fd >= 0 && is_new) {
        directory_inherit(*fd, &at->root, 02777);
        return msy_fs_sync_dir(at->root_fd);
    }
    return *fd >= 0 ? 0 : errno;
}

/* Returns ENOMEDIUM if the storage itself is absent, which must not look like an absent object. */
static int directory_open(const char *path, const char *name, bool creates, struct directory_at *at)
{
    char parent[DIRECTORY_NAME_BYTES] = ".";
    struct stat marker;
    const char *slash = strchr(name, '/');
    *at = (struct directory_at){.fd = -1, .leaf = slash != NULL ? slash + 1 : name};
    at->root_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (at->root_fd < 0 || fstat(at->root_fd, &at->root) != 0 ||
        (slash != NULL && fstatat(at->root_fd, "keys", &marker, 0) != 0 &&
         fstatat(at->root_fd, "id", &marker, 0) != 0)) {
        return errno == ENOENT ? ENOMEDIUM : errno;
    }
    if (name[0] == '.' || strchr(at->leaf, '/') != NULL) {
        return EINVAL;
    }
    if (slash != NULL) {
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - name), name);
    }
    return directory_enter(at, parent, creates && slash != NULL, &at->fd);
}

static void directory_close(const struct directory_at *at)
{
    msy_fs_close(at->fd);
    msy_fs_close(at->root_fd);
}

/* Creates a file with a random name. `name` must be all zeros. */
static int directory_temporary(int temporary_fd, char name[DIRECTORY_TEMPORARY_BYTES])
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    uint8_t random[DIRECTORY_TEMPORARY_BYTES / 2];
    entropy.fill(entropy.user, random, sizeof random);
    msy_hex_encode(name, random, sizeof random);
    return openat(temporary_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
}

static int directory_write(const struct directory_at *at, int temporary_fd, meshsync_bytes bytes)
{
    char name[DIRECTORY_TEMPORARY_BYTES] = "";
    const int fd = directory_temporary(temporary_fd, name);
    if (fd < 0) {
        return errno;
    }
    directory_inherit(fd, &at->root, 0666);
    int failure = msy_fs_write(fd, bytes);
    failure = failure == 0 ? msy_fs_sync(fd) : failure;
    msy_fs_close(fd);
    if (failure == 0 && renameat(temporary_fd, name, at->fd, at->leaf) == 0) {
        return msy_fs_sync_dir(at->fd);
    }
    failure = failure == 0 ? errno : failure;
    (void)unlinkat(temporary_fd, name, 0);
    return failure;
}

static meshsync_status directory_put(void *user, const char *name, meshsync_bytes bytes,
                                     meshsync_error *error)
{
    struct directory_at at;
    int temporary_fd = -1;
    int failure = directory_open(user, name, true, &at);
    failure = failure == 0 ? directory_enter(&at, "unfinished", true, &temporary_fd) : failure;
    bool tries = failure == 0;
    for (int i = 0; tries && i < DIRECTORY_TRIES_MAX; i++) {
        failure = directory_write(&at, temporary_fd, bytes);
        tries = failure == ENOENT || failure == ESTALE;
    }
    msy_fs_close(temporary_fd);
    directory_close(&at);
    return directory_fail(user, "write", name, failure, error);
}

static meshsync_status directory_get(void *user, const char *name, uint64_t offset, void *buffer,
                                     size_t *len, meshsync_error *error)
{
    struct directory_at at;
    int failure = directory_open(user, name, false, &at);
    if (failure == 0) {
        const int fd =
            openat(at.fd, at.leaf, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
        failure = fd >= 0 ? msy_fs_read_at(fd, buffer, *len, offset, len) : errno;
        msy_fs_close(fd);
    }
    directory_close(&at);
    return failure == ENOENT
               ? msy_fail(error, MESHSYNC_E_NOT_FOUND, "the storage has no object %s", name)
               : directory_fail(user, "read", name, failure, error);
}

static meshsync_status directory_remove(void *user, const char *name, meshsync_error *error)
{
    struct directory_at at;
    int failure = directory_open(user, name, false, &at);
    if (failure == 0) {
        failure = unlinkat(at.fd, at.leaf, 0) == 0 ? msy_fs_sync_dir(at.fd) : errno;
    }
    directory_close(&at);
    return directory_fail(user, "delete", name, failure == ENOENT ? 0 : failure, error);
}

/* At the top, directories count too, so that a directory of the user's does not look empty. */
static bool directory_shows(const char *name, const struct stat *found, bool is_top)
{
    return is_top ? strcmp(name, "unfinished") != 0 && strcmp(name, "lost+found") != 0
                  : S_ISREG(found->st_mode);
}

static meshsync_status directory_list(void *user, const char *prefix,
                                      meshsync_cold_listed_fn listed, void *listing,
                                      meshsync_error *error)
{
    struct directory_at at;
    meshsync_status status = MESHSYNC_OK;
    int failure = directory_open(user, prefix, false, &at);
    DIR *entries = failure == 0 ? fdopendir(at.fd) : NULL;
    failure = failure == 0 && entries == NULL ? errno : failure;
    while (entries != NULL && failure == 0 && status == MESHSYNC_OK) {
        char name[DIRECTORY_NAME_BYTES];
        struct stat found;
        errno = 0;
        const struct dirent *entry = readdir(entries);
        if (entry == NULL) {
            failure = errno;
            break;
        }
        if (entry->d_name[0] == '.' || strncmp(entry->d_name, at.leaf, strlen(at.leaf)) != 0) {
            continue;
        }
        if (fstatat(at.fd, entry->d_name, &found, AT_SYMLINK_NOFOLLOW) != 0) {
            failure = errno == ENOENT ? 0 : errno;
        } else if (directory_shows(entry->d_name, &found, at.leaf == prefix)) {
            (void)snprintf(name, sizeof name, "%.*s%s", (int)(at.leaf - prefix), prefix,
                           entry->d_name);
            status = listed(listing, name, (uint64_t)found.st_size);
        }
    }
    if (entries != NULL) {
        (void)closedir(entries);
        at.fd = -1;
    }
    directory_close(&at);
    return failure == 0 || failure == ENOENT ? status
                                             : directory_fail(user, "list", prefix, failure, error);
}

meshsync_cold_tier msy_directory_backend(char *path)
{
    return (meshsync_cold_tier){.size = sizeof(meshsync_cold_tier),
                                .user = path,
                                .put = directory_put,
                                .get = directory_get,
                                .remove = directory_remove,
                                .list = directory_list};
}

meshsync_status msy_directory_create(const char *path, meshsync_error *error)
{
    const int failure = mkdir(path, 0777) == 0 ? msy_fs_sync_parent(path) : errno;
    return failure == ENOENT
               ? msy_fail(error, MESHSYNC_E_UNREACHABLE,
                          "the parent of '%.150s' does not exist; create it, or mount its disk",
                          path)
               : directory_fail(path, "create", "", failure == EEXIST ? 0 : failure, error);
}

bool msy_directory_has_weak_listings(const char *path)
{
    struct statfs found;
    struct stat root;
    /* FUSE on a block device is a local disk, such as one with NTFS. */
    return msy_fs_remote(path) != NULL ||
           (statfs(path, &found) == 0 && found.f_type == DIRECTORY_FUSE_MAGIC &&
            stat(path, &root) == 0 && major(root.st_dev) == 0);
}

/* Some mounts have no times, and report 0. */
static uint64_t directory_modified_ms(const struct stat *found)
{
    return found->st_mtim.tv_sec > 0 && found->st_mtim.tv_sec < DIRECTORY_SECONDS_MAX
               ? (uint64_t)found->st_mtim.tv_sec * 1000 + (uint64_t)found->st_mtim.tv_nsec / 1000000
               : 0;
}

uint64_t msy_directory_now_ms(const char *path)
{
    struct directory_at at;
    struct stat found;
    char name[DIRECTORY_TEMPORARY_BYTES] = "";
    uint64_t now_ms = 0;
    const int fd = directory_open(path, "unfinished/", false, &at) == 0
                       ? directory_temporary(at.fd, name)
                       : -1;
    if (fd >= 0) {
        now_ms = fstat(fd, &found) == 0 ? directory_modified_ms(&found) : 0;
        msy_fs_close(fd);
        (void)unlinkat(at.fd, name, 0);
    }
    directory_close(&at);
    return now_ms;
}

meshsync_status msy_directory_modified(const char *path, const char *name, uint64_t *unix_ms,
                                       meshsync_error *error)
{
    struct directory_at at;
    struct stat found;
    int failure = directory_open(path, name, false, &at);
    *unix_ms = 0;
    if (failure == 0 && fstatat(at.fd, at.leaf, &found, AT_SYMLINK_NOFOLLOW) == 0) {
        *unix_ms = directory_modified_ms(&found);
    } else if (failure == 0) {
        failure = errno;
    }
    directory_close(&at);
    return directory_fail(path, "read", name, failure == ENOENT ? 0 : failure, error);
}

struct directory_sweep {
    char *path;
    meshsync_error *error;
};

static meshsync_status directory_sweep_one(void *listing, const char *name, uint64_t bytes)
{
    const struct directory_sweep *sweep = listing;
    (void)bytes;
    const char *leaf = name + strlen("unfinished/");
    return strlen(leaf) == 32 && strspn(leaf, "0123456789abcdef") == 32
               ? directory_remove(sweep->path, name, sweep->error)
               : MESHSYNC_OK;
}

meshsync_status msy_directory_sweep(char *path, meshsync_error *error)
{
    struct directory_sweep sweep = {path, error};
    return directory_list(path, "unfinished/", directory_sweep_one, &sweep, error);
}
