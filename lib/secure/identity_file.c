/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the identity file, folder/identity.key. The functions are declared in
 * secure/identity.h. The columns below are offset, length and content.
 *
 *   0  6  "MSYKEY"
 *   6  1  format version, 1
 *   7  1  zero
 *   8 32  the secret Ed25519 seed
 *  40  8  checksum: the first 8 bytes of H(16; all preceding bytes)
 *
 * The checksum detects damage but does not authenticate the file.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/file_owner.h"
#include "secure/keyring.h"

enum {
    KEY_VERSION_AT = 6,
    KEY_VERSION = 1,
    KEY_SEED_AT = 8,
    KEY_CHECK_AT = KEY_SEED_AT + MSY_SIGN_SEED_BYTES,
    KEY_CHECK_BYTES = 8,
    KEY_FILE_BYTES = KEY_CHECK_AT + KEY_CHECK_BYTES,
    KEY_TAG_BYTES = 8,
    KEY_PATH_MAX = 1500
};
_Static_assert(KEY_FILE_BYTES == 48, "the size of an identity file is fixed");

static const uint8_t key_head[KEY_SEED_AT] = {'M', 'S', 'Y', 'K', 'E', 'Y', KEY_VERSION, 0};

static void key_check(const uint8_t *bytes, uint8_t check[16])
{
    const meshsync_bytes part = {bytes, KEY_CHECK_AT};
    msy_hash(check, 16, &part, 1);
}

static bool key_path(char *out, const char *folder, const char *name)
{
    int len = snprintf(out, KEY_PATH_MAX, "%s/%s", folder, name);
    return len > 0 && len < KEY_PATH_MAX;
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

static bool key_write_all(int fd, const uint8_t *bytes, size_t len)
{
    size_t at = 0;
    while (at < len) {
        ssize_t wrote = write(fd, bytes + at, len - at);
        if (wrote == 0) {
            errno = EIO;
            return false;
        }
        if (wrote < 0 && errno != EINTR) {
            return false;
        }
        at += wrote > 0 ? (size_t)wrote : 0;
    }
    return fsync(fd) == 0;
}

/* Syncs the folder, so that a new file's name survives a crash. Returns 0 or an errno. */
static int key_sync_folder(const char *folder)
{
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    msy_owner_match_folder(fd, "identity.key");
    int failure = fsync(fd) == 0 ? 0 : errno;
    (void)close(fd);
    return failure;
}

/* Renames temp_path to `path`, unless `path` already exists. Uses link(), or renameat2() on file
 * systems without hard links. Returns 0 or an errno. */
static int key_name(const char *temp_path, const char *path)
{
    if (link(temp_path, path) == 0) {
        (void)unlink(temp_path); /* A failure only leaves a second link to a private file. */
        return 0;
    }
    if (errno != EPERM && errno != EOPNOTSUPP && errno != ENOSYS) {
        return errno;
    }
    return renameat2(AT_FDCWD, temp_path, AT_FDCWD, path, RENAME_NOREPLACE) == 0 ? 0 : errno;
}

/* Writes the file under a temporary name and then renames it, so that a file with the final name is
 * always complete. The temporary name is unique, so that several processes can do this at the same
 * time. */
static meshsync_status key_publish(const char *folder, const uint8_t bytes[KEY_FILE_BYTES],
                                   meshsync_error *error)
{
    static const char prefix[] = "identity.key.";
    char path[KEY_PATH_MAX];
    char temp_path[KEY_PATH_MAX];
    char name[sizeof prefix + 2 * KEY_TAG_BYTES];
    uint8_t tag[KEY_TAG_BYTES];
    struct msy_entropy entropy = msy_crypto_entropy(); /* Used only for the temporary name. */
    entropy.fill(entropy.user, tag, sizeof tag);
    memcpy(name, prefix, sizeof prefix);
    msy_hex_encode(name + sizeof prefix - 1, tag, sizeof tag);
    if (!key_path(path, folder, "identity.key") || !key_path(temp_path, folder, name)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the folder path is too long");
    }
    int fd = open(temp_path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    int failure = fd < 0 ? errno : 0;
    if (fd >= 0) {
        failure = key_write_all(fd, bytes, KEY_FILE_BYTES) ? 0 : errno;
        (void)close(fd); /* The data is already synced. */
        failure = failure == 0 ? key_name(temp_path, path) : failure;
        if (failure != 0) {
            (void)unlink(temp_path);
        }
    }
    if (failure == EEXIST) {
        return msy_fail(error, MESHSYNC_E_EXISTS, "%s already exists", path);
    }
    if (failure == 0) {
        failure = key_sync_folder(folder);
    }
    return failure == 0
               ? MESHSYNC_OK
               : msy_fail_errno(error, key_status(failure), failure, "cannot create %s", path);
}

meshsync_status msy_identity_store(const char *folder, const uint8_t seed[MSY_SIGN_SEED_BYTES],
                                   meshsync_error *error)
{
    uint8_t bytes[KEY_FILE_BYTES];
    uint8_t check[16];
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no system source of randomness");
    }
    memcpy(bytes, key_head, sizeof key_head);
    memcpy(bytes + KEY_SEED_AT, seed, MSY_SIGN_SEED_BYTES);
    key_check(bytes, check);
    memcpy(bytes + KEY_CHECK_AT, check, KEY_CHECK_BYTES);
    meshsync_status status = key_publish(folder, bytes, error);
    msy_wipe(bytes, sizeof bytes);
    msy_wipe(check, sizeof check);
    return status;
}

/* Reads the identity file. Up to one extra byte is read, so that an overlong file is detected. */
static meshsync_status key_read(int fd, const char *path, uint8_t bytes[KEY_FILE_BYTES + 1],
                                size_t *len, meshsync_error *error)
{
    struct stat info;
    if (fstat(fd, &info) != 0) {
        return msy_fail_errno(error, key_status(errno), errno, "cannot stat %s", path);
    }
    if (!S_ISREG(info.st_mode)) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "%s is not a file", path);
    }
    if ((info.st_mode & 077) != 0) {
        return msy_fail(error, MESHSYNC_E_PERMISSION,
                        "%s has insecure mode %04o; change it to 0600", path,
                        (unsigned)(info.st_mode & 07777));
    }
    while (*len < KEY_FILE_BYTES + 1) {
        ssize_t got = read(fd, bytes + *len, KEY_FILE_BYTES + 1 - *len);
        if (got == 0) {
            break;
        }
        if (got < 0 && errno != EINTR) {
            return msy_fail_errno(error, key_status(errno), errno, "cannot read %s", path);
        }
        *len += got > 0 ? (size_t)got : 0;
    }
    return MESHSYNC_OK;
}

