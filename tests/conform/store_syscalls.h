/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces pwrite() and openat(), so that a test can fail writes and delay opening a journal. */
#ifndef TESTS_CONFORM_STORE_SYSCALLS_H
#define TESTS_CONFORM_STORE_SYSCALLS_H

#include "store_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/syscall.h>

/* ---- A disk that fails when it is told to ---- */

/* The tree's next root is written, but its writer is told of this error instead; no other is. */
static int root_lost;
static bool root_landed;
/* The number of coming writes that fail. */
static int writes_lost;

__attribute__((visibility("default"))) ssize_t pwrite(int fd, const void *bytes, size_t len,
                                                      off_t at)
{
    if (root_lost != 0 && at < 2 * 4096) {
        if (!root_landed) {
            (void)syscall(SYS_pwrite64, fd, bytes, len, at);
        }
        root_landed = true;
        errno = root_lost;
        return -1;
    }
    if (writes_lost > 0) {
        writes_lost--;
        errno = EIO;
        return -1;
    }
    return (ssize_t)syscall(SYS_pwrite64, fd, bytes, len, at);
}

/* ---- A writer that goes on just when its journal is opened ---- */

/* Both see it: what was acknowledged last. */
struct shared {
    _Atomic uint64_t acknowledged;
};

static struct shared *awaited; /* By whoever opens a journal. */

static void await_commits(const struct shared *shared, uint64_t count)
{
    uint64_t until = atomic_load(&shared->acknowledged) + count;
    for (int i = 0; i < 100000 && atomic_load(&shared->acknowledged) < until; i++) {
        (void)usleep(50);
    }
}

__attribute__((visibility("default"))) int openat(int folder, const char *name, int flags, ...)
{
    va_list more;
    va_start(more, flags);
    mode_t mode = (flags & O_CREAT) != 0 ? (mode_t)va_arg(more, int) : 0;
    va_end(more);
    if (awaited != NULL && strcmp(name, TEST_JOURNAL) == 0) {
        await_commits(awaited, 3);
    }
    return (int)syscall(SYS_openat, folder, name, flags, mode);
}

#endif
