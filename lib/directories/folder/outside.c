/* SPDX-License-Identifier: Apache-2.0 */
/* Follows only links that no peer can have created: those that the folder refuses to install. */
#include "folder/outside.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* True if `target` is one of the directories on the way from "/" to the link at `path`. */
static bool outside_is_cycle(int root, const char *path, const struct stat *target,
                             char scratch[MESHSYNC_FILE_PATH_BYTES_MAX])
{
    struct stat found;
    const size_t len = strlen(path);
    for (size_t i = 0; i < len; i++) {
        scratch[i] = 0;
        if (path[i] == '/' && fstatat(root, scratch, &found, 0) == 0 &&
            found.st_dev == target->st_dev && found.st_ino == target->st_ino) {
            return true;
        }
        scratch[i] = path[i];
    }
    struct stat below = {0};
    memcpy(scratch, ".", 2);
    for (size_t i = 1;
         i + 4 < MESHSYNC_FILE_PATH_BYTES_MAX && fstatat(root, scratch, &found, 0) == 0 &&
         (found.st_dev != below.st_dev || found.st_ino != below.st_ino);
         i += 3) {
        if (found.st_dev == target->st_dev && found.st_ino == target->st_ino) {
            return true;
        }
        below = found;
        memcpy(scratch + i, "/..", 4);
    }
    return false;
}

enum msy_outside msy_outside_find(struct msy_disk *disk, const char *path)
{
    char *prefix = disk->scratch;
    char *target = disk->link_target;
    enum msy_outside outside = MSY_OUTSIDE_NO;
    if (!disk->copies_links || !msy_file_path_is_safe(path)) {
        return outside;
    }
    for (size_t at = 0; path[at] != 0; at += path[at] == '/') {
        struct stat found;
        at += strcspn(path + at, "/");
        (void)snprintf(prefix, sizeof disk->scratch, "%.*s", (int)at, path);
        const ssize_t len = readlinkat(disk->root, prefix, target, sizeof disk->link_target - 1);
        if (len < 0) {
            continue;
        }
        target[len] = 0;
        if (outside == MSY_OUTSIDE_NO && msy_file_link_is_inside(prefix, target)) {
            break;
        }
        if (fstatat(disk->root, prefix, &found, 0) != 0 ||
            (S_ISDIR(found.st_mode) && outside_is_cycle(disk->root, prefix, &found, target))) {
            return MSY_OUTSIDE_BROKEN;
        }
        outside = MSY_OUTSIDE_YES;
    }
    return outside;
}
