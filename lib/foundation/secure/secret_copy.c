/* SPDX-License-Identifier: Apache-2.0 */
/* Compares contents, not paths, because the library never learns where a secret comes from. That
 * also finds a file that was read through a link or by a command, and a forgotten copy. */
#include "secure/secret_copy.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/secret_text.h"
#include "fs/fs.h"
#include "secure/aead.h"
#include "secure/crypto.h"

enum {
    COPY_LEVELS_MAX = 3,     /* The folder, and two levels of directories. */
    COPY_ENTRIES_MAX = 1024, /* Per level, so that stored files do not slow down each opening. */
    COPY_MARKS_BYTES = 16    /* For a byte order mark and line endings. */
};

struct copy_search {
    meshsync_bytes secret;
    dev_t device;
    uint32_t entries_left;
    char name[NAME_MAX + 1]; /* Of the file that was found. */
    uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX];
};

static bool copy_is_secret(const struct copy_search *search, size_t len)
{
    return len == search->secret.len && msy_secret_equal(search->bytes, search->secret.data, len);
}

static bool copy_is_file(struct copy_search *search, int dir_fd, const char *name, uint64_t size)
{
    size_t len = 0;
    /* UTF-16 takes between two thirds and twice the bytes of UTF-8. */
    if (3 * size < 2 * search->secret.len || size > 2 * search->secret.len + COPY_MARKS_BYTES ||
        size > sizeof search->bytes) {
        return false;
    }
    const int file = msy_fs_open_user(dir_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const bool is_read = file >= 0 && msy_fs_read(file, search->bytes, (size_t)size, &len) == 0;
    msy_fs_close(file);
    return is_read && (copy_is_secret(search, len) ||
                       copy_is_secret(search, msy_secret_normalize(search->bytes, len)));
}

static DIR *copy_open(int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *entries = fd >= 0 ? fdopendir(fd) : NULL;
    if (entries == NULL) {
        msy_fs_close(fd);
    }
    return entries;
}

/* Compares the files that lie `level` directories down. Links and mounted directories are skipped,
 * because they lead to other disks. */
static bool copy_search_level(struct copy_search *search, const char *folder, size_t level)
{
    DIR *dirs[COPY_LEVELS_MAX] = {copy_open(AT_FDCWD, folder)};
    size_t depth = dirs[0] != NULL ? 1 : 0;
    bool found = false;
    search->entries_left = COPY_ENTRIES_MAX;
    while (depth > 0) {
        const int fd = dirfd(dirs[depth - 1]);
        const struct dirent *entry =
            !found && search->entries_left > 0 ? readdir(dirs[depth - 1]) : NULL;
        struct stat about;
        if (entry == NULL) {
            (void)closedir(dirs[--depth]);
            continue;
        }
        search->entries_left--;
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
            fstatat(fd, entry->d_name, &about, AT_SYMLINK_NOFOLLOW) != 0) {
            continue;
        }
        if (depth <= level && S_ISDIR(about.st_mode) && about.st_dev == search->device) {
            dirs[depth] = copy_open(fd, entry->d_name);
            depth += dirs[depth] != NULL ? 1 : 0;
        } else if (depth > level && S_ISREG(about.st_mode) &&
                   copy_is_file(search, fd, entry->d_name, (uint64_t)about.st_size)) {
            memcpy(search->name, entry->d_name, strnlen(entry->d_name, NAME_MAX));
            found = true;
        }
    }
    return found;
}

meshsync_status msy_secret_check_absent(const char *folder, meshsync_bytes secret,
                                        meshsync_error *error)
{
    struct stat about;
    if (folder == NULL || stat(folder, &about) != 0) {
        return MESHSYNC_OK;
    }
    struct copy_search *search = msy_guarded_new(sizeof *search);
    if (search == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory for the secret");
    }
    memset(search, 0, sizeof *search);
    search->secret = secret;
    search->device = about.st_dev;
    meshsync_status status = MESHSYNC_OK;
    for (size_t level = 0; level < COPY_LEVELS_MAX && status == MESHSYNC_OK; level++) {
        if (copy_search_level(search, folder, level)) {
            status = msy_fail(error, MESHSYNC_E_SECRET,
                              "the file '%.80s' in the node's folder holds the secret, so any copy "
                              "of the folder could be unlocked: move the file to another disk",
                              search->name);
        }
    }
    msy_guarded_free(search);
    return status;
}
