/* SPDX-License-Identifier: Apache-2.0 */
/* Repeats reads and writes that are short or that a signal interrupts. */
#include <errno.h>
#include <unistd.h>

#include "base/interrupt.h"
#include "fs/fs.h"

/* In this function and in io_write(), an `offset` of NULL selects the descriptor's position. */
static int io_read(int fd, uint8_t *buffer, size_t len, const uint64_t *offset, size_t *got)
{
    ssize_t n = 1;
    for (*got = 0; *got < len && n != 0; *got += n > 0 ? (size_t)n : 0) {
        n = msy_fs_pread(fd, buffer + *got, len - *got,
                         offset != NULL ? (int64_t)(*offset + *got) : -1);
        if (n < 0 && errno != EINTR) {
            return errno;
        }
    }
    return 0;
}

int msy_fs_read(int fd, void *buffer, size_t len, size_t *got)
{
    return io_read(fd, buffer, len, NULL, got);
}

int msy_fs_read_at(int fd, void *buffer, size_t len, uint64_t offset, size_t *got)
{
    *got = 0;
    return offset > INT64_MAX ? errno = EINVAL : io_read(fd, buffer, len, &offset, got);
}

static int io_write(int fd, meshsync_bytes bytes, const uint64_t *offset, bool is_interruptible)
{
    for (size_t done = 0; done < bytes.len;) {
        const size_t left = bytes.len - done;
        const ssize_t n = offset != NULL
                              ? pwrite(fd, bytes.data + done, left, (off_t)(*offset + done))
                              : write(fd, bytes.data + done, left);
        if (n == 0) {
            errno = ENOSPC; /* Repeating the call might never end. */
        }
        if (n <= 0 && errno != EINTR) {
            return errno;
        }
        done += n > 0 ? (size_t)n : 0;
        if (is_interruptible && done < bytes.len && msy_interrupt_poll(NULL) != MESHSYNC_OK) {
            errno = ECANCELED;
            return errno;
        }
    }
    return 0;
}

int msy_fs_write(int fd, meshsync_bytes bytes)
{
    return io_write(fd, bytes, NULL, false);
}

int msy_fs_write_at(int fd, meshsync_bytes bytes, uint64_t offset)
{
    return io_write(fd, bytes, &offset, false);
}

int msy_fs_write_interruptible(int fd, meshsync_bytes bytes)
{
    return io_write(fd, bytes, NULL, true);
}

meshsync_status msy_fs_status(int errno_value)
{
    switch (errno_value) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG: return MESHSYNC_E_DISK_FULL;
    case EACCES:
    case EPERM: return MESHSYNC_E_PERMISSION;
    case ENOENT: return MESHSYNC_E_NOT_FOUND;
    case EEXIST: return MESHSYNC_E_EXISTS;
    default: return MESHSYNC_E_IO;
    }
}

meshsync_status msy_fs_fail(const char *label, int errno_value, const char *doing,
                            meshsync_error *error)
{
    return msy_fail_errno(error, msy_fs_status(errno_value), errno_value, "%s: %s", label, doing);
}
