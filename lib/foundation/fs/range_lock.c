/* SPDX-License-Identifier: Apache-2.0 */
/* Uses open file description locks, or emulates them where the kernel has none, as in older
 * releases of gVisor. A POSIX lock belongs to a descriptor table. A thread whose own table has only
 * a copy of the descriptor therefore holds locks with the same meaning. */
#include "fs/range_lock.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/private_table.h"

/* The descriptor that each thread serves. With the process id in it, a forked child finds none. */
static _Atomic uint64_t range_served[MSY_FS_TABLE_THREADS];
static pthread_mutex_t range_turns[MSY_FS_TABLE_THREADS];

static uint64_t range_name(int fd)
{
    return (uint64_t)getpid() << 32 | (uint32_t)fd;
}

/* Returns the index of the descriptor's thread, or -1. */
static int range_find(int fd)
{
    const uint64_t name = range_name(fd);
    for (int i = 0; i < MSY_FS_TABLE_THREADS; i++) {
        if (atomic_load(&range_served[i]) == name) {
            return i;
        }
    }
    return -1;
}

static long range_keep(int *fd, int borrowed, void *user)
{
    (void)user;
    *fd = fcntl(borrowed, F_DUPFD_CLOEXEC, 0);
    return *fd;
}

static int range_start(int fd)
{
    const int handle = msy_fs_table_take_for_long();
    if (handle < 0 || msy_fs_table_run(handle, fd, range_keep, NULL) < 0) {
        msy_fs_close(handle);
        return -1;
    }
    const int index = handle - MSY_FS_FIRST_HANDLE;
    (void)pthread_mutex_init(&range_turns[index], NULL); /* It cannot fail without attributes. */
    atomic_store(&range_served[index], range_name(fd));
    return index;
}

static int range_run(int index, int command, struct flock *lock)
{
    (void)pthread_mutex_lock(&range_turns[index]);
    const int result = msy_fs_lock(MSY_FS_FIRST_HANDLE + index, command, lock);
    (void)pthread_mutex_unlock(&range_turns[index]);
    return result;
}

/* Call this after a failure. EINVAL can also mean an invalid range, so it tries a valid one. */
static bool range_is_unsupported(int fd)
{
    struct flock any = {.l_type = F_RDLCK};
    return errno == EINVAL && fcntl(fd, F_OFD_GETLK, &any) != 0 && errno == EINVAL;
}

int msy_fs_set_lock(int fd, struct flock *lock)
{
    const int result = fcntl(fd, F_OFD_SETLK, lock);
    if (result == 0 || errno != EINVAL) {
        return result;
    }
    int index = range_find(fd);
    if (index < 0 && range_is_unsupported(fd)) {
        index = range_start(fd);
    }
    return index >= 0 ? range_run(index, F_SETLK, lock) : -1;
}

int msy_fs_test_lock(int fd, struct flock *lock)
{
    const int result = fcntl(fd, F_OFD_GETLK, lock);
    if (result == 0 || errno != EINVAL) {
        return result;
    }
    const int index = range_find(fd);
    return index >= 0 ? range_run(index, F_GETLK, lock) : fcntl(fd, F_GETLK, lock);
}

void msy_fs_release_locks(int fd)
{
    struct flock all = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    const int saved = errno;
    const int index = fd >= 0 && fcntl(fd, F_OFD_SETLK, &all) != 0 ? range_find(fd) : -1;
    if (index >= 0) {
        atomic_store(&range_served[index], 0);
        (void)pthread_mutex_destroy(&range_turns[index]);
        msy_fs_close(MSY_FS_FIRST_HANDLE + index);
    }
    errno = saved;
}

void msy_fs_close_locked(int fd)
{
    msy_fs_release_locks(fd);
    msy_inherit_close(fd);
}
