/* SPDX-License-Identifier: Apache-2.0 */
/* Looks for the marker of a synced folder, and for the pin of a pushed path, above a file. Both are
 * found on the disk, because the directory may belong to another node than the backup. */
#include "archive/backup_place.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "files/files.h"
#include "files/ignore.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "node/common.h"

struct backup_place {
    struct msy_alloc *alloc;
    meshsync_node *node;
    char path[PATH_MAX + NAME_MAX + 1]; /* Of the file: absolute, and without links. */
    size_t top;                         /* The length of the directory that is examined. */
    char name[PATH_MAX + 32];
    char text[MSY_IGNORE_BYTES_MAX];
    char own[MSY_IGNORE_BYTES_MAX + 1]; /* The patterns that the folder was added with. */
};

static bool place_resolve(struct backup_place *place, const char *file)
{
    if (msy_fs_realpath(file, place->path) != NULL) {
        return true;
    }
    const char *slash = strrchr(file, '/');
    const char *name = slash != NULL ? slash + 1 : file;
    (void)snprintf(place->name, sizeof place->name, "%.*s.", (int)(name - file), file);
    if (msy_fs_realpath(place->name, place->path) == NULL) {
        return false;
    }
    const size_t len = strlen(place->path);
    (void)snprintf(place->path + len, sizeof place->path - len, "/%s", name);
    return true;
}

static const char *place_name(struct backup_place *place, const char *suffix)
{
    (void)snprintf(place->name, sizeof place->name, "%.*s%s", (int)place->top, place->path, suffix);
    return place->name;
}

static bool place_has_file(struct backup_place *place, const char *suffix)
{
    struct stat found;
    return stat(place_name(place, suffix), &found) == 0 && S_ISREG(found.st_mode);
}

/* A file that cannot be read, or is too long, counts as empty. */
static meshsync_bytes place_read(struct backup_place *place, const char *suffix)
{
    size_t len = 0;
    const int fd =
        place_has_file(place, suffix) ? open(place->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    const bool is_whole = fd >= 0 && msy_fs_read(fd, place->text, sizeof place->text, &len) == 0 &&
                          len < sizeof place->text;
    msy_fs_close(fd);
    return msy_bytes(place->text, is_whole ? len : 0);
}

/* Returns what the directory is, or NULL if its files stay on this machine. */
static const char *place_kind(struct backup_place *place)
{
    static const char pin_mark[] = "meshsync-pin";
    if (place_has_file(place, "/.meshsync") || place_has_file(place, "/.meshsync/id")) {
        return "synced folder";
    }
    const meshsync_bytes pin = place_read(place, ".mesh");
    return memmem(pin.data, pin.len, pin_mark, strlen(pin_mark)) != NULL ? "pushed path" : NULL;
}

/* Only this node's folders can be asked for their own patterns. */
static meshsync_status place_ask_folders(struct backup_place *place, meshsync_error *error)
{
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0;
         status == MESHSYNC_OK && msy_spaces_at(place->node, i, &space, NULL) == MESHSYNC_OK; i++) {
        status = msy_folder_hooks.patterns(space, place_name(place, ""), place->own, error);
    }
    return status;
}

/* The folder's own patterns take precedence over its ignore file. */
static bool place_ignores(struct backup_place *place)
{
    struct msy_buf patterns;
    msy_buf_init(&patterns, place->alloc, MSY_IGNORE_SETS_BYTES_MAX);
    const bool ignores =
        msy_ignore_parse(place_read(place, "/.meshignore"), &patterns) == MESHSYNC_OK &&
        msy_ignore_parse(meshsync_bytes_of(place->own), &patterns) == MESHSYNC_OK &&
        msy_ignore_match(msy_buf_bytes(&patterns), meshsync_bytes_of(place->path + place->top + 1),
                         false);
    msy_buf_fini(&patterns);
    return ignores;
}

/* What the ignore file of a subdirectory excludes, no directory above it publishes. */
static meshsync_status place_check(struct backup_place *place, meshsync_error *error)
{
    for (place->top = strlen(place->path); place->top > 0; place->top--) {
        if (place->path[place->top] != '/') {
            continue;
        }
        place->own[0] = '\0';
        const bool is_excluded = place_ignores(place);
        const char *kind = place_kind(place);
        const meshsync_status status =
            kind != NULL && place->node != NULL ? place_ask_folders(place, error) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (kind != NULL && !place_ignores(place)) {
            return msy_fail(error, MESHSYNC_E_REFUSED,
                            "the %s '%.100s' would publish the backup, with this node's key and "
                            "all its spaces: write the backup elsewhere",
                            kind, place_name(place, ""));
        }
        if (is_excluded) {
            break;
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_backup_check_place(meshsync_node *node, const char *file, meshsync_error *error)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct backup_place *place = msy_new(&alloc, sizeof *place);
    if (place == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    place->alloc = &alloc;
    place->node = node;
    /* A path that does not resolve is a pipe, or cannot be created. */
    const meshsync_status status =
        place_resolve(place, file) ? place_check(place, error) : MESHSYNC_OK;
    msy_free(&alloc, place, sizeof *place);
    return status;
}
