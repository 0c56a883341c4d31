/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the system calls for which the C library has no function or no complete fallback. */
#include "fs/kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

bool msy_fs_is_gvisor_volume(uint32_t type)
{
    struct utsname system;
    /* gVisor reports a fixed build date. Only its later releases also give their name. */
    return type == V9FS_MAGIC && uname(&system) == 0 &&
           (strcmp(system.version, "#1 SMP Sun Jan 10 15:06:54 PST 2016") == 0 ||
            strstr(system.release, "-gvisor") != NULL);
}

int msy_fs_access(int dir_fd, const char *path, int mode)
{
    /* glibc tries faccessat2 even without flags, and falls back only after ENOSYS. */
    const int result = faccessat(dir_fd, path, mode, AT_EACCESS);
    return result != 0 && errno == EPERM ? (int)syscall(SYS_faccessat, dir_fd, path, mode) : result;
}

char *msy_fs_realpath(const char *path, char *resolved)
{
    char link[32];
    if (realpath(path, resolved) != NULL) {
        return resolved;
    }
    /* glibc also uses faccessat2 for ".." and a final slash. */
    const int fd = errno == EPERM ? open(path, O_PATH | O_CLOEXEC) : -1;
    if (fd < 0) {
        return NULL;
    }
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const ssize_t len = readlink(link, resolved, PATH_MAX);
    (void)close(fd);
    if (len <= 0 || len == PATH_MAX) {
        errno = EPERM;
        return NULL;
    }
    resolved[len] = 0;
    return resolved;
}

int msy_fs_rename_exclusive(int dir_fd, const char *from, const char *to)
{
#ifdef __GLIBC__
    return renameat2(dir_fd, from, dir_fd, to, MSY_FS_RENAME_NOREPLACE);
#else
    return (int)syscall(SYS_renameat2, dir_fd, from, dir_fd, to, MSY_FS_RENAME_NOREPLACE);
#endif
}

long msy_fs_clone(int (*run)(void *), void *stack_end, int flags, void *user, int *cleared)
{
    long result = clone(run, stack_end, flags, user, NULL, NULL, cleared);
    if (result >= 0 || errno != EINVAL) {
        return result;
    }
    /* Since 1.2.5, musl's clone() refuses to create a thread. syscall() cannot replace it, because
     * the new thread has no frame to return to. That thread calls `run` and exits. */
#if defined(__x86_64__)
    result = SYS_clone;
    __asm__ volatile("mov %[cleared], %%r10; syscall; test %%rax, %%rax; jnz 1f;"
                     "mov %[user], %%rdi; call *%[run]; xor %%edi, %%edi; mov %[end], %%eax;"
                     "syscall; 1:"
                     : "+&a"(result)
                     : "D"((long)flags), "S"(stack_end), [cleared] "r"(cleared), [run] "r"(run),
                       [user] "r"(user), [end] "i"(SYS_exit)
                     : "rcx", "r10", "r11", "cc", "memory");
#elif defined(__aarch64__)
    __asm__ volatile("mov x0, %[flags]; mov x1, %[stack]; mov x4, %[cleared]; mov x8, %[begin];"
                     "svc 0; cbnz x0, 1f; mov x0, %[user]; blr %[run]; mov x8, %[end]; svc 0;"
                     "1: mov %0, x0"
                     : "=r"(result)
                     : [flags] "r"((long)flags), [stack] "r"(stack_end), [cleared] "r"(cleared),
                       [run] "r"(run), [user] "r"(user), [begin] "i"(SYS_clone), [end] "i"(SYS_exit)
                     : "x0", "x1", "x4", "x8", "memory");
#endif
    return result;
}
