/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the caches that a node has filled, and deletes a space's obsolete files from them. The list
 * holds zero-terminated absolute paths. Only a plain node has one. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "files/user_cache.h"
#include "fs/fs.h"
#include "fs/tree.h"
#include "state/state.h"

enum { SWEEP_OPEN = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };
enum { SWEEP_LIST_BYTES_MAX = 1 << 20 }; /* Ten thousand caches. */

meshsync_status msy_ucache_count_erasures(meshsync_space *space, uint64_t *count)
{
    struct msy_store_txn *txn = NULL;
    struct msy_erased erased;
    *count = 0;
    meshsync_status status = msy_node_begin_read(space->node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_erased_init(&erased, &space->node->alloc, txn, msy_space_in(txn, space->number));
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        ++*count;
    }
    msy_erased_fini(&erased);
    msy_node_end_read(txn);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Reads the path at *offset, and moves past it. Returns ENOENT at the end of the list. */
static int sweep_next(int fd, uint64_t *offset, char *path)
{
    size_t len = 0;
    const int failure = msy_fs_read_at(fd, path, MSY_UCACHE_TOP_BYTES, *offset, &len);
    path[len] = '\0';
    *offset += strlen(path) + 1;
    return failure != 0 || len > 0 ? failure : ENOENT;
}

int msy_ucache_register(struct msy_ucache *cache, int node_fd)
{
    char *path = cache->path;
    uint64_t offset = 0;
    const int fd = openat(node_fd, MSY_UCACHE_LIST,
                          O_RDWR | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600);
    int failure = fd >= 0 ? 0 : errno;
    while (failure == 0 && (failure = sweep_next(fd, &offset, path)) == 0 &&
           strcmp(path, cache->top) != 0) {
        failure = offset < SWEEP_LIST_BYTES_MAX ? 0 : EFBIG;
    }
    if (fd >= 0 && failure == ENOENT) {
        /* The leading zero ends what a crash has left of another path. */
        const int len = snprintf(path, sizeof cache->path, "%c%s", 0, cache->top);
        msy_fs_match_owner(node_fd, MSY_UCACHE_LIST);
        failure = msy_fs_write(fd, msy_bytes(path, (size_t)len + 1));
        failure = failure == 0 ? msy_fs_sync(fd) : failure;
        failure = failure == 0 ? msy_fs_sync_dir(node_fd) : failure;
    }
    msy_fs_close(fd);
    return failure;
}

struct sweep_top {
    const struct msy_ucache_sweep *given;
    char path[MSY_UCACHE_TOP_BYTES + NAME_MAX + 2];
};

static void sweep_fail(struct sweep_top *top, const char *name)
{
    const size_t len = strlen(top->path);
    (void)snprintf(top->path + len, sizeof top->path - len, "/%s", name);
    if (top->given->on_failure != NULL) {
        top->given->on_failure(top->given->user, top->path);
    }
    top->path[len] = '\0';
}

static int sweep_space(void *user, int top_fd, const char *name)
{
    struct sweep_top *top = user;
    const size_t len = strlen(top->given->space);
    if (strncmp(name, top->given->space, len) != 0 || name[len] != '-' ||
        strtoull(name + len + 1, NULL, 10) >= top->given->erasures) {
        return 0;
    }
    /* Another process can add a file until the directory is gone. */
    int failure = msy_fs_remove_tree(top_fd, name);
    failure = failure == ENOTEMPTY ? msy_fs_remove_tree(top_fd, name) : failure;
    if (failure != 0 || msy_fs_sync_dir(top_fd) != 0) {
        sweep_fail(top, name);
    }
    /* The next process that adds a file counts them all again. */
    msy_fs_close(
        openat(top_fd, MSY_UCACHE_USAGE, O_WRONLY | O_TRUNC | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    return 0;
}

static bool sweep_cache(struct sweep_top *top)
{
    const int fd = open(top->path, SWEEP_OPEN);
    const int failure = fd >= 0 ? msy_fs_each(fd, ".", sweep_space, top) : errno;
    msy_fs_close(fd);
    return failure == 0 || failure == ENOENT || failure == ENOTDIR || failure == ELOOP;
}

void msy_ucache_sweep(const struct msy_ucache_sweep *sweep, const char *top, int node_fd)
{
    struct sweep_top at = {.given = sweep};
    if (sweep->erasures == 0) {
        return;
    }
    /* The environment may name the home of another user, in which this process has nothing. */
    (void)snprintf(at.path, sizeof at.path, "%s", top != NULL ? top : "");
    const bool has_swept = at.path[0] == '/' && sweep_cache(&at);
    const int fd = node_fd >= 0 ? openat(node_fd, MSY_UCACHE_LIST, O_RDONLY | O_CLOEXEC) : -1;
    for (uint64_t offset = 0; fd >= 0 && sweep_next(fd, &offset, at.path) == 0;) {
        if (at.path[0] == '/' && (!has_swept || strcmp(at.path, top) != 0) && !sweep_cache(&at)) {
            sweep_fail(&at, "");
        }
    }
    msy_fs_close(fd);
}
