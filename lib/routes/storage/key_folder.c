/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and deletes the folders of temporary nodes. */
#include "storage/key_folder.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/range_lock.h"
#include "fs/tree.h"

#define KEY_PLACE_PREFIX ".meshsync-read-key-"
#define KEY_PLACE_PATTERN KEY_PLACE_PREFIX "XXXXXX"
#define KEY_PLACE_SUFFIX ".node"

/* Another process can take a new file for abandoned, but only before it is locked. */
enum { KEY_PLACE_TRIES_MAX = 100 };

/* Returns EAGAIN if another process has locked or deleted the file. */
static int key_place_lock(int fd)
{
    struct flock lock = {.l_type = F_WRLCK, .l_len = 1};
    struct stat file;
    msy_inherit_register(fd);
    if (msy_fs_set_lock(fd, &lock) != 0 || fstat(fd, &file) != 0) {
        return errno == EACCES ? EAGAIN : errno;
    }
    return file.st_nlink > 0 ? 0 : EAGAIN;
}

/* The lock file goes last, so that a later process finishes an interrupted deletion. */
static void key_place_delete(int dir_fd, const char *lock, const char *node)
{
    if (msy_fs_remove_tree(dir_fd, node) == 0) {
        (void)unlinkat(dir_fd, lock, 0);
    }
}

static int key_place_sweep(void *user, int dir_fd, const char *name)
{
    char node[sizeof KEY_PLACE_PATTERN KEY_PLACE_SUFFIX];
    struct stat file;
    (void)user;
    if (strncmp(name, KEY_PLACE_PREFIX, strlen(KEY_PLACE_PREFIX)) != 0 ||
        snprintf(node, sizeof node, "%s" KEY_PLACE_SUFFIX, name) != (int)sizeof node - 1 ||
        fstatat(dir_fd, name, &file, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(file.st_mode) ||
        file.st_size != 0 || file.st_uid != geteuid()) {
        return 0;
    }
    const int fd = openat(dir_fd, name, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0 && key_place_lock(fd) == 0) {
        key_place_delete(dir_fd, name, node);
    }
    msy_fs_close_locked(fd);
    return 0;
}

static int key_place_try(struct msy_key_place *place, const char *parent)
{
    /* The path is absolute, because the program may change its directory. */
    if (msy_fs_realpath(parent, place->lock) == NULL) {
        return errno;
    }
    const size_t len = strlen(place->lock);
    if (len + sizeof "/" KEY_PLACE_PATTERN KEY_PLACE_SUFFIX > sizeof place->lock) {
        return ENAMETOOLONG;
    }
    memcpy(place->lock + len, "/" KEY_PLACE_PATTERN, sizeof "/" KEY_PLACE_PATTERN);
    const int fd = mkostemp(place->lock, O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    memcpy(place->node, place->lock, sizeof place->node);
    memcpy(place->node + strlen(place->node), KEY_PLACE_SUFFIX, sizeof KEY_PLACE_SUFFIX);
    int failure = key_place_lock(fd);
    failure = failure == 0 && mkdir(place->node, 0700) != 0 ? errno : failure;
    if (failure == 0) {
        place->lock_fd = fd;
    } else {
        (void)unlink(place->lock);
        msy_fs_close_locked(fd);
    }
    return failure;
}

int msy_key_place_create(struct msy_key_place *place, const char *parent)
{
    int failure = EAGAIN;
    place->lock_fd = -1;
    (void)msy_fs_each(AT_FDCWD, parent, key_place_sweep, NULL); /* Leftovers only take space. */
    for (int i = 0; i < KEY_PLACE_TRIES_MAX && failure == EAGAIN; i++) {
        failure = key_place_try(place, parent);
    }
    return failure;
}

void msy_key_place_remove(struct msy_key_place *place)
{
    if (place->lock_fd >= 0) {
        key_place_delete(AT_FDCWD, place->lock, place->node);
        msy_fs_close_locked(place->lock_fd);
        place->lock_fd = -1;
    }
}
