/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes backup and bundle files, which end with a hash of their content. Also supports
 * pipes. */
#include "files/sealed_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/interrupt.h"
#include "fs/fs.h"
#include "secure/crypto.h"

enum { FILE_BLOCK_BYTES = 1 << 20, FILE_FOLDER_BYTES_MAX = 2048 };
/* While a stream is not ready, the interrupt handler is polled at this interval. */
enum { FILE_WAIT_MS = 50 };

meshsync_status msy_file_fail(const struct msy_file *file, int errno_value, const char *doing,
                              meshsync_error *error)
{
    return msy_fs_fail(file->label, errno_value, doing, error);
}

static meshsync_status file_fail_path(const struct msy_file *file, int errno_value,
                                      const char *verb, const char *path, meshsync_error *error)
{
    return msy_fail_errno(error, msy_fs_status(errno_value), errno_value, "cannot %s %s \"%.150s\"",
                          verb, file->label, path);
}

static meshsync_status file_truncated(const struct msy_file *file, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "%s is truncated", file->label);
}

meshsync_status msy_file_write(const struct msy_file *file, const void *bytes, size_t len,
                               uint64_t at, meshsync_error *error)
{
    if (file->cipher != NULL && len > 0) {
        file->cipher->size = at + len > file->cipher->size ? at + len : file->cipher->size;
        return meshsync_spool_write(file->fd,
                                    msy_bytes(file->cipher->key, sizeof file->cipher->key), at,
                                    msy_bytes(bytes, len), error);
    }
    return msy_fs_write_at(file->fd, msy_bytes(bytes, len), at) == 0
               ? MESHSYNC_OK
               : msy_file_fail(file, errno, "write failed", error);
}

meshsync_status msy_file_read(const struct msy_file *file, void *bytes, size_t len, uint64_t at,
                              meshsync_error *error)
{
    size_t got = 0;
    if (len == 0) {
        return MESHSYNC_OK;
    }
    if (msy_interrupt_poll(error) != MESHSYNC_OK) {
        return MESHSYNC_E_CANCELLED;
    }
    if (file->cipher != NULL) {
        const meshsync_bytes key = msy_bytes(file->cipher->key, sizeof file->cipher->key);
        return at + len > file->cipher->size
                   ? file_truncated(file, error)
                   : meshsync_spool_read(file->fd, key, at, bytes, len, error);
    }
    if (msy_fs_read_at(file->fd, bytes, len, at, &got) != 0) {
        return msy_file_fail(file, errno, "read failed", error);
    }
    return got == len ? MESHSYNC_OK : file_truncated(file, error);
}

meshsync_status msy_file_size(const struct msy_file *file, uint64_t *size, meshsync_error *error)
{
    struct stat info;
    *size = 0;
    if (msy_fs_stat(file->fd, &info) != 0) {
        return msy_file_fail(file, errno, "stat failed", error);
    }
    *size = file->cipher != NULL ? file->cipher->size : (uint64_t)info.st_size;
    return MESHSYNC_OK;
}

void msy_file_close(struct msy_file *file)
{
    msy_fs_close(file->fd); /* The file was only read, or is temporary. */
    if (msy_fs_is_handle(file->fd)) {
        msy_fs_stop_idle_threads(); /* A restore has no node that would do it. */
    }
    if (file->is_stream && file->stream_fd >= 0) {
        (void)close(file->stream_fd); /* msy_file_seal() has synced any output. */
    }
    file->fd = -1;
    file->is_stream = false;
}

/* ---- Streams ---- */

/* Returns the descriptor that a path such as /dev/stdout or /dev/fd/63 refers to, or -1. */
static int file_descriptor(const char *path)
{
    static const char *const standard[] = {"/dev/stdin", "/dev/stdout", "/dev/stderr"};
    char *end = NULL;
    for (int fd = 0; fd < 3; fd++) {
        if (strcmp(path, standard[fd]) == 0) {
            return fd;
        }
    }
    const size_t skip = strncmp(path, "/dev/fd/", 8) == 0          ? 8
                        : strncmp(path, "/proc/self/fd/", 14) == 0 ? 14
                                                                   : 0;
    const unsigned long fd = strtoul(path + skip, &end, 10);
    return skip > 0 && end != path + skip && *end == '\0' && fd <= INT_MAX ? (int)fd : -1;
}

/* Moves the open descriptor file->fd to file->stream_fd. Fails if it is a terminal. */
static meshsync_status file_begin_stream(struct msy_file *file, meshsync_error *error)
{
    file->is_stream = true;
    file->stream_fd = file->fd;
    file->fd = -1;
    return isatty(file->stream_fd) == 1
               ? msy_fail(error, MESHSYNC_E_INVALID,
                          "%s is binary data: use a file or a pipe, not a terminal", file->label)
               : MESHSYNC_OK;
}

