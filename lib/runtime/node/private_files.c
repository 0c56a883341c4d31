/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, replaces, locks and converts the files in a node's folder "private". */
#include "node/private_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/callback_wrappers.h"
#include "base/close_on_fork.h"
#include "base/interrupt.h"
#include "fs/fs.h"
#include "fs/range_lock.h"
#include "node/common.h"
#include "secure/aead.h"

enum {
    PRIVATE_ID_CHARS = 32,
    /* A file has a nonce, the name padded with zeros, the caller's bytes and a tag. */
    PRIVATE_AT_BYTES = MSY_AEAD_NONCE_BYTES + MSY_PRIVATE_NAME_BYTES_MAX,
    PRIVATE_EXTRA_BYTES = PRIVATE_AT_BYTES + MSY_AEAD_TAG_BYTES,
    PRIVATE_LOCK_MS_MAX =
        60000 /* Far longer than it takes to compute and write the largest file. */
};

static const char private_label[] = "a private file";

struct private_folder {
    int fd;
    const uint8_t *key; /* The store key, or NULL. */
    struct msy_alloc alloc;
    uint8_t *data; /* One whole file. */
    size_t size;
    meshsync_error *error;
};

static meshsync_status private_fail(const struct private_folder *at, const char *doing)
{
    return msy_fs_fail("the node's folder \"private\"", errno, doing, at->error);
}

static meshsync_status private_sync(const struct private_folder *at, int fd)
{
    return msy_fs_sync_dir(fd) == 0 ? MESHSYNC_OK : private_fail(at, "sync failed");
}

/* A plain node uses a key of zeros, which still detects damage. */
static void private_derive(const struct private_folder *at, const char *label,
                           meshsync_bytes context, uint8_t out[MSY_AEAD_KEY_BYTES])
{
    static const uint8_t zeros[MSY_AEAD_KEY_BYTES] = {0};
    msy_derive_key(out, at->key != NULL ? at->key : zeros, label, context);
}

static void private_id(const struct private_folder *at, const char *name,
                       char id[PRIVATE_ID_CHARS + 1])
{
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    private_derive(at, "private name", msy_bytes(name, strnlen(name, MSY_PRIVATE_NAME_BYTES_MAX)),
                   hash);
    msy_hex_encode(id, hash, PRIVATE_ID_CHARS / 2);
}

