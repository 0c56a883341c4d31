/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes keys by their bytes, and directories that usually hold credentials. */
#include "folder/secrets.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "files/ignore.h"
#include "folder/names.h"
#include "folder/unpack.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "node/backup_copy.h"
#include "node/git_ignore.h"
#include "secure/keyring.h"
#include "secure/recovery_key.h"

/* These leave a message the length for its remedy. */
enum { SECRETS_NAMES_BYTES = 32, SECRETS_PLACE_BYTES = 56 };
enum { SECRETS_DEPTH_MAX = 200 }; /* Each level holds a descriptor. */

#define SECRETS_KEY_MAGIC "MSYKEY"
enum { SECRETS_KEY_VERSION_AT = 6, SECRETS_KEY_FLAGS_AT = 7, SECRETS_KEY_V1_BYTES = 48 };
enum { SECRETS_KEY_SEED_AT = 56 }; /* In version 2. Without a secret, only zeros precede it. */

/* ---- Keys ---- */

bool msy_secrets_is_key_file(meshsync_bytes start)
{
    /* No text has a control character where the version is, and a program's string ends with 0. */
    return start.len > SECRETS_KEY_FLAGS_AT &&
           memcmp(start.data, SECRETS_KEY_MAGIC, SECRETS_KEY_VERSION_AT) == 0 &&
           start.data[SECRETS_KEY_VERSION_AT] > 0 && start.data[SECRETS_KEY_VERSION_AT] < '\t';
}

/* A program that handles keys has their magics too, so each match needs more evidence. */
static bool secrets_is_open_key(meshsync_bytes start)
{
    static const uint8_t zeros[SECRETS_KEY_SEED_AT] = {0};
    if (start.len >= SECRETS_KEY_V1_BYTES && start.data[SECRETS_KEY_VERSION_AT] == 1) {
        struct msy_key_file file = {.len = SECRETS_KEY_V1_BYTES};
        struct msy_key_head head;
        memcpy(file.bytes, start.data, file.len);
        const bool is_valid = msy_key_file_parse(&file, "", &head, NULL) == MESHSYNC_OK;
        msy_wipe(file.bytes, file.len);
        return is_valid;
    }
    /* A database may store the checksum of this longer version in another page than the seed. */
    return start.len >= SECRETS_KEY_SEED_AT + MSY_SIGN_SEED_BYTES &&
           msy_secrets_is_key_file(start) &&
           memcmp(start.data + SECRETS_KEY_FLAGS_AT, zeros,
                  SECRETS_KEY_SEED_AT - SECRETS_KEY_FLAGS_AT) == 0 &&
           memcmp(start.data + SECRETS_KEY_SEED_AT, zeros, MSY_SIGN_SEED_BYTES) != 0;
}

/* The other layout contains a key file, which is found by its own magic. */
static bool secrets_is_open_backup(meshsync_bytes start)
{
    if (start.len < MSY_BACKUP_AT_SEED + MSY_SIGN_SEED_BYTES) {
        return false;
    }
    const uint32_t version = msy_get_be32(start.data + MSY_BACKUP_AT_VERSION);
    const uint64_t length = msy_get_be64(start.data + MSY_BACKUP_AT_LENGTH);
    return memcmp(start.data, MSY_BACKUP_MAGIC, sizeof MSY_BACKUP_MAGIC) == 0 &&
           (version == MSY_BACKUP_VERSION || version == MSY_BACKUP_VERSION_TAIL) &&
           msy_get_be32(start.data + MSY_BACKUP_AT_STORE_VERSION) <= UINT8_MAX && length > 0 &&
           length < UINT64_C(1) << 48;
}

static bool secrets_is_recovery_key(meshsync_bytes start)
{
    char text[MSY_RECOVERY_TEXT_BYTES] = "";
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    memcpy(text, start.data, start.len < sizeof text ? start.len : sizeof text - 1);
    const bool is_valid = msy_recovery_read(text, seed, NULL) == MESHSYNC_OK;
    msy_wipe(text, sizeof text);
    msy_wipe(seed, sizeof seed);
    return is_valid;
}

