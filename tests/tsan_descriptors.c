/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Linked into tests under TSan, which must see each descriptor being opened and closed. Otherwise
 * it reports a race when another thread reuses the descriptor number. TSan intercepts neither
 * openat() nor the syscall() that libuv uses to close, so this file routes them through open() and
 * close().
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { ARGUMENTS = 6 };

static long (*real_syscall)(long number, ...);

__attribute__((constructor)) static void find_real_syscall(void)
{
    void *found = dlsym(RTLD_NEXT, "syscall");
    memcpy(&real_syscall, &found, sizeof found);
}

__attribute__((visibility("default"))) long syscall(long number, ...)
{
    long a[ARGUMENTS];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < ARGUMENTS; i++) {
        a[i] = va_arg(list, long);
    }
    va_end(list);
    /* That thread has its own descriptor table, which TSan would confuse with the process's. */
    char thread[16] = "";
    if (number == SYS_close && prctl(PR_GET_NAME, thread, 0, 0, 0) == 0 &&
        strcmp(thread, "meshsync-read") != 0) {
        return close((int)a[0]);
    }
    if (real_syscall == NULL) {
        find_real_syscall(); /* The constructor of a library may come before ours. */
    }
    return real_syscall(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/* Weak: some tests have one of their own, which fails on purpose. */
__attribute__((weak)) int openat(int folder, const char *name, int flags, ...)
{
    char path[PATH_MAX + 32];
    va_list list;
    va_start(list, flags);
    const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(list, mode_t) : 0;
    va_end(list);
    if (folder == AT_FDCWD || name[0] == '/') {
        return open(name, flags, mode);
    }
    if (snprintf(path, sizeof path, "/proc/self/fd/%d/%s", folder, name) >= PATH_MAX) {
        return (int)syscall(SYS_openat, folder, name, flags, mode);
    }
    return open(path, flags, mode);
}
