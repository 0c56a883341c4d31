/* SPDX-License-Identifier: Apache-2.0 */
/* The library regards a space that was joined in an earlier run as synced. An empty file in the
 * data directory keeps a node that restarts during its first sync from being ready too early. */
#include "metrics/first_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Uses a hash (FNV-1a) of the name. Getting the id would read the store for every probe. */
static const char *mark_path(const struct daemon *daemon, const meshsync_space *space,
                             char path[PATH_MAX])
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (const char *at = meshsync_space_name(space); at != NULL && *at != '\0'; at++) {
        hash = (hash ^ (uint8_t)*at) * UINT64_C(0x100000001b3);
    }
    (void)snprintf(path, PATH_MAX, "%s/first-sync-%016" PRIx64, daemon->dir, hash);
    return path;
}

static bool library_says_synced(meshsync_space *space)
{
    return meshsync_space_wait_synced(space, 0, NULL) == MESHSYNC_OK;
}

void first_sync_begin(const struct daemon *daemon)
{
    char path[PATH_MAX];
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(daemon->node, i, &space) == MESHSYNC_OK; i++) {
        if (library_says_synced(space)) {
            continue;
        }
        const int fd =
            open(mark_path(daemon, space, path), O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
        if (fd < 0 || close(fd) != 0) {
            daemon_log(MESHSYNC_LOG_WARN, "metrics",
                       "cannot create %s: %s; after a restart, the node may be ready too early",
                       path, strerror(errno));
        }
    }
}

void first_sync_end(const struct daemon *daemon, meshsync_space *space)
{
    char path[PATH_MAX];
    meshsync_space_info info = {.size = sizeof info};
    if (access(mark_path(daemon, space, path), F_OK) == 0 &&
        meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.joined != 0) {
        (void)unlink(path); /* After a failure, the next sync tries again. */
    }
}

bool first_sync_is_done(const struct daemon *daemon, meshsync_space *space)
{
    char path[PATH_MAX];
    meshsync_space_info info = {.size = sizeof info};
    /* The only device of a space has nothing to wait for. Its mark is that of an erased space. */
    return library_says_synced(space) &&
           (access(mark_path(daemon, space, path), F_OK) != 0 ||
            (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.members == 1));
}