static const char key_remedy[] = "restore it from a backup";

static meshsync_status key_validate(const char *path, const uint8_t *bytes, size_t len,
                                    meshsync_error *error)
{
    uint8_t check[16];
    if (len < KEY_SEED_AT || memcmp(bytes, key_head, KEY_VERSION_AT) != 0) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "%s is not an identity file; %s", path,
                        key_remedy);
    }
    if (bytes[KEY_VERSION_AT] != KEY_VERSION) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "%s has version %u, expected %d; use a later release", path,
                        (unsigned)bytes[KEY_VERSION_AT], (int)KEY_VERSION);
    }
    if (len != KEY_FILE_BYTES) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "%s is %s: expected %d bytes; %s", path,
                        len < KEY_FILE_BYTES ? "truncated" : "too long", (int)KEY_FILE_BYTES,
                        key_remedy);
    }
    key_check(bytes, check);
    bool good = bytes[KEY_SEED_AT - 1] == 0 &&
                msy_secret_equal(check, bytes + KEY_CHECK_AT, KEY_CHECK_BYTES);
    msy_wipe(check, sizeof check);
    return good ? MESHSYNC_OK
                : msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "%s is damaged: wrong checksum; %s",
                           path, key_remedy);
}

static meshsync_status key_open(const char *path, struct msy_identity **identity,
                                meshsync_error *error)
{
    uint8_t bytes[KEY_FILE_BYTES + 1];
    size_t len = 0;
    /* O_NONBLOCK keeps open() from blocking if the path is a FIFO. */
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT) {
        return msy_fail_errno(error, MESHSYNC_E_NOT_FOUND, errno, "%s does not exist", path);
    }
    if (fd < 0) {
        return msy_fail_errno(error, key_status(errno), errno, "cannot open %s", path);
    }
    meshsync_status status = key_read(fd, path, bytes, &len, error);
    (void)close(fd);
    if (status == MESHSYNC_OK) {
        status = key_validate(path, bytes, len, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_identity_new(bytes + KEY_SEED_AT, identity, error);
    }
    msy_wipe(bytes, sizeof bytes);
    return status;
}

meshsync_status msy_identity_load(const char *folder, bool create, struct msy_entropy entropy,
                                  struct msy_identity **identity, meshsync_error *error)
{
    char path[KEY_PATH_MAX];
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    *identity = NULL;
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "no system source of randomness");
    }
    if (!key_path(path, folder, "identity.key")) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the folder path is too long");
    }
    meshsync_status status = key_open(path, identity, error);
    if (status != MESHSYNC_E_NOT_FOUND || !create) {
        return status;
    }
    entropy.fill(entropy.user, seed, sizeof seed);
    status = msy_identity_store(folder, seed, error);
    msy_wipe(seed, sizeof seed);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_EXISTS) {
        /* Another process may have created the file first. */
        status = key_open(path, identity, error);
    }
    return status;
}
