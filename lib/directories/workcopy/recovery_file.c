/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses a directory for a recovery key, writes the key there, and finds the file again. */
#include "workcopy/recovery_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "files/shared_file.h"
#include "fs/fs.h"
#include "node/git_ignore.h"
#include "secure/recovery_key.h"
#include "workcopy/call.h"

/* A collection of the local space of shares, which maps the ids of spaces to paths. */
#define RECOVERY_FILES "recovery-keys"
#define RECOVERY_DIRECTORY "recovery-keys"
enum { RECOVERY_NAME_BYTES = 64, RECOVERY_ID_BYTES = 8 };
/* The user's directory comes first, because it outlasts a deleted node. */
enum recovery_place { RECOVERY_AT_HOME, RECOVERY_IN_NODE, RECOVERY_PLACES };

static bool recovery_directory(const struct msy_wc_call *call, enum recovery_place place,
                               char out[PATH_MAX])
{
    const char *state = getenv("XDG_STATE_HOME");
    const bool has_state = state != NULL && state[0] == '/';
    const char *top = place == RECOVERY_IN_NODE ? call->directory
                      : has_state               ? state
                                                : getenv("HOME");
    const char *below = place == RECOVERY_IN_NODE ? ""
                        : has_state               ? "/meshsync"
                                                  : "/.local/state/meshsync";
    return top != NULL && top[0] == '/' &&
           snprintf(out, PATH_MAX, "%s%s/" RECOVERY_DIRECTORY, top, below) <
               PATH_MAX - RECOVERY_NAME_BYTES;
}

static bool recovery_is_exposed(const struct msy_wc_call *call, char *directory)
{
    const size_t len = strlen(call->place.path);
    return (strncmp(directory, call->place.path, len) == 0 && directory[len] == '/') ||
           msy_git_is_around(directory);
}

/* Durably creates the missing directories of an absolute path. Returns -1 and sets errno on
 * failure. The path is modified only during the call. */