/* A full disk still accepts an empty file. Some file systems report no size at all. */
static bool file_disk_is_full(int fd)
{
    struct statvfs disk;
    return fstatvfs(fd, &disk) == 0 && disk.f_blocks > 0 &&
           (uint64_t)disk.f_bavail * disk.f_frsize < FILE_BLOCK_BYTES;
}

meshsync_status msy_file_spool(struct msy_file *file, const char *folder, meshsync_error *error)
{
    char name[FILE_FOLDER_BYTES_MAX];
    for (int place = 0; place < 3 && file->fd < 0; place++) {
        (void)snprintf(name, sizeof name, "%s%s.spool-XXXXXX",
                       place < 2 && folder != NULL ? folder : "/tmp/", place == 1 ? "" : "/");
        file->fd = mkostemp(name, O_CLOEXEC);
        if (place < 2 && file->fd >= 0 && file_disk_is_full(file->fd) && unlink(name) == 0) {
            (void)close(file->fd);
            file->fd = -1;
        }
    }
    return file->fd >= 0 && unlink(name) == 0
               ? MESHSYNC_OK
               : msy_file_fail(file, errno, "cannot create a temporary file", error);
}

/* Reads (POLLIN) or writes (POLLOUT) *len bytes on the stream. Sets *len to the number of bytes
 * transferred. */
static meshsync_status file_transfer(const struct msy_file *file, short events, uint8_t *bytes,
                                     size_t *len, meshsync_error *error)
{
    struct pollfd stream = {.fd = file->stream_fd, .events = events};
    size_t done = 0;
    ssize_t n = 1;
    if (file->cipher != NULL && file->cipher->sink != NULL) {
        return file->cipher->sink(file->cipher->user, msy_bytes(bytes, *len));
    }
    while (done < *len && n != 0) {
        if (msy_interrupt_poll(error) != MESHSYNC_OK) {
            return MESHSYNC_E_CANCELLED;
        }
        const int ready = poll(&stream, 1, FILE_WAIT_MS); /* The transfer reports any error. */
        if (ready == 0 || (ready < 0 && errno == EINTR)) {
            continue;
        }
        n = events == POLLIN ? read(stream.fd, bytes + done, *len - done)
                             : write(stream.fd, bytes + done, *len - done);
        if (n >= 0) {
            done += (size_t)n;
        } else if (errno != EAGAIN && errno != EINTR) {
            return msy_file_fail(file, errno, events == POLLIN ? "read failed" : "write failed",
                                 error);
        }
    }
    *len = done;
    return MESHSYNC_OK;
}

/* ---- Hashing ---- */

/* Hashes the first len bytes block by block: h = H(h, block), starting with 32 zero bytes. If send
 * is set, also writes the blocks to the stream. */
static meshsync_status file_hash(const struct msy_file *file, uint64_t len, bool send,
                                 uint8_t hash[MSY_HASH_BYTES], meshsync_error *error)
{
    uint8_t *block = (uint8_t *)msy_new(file->alloc, FILE_BLOCK_BYTES);
    meshsync_status status = MESHSYNC_OK;
    memset(hash, 0, MSY_HASH_BYTES);
    if (block == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "%s: out of memory", file->label);
    }
    memcpy(block, file->header, file->header_len);
    for (uint64_t at = 0; at < len && status == MESHSYNC_OK; at += FILE_BLOCK_BYTES) {
        const size_t skip = at == 0 ? file->header_len : 0;
        size_t n = len - at < FILE_BLOCK_BYTES ? (size_t)(len - at) : (size_t)FILE_BLOCK_BYTES;
        status = msy_file_read(file, block + skip, n - skip, at + skip, error);
        const meshsync_bytes parts[] = {{hash, MSY_HASH_BYTES}, {block, n}};
        if (status == MESHSYNC_OK) {
            msy_hash(hash, MSY_HASH_BYTES, parts, 2);
            status = send ? file_transfer(file, POLLOUT, block, &n, error) : MESHSYNC_OK;
        }
    }
    msy_wipe(block, FILE_BLOCK_BYTES); /* The first block of a backup holds the secret seed. */
    msy_free(file->alloc, block, FILE_BLOCK_BYTES);
    return status;
}

/* ---- Reading ---- */

static meshsync_status file_is_directory(const struct msy_file *file, const char *path,
                                         meshsync_status status, meshsync_error *error)
{
    return msy_fail_errno(error, status, EISDIR, "%s must be a file: \"%.150s\"", file->label,
                          path);
}

