/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, renews and observes the lease of a writer in a sandbox. */
#include "fs/lease.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/identity.h"
#include "fs/kernel.h"

enum {
    LEASE_RENEW_MS = 500,
    LEASE_EXPIRY_MS = 5000, /* Outlasts a throttled CPU, and delays a start after a kill. */
    LEASE_POLL_MS = 20
};

enum lease_state { LEASE_ABSENT, LEASE_EXPIRED, LEASE_LIVE };

static void lease_sleep(long ms)
{
    struct timespec left = {.tv_nsec = ms * 1000000};
    while (nanosleep(&left, &left) != 0 && errno == EINTR) {
    }
}

static double lease_ms(struct timespec time)
{
    return (double)time.tv_sec * 1e3 + (double)time.tv_nsec / 1e6;
}

static enum lease_state lease_observe(int dir_fd)
{
    struct stat first, found;
    struct timespec now = {0};
    if (fstatat(dir_fd, MSY_FS_LEASE_NAME, &first, AT_SYMLINK_NOFOLLOW) != 0) {
        return LEASE_ABSENT;
    }
    /* The count ends the wait if the clock was set back. */
    for (int waited_ms = 0; waited_ms < LEASE_EXPIRY_MS; waited_ms += LEASE_POLL_MS) {
        (void)clock_gettime(CLOCK_REALTIME, &now);
        if (fstatat(dir_fd, MSY_FS_LEASE_NAME, &found, AT_SYMLINK_NOFOLLOW) != 0) {
            return LEASE_ABSENT;
        }
        if (found.st_mtim.tv_sec != first.st_mtim.tv_sec ||
            found.st_mtim.tv_nsec != first.st_mtim.tv_nsec) {
            return LEASE_LIVE;
        }
        if (lease_ms(now) - lease_ms(found.st_mtim) > LEASE_EXPIRY_MS) {
            break;
        }
        lease_sleep(LEASE_POLL_MS);
    }
    return LEASE_EXPIRED;
}

bool msy_fs_lease_is_live(int dir_fd)
{
    return lease_observe(dir_fd) == LEASE_LIVE;
}

static bool lease_is_needed(int dir_fd)
{
    struct statfs system;
    return fstatfs(dir_fd, &system) == 0 && msy_fs_is_gvisor_volume((uint32_t)system.f_type);
}

bool msy_fs_lease_is_missing(int dir_fd)
{
    struct stat found;
    return lease_is_needed(dir_fd) &&
           fstatat(dir_fd, MSY_FS_LEASE_NAME, &found, AT_SYMLINK_NOFOLLOW) != 0;
}

static void *lease_renew(void *user)
{
    struct msy_fs_lease *lease = user;
    const struct timespec pause = {.tv_nsec = LEASE_RENEW_MS * 1000000L};
    while (lease->is_held != 0) {
        (void)syscall(SYS_futex, &lease->is_held, FUTEX_WAIT_PRIVATE, 1, &pause, NULL, 0);
        if (lease->is_held != 0) {
            (void)futimens(lease->fd, NULL); /* The next round tries again. */
        }
    }
    return NULL;
}

static int lease_start(struct msy_fs_lease *lease)
{
    sigset_t all, before;
    lease->is_held = 1;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    if (pthread_create(&lease->thread, NULL, lease_renew, lease) != 0) {
        lease->is_held = 0;
    }
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return lease->is_held != 0 ? 0 : ENOMEM;
}

static void lease_remove(const struct msy_fs_lease *lease)
{
    if (lease->fd >= 0 && !msy_fs_is_replaced(lease->dir_fd, MSY_FS_LEASE_NAME, lease->fd)) {
        (void)unlinkat(lease->dir_fd, MSY_FS_LEASE_NAME, 0); /* Otherwise it expires. */
    }
    msy_fs_close(lease->fd);
    msy_fs_close(lease->dir_fd);
}

int msy_fs_lease_acquire(struct msy_fs_lease *lease, int dir_fd)
{
    const enum lease_state state = lease_observe(dir_fd);
    if (state == LEASE_LIVE) {
        return EAGAIN;
    }
    if (state == LEASE_EXPIRED && unlinkat(dir_fd, MSY_FS_LEASE_NAME, 0) != 0) {
        return errno == ENOENT ? EAGAIN : errno;
    }
    if (!lease_is_needed(dir_fd)) {
        return 0;
    }
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC;
    lease->dir_fd = fcntl(dir_fd, F_DUPFD_CLOEXEC, 0);
    lease->fd = lease->dir_fd >= 0 ? openat(dir_fd, MSY_FS_LEASE_NAME, flags, 0600) : -1;
    const int failure = lease->fd >= 0 ? lease_start(lease) : errno;
    if (failure != 0) {
        lease_remove(lease);
        if (failure == ENOSPC || failure == EDQUOT) {
            return 0; /* A node must open on a full disk, so that its data can be deleted. */
        }
        return failure == EEXIST ? EAGAIN : failure;
    }
    if (state == LEASE_EXPIRED) { /* A rival that saw the same expiry may remove the new lease. */
        lease_sleep(LEASE_RENEW_MS);
    }
    return msy_fs_lease_is_lost(lease) ? EAGAIN : 0;
}

bool msy_fs_lease_is_lost(const struct msy_fs_lease *lease)
{
    return lease->is_held != 0 && msy_fs_is_replaced(lease->dir_fd, MSY_FS_LEASE_NAME, lease->fd);
}

void msy_fs_lease_release(struct msy_fs_lease *lease, bool leaves_file)
{
    if (lease->is_held != 0) {
        lease->is_held = 0;
        (void)syscall(SYS_futex, &lease->is_held, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
        (void)pthread_join(lease->thread, NULL);
        if (leaves_file) {
            const struct timespec long_ago[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
            (void)futimens(lease->fd, long_ago); /* Otherwise it expires later. */
            msy_fs_close(lease->fd);
            lease->fd = -1;
        }
        lease_remove(lease);
    }
}
