/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether a store's path and file names still lead to the files that it has open. */
#include "store/journaled.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/kernel.h"
#include "store/lmdb_store.h"

void msy_journaled_watch(struct journaled_store *store, const char *path)
{
    struct journaled_watch *watch = &store->watch;
    if (msy_fs_realpath(path, watch->path) == NULL ||
        msy_fs_identify(AT_FDCWD, "/", &watch->root) != 0) {
        watch->path[0] = '\0';
    }
}

enum watch_place { WATCH_IN_PLACE, WATCH_VACANT, WATCH_TAKEN };

static enum watch_place watch_locate(const struct journaled_store *store)
{
    const struct journaled_watch *watch = &store->watch;
    struct msy_fs_identity named = {0};
    const int failure =
        watch->path[0] != '\0' ? msy_fs_identify(AT_FDCWD, watch->path, &named) : EINVAL;
    const bool is_vacant = failure == ENOENT || failure == ENOTDIR;
    const bool is_taken = failure == 0 && msy_fs_differs(store->journal.folder_fd, "", &named);
    /* After chroot() the path means nothing. */
    if (!(is_vacant || is_taken) || msy_fs_differs(AT_FDCWD, "/", &watch->root)) {
        return WATCH_IN_PLACE;
    }
    return is_vacant ? WATCH_VACANT : WATCH_TAKEN;
}

bool msy_journaled_is_moved(const struct journaled_store *store)
{
    return watch_locate(store) == WATCH_VACANT;
}

/* True if a moved store was part of a node's folder, which would start again without it. */
static bool watch_has_left_node(const struct journaled_store *store)
{
    static const char lock[] = "/" MSY_LMDB_LOCK_NAME;
    char path[PATH_MAX / 2];
    const size_t len = strlen(store->watch.path);
    if (len + sizeof lock > sizeof path) {
        return true; /* Stopping is the safe answer. */
    }
    memcpy(path, store->watch.path, len + 1);
    for (char *slash; (slash = strrchr(path, '/')) != NULL; *slash = '\0') {
        memcpy(slash, lock, sizeof lock);
        if (access(path, F_OK) == 0) {
            return watch_locate(store) != WATCH_IN_PLACE; /* The node may just have moved back. */
        }
    }
    return false;
}

bool msy_journaled_is_misplaced(const struct journaled_store *store)
{
    const struct msy_lmdb_store *tree = (const struct msy_lmdb_store *)store->tree;
    const int folder_fd = store->journal.folder_fd;
    const enum watch_place place = watch_locate(store);
    if (place == WATCH_TAKEN || msy_fs_is_replaced(folder_fd, MSY_LMDB_DATA_NAME, tree->data_fd)) {
        return true;
    }
    return !store->head.read_only &&
           (msy_fs_is_replaced(folder_fd, MSY_LMDB_LOCK_NAME, tree->lock_fd) ||
            msy_fs_lease_is_lost(&tree->lease) ||
            (place == WATCH_VACANT && watch_has_left_node(store)));
}