static meshsync_status private_open(struct private_folder *at, int node_fd, bool creates)
{
    msy_alloc_init(&at->alloc, NULL, NULL, 0);
    at->fd = -1;
    if (creates && mkdirat(node_fd, "private", 0700) == 0) {
        msy_fs_match_owner(node_fd, "private");
    } else if (creates && errno != EEXIST) {
        return private_fail(at, "cannot create it");
    }
    at->fd = openat(node_fd, "private", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return at->fd >= 0 ? MESHSYNC_OK : private_fail(at, "cannot open it");
}

static void private_release(struct private_folder *at)
{
    if (at->data != NULL) {
        msy_wipe(at->data, at->size);
        msy_free(&at->alloc, at->data, at->size);
        at->data = NULL;
    }
}

static void private_close(struct private_folder *at)
{
    private_release(at);
    if (at->fd >= 0) {
        (void)close(at->fd);
    }
}

static meshsync_status private_allocate(struct private_folder *at, size_t size)
{
    private_release(at);
    at->size = size;
    at->data = msy_new(&at->alloc, size);
    if (at->data == NULL) {
        (void)msy_fail(at->error, MESHSYNC_E_NO_MEMORY, "out of memory");
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(at->data, 0, PRIVATE_AT_BYTES);
    return MESHSYNC_OK;
}

/* Reads a file into at->data, and sets *is_whole, unless its size is invalid. */
static meshsync_status private_read_file(struct private_folder *at, int fd, bool *is_whole)
{
    struct stat file;
    size_t got = 0;
    if (fstat(fd, &file) != 0) {
        return msy_fs_fail(private_label, errno, "stat failed", at->error);
    }
    const uint64_t size = (uint64_t)file.st_size;
    if (size < PRIVATE_EXTRA_BYTES || size - PRIVATE_EXTRA_BYTES > MESHSYNC_PRIVATE_BYTES_MAX) {
        return MESHSYNC_OK;
    }
    meshsync_status status = private_allocate(at, (size_t)size);
    status = status == MESHSYNC_OK ? msy_interrupt_poll(at->error) : status;
    if (status == MESHSYNC_OK && msy_fs_read(fd, at->data, at->size, &got) != 0) {
        status = msy_fs_fail(private_label, errno, "read failed", at->error);
    }
    *is_whole = got == size;
    return status;
}

/* Reads and decrypts a file into at->data. */
static meshsync_status private_load(struct private_folder *at, const char *id)
{
    uint8_t key[MSY_AEAD_KEY_BYTES];
    bool is_whole = false;
    const int fd = openat(at->fd, id, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return private_fail(at, "cannot open a file");
    }
    meshsync_status status = private_read_file(at, fd, &is_whole);
    (void)close(fd);
    private_derive(at, "private file", msy_key_name(id), key);
    if (status == MESHSYNC_OK &&
        (!is_whole || !msy_aead_open(at->data + MSY_AEAD_NONCE_BYTES, msy_bytes(at->data, at->size),
                                     msy_bytes(NULL, 0), key))) {
        status = MESHSYNC_E_STORE_CORRUPT;
        (void)msy_fail(at->error, status, "the file private/%s in the node's folder is damaged",
                       id);
    }
    msy_wipe(key, sizeof key);
    return status;
}

/* Encrypts at->data, and replaces the file that it names. */
static meshsync_status private_store(struct private_folder *at)
{
    uint8_t key[MSY_AEAD_KEY_BYTES];
    char id[PRIVATE_ID_CHARS + 1];
    char temporary[PRIVATE_ID_CHARS + sizeof ".new"];
    const uint8_t *plain = at->data + MSY_AEAD_NONCE_BYTES;
    private_id(at, (const char *)plain, id);
    (void)snprintf(temporary, sizeof temporary, "%s.new", id);
    private_derive(at, "private file", msy_key_name(id), key);
    msy_aead_seal(at->data, msy_bytes(plain, at->size - MSY_AEAD_EXTRA_BYTES), msy_bytes(NULL, 0),
                  key);
    msy_wipe(key, sizeof key);
    struct msy_fs_replacement file = {.dir_fd = at->fd, .name = id, .temporary = temporary};
    return msy_fs_replace(&file, msy_bytes(at->data, at->size)) == 0
               ? MESHSYNC_OK
               : private_fail(at, file.is_published ? "sync failed" : "cannot replace a file");
}

meshsync_status msy_private_read(meshsync_node *node, const char *name, uint8_t *buffer,
                                 size_t capacity, size_t *len, meshsync_error *error)
{
    struct private_folder at = {.key = msy_node_store_key(node), .error = error};
    char id[PRIVATE_ID_CHARS + 1];
    private_id(&at, name, id);
    meshsync_status status = private_open(&at, node->folder_fd, false);
    status = status == MESHSYNC_OK ? private_load(&at, id) : status;
    /* The writer may have been killed between its rename and its sync. */
    status = status == MESHSYNC_OK ? private_sync(&at, at.fd) : status;
    *len = status == MESHSYNC_OK ? at.size - PRIVATE_EXTRA_BYTES : 0;
    if (*len > capacity) {
        status =
            msy_fail(error, MESHSYNC_E_LIMIT,
                     "a private file has %zu bytes, but at most %zu were expected", *len, capacity);
    } else if (*len > 0) {
        memcpy(buffer, at.data + PRIVATE_AT_BYTES, *len);
    }
    private_close(&at);
    return status;
}

meshsync_status msy_private_write(meshsync_node *node, const char *name, meshsync_bytes bytes,
                                  meshsync_error *error)
{
    struct private_folder at = {.key = msy_node_store_key(node), .error = error};
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    meshsync_status status = private_open(&at, node->folder_fd, true);
    /* The creator of the folder may have been killed before it made the folder durable. */
    status = status == MESHSYNC_OK ? private_sync(&at, node->folder_fd) : status;
    status =
        status == MESHSYNC_OK ? private_allocate(&at, bytes.len + PRIVATE_EXTRA_BYTES) : status;
    if (status == MESHSYNC_OK) {
        const meshsync_bytes text = msy_key_name(name);
        memcpy(at.data + MSY_AEAD_NONCE_BYTES, text.data, text.len);
        if (bytes.len > 0) {
            memcpy(at.data + PRIVATE_AT_BYTES, bytes.data, bytes.len);
        }
        status = private_store(&at);
    }
    private_close(&at);
    msy_thread_unguard(&guard);
    return status;
}

static meshsync_status private_acquire(const struct private_folder *at, int fd, struct flock *lock,
                                       uint64_t wait_ms)
{
    const struct timespec pause = {.tv_nsec = 2000000};
    const uint64_t deadline_ms = msy_clock_mono_ms() + wait_ms;
    while (msy_fs_set_lock(fd, lock) != 0) {
        if (errno != EAGAIN && errno != EACCES && errno != EINTR) {
            return private_fail(at, "cannot lock a file");
        }
        if (msy_clock_mono_ms() > deadline_ms) {
            return msy_fail(at->error, MESHSYNC_E_BUSY,
                            "another thread or process keeps a private file locked; try again");
        }
        if (msy_interrupt_poll(at->error) != MESHSYNC_OK) {
            return MESHSYNC_E_CANCELLED;
        }
        (void)nanosleep(&pause, NULL);
    }
    return MESHSYNC_OK;
}

/* Each name has one byte of the empty file "lock". */
meshsync_status msy_private_locked_within(meshsync_node *node, const char *name, uint64_t wait_ms,
                                          meshsync_private_fn callback, void *user,
                                          meshsync_error *error)
{
    struct private_folder at = {.error = error};
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    private_derive(&at, "private lock", msy_key_name(name), hash);
    struct flock lock = {.l_type = F_WRLCK,
                         .l_whence = SEEK_SET,
                         .l_start = (off_t)(msy_get_be64(hash) >> 2),
                         .l_len = 1};
    meshsync_status status = private_open(&at, node->folder_fd, true);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const int fd = openat(at.fd, "lock", O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0) {
        status = private_fail(&at, "cannot open the lock");
    } else {
        msy_inherit_register(fd);
        msy_fs_match_owner(at.fd, "lock");
        status = private_acquire(&at, fd, &lock, wait_ms);
        if (status == MESHSYNC_OK) {
            msy_call_close(callback, user); /* It has the same signature. */
        }
        msy_fs_close_locked(fd);
    }
    private_close(&at);
    return status;
}

meshsync_status msy_private_locked(meshsync_node *node, const char *name,
                                   meshsync_private_fn callback, void *user, meshsync_error *error)
{
    return msy_private_locked_within(node, name, PRIVATE_LOCK_MS_MAX, callback, user, error);
}

/* The lock file is never written, and no tool can copy the change time of an inode. */
meshsync_status msy_private_copy_id(meshsync_node *node, uint64_t *id, meshsync_error *error)
{
    struct stat lock;
    uint8_t hash[16];
    if (fstatat(node->folder_fd, "private/lock", &lock, AT_SYMLINK_NOFOLLOW) != 0) {
        return msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot inspect the file private/lock");
    }
    const uint64_t numbers[] = {lock.st_ino, (uint64_t)lock.st_ctim.tv_sec,
                                (uint64_t)lock.st_ctim.tv_nsec};
    const meshsync_bytes part = msy_bytes(numbers, sizeof numbers);
    msy_hash(hash, sizeof hash, &part, 1);
    *id = msy_get_be64(hash);
    return MESHSYNC_OK;
}

meshsync_status msy_private_lost(meshsync_node *node, int32_t *lost, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value = {0};
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_RESTORED), &value);
    msy_node_end_read(txn);
    *lost = status != MESHSYNC_E_NOT_FOUND;
    if (*lost == 0) {
        struct stat found;
        if (fstatat(node->folder_fd, MSY_RESTORED_FILE, &found, AT_SYMLINK_NOFOLLOW) == 0) {
            *lost = 2;
        } else if (errno != ENOENT) {
            return msy_fail_errno(error, MESHSYNC_E_IO, errno, "cannot read the node's folder");
        }
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_OK
               : msy_fail(error, status, "cannot read the store: %s", meshsync_strerror(status));
}

/* Temporary and damaged files are deleted, because the old key may still open parts of them. */
static meshsync_status private_convert_file(struct private_folder *at, const char *id,
                                            const uint8_t *from, const uint8_t *to)
{
    at->key = to;
    meshsync_status status = private_load(at, id);
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    at->key = from;
    status = private_load(at, id);
    at->key = to;
    status = status == MESHSYNC_OK ? private_store(at) : status;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    return unlinkat(at->fd, id, 0) == 0 ? MESHSYNC_OK : private_fail(at, "cannot delete a file");
}

static meshsync_status private_convert_all(struct private_folder *at, const uint8_t *from,
                                           const uint8_t *to)
{
    meshsync_status status = MESHSYNC_OK;
    DIR *entries = fdopendir(at->fd);
    if (entries == NULL) {
        return private_fail(at, "cannot list it");
    }
    while (status == MESHSYNC_OK) {
        errno = 0;
        const struct dirent *entry = readdir(entries);
        if (entry == NULL) {
            status = errno == 0 ? private_sync(at, at->fd) : private_fail(at, "cannot list it");
            break;
        }
        if (strspn(entry->d_name, "0123456789abcdef") == PRIVATE_ID_CHARS) {
            status = private_convert_file(at, entry->d_name, from, to);
        }
    }
    (void)closedir(entries);
    at->fd = -1;
    return status;
}

meshsync_status msy_private_convert(const char *path, const uint8_t *from, const uint8_t *to,
                                    meshsync_error *error)
{
    meshsync_error why = {0};
    struct private_folder at = {.fd = -1, .error = &why};
    const int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    meshsync_status status =
        fd >= 0 ? private_open(&at, fd, false) : private_fail(&at, "cannot open its parent");
    if (fd >= 0) {
        (void)close(fd);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? private_convert_all(&at, from, to) : status;
    private_close(&at);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = why;
    }
    return status;
}