/* Fails for a file that is shorter than a header, so that its format cannot be identified. */
static meshsync_status file_no_header(const struct msy_file *file, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "%s is truncated, or is another kind of file",
                    file->label);
}

meshsync_status msy_file_open(struct msy_file *file, const char *path, meshsync_error *error)
{
    struct stat info;
    size_t len = file->header_len;
    const bool is_regular = stat(path, &info) == 0 && S_ISREG(info.st_mode);
    file->fd = is_regular ? msy_fs_open_user(AT_FDCWD, path, O_RDONLY)
                          : open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    if (file->fd < 0 && file_descriptor(path) >= 0) {
        /* If the path names an open descriptor, duplicate that descriptor. A socket or another
         * user's pipe cannot be reopened by path. */
        file->fd = fcntl(file_descriptor(path), F_DUPFD_CLOEXEC, 3);
    }
    if (file->fd < 0 || msy_fs_stat(file->fd, &info) != 0) {
        return file_fail_path(file, errno, "open", path, error);
    }
    if (S_ISDIR(info.st_mode)) {
        return file_is_directory(file, path, MESHSYNC_E_IO, error);
    }
    if (is_regular || S_ISREG(info.st_mode)) {
        return info.st_size < (off_t)len ? file_no_header(file, error)
                                         : msy_file_read(file, file->header, len, 0, error);
    }
    meshsync_status status = file_begin_stream(file, error);
    if (status == MESHSYNC_OK) {
        status = file_transfer(file, POLLIN, file->header, &len, error);
    }
    return status == MESHSYNC_OK && len < file->header_len ? file_no_header(file, error) : status;
}

/* Copies the rest of the stream to a temporary file. Stops early once more than `len` bytes have
 * been copied, or at the tail. */
static meshsync_status file_receive(struct msy_file *file, uint64_t len, const char *folder,
                                    meshsync_error *error)
{
    uint8_t *block = (uint8_t *)msy_new(file->alloc, FILE_BLOCK_BYTES);
    size_t n = FILE_BLOCK_BYTES;
    if (block == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "%s: out of memory", file->label);
    }
    meshsync_status status = msy_file_spool(file, folder, error);
    for (uint64_t at = 0; at <= len && n == FILE_BLOCK_BYTES && status == MESHSYNC_OK; at += n) {
        n = file->has_tail && len - at < n ? (size_t)(len - at) : n;
        status = file_transfer(file, POLLIN, block, &n, error);
        if (status == MESHSYNC_OK) {
            status = msy_file_write(file, block, n, file->header_len + at, error);
        }
    }
    msy_free(file->alloc, block, FILE_BLOCK_BYTES);
    return status;
}

meshsync_status msy_file_receive_all(struct msy_file *file, const char *folder,
                                     meshsync_error *error)
{
    const meshsync_status status = file_receive(file, INT64_MAX, folder, error);
    return status == MESHSYNC_OK ? msy_file_write(file, file->header, file->header_len, 0, error)
                                 : status;
}

meshsync_status msy_file_verify(struct msy_file *file, uint64_t body_len, const char *folder,
                                meshsync_error *error)
{
    uint8_t hash[MSY_HASH_BYTES];
    uint8_t stored[MSY_HASH_BYTES];
    uint64_t size = 0;
    const uint64_t len = file->header_len + body_len;
    meshsync_status status = body_len > INT64_MAX ? file_truncated(file, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && file->is_stream) {
        status = file_receive(file, body_len + MSY_HASH_BYTES, folder, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_file_size(file, &size, error);
    }
    if (status == MESHSYNC_OK &&
        (file->has_tail ? size < len + MSY_HASH_BYTES : size != len + MSY_HASH_BYTES)) {
        return size < len + MSY_HASH_BYTES ? file_truncated(file, error)
                                           : msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                                                      "%s has extra bytes at its end", file->label);
    }
    if (status == MESHSYNC_OK) {
        status = file_hash(file, len, false, hash, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_file_read(file, stored, sizeof stored, len, error);
    }
    if (status == MESHSYNC_OK && memcmp(hash, stored, sizeof hash) != 0) {
        status = msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "%s is damaged", file->label);
    }
    return status;
}

meshsync_status msy_file_read_tail(const struct msy_file *file, uint8_t *bytes, size_t *len,
                                   uint64_t at, meshsync_error *error)
{
    if (file->is_stream) {
        return file_transfer(file, POLLIN, bytes, len, error);
    }
    if (file->cipher != NULL) {
        const uint64_t left = at < file->cipher->size ? file->cipher->size - at : 0;
        *len = left < *len ? (size_t)left : *len;
        return msy_file_read(file, bytes, *len, at, error);
    }
    return msy_fs_read_at(file->fd, bytes, *len, at, len) == 0
               ? MESHSYNC_OK
               : msy_file_fail(file, errno, "read failed", error);
}

