/* SPDX-License-Identifier: Apache-2.0 */
/* Copies a node's folder. The copy has no links and no synced folders, so it changes nothing
 * outside itself. */
#include "scratch_node.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/range_lock.h"
#include "fs/tree.h"

enum {
    SCRATCH_STEP_BYTES = 8 << 20, /* Between checks for an interruption. */
    SCRATCH_DEPTH_MAX = 8         /* More than a content store has. It ends a loop of links. */
};

struct scratch {
    struct cli_context *ctx;
    int fd, depth;
};

static int scratch_copy_bytes(const struct scratch *to, int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int failure = 0;
    for (ssize_t sent = 1; sent > 0 && failure == 0;) {
        sent = sendfile(to->fd, fd, NULL, SCRATCH_STEP_BYTES);
        failure = sent < 0 ? errno : io_alive(&to->ctx->io) ? 0 : ECANCELED;
    }
    (void)close(fd);
    return failure;
}

static int scratch_copy(void *user, int dir_fd, const char *name)
{
    const struct scratch *parent = user;
    struct scratch to = {parent->ctx, -1, parent->depth + 1};
    struct stat file;
    if (fstatat(dir_fd, name, &file, 0) != 0) {
        return errno;
    }
    const bool is_needed =
        parent->depth == 0 ? strcmp(name, "content") == 0 : strcmp(name, "checkouts") != 0;
    if (S_ISREG(file.st_mode)) {
        to.fd = openat(parent->fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    } else if (!S_ISDIR(file.st_mode) || !is_needed) {
        return 0;
    } else if (to.depth > SCRATCH_DEPTH_MAX) {
        return ELOOP;
    } else if (mkdirat(parent->fd, name, 0700) == 0) {
        to.fd = openat(parent->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    if (to.fd < 0) {
        return errno;
    }
    const int failure = S_ISREG(file.st_mode) ? scratch_copy_bytes(&to, dir_fd, name)
                                              : msy_fs_each(dir_fd, name, scratch_copy, &to);
    return close(to.fd) != 0 && failure == 0 ? errno : failure;
}

/* Returns EAGAIN if a process writes to the node through another mount. */
static int scratch_fill(struct cli_context *ctx, const char *folder)
{
    char path[PATH_MAX];
    struct flock lock = {.l_type = F_RDLCK, .l_len = 1};
    struct scratch to = {ctx, open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC), 0};
    if (to.fd < 0) {
        return errno;
    }
    (void)snprintf(path, sizeof path, "%s/writer.lock", ctx->dir);
    const int lock_fd = open(path, O_RDONLY | O_CLOEXEC);
    const bool is_alone = lock_fd >= 0 ? msy_fs_set_lock(lock_fd, &lock) == 0 : errno == ENOENT;
    const int failure = is_alone ? msy_fs_each(AT_FDCWD, ctx->dir, scratch_copy, &to) : errno;
    msy_fs_close_locked(lock_fd);
    (void)close(to.fd);
    return failure;
}

int scratch_node_run(struct cli_context *ctx, int (*run)(struct cli_context *ctx))
{
    const char *base = getenv("TMPDIR"), *dir = ctx->dir;
    char folder[PATH_MAX];
    (void)snprintf(folder, sizeof folder, "%s/meshnode-XXXXXX",
                   base != NULL && base[0] != '\0' ? base : "/tmp");
    const bool exists = mkdtemp(folder) != NULL;
    const int failure = exists ? scratch_fill(ctx, folder) : errno;
    int code = CLI_EXIT_DONE;
    if (failure == 0) {
        ctx->dir = folder;
        code = run(ctx);
        ctx->dir = dir;
    } else if (failure == EAGAIN) {
        code =
            cli_fail(ctx, MESHSYNC_E_STORE_LOCKED,
                     "another process is writing to '%s'; end it, or run the command there", dir);
    } else {
        code = cli_fail(ctx, MESHSYNC_E_IO,
                        "cannot make a temporary copy of the read-only '%s': %s; check its files "
                        "and the free space in TMPDIR",
                        dir, strerror(failure));
    }
    if (exists && msy_fs_remove_tree(AT_FDCWD, folder) != 0) {
        return cli_fail(ctx, MESHSYNC_E_IO,
                        "'%s' still has a copy of the node and its key; delete it", folder);
    }
    return code;
}
