/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes keys by their bytes, and directories that usually hold credentials. */
#include "folder/secrets.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "files/ignore.h"
#include "folder/names.h"
#include "fs/fs.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "node/backup_copy.h"
#include "node/git_ignore.h"
#include "secure/keyring.h"
#include "secure/recovery_key.h"

/* Enough for the output of a command that prints a recovery key. A longer text is a document. */
enum { SECRETS_START_BYTES = 2048 };
enum { SECRETS_NAMES_BYTES = 48 }; /* Leaves a message the length for its remedy. */

#define SECRETS_KEY_MAGIC "MSYKEY"
enum { SECRETS_KEY_VERSION_AT = 6, SECRETS_KEY_FLAGS_AT = 7 };

/* ---- Keys ---- */

bool msy_secrets_is_key_file(meshsync_bytes start)
{
    /* No text has a control character where the version is. */
    return start.len > SECRETS_KEY_FLAGS_AT &&
           memcmp(start.data, SECRETS_KEY_MAGIC, SECRETS_KEY_VERSION_AT) == 0 &&
           start.data[SECRETS_KEY_VERSION_AT] < '\t';
}

static bool secrets_is_open_key(meshsync_bytes start)
{
    return msy_secrets_is_key_file(start) &&
           (start.data[SECRETS_KEY_FLAGS_AT] & MSY_KEY_PROTECTED) == 0;
}

static bool secrets_is_open_backup(meshsync_bytes start)
{
    return start.len > MSY_BACKUP_AT_SEED &&
           memcmp(start.data, MSY_BACKUP_MAGIC, sizeof MSY_BACKUP_MAGIC) == 0 &&
           (msy_get_be32(start.data + MSY_BACKUP_AT_VERSION) != MSY_BACKUP_VERSION_KEYS ||
            secrets_is_open_key(
                msy_bytes(start.data + MSY_BACKUP_AT_KEYS, start.len - MSY_BACKUP_AT_KEYS)));
}

static bool secrets_has_recovery_key(const char *text)
{
    char key[MSY_RECOVERY_TEXT_BYTES];
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    bool has = false;
    for (; !has && (text = strstr(text, "msr1-")) != NULL; text++) {
        (void)snprintf(key, sizeof key, "%.*s", (int)sizeof key - 1, text);
        has = msy_recovery_read(key, seed, NULL) == MESHSYNC_OK;
    }
    msy_wipe(key, sizeof key);
    msy_wipe(seed, sizeof seed);
    return has;
}

bool msy_secrets_has_key(int file)
{
    char start[SECRETS_START_BYTES + 1];
    size_t len = 0;
    /* A file that cannot be read cannot be published either. */
    (void)msy_fs_read_at(file, start, SECRETS_START_BYTES, 0, &len);
    start[len] = '\0';
    const bool has = secrets_is_open_key(msy_bytes(start, len)) ||
                     secrets_is_open_backup(msy_bytes(start, len)) ||
                     (len < SECRETS_START_BYTES && secrets_has_recovery_key(start));
    msy_wipe(start, len);
    return has;
}

/* ---- Directories ---- */

struct secrets_search {
    struct msy_buf patterns;
    char names[SECRETS_NAMES_BYTES];
    char home[PATH_MAX];
    char text[MSY_IGNORE_BYTES_MAX];
};

static bool secrets_holds_home(struct secrets_search *search, int fd)
{
    const char *given = getenv("HOME");
    char *home = search->home;
    struct stat own, above;
    if (given == NULL || given[0] != '/' || msy_fs_realpath(given, home) == NULL ||
        fstat(fd, &own) != 0) {
        return false;
    }
    for (; home[0] != '\0'; *strrchr(home, '/') = '\0') {
        if (stat(home, &above) == 0 && above.st_dev == own.st_dev && above.st_ino == own.st_ino) {
            return true;
        }
    }
    return false;
}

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

static meshsync_status secrets_check(struct secrets_search *search, int fd, meshsync_error *error)
{
    struct stat about;
    if (fstatat(fd, MSY_FOLDER_IGNORE_FILE, &about, AT_SYMLINK_NOFOLLOW) == 0) {
        return MESHSYNC_OK;
    }
    if (secrets_holds_home(search, fd)) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "this would publish your whole home directory, with files such as .ssh; "
                        "list the private paths in a " MSY_FOLDER_IGNORE_FILE
                        " at its top (an empty one excludes nothing)");
    }
    if (fstatat(fd, ".git", &about, 0) != 0) {
        return MESHSYNC_OK;
    }
    secrets_name_ignored(search, fd);
    return msy_fail(error, MESHSYNC_E_REFUSED,
                    "this would publish a whole Git work tree, with the files that Git ignores; "
                    "list the private paths (such as .git%s) in a " MSY_FOLDER_IGNORE_FILE
                    " at its top (an empty one excludes nothing)",
                    search->names);
}

meshsync_status msy_secrets_check_directory(struct msy_alloc *alloc, const char *directory,
                                            meshsync_error *error)
{
    struct secrets_search *search = msy_new(alloc, sizeof *search);
    if (search == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_buf_init(&search->patterns, alloc, MSY_IGNORE_SETS_BYTES_MAX);
    const int fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    const meshsync_status status = fd >= 0 ? secrets_check(search, fd, error) : MESHSYNC_OK;
    msy_fs_close(fd);
    msy_buf_fini(&search->patterns);
    msy_free(alloc, search, sizeof *search);
    return status;
}