static bool secrets_starts_key(meshsync_bytes start)
{
    return secrets_is_open_key(start) || secrets_is_open_backup(start) ||
           secrets_is_recovery_key(start);
}

meshsync_status msy_secrets_check_file(struct msy_alloc *alloc, int file,
                                       meshsync_status (*tick)(void *user), void *user,
                                       const char **problem)
{
    const struct msy_unpack unpack = {
        alloc, {SECRETS_KEY_MAGIC, MSY_BACKUP_MAGIC, "msr1-"}, secrets_starts_key, tick, user};
    const meshsync_status status = msy_unpack_search(&unpack, file);
    *problem = status == MESHSYNC_E_EXISTS  ? "holds an unprotected secret key of a node or space"
               : status == MESHSYNC_E_LIMIT ? "expands too far to be searched for secret keys"
                                            : NULL;
    return *problem != NULL ? MESHSYNC_E_REFUSED : status;
}

uint64_t msy_secrets_bytes_read(uint64_t size)
{
    return size < MSY_UNPACK_FILE_BYTES ? size : MSY_UNPACK_FILE_BYTES;
}

/* ---- Directories ---- */

struct secrets_search {
    struct msy_buf patterns;
    char names[SECRETS_NAMES_BYTES];
    char text[MSY_IGNORE_BYTES_MAX];
};

static int secrets_note_ignored(void *user, int dir_fd, const char *name)
{
    struct secrets_search *search = user;
    const size_t len = strlen(search->names);
    char shown[SECRETS_NAMES_BYTES];
    struct stat about;
    msy_text_escape(name, shown, sizeof shown);
    if (len + sizeof ", " + strlen(shown) <= sizeof search->names &&
        fstatat(dir_fd, name, &about, AT_SYMLINK_NOFOLLOW) == 0 &&
        msy_ignore_match_entry(msy_buf_bytes(&search->patterns), msy_key_name(name),
                               S_ISDIR(about.st_mode))) {
        (void)snprintf(search->names + len, sizeof search->names - len, ", %.*s",
                       (int)strlen(shown), shown);
    }
    return 0;
}

/* Finds some of the entries that Git ignores. They serve only as examples in a message. */
static void secrets_name_ignored(struct secrets_search *search, int fd)
{
    const int file = openat(fd, MSY_GIT_IGNORE_NAME, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    size_t len = 0;
    (void)(file >= 0 && msy_fs_read(file, search->text, sizeof search->text, &len) == 0 &&
           msy_ignore_parse(msy_bytes(search->text, len), &search->patterns) == MESHSYNC_OK &&
           msy_fs_each(fd, ".", secrets_note_ignored, search) == 0);
    msy_fs_close(file);
}

static bool secrets_is_home(int fd)
{
    const char *home = getenv("HOME");
    struct stat own, given;
    return fstatat(fd, ".ssh", &own, 0) == 0 ||
           (home != NULL && home[0] == '/' && stat(home, &given) == 0 && fstat(fd, &own) == 0 &&
            given.st_dev == own.st_dev && given.st_ino == own.st_ino);
}

static meshsync_status secrets_refuse(struct msy_alloc *alloc, int fd, const char *path,
                                      meshsync_error *error)
{
    char place[SECRETS_PLACE_BYTES] = "";
    if (path[0] != '\0') {
        place[0] = ' ';
        msy_text_escape(path, place + 1, sizeof place - 1);
    }
    if (secrets_is_home(fd)) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "this would publish the whole home directory%s, with files such as .ssh; "
                        "list the private paths in a " MSY_FOLDER_IGNORE_FILE
                        " at its top (an empty one excludes nothing)",
                        place);
    }
    struct secrets_search *search = msy_new(alloc, sizeof *search);
    if (search == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_buf_init(&search->patterns, alloc, MSY_IGNORE_SETS_BYTES_MAX);
    secrets_name_ignored(search, fd);
    (void)msy_fail(error, MESHSYNC_E_REFUSED,
                   "this would publish the whole Git work tree%s, with its ignored files; "
                   "list private paths (such as .git%s) in a " MSY_FOLDER_IGNORE_FILE
                   " at its top (an empty one excludes nothing)",
                   place, search->names);
    msy_buf_fini(&search->patterns);
    msy_free(alloc, search, sizeof *search);
    return MESHSYNC_E_REFUSED;
}

