/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the first line of a folder's marker, "FORMAT SPACE-ID FOLDER-ID", and finds its owner. */
#include "share/marker.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int marker_open(const char *directory, int access)
{
    char path[PATH_MAX + 16];
    const int flags = access | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;
    (void)snprintf(path, sizeof path, "%s/.meshsync/id", directory);
    const int fd = open(path, flags);
    path[strlen(path) - strlen("/id")] = '\0';
    return fd < 0 && errno == ENOTDIR ? open(path, flags) : fd;
}

bool marker_read(const char *directory, const uint8_t *space_id, struct marker *marker)
{
    char space[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    char text[128] = "";
    const int fd = marker_open(directory, O_RDONLY);
    if (fd < 0) {
        return false;
    }
    (void)sodium_bin2hex(space, sizeof space, space_id, MESHSYNC_SPACE_ID_BYTES);
    const char *found = read(fd, text, sizeof text - 1) > 0 ? strstr(text, space) : NULL;
    (void)close(fd);
    if (found == NULL || marker == NULL) {
        return found != NULL;
    }
    marker->owner_at = (size_t)(found - text) + sizeof space;
    return strlen(found) >= sizeof space + 2 * sizeof marker->owner &&
           sodium_hex2bin(marker->owner, sizeof marker->owner, text + marker->owner_at,
                          2 * sizeof marker->owner, NULL, NULL, NULL) == 0;
}

bool marker_release(const char *directory, const struct marker *marker)
{
    char nobody[2 * MARKER_OWNER_BYTES];
    memset(nobody, '0', sizeof nobody);
    const int fd = marker_open(directory, O_WRONLY);
    const bool good = fd >= 0 && pwrite(fd, nobody, sizeof nobody, (off_t)marker->owner_at) ==
                                     (ssize_t)sizeof nobody;
    return fd >= 0 && close(fd) == 0 && good;
}

/* A running node holds a shared lock on one byte of the root directory, at an offset from its id.
 * That blocks nobody, whereas a lock in the folder would keep its disk from being unmounted. */
static struct flock marker_lock(const uint8_t *id, short type)
{
    uint64_t number = 0;
    memcpy(&number, id, sizeof number);
    return (struct flock){.l_type = type, .l_start = (off_t)(number >> 2), .l_len = 1};
}

void marker_announce(meshsync_node *node)
{
    static int fd = -1;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    fd = fd >= 0 ? fd : open("/", O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && meshsync_node_id(node, id) == MESHSYNC_OK) {
        struct flock lock = marker_lock(id, F_RDLCK);
        (void)fcntl(fd, F_OFD_SETLK, &lock); /* Without it, a takeover pauses the folder here. */
    }
}

bool marker_owner_runs(const struct marker *marker)
{
    struct flock lock = marker_lock(marker->owner, F_WRLCK);
    const int fd = open("/", O_RDONLY | O_CLOEXEC);
    const bool runs = fd >= 0 && fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    if (fd >= 0) {
        (void)close(fd);
    }
    return runs;
}
