/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether a name still refers to a file that this process has open. */
#ifndef MSY_FS_IDENTITY_H
#define MSY_FS_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

struct msy_fs_identity {
    uint64_t device, inode, size;
};

/* Describes `name`, or `fd` itself if the name is empty. Returns 0 or an errno value. */
int msy_fs_identify(int fd, const char *name, struct msy_fs_identity *identity);
/* Leaves *unix_ns unchanged if the system does not tell when the file was created. */
void msy_fs_get_birth(const char *path, int64_t *unix_ns);
/* Always false before Linux 5.8. */
bool msy_fs_is_mount_root(const char *path);
/* True for a network or FUSE mount, whose files and inodes can change without any event. */
bool msy_fs_is_remote(int fd);
/* True if `name` is missing or is another file. Other errors prove nothing, and give false. */
bool msy_fs_differs(int dir_fd, const char *name, const struct msy_fs_identity *identity);
/* The same for the open file `fd`. */
bool msy_fs_is_replaced(int dir_fd, const char *name, int fd);

#endif
