/* SPDX-License-Identifier: Apache-2.0 */
/* The library regards a space that was joined in an earlier run as synced. An empty file in the
 * data directory keeps a node that restarts during its first sync from being ready too early. */
#include "metrics/first_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Until a space has had a mark, probes need not read the store. */
static atomic_bool has_marks;

/* The name is a short hash (FNV-1a) of the id, since a hash of the space's name could be guessed on
 * the disk of an encrypted node. */
static bool mark_find(const struct daemon *daemon, meshsync_space *space, meshsync_space_info *info,
                      char path[PATH_MAX])
{
    uint32_t hash = UINT32_C(0x811c9dc5);
    *info = (meshsync_space_info){.size = sizeof *info};
    if (meshsync_space_get_info(space, info, NULL) != MESHSYNC_OK) {
        return false;
    }
    for (size_t i = 0; i < sizeof info->id; i++) {
        hash = (hash ^ info->id[i]) * UINT32_C(0x01000193);
    }
    (void)snprintf(path, PATH_MAX, "%s/first-sync-%08" PRIx32, daemon->dir, hash);
    return true;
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
        meshsync_space_info info;
        if (!mark_find(daemon, space, &info, path) ||
            (library_says_synced(space) && access(path, F_OK) != 0)) {
            continue;
        }
        atomic_store(&has_marks, true);
        const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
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
    if (atomic_load(&has_marks) && mark_find(daemon, space, &info, path) && info.joined != 0) {
        (void)unlink(path); /* After a failure, the next sync tries again. */
    }
}

bool first_sync_is_done(const struct daemon *daemon, meshsync_space *space)
{
    char path[PATH_MAX];
    meshsync_space_info info = {.size = sizeof info};
    /* The only device of a space has nothing to wait for. */
    return library_says_synced(space) &&
           (!atomic_load(&has_marks) || (mark_find(daemon, space, &info, path) &&
                                         (access(path, F_OK) != 0 || info.members == 1)));
}
