/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, creates and replaces the file identity.key. The functions are declared in
 * secure/keyring.h. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/close_on_fork.h"
#include "base/error.h"
#include "fs/fs.h"
#include "secure/keyring.h"

enum { KEY_TAG_BYTES = 8, KEY_PATH_MAX = 1500 };

static const char key_temporary[] = MSY_KEY_FILE_NAME ".";

static meshsync_status key_check_path(const char *folder, meshsync_error *error)
{
    return strlen(folder) + sizeof "/" MSY_KEY_FILE_NAME <= KEY_PATH_MAX
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID, "the folder path is too long");
}

static meshsync_status key_status(int failure)
{
    if (failure == ENOSPC || failure == EDQUOT || failure == EFBIG) {
        return MESHSYNC_E_DISK_FULL;
    }
    if (failure == EMFILE || failure == ENFILE) {
        return MESHSYNC_E_RESOURCE;
    }
    if (failure == ENOMEM) {
        return MESHSYNC_E_NO_MEMORY;
    }
    return failure == EACCES || failure == EPERM || failure == EROFS ? MESHSYNC_E_PERMISSION
                                                                     : MESHSYNC_E_IO;
}

/* `failure` is 0 or an errno. */
static meshsync_status key_result(int failure, const char *verb, const char *folder,
                                  meshsync_error *error)
{
    return failure == 0 ? MESHSYNC_OK
                        : msy_fail_errno(error, key_status(failure), failure,
                                         "cannot %s %.160s/" MSY_KEY_FILE_NAME, verb, folder);
}

/* ---- Reading ---- */

static meshsync_status key_read(int fd, const char *folder, struct msy_key_file *file,
                                meshsync_error *error)
{
    struct stat info;
    if (fstat(fd, &info) != 0) {
        return key_result(errno, "stat", folder, error);
    }
    if (!S_ISREG(info.st_mode)) {
        return msy_fail_because(error, MESHSYNC_E_STORE_CORRUPT, MESHSYNC_REASON_KEY_FILE_DAMAGED,
                                "%.160s/" MSY_KEY_FILE_NAME " is not a file", folder);
    }
    file->mode = info.st_mode & 07777;
    const int failure = msy_fs_read(fd, file->bytes, sizeof file->bytes, &file->len);
    return key_result(failure, "read", folder, error);
}

meshsync_status msy_key_file_read(int folder_fd, const char *folder, struct msy_key_file *file,
                                  meshsync_error *error)
{
    /* O_NONBLOCK keeps open() from blocking if the path is a FIFO. */
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
    char path[KEY_PATH_MAX];
    memset(file, 0, sizeof *file);
    meshsync_status status = key_check_path(folder, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)snprintf(path, sizeof path, "%s/" MSY_KEY_FILE_NAME, folder);
    const int fd = folder_fd >= 0 ? openat(folder_fd, MSY_KEY_FILE_NAME, flags) : open(path, flags);
    if (fd < 0) {
        return errno == ENOENT || errno == ENOTDIR
                   ? msy_fail_errno(error, MESHSYNC_E_NOT_FOUND, errno, "%s does not exist", path)
                   : key_result(errno, "open", folder, error);
    }
    status = key_read(fd, folder, file, error);
    (void)close(fd);
    return status;
}

meshsync_status msy_keyring_read(struct msy_keyring *ring, const char *folder, enum msy_key_use use,
                                 meshsync_error *error)
{
    memset(&ring->head, 0, sizeof ring->head);
    const meshsync_status status = msy_key_file_read(-1, folder, &ring->file, error);
    if (status == MESHSYNC_OK && use != MSY_KEY_READ && (ring->file.mode & 077) != 0) {
        return msy_fail(error, MESHSYNC_E_PERMISSION,
                        "%.140s/" MSY_KEY_FILE_NAME
                        " has insecure mode %04o; change it to 0600, with user %u as its owner",
                        folder, (unsigned)ring->file.mode, (unsigned)geteuid());
    }
    return status == MESHSYNC_OK ? msy_key_file_parse(&ring->file, folder, &ring->head, error)
                                 : status;
}

meshsync_status msy_keyring_check_current(const struct msy_keyring *ring, const char *folder,
                                          meshsync_error *error)
{
    struct msy_key_file now;
    const meshsync_status status = msy_key_file_read(ring->lock_fd, folder, &now, error);
    const bool is_same =
        now.len == ring->file.len && msy_secret_equal(now.bytes, ring->file.bytes, now.len);
    msy_wipe(&now, sizeof now);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    return is_same ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_BUSY,
                              "the node's keys were changed meanwhile: try again");
}

/* ---- Writing ---- */

