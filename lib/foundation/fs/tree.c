/* SPDX-License-Identifier: Apache-2.0 */
/* Walks and deletes directories through descriptors. */
#include "fs/tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"

enum { TREE_DEPTH_MAX = 256 }; /* Each level holds a descriptor. */

/* Takes ownership of `fd`, the result of an open. */
static int tree_walk(int fd, msy_fs_entry_fn visit, void *user)
{
    if (fd < 0) {
        return errno == ENOENT ? 0 : errno;
    }
    DIR *directory = fdopendir(fd);
    if (directory == NULL) {
        (void)close(fd);
        return ENOMEM;
    }
    int first = 0;
    errno = 0;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL; errno = 0) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            const int result = visit(user, fd, entry->d_name);
            first = first != 0 ? first : result;
        }
    }
    first = first != 0 ? first : errno;
    (void)closedir(directory);
    return first;
}

int msy_fs_each(int dir_fd, const char *path, msy_fs_entry_fn visit, void *user)
{
    return tree_walk(openat(dir_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), visit, user);
}

static int tree_remove(void *user, int dir_fd, const char *name)
{
    int depth = *(const int *)user + 1;
    if (unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT) {
        return 0;
    }
    if (errno != EISDIR || depth > TREE_DEPTH_MAX) {
        return errno;
    }
    const int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0) {
        (void)fchmod(fd, 0700); /* Checkouts are read-only. */
    }
    const int result = tree_walk(fd, tree_remove, &depth);
    return result != 0 || unlinkat(dir_fd, name, AT_REMOVEDIR) == 0 || errno == ENOENT ? result
                                                                                       : errno;
}

int msy_fs_remove_tree(int dir_fd, const char *name)
{
    int depth = 0;
    return tree_remove(&depth, dir_fd, name);
}

int msy_fs_discard_tree(int dir_fd, const char *name, const char *trash)
{
    const bool moved = renameat(dir_fd, name, dir_fd, trash) == 0; /* A full disk may refuse. */
    const int result = msy_fs_remove_tree(dir_fd, moved ? trash : name);
    return result == 0 ? msy_fs_sync_dir(dir_fd) : result;
}
