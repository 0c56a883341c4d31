/* SPDX-License-Identifier: Apache-2.0 */
/* The system calls on a user's file, which run on the thread that has the file open. */
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/private_table.h"

static bool user_has_no_locks;

void msy_fs_assume_no_locks(void)
{
    user_has_no_locks = true;
}

struct user_call {
    long number, a, b, c;
};

/* NOLINTBEGIN(readability-non-const-parameter): the signatures are that of msy_fs_work. */
static long user_syscall(int *fd, int borrowed, void *user)
{
    const struct user_call *call = user;
    (void)borrowed;
    return syscall(call->number, *fd, call->a, call->b, call->c);
}

static long user_run(int file, struct user_call call)
{
    return msy_fs_table_run(file, -1, user_syscall, &call);
}

/* Returns the handle of the file that `work` opens, or -1. */
static int user_take(int borrowed, msy_fs_work *work, void *user)
{
    const int handle = msy_fs_table_take();
    if (handle < 0 || msy_fs_table_run(handle, borrowed, work, user) >= 0) {
        return handle;
    }
    const int saved = errno;
    msy_fs_table_release(handle);
    errno = saved;
    return -1;
}

static long user_open(int *fd, int dir_fd, void *user)
{
    const struct user_call *call = user;
    *fd = (int)syscall(SYS_openat, dir_fd, call->a, call->b, 0);
    return *fd;
}

int msy_fs_open_user(int dir_fd, const char *path, int flags)
{
    flags |= O_CLOEXEC | O_NOCTTY | O_NONBLOCK; /* The path may be a pipe. */
    struct user_call call = {.a = (long)path, .b = flags};
    return user_has_no_locks ? openat(dir_fd, path, flags) : user_take(dir_fd, user_open, &call);
}

void msy_fs_close(int file)
{
    const int saved = errno;
    if (msy_fs_is_handle(file)) {
        (void)user_run(file, (struct user_call){.number = SYS_close});
        msy_fs_table_release(file);
    } else if (file >= 0) {
        (void)close(file);
    }
    errno = saved;
}

struct user_function {
    int (*call)(int fd, void *user);
    void *user;
};

static long user_function(int *fd, int borrowed, void *user)
{
    const struct user_function *function = user;
    (void)borrowed;
    return function->call(*fd, function->user);
}

int msy_fs_with(int file, int (*call)(int fd, void *user), void *user)
{
    struct user_function function = {call, user};
    return (int)msy_fs_table_run(file, -1, user_function, &function);
}

static int user_stat(int fd, void *found)
{
    return fstatat(fd, "", found, AT_EMPTY_PATH);
}

int msy_fs_stat(int file, struct stat *found)
{
    if (!msy_fs_is_handle(file)) {
        return fstat(file, found);
    }
    return msy_fs_table_recent_stat(file, found) ? 0 : msy_fs_with(file, user_stat, found);
}

ssize_t msy_fs_pread(int file, void *buffer, size_t len, int64_t offset)
{
    if (!msy_fs_is_handle(file)) {
        return offset == -1 ? read(file, buffer, len) : pread(file, buffer, len, offset);
    }
    return user_run(file, (struct user_call){offset == -1 ? SYS_read : SYS_pread64, (long)buffer,
                                             (long)len, offset});
}

off_t msy_fs_seek(int file, off_t offset, int whence)
{
    return msy_fs_is_handle(file) ? user_run(file, (struct user_call){SYS_lseek, offset, whence, 0})
                                  : lseek(file, offset, whence);
}

int msy_fs_lock(int file, int command, struct flock *lock)
{
    return (int)user_run(file, (struct user_call){SYS_fcntl, command, (long)lock, 0});
}

int msy_fs_chmod(int file, uint32_t mode)
{
    return (int)user_run(file, (struct user_call){SYS_fchmod, mode, 0, 0});
}

static long user_reflink(int *fd, int to_fd, void *user)
{
    (void)user;
    return ioctl(to_fd, FICLONE, *fd);
}

int msy_fs_reflink(int file, int to_fd)
{
    return (int)msy_fs_table_run(file, to_fd, user_reflink, NULL);
}

static long user_send(int *fd, int socket_fd, void *part)
{
    return msy_fs_table_send(socket_fd, *(const struct iovec *)part, *fd);
}
/* NOLINTEND(readability-non-const-parameter) */

ssize_t msy_fs_send(int file, int socket_fd, void *bytes, size_t len)
{
    struct iovec part = {bytes, len};
    return msy_fs_table_run(file, socket_fd, user_send, &part);
}

static long user_peek(int *fd, int socket_fd, void *user)
{
    struct stat found;
    (void)user;
    *fd = msy_fs_table_receive(socket_fd, MSG_PEEK);
    if (*fd >= 0 && ((fcntl(*fd, F_GETFL) & (O_ACCMODE | O_PATH)) != O_RDONLY ||
                     (user_stat(*fd, &found) == 0 && !S_ISREG(found.st_mode)))) {
        (void)syscall(SYS_close, *fd);
        *fd = -1;
        errno = 0;
    }
    return *fd;
}

int msy_fs_peek_user(int socket_fd, int *file)
{
    char byte = 0;
    struct iovec part = {&byte, 1};
    struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    *file = -1;
    if (!user_has_no_locks && recvmsg(socket_fd, &header, MSG_PEEK) < 0) {
        return -1;
    }
    if ((header.msg_flags & MSG_CTRUNC) == 0) {
        return 0;
    }
    *file = user_take(socket_fd, user_peek, NULL);
    return *file >= 0 || errno == 0 ? 0 : -1;
}
