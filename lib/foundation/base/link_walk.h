/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves a path through the symbolic links of a table, as the kernel would in its synced folder.
 * The caller looks the names up, so no link can lead to a local file. */
#ifndef MSY_BASE_LINK_WALK_H
#define MSY_BASE_LINK_WALK_H

#include <stdbool.h>
#include <string.h>

#include <meshsync/content.h>

enum { MSY_WALK_LINKS = 40 }; /* In one path, as in Linux. */

enum msy_walk_step { MSY_WALK_ENTER, MSY_WALK_FOLLOW, MSY_WALK_STOP };
enum msy_walk_end {
    MSY_WALK_DONE,
    MSY_WALK_STOPPED,
    MSY_WALK_NO_PATH, /* No file can have that path. */
    MSY_WALK_OUTSIDE,
    MSY_WALK_LOOP
};

/* Needs no initialization. It is too large for a stack. */
struct msy_link_walk {
    uint32_t links; /* The number that were followed. */
    size_t len, target_len;
    char *rest; /* The names still to resolve. They are at the end of `names`. */
    char path[MESHSYNC_FILE_PATH_BYTES_MAX + 1], target[MESHSYNC_FILE_PATH_BYTES_MAX];
    char names[(MSY_WALK_LINKS + 1) * MESHSYNC_FILE_PATH_BYTES_MAX];
};

/* Looks up walk->path. For a link, sets `target_len`, and `target` if that is longer. */
typedef enum msy_walk_step (*msy_walk_fn)(void *user, struct msy_link_walk *walk);

static inline bool msy_walk_push(struct msy_link_walk *walk, const void *names, size_t len)
{
    if (len >= MESHSYNC_FILE_PATH_BYTES_MAX || memchr(names, 0, len) != NULL) {
        return false;
    }
    walk->rest = (char *)memcpy(walk->rest - len, names, len);
    return true;
}

static inline enum msy_walk_end msy_walk_name(struct msy_link_walk *walk, const char *name,
                                              size_t len, msy_walk_fn look, void *user)
{
    if (walk->len + len >= MESHSYNC_FILE_PATH_BYTES_MAX) {
        return MSY_WALK_NO_PATH;
    }
    memcpy(walk->path + walk->len, name, len);
    walk->len += len;
    walk->path[walk->len] = '\0';
    const enum msy_walk_step step = look(user, walk);
    if (step == MSY_WALK_STOP) {
        return MSY_WALK_STOPPED;
    }
    if (step == MSY_WALK_ENTER) {
        walk->path[walk->len++] = '/';
        return MSY_WALK_DONE;
    }
    if (++walk->links > MSY_WALK_LINKS) {
        return MSY_WALK_LOOP;
    }
    if (walk->target_len == 0 || !msy_walk_push(walk, walk->target, walk->target_len) ||
        walk->rest[0] == '/') {
        return MSY_WALK_OUTSIDE;
    }
    walk->len -= len;
    return MSY_WALK_DONE;
}

/* Leaves the last place in walk->path. After MSY_WALK_DONE, that is empty or ends with a slash. */
static inline enum msy_walk_end msy_walk_links(struct msy_link_walk *walk, const void *path,
                                               size_t path_len, msy_walk_fn look, void *user)
{
    walk->links = 0;
    walk->len = 0;
    walk->rest = walk->names + sizeof walk->names - 1;
    walk->rest[0] = '\0';
    enum msy_walk_end end = msy_walk_push(walk, path, path_len) ? MSY_WALK_DONE : MSY_WALK_NO_PATH;
    while (end == MSY_WALK_DONE && walk->rest[0] != '\0') {
        const char *name = walk->rest;
        const size_t len = strcspn(name, "/");
        walk->rest += len > 0 ? len : 1;
        if (len == 2 && memcmp(name, "..", 2) == 0) {
            end = walk->len > 0 ? end : MSY_WALK_OUTSIDE;
            while (walk->len > 0 && --walk->len > 0 && walk->path[walk->len - 1] != '/') {
            }
        } else if (len > 1 || (len == 1 && name[0] != '.')) {
            end = msy_walk_name(walk, name, len, look, user);
        }
    }
    walk->path[walk->len] = '\0';
    return end;
}

#endif
