/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a user's path into its directory and name, and chooses the node for it. */
#include "workcopy/place.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hide_keys.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/git_ignore.h"

const char *msy_wc_show(const char *path, char out[MSY_WC_SHOWN_BYTES])
{
    const size_t len = strlen(path), dots = len < MSY_WC_SHOWN_BYTES ? 0 : 3;
    path += dots > 0 ? len + dots + 1 - MSY_WC_SHOWN_BYTES : 0;
    while (dots > 0 && (*path & 0xc0) == 0x80) {
        path++;
    }
    memset(out, '.', dots);
    msy_text_escape(path, out + dots, MSY_WC_SHOWN_BYTES - dots);
    return out;
}

static bool place_join(const char *directory, const char *name, char out[PATH_MAX])
{
    return snprintf(out, PATH_MAX, "%s/%s", strcmp(directory, "/") == 0 ? "" : directory, name) <
           PATH_MAX;
}

bool msy_wc_is_node(int dir_fd, const char *name)
{
    struct stat found;
    const int fd = openat(dir_fd, name, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const bool is_node = fd >= 0 && fstatat(fd, "identity.key", &found, 0) == 0 &&
                         fstatat(fd, "data.mdb", &found, 0) == 0;
    msy_fs_close(fd);
    return is_node;
}

static char *place_last(char *path)
{
    char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

static bool place_is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

/* Returns an errno value. */
static int place_split(struct msy_wc_place *place, const char *given)
{
    const size_t suffix = strlen(MSY_WC_PIN_SUFFIX);
    char *path = place->path;
    size_t len = strlen(given);
    (void)msy_wc_show(given, place->shown);
    if (len >= PATH_MAX) {
        return ENAMETOOLONG;
    }
    const bool is_pin = len > suffix && strcmp(given + len - suffix, MSY_WC_PIN_SUFFIX) == 0;
    len -= is_pin ? suffix : 0;
    while (!is_pin && len > 1 && given[len - 1] == '/') {
        len--;
    }
    (void)snprintf(path, PATH_MAX, "%.*s", (int)len, given);
    (void)msy_wc_show(path, place->shown);
    /* The pin "...mesh" must not stand for the directory above it. */
    if (!is_pin && place_is_dots(place_last(path)) && msy_fs_realpath(given, path) == NULL) {
        return errno;
    }
    char *name = place_last(path);
    len = strlen(name);
    if (len + suffix > NAME_MAX) {
        return ENAMETOOLONG;
    }
    memcpy(place->name, name, len);
    memcpy(place->pin_name, name, len);
    memcpy(place->pin_name + len, MSY_WC_PIN_SUFFIX, suffix + 1);
    *name = '\0';
    if (msy_fs_realpath(name == path ? "." : path, place->parent) == NULL) {
        return errno;
    }
    place->parent_fd = open(place->parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return place->parent_fd < 0                           ? errno
           : place_join(place->parent, place->name, path) ? 0
                                                          : ENAMETOOLONG;
}

meshsync_status msy_wc_place_open(struct msy_wc_place *place, struct msy_alloc *alloc,
                                  const char *given, meshsync_error *error)
{
    static const char *const reserved[] = {"",
                                           ".",
                                           "..",
                                           ".git",
                                           ".gitignore",
                                           MSY_WC_PROJECT_NAME,
                                           MSY_WC_WORK_NAME,
                                           MSY_WC_NODE_NAME};
    memset(place, 0, sizeof *place);
    place->alloc = alloc;
    place->parent_fd = -1;
    if (msy_key_text_len(given) > 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "this is a read key, not a path; put it in MESHNODE_KEY");
    }
    const int failure = place_split(place, given);
    if (failure != 0) {
        return msy_fail_errno(error,
                              failure == ENOENT ? MESHSYNC_E_NOT_FOUND : msy_fs_status(failure),
                              failure, "cannot use the path '%s'", place->shown);
    }
    bool is_reserved = strpbrk(place->name, "\r\n") != NULL ||
                       strcasestr(place->path, "/.git/") != NULL ||
                       strcasestr(place->path, "/" MSY_WC_WORK_NAME "/") != NULL;
    for (size_t i = 0; i < sizeof reserved / sizeof *reserved; i++) {
        is_reserved = is_reserved || strcasecmp(place->name, reserved[i]) == 0;
    }
    if (is_reserved || msy_wc_is_node(place->parent_fd, place->name)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "'%s' cannot have versions, because %s; choose another path", place->shown,
                        is_reserved ? "its name is reserved" : "it holds a node's secret key");
    }
    place->is_in_git = msy_git_is_around(place->parent);
    return MESHSYNC_OK;
}

bool msy_wc_project_top(char directory[PATH_MAX])
{
    char *below = NULL;
    const int git_fd = msy_git_find(directory, &below);
    msy_fs_close(git_fd);
    if (git_fd >= 0) {
        below[below == directory] = '\0';
    }
    return git_fd >= 0;
}

meshsync_status msy_wc_place_open_project(struct msy_wc_place *place, struct msy_alloc *alloc,
                                          const char *directory, meshsync_error *error)
{
    memset(place, 0, sizeof *place);
    place->alloc = alloc;
    place->parent_fd = -1;
    memcpy(place->name, MSY_WC_PROJECT_NAME, sizeof MSY_WC_PROJECT_NAME);
    memcpy(place->pin_name, MSY_WC_PROJECT_NAME, sizeof MSY_WC_PROJECT_NAME);
    (void)msy_wc_show(directory, place->shown);
    if (msy_fs_realpath(directory, place->parent) == NULL) {
        return msy_fs_fail(place->shown, errno, "resolving the directory", error);
    }
    place->is_in_git = msy_wc_project_top(place->parent);
    place->parent_fd = open(place->parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (place->parent_fd < 0 || !place_join(place->parent, place->name, place->path)) {
        return msy_fs_fail(place->shown, place->parent_fd < 0 ? errno : ENAMETOOLONG,
                           "opening the directory", error);
    }
    (void)msy_wc_show("the project", place->shown);
    return MESHSYNC_OK;
}

void msy_wc_place_close(struct msy_wc_place *place)
{
    msy_fs_close(place->parent_fd);
    place->parent_fd = -1;
}

static meshsync_status place_absolute(const char *path, char out[PATH_MAX], meshsync_error *error)
{
    const bool is_at_home = path[0] == '~' && (path[1] == '/' || path[1] == '\0');
    const char *home = getenv("HOME");
    bool fits = false;
    if (is_at_home && (home == NULL || home[0] != '/')) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "HOME is not set, so there is no default node; set MESHNODE_DIR");
    }
    if (is_at_home || path[0] == '/') {
        fits =
            snprintf(out, PATH_MAX, "%s%s", is_at_home ? home : "", path + is_at_home) < PATH_MAX;
    } else if (getcwd(out, PATH_MAX) != NULL) {
        const size_t len = strlen(out);
        fits = (size_t)snprintf(out + len, PATH_MAX - len, "/%s", path) < PATH_MAX - len;
    }
    return fits ? MESHSYNC_OK
                : msy_fail(error, MESHSYNC_E_INVALID,
                           "cannot resolve the node's directory; give a shorter, absolute path");
}

meshsync_status msy_wc_choose_node(const struct msy_wc_place *place, const char *given,
                                   const char *recorded, char node[PATH_MAX], meshsync_error *error)
{
    given = given != NULL && given[0] != '\0' ? given : getenv("MESHNODE_DIR");
    if (given != NULL && given[0] != '\0') {
        return place_absolute(given, node, error);
    }
    if (recorded != NULL && msy_wc_is_node(AT_FDCWD, recorded)) {
        return place_absolute(recorded, node, error);
    }
    if (msy_wc_is_node(AT_FDCWD, MSY_WC_NODE_NAME)) {
        return place_absolute(MSY_WC_NODE_NAME, node, error);
    }
    if (place != NULL && msy_wc_is_node(place->parent_fd, MSY_WC_NODE_NAME) &&
        place_join(place->parent, MSY_WC_NODE_NAME, node)) {
        return MESHSYNC_OK;
    }
    return place_absolute("~/" MSY_WC_NODE_NAME, node, error);
}