meshsync_status msy_secrets_check_directory(struct msy_alloc *alloc, int dir_fd, const char *name,
                                            const char *path, bool *is_decided,
                                            meshsync_error *error)
{
    struct stat about;
    const int fd = openat(dir_fd, name, O_PATH | O_DIRECTORY | O_CLOEXEC);
    *is_decided = fd >= 0 && fstatat(fd, MSY_FOLDER_IGNORE_FILE, &about, AT_SYMLINK_NOFOLLOW) == 0;
    const bool is_private =
        fd >= 0 && !*is_decided && (fstatat(fd, ".git", &about, 0) == 0 || secrets_is_home(fd));
    const meshsync_status status =
        is_private ? secrets_refuse(alloc, fd, path, error) : MESHSYNC_OK;
    msy_fs_close(fd);
    return status;
}

struct secrets_walk {
    struct msy_buf patterns;
    bool follows_links; /* Only the first of each path, which cannot lead in circles. */
    uint32_t depth;
    meshsync_status status;
    meshsync_error *error;
    char path[PATH_MAX];
};

static int secrets_visit(void *user, int dir_fd, const char *name);

static void secrets_enter(struct secrets_walk *walk, int dir_fd, const char *name)
{
    bool is_decided = false;
    walk->status = msy_secrets_check_directory(walk->patterns.alloc, dir_fd, name, walk->path,
                                               &is_decided, walk->error);
    if (walk->status == MESHSYNC_OK && !is_decided && walk->depth < SECRETS_DEPTH_MAX) {
        walk->depth++;
        /* A directory that cannot be listed cannot be published either. */
        (void)msy_fs_each(dir_fd, name, secrets_visit, walk);
        walk->depth--;
    }
}

static int secrets_visit(void *user, int dir_fd, const char *name)
{
    struct secrets_walk *walk = user;
    const size_t len = strlen(walk->path);
    const bool follows = walk->follows_links;
    struct stat about;
    if (walk->status != MESHSYNC_OK || strcmp(name, MSY_FOLDER_META) == 0 ||
        len + 1 + strlen(name) >= sizeof walk->path ||
        fstatat(dir_fd, name, &about, AT_SYMLINK_NOFOLLOW) != 0 ||
        !(S_ISDIR(about.st_mode) || (follows && S_ISLNK(about.st_mode)))) {
        return 0;
    }
    (void)snprintf(walk->path + len, sizeof walk->path - len, "%s%s", len > 0 ? "/" : "", name);
    walk->follows_links = follows && S_ISDIR(about.st_mode);
    if (!msy_ignore_match_entry(msy_buf_bytes(&walk->patterns), msy_key_name(walk->path), true)) {
        secrets_enter(walk, dir_fd, name);
    }
    walk->follows_links = follows;
    walk->path[len] = '\0';
    return 0;
}

meshsync_status msy_secrets_check_tree(struct msy_alloc *alloc, const char *directory,
                                       const char *ignore, bool follows_links,
                                       meshsync_error *error)
{
    struct secrets_walk *walk = msy_new(alloc, sizeof *walk);
    if (walk == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    walk->follows_links = follows_links;
    walk->error = error;
    msy_buf_init(&walk->patterns, alloc, MSY_IGNORE_SETS_BYTES_MAX);
    walk->status = msy_ignore_parse(msy_key_name(ignore), &walk->patterns);
    if (walk->status == MESHSYNC_OK) {
        secrets_enter(walk, AT_FDCWD, directory);
    } else {
        (void)msy_fail(error, walk->status, "cannot read the ignore patterns: %s",
                       meshsync_strerror(walk->status));
    }
    const meshsync_status status = walk->status;
    msy_buf_fini(&walk->patterns);
    msy_free(alloc, walk, sizeof *walk);
    return status;
}