static int recovery_open_directory(char *path)
{
    int fd = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    for (char *name = path; fd >= 0 && *(name += strspn(name, "/")) != '\0';) {
        char *end = name + strcspn(name, "/");
        const char cut = *end;
        *end = '\0';
        int next = openat(fd, name, O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (next < 0 && errno == ENOENT && (mkdirat(fd, name, 0700) == 0 || errno == EEXIST)) {
            msy_fs_match_owner(fd, name);
            next =
                msy_fs_sync_dir(fd) == 0 ? openat(fd, name, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
        }
        msy_fs_close(fd);
        fd = next;
        *end = cut;
        name = end;
    }
    return fd;
}

/* Returns an errno value. */
static int recovery_write(char *directory, const char *name, const char *key)
{
    char temporary[RECOVERY_NAME_BYTES + sizeof ".new"], line[MSY_RECOVERY_TEXT_BYTES + 1];
    struct stat found;
    (void)snprintf(temporary, sizeof temporary, "%s.new", name);
    const int fd = recovery_open_directory(directory);
    int failure = fd >= 0 ? 0 : errno;
    /* A repository may be created around the directory later, or be reached through a link. */
    if (failure == 0 && fstatat(fd, MSY_GIT_IGNORE_NAME, &found, 0) != 0) {
        struct msy_fs_replacement patterns = {
            .dir_fd = fd, .name = MSY_GIT_IGNORE_NAME, .temporary = temporary};
        failure = msy_fs_replace(&patterns, msy_key_name("*\n"));
    }
    if (failure == 0) {
        struct msy_fs_replacement file = {.dir_fd = fd, .name = name, .temporary = temporary};
        (void)snprintf(line, sizeof line, "%s\n", key);
        failure = msy_fs_replace(&file, msy_key_name(line));
        msy_wipe(line, sizeof line);
    }
    msy_fs_close(fd);
    return failure;
}

/* The name needs no quotes in a shell. */
static void recovery_name(const char *path, const uint8_t *id, char name[RECOVERY_NAME_BYTES])
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-";
    char hex[2 * RECOVERY_ID_BYTES + 1];
    meshsync_hex_format(id, RECOVERY_ID_BYTES, hex);
    const int len = snprintf(name, RECOVERY_NAME_BYTES, "%.32s", path);
    for (int i = 0; i < len; i++) {
        if (strchr(plain, name[i]) == NULL) {
            name[i] = '_';
        }
    }
    (void)snprintf(name + len, RECOVERY_NAME_BYTES - (size_t)len, "-%s.txt", hex);
}

static meshsync_status recovery_record(struct msy_wc_call *call, const uint8_t *id,
                                       const char *path)
{
    const meshsync_value value = meshsync_value_bytes(path, strlen(path));
    meshsync_space *local = NULL;
    meshsync_status status =
        meshsync_local_ensure(call->node, MSY_SHARED_FILE_SPACE, &local, call->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_ensure(local, RECOVERY_FILES, MESHSYNC_REGISTER,
                                            MESHSYNC_VIEW_LWW, NULL, 0, call->error);
    }
    return status == MESHSYNC_OK
               ? meshsync_put(local, RECOVERY_FILES, msy_bytes(id, MESHSYNC_SPACE_ID_BYTES), &value,
                              NULL, call->error)
               : status;
}

meshsync_status msy_wc_recovery_save(struct msy_wc_call *call, meshsync_space *space,
                                     const char *key)
{
    char name[RECOVERY_NAME_BYTES];
    char *path = call->scratch;
    const uint8_t *id = meshsync_space_id(space);
    int failure = ENOENT;
    if (id == NULL) {
        return MESHSYNC_E_CANCELLED;
    }
    const bool is_project = strcmp(call->place.name, MSY_WC_PROJECT_NAME) == 0;
    recovery_name(is_project ? strrchr(call->place.parent, '/') + 1 : call->place.name, id, name);
    /* A container may have no place outside its checkout. Git then ignores the file, and a push
     * recognizes it by its content. */
    for (int i = 0; failure != 0 && i < 2 * RECOVERY_PLACES; i++) {
        if (recovery_directory(call, (enum recovery_place)(i % RECOVERY_PLACES), path) &&
            recovery_is_exposed(call, path) == (i >= RECOVERY_PLACES)) {
            failure = recovery_write(path, name, key);
        }
    }
    if (failure != 0) {
        return msy_fail_errno(call->error, msy_fs_status(failure), failure,
                              "cannot save the recovery key of %s (XDG_STATE_HOME must name a "
                              "writable directory)",
                              call->shown);
    }
    (void)snprintf(path + strlen(path), RECOVERY_NAME_BYTES + 1, "/%s", name);
    return recovery_record(call, id, path);
}

static bool recovery_find_local(meshsync_node *node, meshsync_space **local)
{
    for (uint32_t i = 0; meshsync_local_at(node, i, local) == MESHSYNC_OK; i++) {
        const char *name = meshsync_space_name(*local);
        if (name != NULL && strcmp(name, MSY_SHARED_FILE_SPACE) == 0) {
            return true;
        }
    }
    return false;
}

bool msy_wc_recovery_find(meshsync_space *space, char path[PATH_MAX])
{
    const uint8_t *id = meshsync_space_id(space);
    const meshsync_bytes key = {id, MESHSYNC_SPACE_ID_BYTES};
    meshsync_space *local = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    struct stat found;
    const bool is_recorded =
        id != NULL && recovery_find_local(meshsync_space_node(space), &local) &&
        meshsync_snapshot_open(local, &snapshot, NULL) == MESHSYNC_OK &&
        meshsync_get(snapshot, RECOVERY_FILES, &(meshsync_path){&key, 1}, &entry, NULL) ==
            MESHSYNC_OK &&
        entry.value.bytes.len > 0;
    if (is_recorded) {
        (void)snprintf(path, PATH_MAX, "%.*s", (int)entry.value.bytes.len,
                       (const char *)entry.value.bytes.data);
    }
    meshsync_snapshot_close(snapshot);
    return is_recorded && stat(path, &found) == 0;
}
