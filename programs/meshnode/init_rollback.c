/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the files of a newly created node, so that a failed command can remove them. */
#include "init_rollback.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "secret/unlock.h"

/* A node's files (docs/internals/storage.md), in the order in which they are removed. The writer
 * lock is removed after the other files, so that no other writer can open the node meanwhile. Bit i
 * of ctx->absent corresponds to entry i. */
static const char *const creation_files[] = {
    "data.mdb",
    "journal",
    "journal.encrypted",
    "lock.mdb",
    "addresses.txt",
    "content.limit",
    "cold.url",
    "identity.key",
    ".gitignore",
    "writer.lock",
    ".",
};
enum {
    CREATION_STORE = 0,
    CREATION_KEY = 7,
    CREATION_FOLDER = sizeof creation_files / sizeof creation_files[0] - 1
};

static uint32_t creation_absent(const char *dir)
{
    struct stat about;
    uint32_t absent = 0;
    const int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? UINT32_MAX : 0;
    }
    for (int i = 0; i <= CREATION_FOLDER; i++) {
        if (fstatat(fd, creation_files[i], &about, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT) {
            absent |= 1u << i;
        }
    }
    (void)close(fd);
    return absent;
}

meshsync_status creation_open(struct cli_context *ctx, const meshsync_options *options,
                              meshsync_error *error)
{
    /* First try to open the node without waiting for the writer lock. If another process holds the
     * lock, that process is creating the node, so this command must never remove the node. */
    meshsync_options at_once = *options;
    at_once.busy_wait_ms = 0;
    ctx->absent = creation_absent(ctx->dir);
    meshsync_status status = cli_node_open(&at_once, &ctx->node, error);
    ctx->created = status == MESHSYNC_OK && (ctx->absent & 1u << CREATION_STORE) != 0;
    return status == MESHSYNC_E_STORE_LOCKED ? cli_node_open(options, &ctx->node, error) : status;
}

bool creation_kept_key(const struct cli_context *ctx)
{
    return (ctx->absent & 1u << CREATION_KEY) == 0;
}

/* Errors are ignored: the command has already reported its failure, and an empty node is
 * harmless. */
void creation_undo(struct cli_context *ctx)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    cli_node_options(ctx, &options);
    options.create = 0;
    /* Opening the node takes the writer lock, so no other process can add a space between the check
     * and the removal. */
    if (!ctx->created || cli_node_open(&options, &node, NULL) != MESHSYNC_OK) {
        return;
    }
    const int fd = meshsync_space_at(node, 0, &space) == MESHSYNC_E_END
                       ? open(ctx->dir, O_PATH | O_DIRECTORY | O_CLOEXEC)
                       : -1;
    for (int i = 0; fd >= 0 && i < CREATION_FOLDER; i++) {
        if ((ctx->absent & 1u << i) != 0) {
            (void)unlinkat(fd, creation_files[i], 0);
        }
    }
    (void)meshsync_node_close(node);
    if (fd >= 0) {
        (void)close(fd);
        if ((ctx->absent & 1u << CREATION_FOLDER) != 0) {
            (void)rmdir(ctx->dir);
        }
    }
}