meshsync_status msy_keyring_acquire(struct msy_keyring *ring, const char *folder,
                                    meshsync_error *error)
{
    const int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return key_result(errno, "create", folder, error);
    }
    msy_inherit_register(fd);
    /* The lock is on the folder, because the file is replaced. Creating it is exclusive anyway. */
    if (ring->file.len == 0 || flock(fd, LOCK_EX | LOCK_NB) == 0) {
        ring->lock_fd = fd;
        return MESHSYNC_OK;
    }
    const int failure = errno;
    msy_inherit_close(fd);
    return failure == EWOULDBLOCK
               ? msy_fail(error, MESHSYNC_E_BUSY,
                          "the node's keys are being changed: try again when that has ended")
               : key_result(failure, "lock", folder, error);
}

void msy_keyring_release(struct msy_keyring *ring)
{
    if (ring->lock_fd >= 0) {
        (void)flock(ring->lock_fd, LOCK_UN); /* A forked child may still have the descriptor. */
        msy_inherit_close(ring->lock_fd);
        ring->lock_fd = -1;
    }
}

static bool key_is_temporary(const char *name)
{
    const size_t at = sizeof key_temporary - 1;
    const size_t digits = (size_t)2 * KEY_TAG_BYTES;
    return strncmp(name, key_temporary, at) == 0 &&
           strspn(name + at, "0123456789abcdef") == digits && name[at + digits] == '\0';
}

/* Such files may hold the keys in the clear, or under another secret. Acquires the lock if it finds
 * one. */
static meshsync_status key_remove_temporary(struct msy_keyring *ring, const char *folder,
                                            meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    DIR *entries = opendir(folder);
    if (entries == NULL) {
        return key_result(errno, "look for copies of", folder, error);
    }
    for (const struct dirent *entry; status == MESHSYNC_OK && (entry = readdir(entries)) != NULL;) {
        if (key_is_temporary(entry->d_name)) {
            status = ring->lock_fd < 0 ? msy_keyring_acquire(ring, folder, error) : MESHSYNC_OK;
            if (status == MESHSYNC_OK && unlinkat(ring->lock_fd, entry->d_name, 0) != 0) {
                status = key_result(errno, "remove a copy of", folder, error);
            }
        }
    }
    (void)closedir(entries);
    return status;
}

void msy_keyring_tidy(struct msy_keyring *ring, const char *folder)
{
    const bool holds = ring->lock_fd >= 0;
    (void)key_remove_temporary(ring, folder, NULL);
    if (!holds) {
        msy_keyring_release(ring);
    }
}

meshsync_status msy_keyring_sync_folder(const char *folder, meshsync_error *error)
{
    return key_result(msy_fs_sync_dir_at(AT_FDCWD, folder), "sync the folder of", folder, error);
}

static meshsync_status key_save(struct msy_keyring *ring, const char *folder, meshsync_error *error)
{
    char name[sizeof key_temporary + 2 * KEY_TAG_BYTES];
    uint8_t tag[KEY_TAG_BYTES];
    struct msy_entropy entropy = msy_crypto_entropy();
    entropy.fill(entropy.user, tag, sizeof tag);
    memcpy(name, key_temporary, sizeof key_temporary);
    msy_hex_encode(name + sizeof key_temporary - 1, tag, sizeof tag);
    const bool is_new = ring->file.len == 0;
    struct msy_key_file file;
    msy_key_file_encode(ring, &file);
    struct msy_fs_replacement replacement = {.dir_fd = ring->lock_fd,
                                             .name = MSY_KEY_FILE_NAME,
                                             .temporary = name,
                                             .is_exclusive = is_new};
    const int failure = msy_fs_replace(&replacement, msy_bytes(file.bytes, file.len));
    if (replacement.is_published) {
        ring->file = file;
    }
    msy_wipe(&file, sizeof file);
    if (failure == EEXIST) {
        return msy_fail(error, MESHSYNC_E_EXISTS, "%.160s/" MSY_KEY_FILE_NAME " already exists",
                        folder);
    }
    if (!replacement.is_published) {
        return key_result(failure, is_new ? "create" : "replace", folder, error);
    }
    return key_result(failure, "sync the folder, which already has the new", folder, error);
}

meshsync_status msy_keyring_save(struct msy_keyring *ring, const char *folder,
                                 meshsync_error *error)
{
    const bool holds = ring->lock_fd >= 0;
    meshsync_status status = key_check_path(folder, error);
    status = status == MESHSYNC_OK && !holds ? msy_keyring_acquire(ring, folder, error) : status;
    if (status == MESHSYNC_OK && ring->file.len > 0) {
        status = msy_keyring_check_current(ring, folder, error);
        status = status == MESHSYNC_OK ? key_remove_temporary(ring, folder, error) : status;
    }
    status = status == MESHSYNC_OK ? key_save(ring, folder, error) : status;
    if (!holds) {
        msy_keyring_release(ring);
    }
    return status;
}

meshsync_status msy_identity_store(const char *folder, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                   meshsync_error *error)
{
    struct msy_keyring *ring = NULL;
    meshsync_status status = msy_keyring_new(&ring, error);
    if (ring != NULL) {
        memcpy(ring->keys.seed, seed, sizeof ring->keys.seed);
        status = msy_keyring_save(ring, folder, error);
    }
    msy_keyring_free(ring);
    return status;
}
