/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Files that end with a chained hash over all bytes before it, so that readers notice a file that
 * was cut short or changed.
 *
 * A pipe, a device or a descriptor (/dev/stdout, /dev/fd/N) is a stream. Its content is spooled in
 * an unlinked temporary file, so that nothing is used before it is verified, and a slow reader does
 * not hold a snapshot of the store. The header, which may hold a secret key, stays in memory.
 */
#ifndef MSY_NODE_FILE_H
#define MSY_NODE_FILE_H

#include <stdbool.h>

#include "base/alloc.h"
#include "base/error.h"

struct msy_file {
    int fd;
    const char *what; /* Name of the file in error messages, such as "the backup". */
    struct msy_alloc *alloc;
    uint8_t *header; /* The first header_len bytes of the file. Borrowed. */
    size_t header_len;
    bool is_stream; /* fd is the spool, and stream_fd is open. */
    int stream_fd;
};

/* Returns the status for an errno, and writes words; doing says what was done to the file. */
meshsync_status msy_file_fail(const struct msy_file *file, int errno_value, const char *doing,
                              meshsync_error *error);
meshsync_status msy_file_write(const struct msy_file *file, const void *bytes, size_t len,
                               uint64_t at, meshsync_error *error);
/* Reads exactly len bytes. E_STORE_CORRUPT when the file is shorter. */
meshsync_status msy_file_read(const struct msy_file *file, void *bytes, size_t len, uint64_t at,
                              meshsync_error *error);
meshsync_status msy_file_size(const struct msy_file *file, uint64_t *size, meshsync_error *error);

/* Opens a file and reads its header. Call msy_file_close() afterwards, also after a failure. */
meshsync_status msy_file_open(struct msy_file *file, const char *path, meshsync_error *error);
/* Checks that the header is followed by exactly body_len bytes and the hash. E_STORE_CORRUPT. A
 * stream is spooled in or beside folder. */
meshsync_status msy_file_verify(struct msy_file *file, uint64_t body_len, const char *folder,
                                meshsync_error *error);
void msy_file_close(struct msy_file *file);

/* Creates a file with mode 0600 (E_EXISTS), or opens a stream, which is spooled in folder. */
meshsync_status msy_file_create(struct msy_file *file, const char *path, const char *folder,
                                meshsync_error *error);
/* Writes the header, and appends the hash of the first len bytes. Syncs a file; sends a stream. */
meshsync_status msy_file_seal(const struct msy_file *file, uint64_t len, meshsync_error *error);
/* Closes a file that msy_file_create() made. If status is OK, this also syncs the file's name, else
 * it removes the file. Returns status, or the error that happened here. */
meshsync_status msy_file_finish(struct msy_file *file, const char *path, meshsync_status status,
                                meshsync_error *error);
meshsync_status msy_file_sync_folder(const struct msy_file *file, const char *folder,
                                     meshsync_error *error);

#endif
