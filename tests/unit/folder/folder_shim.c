/* SPDX-License-Identifier: Apache-2.0 */
/* Stands between the library and the C library in the folder tests. The linker redirects the
 * functions in the WRAP() lines; see mk/build.mk. */
#include "unit/folder/folder_kit.h"

#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <strings.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>

#define WRAP(type, name, parameters)                                                               \
    type real_##name parameters __asm__("__real_" #name);                                          \
    type wrap_##name parameters __asm__("__wrap_" #name)

WRAP(long, syscall, (long number, long a, long b, long c, long d, ...));
WRAP(int, openat, (int fd, const char *name, int flags, mode_t mode));
WRAP(int, fstatat, (int fd, const char *name, struct stat *found, int flags));
WRAP(int, mkdirat, (int fd, const char *name, mode_t mode));
WRAP(int, linkat, (int source, const char *from, int target, const char *to, int flags));
WRAP(int, unlinkat, (int fd, const char *name, int flags));
WRAP(int, fsync, (int fd));
WRAP(int, fdatasync, (int fd));
WRAP(int, fstatvfs, (int fd, struct statvfs *found));
WRAP(int, syncfs, (int fd));
WRAP(int, clock_gettime, (clockid_t clock, struct timespec *now));
WRAP(int, inotify_add_watch, (int fd, const char *path, uint32_t mask));

enum { OPENAT2 = 437, NAME_BYTES = 256 };

struct shim shim;

static bool shim_is_folder_thread(void)
{
    char thread[16] = "";
    (void)pthread_getname_np(pthread_self(), thread, sizeof thread);
    return strcmp(thread, "meshsync-folder") == 0 || strcmp(thread, "meshsync-read") == 0;
}

int wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    const int result = real_clock_gettime(clock, now);
    if (clock == CLOCK_REALTIME && shim.minutes_ahead != 0 && shim_is_folder_thread()) {
        now->tv_sec += 60 * shim.minutes_ahead;
    }
    const int64_t fixed_ms = shim.fixed_ms;
    if (clock == CLOCK_REALTIME && fixed_ms != 0 && shim_is_folder_thread()) {
        *now = (struct timespec){fixed_ms / 1000, fixed_ms % 1000 * 1000000};
    }
    return result;
}

int wrap_fstatvfs(int fd, struct statvfs *found)
{
    struct stat meta;
    const int result = real_fstatvfs(fd, found);
    const int bytes = shim.free_bytes;
    if (bytes != 0 && real_fstatat(fd, ".meshsync", &meta, 0) == 0) {
        found->f_frsize = 1;
        found->f_bavail = (fsblkcnt_t)bytes;
    }
    return result;
}

/* Counts a call of a folder thread that changes the disk. Returns true if it must fail. */
static bool shim_effect(bool may_fail)
{
    if ((shim.kill_at <= 0 && shim.fail_at <= 0) || !shim_is_folder_thread()) {
        return false;
    }
    if (--shim.kill_at == 0) {
        (void)raise(SIGKILL);
    }
    errno = ENOSPC;
    return may_fail && --shim.fail_at == 0;
}

/* Returns the entry of the directory that equals `name` but for its case, or else `name`. */
static const char *shim_fold(int fd, const char *name, char found[NAME_BYTES])
{
    char link[32];
    char path[API_PATH_BYTES_MAX] = "";
    if (!shim.folds) {
        return name;
    }
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const char *root =
        readlink(link, path, sizeof path - 1) > 0 ? strstr(path, strrchr(hosts_root, '/')) : NULL;
    DIR *listing = root != NULL && strncmp(root + strcspn(root + 1, "/") + 1, "/b", 2) == 0
                       ? opendir(path)
                       : NULL;
    for (const struct dirent *entry; listing != NULL && (entry = readdir(listing)) != NULL;) {
        if (strcasecmp(entry->d_name, name) == 0) {
            name = memcpy(found, entry->d_name, strlen(entry->d_name) + 1);
        }
    }
    if (listing != NULL) {
        (void)closedir(listing);
    }
    return name;
}

long wrap_syscall(long number, long a, long b, long c, long d, ...)
{
    va_list list;
    va_start(list, d);
    const long e = va_arg(list, long);
    const long f = number == SYS_futex ? va_arg(list, long) : 0;
    va_end(list);
    if (number == OPENAT2 && shim.is_basic) {
        errno = ENOSYS;
        return -1;
    }
    if (number != SYS_renameat2) {
        return real_syscall(number, a, b, c, d, e, f);
    }
    void (*on_rename)(bool) = shim.on_rename;
    if (shim_effect(true)) {
        return -1;
    }
    if (on_rename != NULL) {
        on_rename(false);
    }
    errno = EINVAL;
    const long result = shim.is_basic ? -1 : real_syscall(number, a, b, c, d, e);
    if (result == 0 && !shim_effect(false) && on_rename != NULL) {
        on_rename(true);
    }
    return result;
}

int wrap_openat(int fd, const char *name, int flags, mode_t mode)
{
    char found[NAME_BYTES];
    return (flags & O_CREAT) != 0 && shim_effect(true)
               ? -1
               : real_openat(fd, shim_fold(fd, name, found), flags, mode);
}

int wrap_fstatat(int fd, const char *name, struct stat *found, int flags)
{
    char folded[NAME_BYTES];
    void (*on_stat)(void) = shim.on_stat;
    if (on_stat != NULL && shim_is_folder_thread()) {
        on_stat();
    }
    const int result = real_fstatat(fd, shim_fold(fd, name, folded), found, flags);
    if (shim.lacks_ctime) {
        found->st_ctim = (struct timespec){0};
    }
    return result;
}

int wrap_mkdirat(int fd, const char *name, mode_t mode)
{
    char found[NAME_BYTES];
    return shim_effect(true) ? -1 : real_mkdirat(fd, shim_fold(fd, name, found), mode);
}

int wrap_linkat(int source, const char *from, int target, const char *to, int flags)
{
    char found[NAME_BYTES];
    return shim_effect(true)
               ? -1
               : real_linkat(source, from, target, shim_fold(target, to, found), flags);
}

int wrap_unlinkat(int fd, const char *name, int flags)
{
    char found[NAME_BYTES];
    (void)shim_effect(false);
    return real_unlinkat(fd, shim_fold(fd, name, found), flags);
}

/* These tests kill processes, not machines, so they need not wait for the disk. */
int wrap_fsync(int fd)
{
    void (*on_sync)(int) = shim.on_sync;
    if (on_sync != NULL && shim_is_folder_thread()) {
        on_sync(fd);
    }
    return shim_effect(true) ? -1 : 0;
}

int wrap_syncfs(int fd)
{
    (void)fd;
    if (atomic_exchange(&shim.fails_flush, false)) {
        errno = EIO;
        return -1;
    }
    return wrap_fsync(-1);
}

int wrap_fdatasync(int fd)
{
    (void)fd;
    (void)shim_effect(false);
    return 0;
}

int wrap_inotify_add_watch(int fd, const char *path, uint32_t mask)
{
    errno = ENOSPC;
    return shim.lacks_watches ? -1 : real_inotify_add_watch(fd, path, mask);
}
