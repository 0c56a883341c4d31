/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sealed files, as used for backups and bundles. A sealed file ends with a chained hash over all
 * preceding bytes, so readers detect truncation and corruption.
 *
 * A pipe, a device or a descriptor (/dev/stdout, /dev/fd/N) is treated as a stream. A stream's
 * content is buffered in an unlinked temporary file, called the spool. This lets input be verified
 * before it is used. It also prevents a slow reader of the output from keeping a store snapshot
 * open. The header stays in memory, because it may hold a secret key.
 */
#ifndef MSY_FILES_SEALED_FILE_H
#define MSY_FILES_SEALED_FILE_H

#include <stdbool.h>

#include <meshsync/spool.h>

#include "base/alloc.h"
#include "base/error.h"

/* Keeps the plaintext of a file off the disk. */
struct msy_file_cipher {
    uint8_t key[MESHSYNC_SPOOL_KEY_BYTES]; /* Encrypts the temporary file. */
    uint64_t size;
    /* If set, it replaces the output stream. */
    meshsync_status (*sink)(void *user, meshsync_bytes bytes);
    void *user;
};

struct msy_file {
    int fd;
    const char *label; /* Name of the file in error messages, such as "the backup". */
    struct msy_alloc *alloc;
    uint8_t *header; /* The first header_len bytes of the file. Borrowed. */
    size_t header_len;
    bool is_stream; /* True for a pipe or device. `stream_fd` is then the stream, and `fd` is a
                       temporary file that buffers it. */
    int stream_fd;
    struct msy_file_cipher *cipher; /* Borrowed. NULL unless `fd` is an encrypted temporary file. */
    bool has_tail; /* More data follows the hash. It has its own checks, and is never spooled. */
};

/* Sets error from an errno value and returns the matching status. `doing` describes the operation
 * that failed. */
meshsync_status msy_file_fail(const struct msy_file *file, int errno_value, const char *doing,
                              meshsync_error *error);
meshsync_status msy_file_write(const struct msy_file *file, const void *bytes, size_t len,
                               uint64_t at, meshsync_error *error);
/* Reads exactly len bytes. Returns E_STORE_CORRUPT if the file is shorter. */
meshsync_status msy_file_read(const struct msy_file *file, void *bytes, size_t len, uint64_t at,
                              meshsync_error *error);
meshsync_status msy_file_size(const struct msy_file *file, uint64_t *size, meshsync_error *error);

/* Opens a file and reads its header. Call msy_file_close() afterwards, also after a failure. */
meshsync_status msy_file_open(struct msy_file *file, const char *path, meshsync_error *error);
/* Checks that the header is followed by exactly `body_len` bytes and a matching hash, and returns
 * E_STORE_CORRUPT otherwise. If the input is a stream, it is first copied to a temporary file in or
 * next to `folder`. */
meshsync_status msy_file_verify(struct msy_file *file, uint64_t body_len, const char *folder,
                                meshsync_error *error);
/* Copies all of an input stream to a temporary file, which can then be read like a named one. */
meshsync_status msy_file_receive_all(struct msy_file *file, const char *folder,
                                     meshsync_error *error);
void msy_file_close(struct msy_file *file);
/* Creates the temporary file that buffers a stream. Tries three places in order: inside `folder`,
 * next to `folder` (which may not exist yet), and /tmp. Skips those on a full disk. */
meshsync_status msy_file_spool(struct msy_file *file, const char *folder, meshsync_error *error);

/* Creates a file with mode 0600. If `path` names a stream, opens the stream and creates a temporary
 * file in `folder` to buffer the output. Returns E_EXISTS if the file exists. */
meshsync_status msy_file_create(struct msy_file *file, const char *path, const char *folder,
                                meshsync_error *error);
/* Writes the header and appends the hash of the first `len` bytes. Then syncs the file or, if the
 * output is a stream, writes the buffered content to the stream. */
meshsync_status msy_file_seal(const struct msy_file *file, uint64_t len, meshsync_error *error);
/* Write and read the tail in order. A stream ignores `at`. Reading lowers *len at the end. */
meshsync_status msy_file_write_tail(const struct msy_file *file, uint8_t *bytes, size_t len,
                                    uint64_t at, meshsync_error *error);
meshsync_status msy_file_read_tail(const struct msy_file *file, uint8_t *bytes, size_t *len,
                                   uint64_t at, meshsync_error *error);
meshsync_status msy_file_sync(const struct msy_file *file, meshsync_error *error);
/* Closes a file made by msy_file_create(). If status is OK, syncs the directory entry; otherwise
 * removes the file. Returns status, or the error from closing or syncing. */
meshsync_status msy_file_finish(struct msy_file *file, const char *path, meshsync_status status,
                                meshsync_error *error);

#endif
