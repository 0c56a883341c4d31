/* SPDX-License-Identifier: Apache-2.0 */
/* Sets the owners and permissions of new files. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fs/fs.h"

void msy_fs_match_owner(int folder_fd, const char *name)
{
    struct stat folder;
    struct stat file;
    if (geteuid() != 0 || fstat(folder_fd, &folder) != 0 || folder.st_uid == 0) {
        return;
    }
    int fd = openat(folder_fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    /* The other user may have linked one of root's files into this folder, or moved a writable
     * directory here. Those must stay root's. */
    if (fstat(fd, &file) == 0 && file.st_uid == 0 &&
        (S_ISDIR(file.st_mode) ? (file.st_mode & 077) == 0
                               : S_ISREG(file.st_mode) && file.st_nlink == 1)) {
        /* If this fails, the folder's owner gets an error when opening the file. */
        (void)fchownat(fd, "", folder.st_uid, folder.st_gid, AT_EMPTY_PATH);
    }
    (void)close(fd);
}

#define OWNER_ACL_NAME "system.posix_acl_access"
enum { OWNER_ACL_BYTES_MAX = 1028 }; /* 128 entries. */

/* Returns the length of the ACL, 0 if there is none, or -1. */
static ssize_t owner_read_acl(int fd, uint8_t acl[OWNER_ACL_BYTES_MAX])
{
    const ssize_t len = fgetxattr(fd, OWNER_ACL_NAME, acl, OWNER_ACL_BYTES_MAX);
    return len < 0 && (errno == ENODATA || errno == EOPNOTSUPP) ? 0 : len;
}

/* Returns true if the file now has the model's group. */
static bool owner_match_ids(int fd, struct stat *file, const struct stat *model)
{
    if (file->st_uid != model->st_uid) {
        (void)!fchown(fd, model->st_uid, (gid_t)-1); /* Only root can. */
    }
    if (file->st_gid == model->st_gid) {
        return true;
    }
    /* The new group must not get the rights of the old one, even briefly. */
    if (((file->st_mode >> 3 ^ file->st_mode) & 7) != 0) {
        if (fchmod(fd, 0600) != 0) {
            return false;
        }
        file->st_mode = 0600;
    }
    return fchown(fd, (uid_t)-1, model->st_gid) == 0;
}

int msy_fs_match_access(int fd, int model_fd)
{
    struct stat file, model;
    uint8_t acl[OWNER_ACL_BYTES_MAX], old[OWNER_ACL_BYTES_MAX];
    if (fstat(fd, &file) != 0 || fstat(model_fd, &model) != 0) {
        return errno;
    }
    /* The folder's owner may have linked one of root's files here. */
    if (!S_ISREG(file.st_mode) || (file.st_nlink > 1 && file.st_uid != model.st_uid)) {
        return errno = EPERM;
    }
    const bool has_group = owner_match_ids(fd, &file, &model);
    const ssize_t len = owner_read_acl(model_fd, acl), old_len = owner_read_acl(fd, old);
    if (has_group && len > 0 &&
        ((len == old_len && memcmp(acl, old, (size_t)len) == 0) ||
         fsetxattr(fd, OWNER_ACL_NAME, acl, (size_t)len, 0) == 0)) {
        return 0; /* An ACL includes the mode. */
    }
    const mode_t everyone = len == 0 ? model.st_mode >> 3 & model.st_mode & 7 : 0;
    const mode_t mode = has_group && len == 0 ? model.st_mode & 0777 : 0600 | everyone * 011;
    if (old_len != 0 && (fchmod(fd, 0600) != 0 || fremovexattr(fd, OWNER_ACL_NAME) != 0)) {
        return errno;
    }
    return (old_len == 0 && (file.st_mode & 0777) == mode) || fchmod(fd, mode) == 0 ? 0 : errno;
}