/* ---- Writing ---- */

/* Returns true if the file is a FIFO or character device owned by this user or by root. Without the
 * owner check, another user could place a FIFO at the path and read the secret key from a
 * backup. */
static bool file_may_stream(const struct stat *info)
{
    return (S_ISFIFO(info->st_mode) || S_ISCHR(info->st_mode)) &&
           (info->st_uid == geteuid() || info->st_uid == 0);
}

/* Opens the existing FIFO or device at `path`, if file_may_stream() accepts it. Called after
 * creating a new file at `path` has failed. */
static meshsync_status file_open_existing(struct msy_file *file, const char *path,
                                          meshsync_error *error)
{
    struct stat info;
    const int errno_value = errno;
    if (stat(path, &info) == 0 && S_ISDIR(info.st_mode)) {
        return file_is_directory(file, path, MESHSYNC_E_EXISTS, error);
    }
    if (errno_value != EEXIST || lstat(path, &info) != 0 || !file_may_stream(&info)) {
        return file_fail_path(file, errno_value, "create", path, error);
    }
    file->fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NOCTTY);
    if (file->fd < 0 || fstat(file->fd, &info) != 0) {
        return file_fail_path(file, errno, "open", path, error);
    }
    return file_may_stream(&info) ? MESHSYNC_OK
                                  : file_fail_path(file, EEXIST, "create", path, error);
}

meshsync_status msy_file_create(struct msy_file *file, const char *path, const char *folder,
                                meshsync_error *error)
{
    const int descriptor = file_descriptor(path);
    meshsync_status status = MESHSYNC_OK;
    if (descriptor >= 0) {
        file->fd = fcntl(descriptor, F_DUPFD_CLOEXEC, 3);
        status = file->fd >= 0 ? status : file_fail_path(file, errno, "open", path, error);
    } else {
        file->fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0600);
        if (file->fd >= 0) {
            return MESHSYNC_OK;
        }
        status = file_open_existing(file, path, error);
    }
    if (status == MESHSYNC_OK) {
        status = file_begin_stream(file, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_file_spool(file, folder, error);
    }
    if (status != MESHSYNC_OK) {
        msy_file_close(file);
    }
    return status;
}

meshsync_status msy_file_seal(const struct msy_file *file, uint64_t len, meshsync_error *error)
{
    uint8_t hash[MSY_HASH_BYTES];
    size_t hash_len = sizeof hash;
    const bool stream = file->is_stream;
    meshsync_status status =
        stream ? MESHSYNC_OK : msy_file_write(file, file->header, file->header_len, 0, error);
    if (status == MESHSYNC_OK) {
        status = file_hash(file, len, stream, hash, error);
    }
    if (status == MESHSYNC_OK) {
        status = stream ? file_transfer(file, POLLOUT, hash, &hash_len, error)
                        : msy_file_write(file, hash, hash_len, len, error);
    }
    return status == MESHSYNC_OK ? msy_file_sync(file, error) : status;
}

meshsync_status msy_file_sync(const struct msy_file *file, meshsync_error *error)
{
    if (file->cipher != NULL && file->cipher->sink != NULL) {
        return MESHSYNC_OK; /* The owner of the sink syncs. */
    }
    /* Sync streams too, because a stream may be redirected to a file. */
    const int failure =
        file->is_stream ? msy_fs_sync_stream(file->stream_fd) : msy_fs_sync(file->fd);
    return failure == 0 ? MESHSYNC_OK : msy_file_fail(file, failure, "sync failed", error);
}

meshsync_status msy_file_write_tail(const struct msy_file *file, uint8_t *bytes, size_t len,
                                    uint64_t at, meshsync_error *error)
{
    return file->is_stream ? file_transfer(file, POLLOUT, bytes, &len, error)
                           : msy_file_write(file, bytes, len, at, error);
}

meshsync_status msy_file_finish(struct msy_file *file, const char *path, meshsync_status status,
                                meshsync_error *error)
{
    if (file->is_stream) {
        msy_file_close(file);
        return status;
    }
    if (close(file->fd) != 0 && status == MESHSYNC_OK) {
        status = msy_file_fail(file, errno, "close failed", error);
    }
    file->fd = -1;
    if (status == MESHSYNC_OK && msy_fs_sync_parent(path) != 0) {
        status = msy_file_fail(file, errno, "cannot sync the folder", error);
    }
    if (status != MESHSYNC_OK) {
        (void)unlink(path); /* Never leave an incomplete file. */
    }
    return status;
}
