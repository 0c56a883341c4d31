/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a pool of threads, each of which has one of the user's files open at a time. The pool has
 * no mutex, because the process may fork at any moment. */
#include "fs/private_table.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/close_on_fork.h"
#include "fs/kernel.h"

enum {
    /* The kernel's value, which the headers of older systems lack. */
    TABLE_CLOSE_RANGE_UNSHARE = 2,

    TABLE_IDLE_THREADS = 16,
    TABLE_STACK_BYTES = 256 << 10,
    TABLE_SPIN_NS = 50000,    /* About the cost of waking an idle core. */
    TABLE_RECENT_NS = 200000, /* Less than a thread can lose to the scheduler after any stat(). */
    TABLE_MISSES = 8          /* At worst, one wait in 2^8 spins in vain. */
};

enum { TABLE_EMPTY, TABLE_POSTED, TABLE_ASLEEP };
struct table_signal {
    _Atomic uint32_t state;
    uint32_t misses, skips; /* Spinning is futile while the other thread has no core. */
};

struct table_thread {
    pid_t pid;    /* The process in which the thread runs, or 0. */
    uint64_t ids; /* Of a cloned thread, which setuid() does not reach. */
    bool is_cloned;
    pthread_t thread;
    int sockets[2]; /* The caller's end, and the thread's. */
    struct table_signal request, reply;
    msy_fs_work *work; /* NULL ends the thread. */
    void *user;
    int borrowed, errno_value;
    long result;
    struct stat stat; /* Of the file, after the last work. */
    bool has_stat;
    int64_t replied_ns;
};

static struct table_thread table_threads[MSY_FS_TABLE_THREADS];
/* The process that has reserved each thread. A forked child thus finds them all free. */
static _Atomic pid_t table_users[MSY_FS_TABLE_THREADS];

static void table_post(struct table_signal *to)
{
    if (atomic_exchange(&to->state, TABLE_POSTED) == TABLE_ASLEEP) {
        (void)syscall(SYS_futex, &to->state, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
    }
}

static int64_t table_now_ns(void)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000 + now.tv_nsec;
}

static void table_wait(struct table_signal *on)
{
    if (on->skips > 0) {
        on->skips--;
    } else {
        const int64_t end_ns = table_now_ns() + TABLE_SPIN_NS;
        bool is_posted = false;
        while (!is_posted && table_now_ns() < end_ns) {
            is_posted = atomic_load(&on->state) == TABLE_POSTED;
        }
        on->misses = is_posted ? 0 : on->misses + (on->misses < TABLE_MISSES);
        on->skips = on->misses > 2 ? 1u << on->misses : 0;
    }
    while (atomic_exchange(&on->state, TABLE_ASLEEP) != TABLE_POSTED) {
        (void)syscall(SYS_futex, &on->state, FUTEX_WAIT_PRIVATE, TABLE_ASLEEP, NULL, NULL, 0);
    }
    atomic_store(&on->state, TABLE_EMPTY);
}

union table_control {
    char bytes[CMSG_SPACE(sizeof(int))];
    size_t align;
};

long msy_fs_table_send(int socket_fd, struct iovec part, int fd)
{
    union table_control control = {.bytes = {0}};
    const struct cmsghdr rights = {
        .cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    const struct msghdr header = {.msg_iov = &part,
                                  .msg_iovlen = 1,
                                  .msg_control = control.bytes,
                                  .msg_controllen = sizeof control.bytes};
    memcpy(control.bytes, &rights, sizeof rights);
    memcpy(control.bytes + CMSG_LEN(0), &fd, sizeof fd);
    return syscall(SYS_sendmsg, socket_fd, &header, MSG_NOSIGNAL);
}

int msy_fs_table_receive(int socket_fd, int flags)
{
    union table_control control = {.bytes = {0}};
    char byte = 0;
    int fd = -1;
    struct iovec part = {&byte, 1};
    struct msghdr header = {.msg_iov = &part,
                            .msg_iovlen = 1,
                            .msg_control = control.bytes,
                            .msg_controllen = CMSG_LEN(sizeof fd)};
    errno = EMFILE;
    if (syscall(SYS_recvmsg, socket_fd, &header, flags | MSG_DONTWAIT) > 0 &&
        header.msg_controllen >= CMSG_LEN(sizeof fd)) {
        memcpy(&fd, control.bytes + CMSG_LEN(0), sizeof fd);
    }
    return fd;
}

/* A copy of a pipe, socket or lock file would keep it open after the program has closed it. */
static void table_close_others(int kept)
{
    if ((kept == 0 || syscall(MSY_SYS_CLOSE_RANGE, 0, kept - 1, 0) == 0) &&
        syscall(MSY_SYS_CLOSE_RANGE, kept + 1, ~0u, 0) == 0) {
        return;
    }
    char names[1024] = "";
    const long list = syscall(SYS_openat, AT_FDCWD, "/proc/thread-self/fd", O_RDONLY);
    long len = -1;
    while (list >= 0 && (len = syscall(SYS_getdents64, list, names, sizeof names)) > 0) {
        unsigned short step = 0;
        for (long at = 0; at < len; at += step) {
            const char *name = names + at + offsetof(struct dirent, d_name);
            const long fd = name[0] == '.' ? kept : strtol(name, NULL, 10);
            memcpy(&step, names + at + offsetof(struct dirent, d_reclen), sizeof step);
            (void)(fd != kept && fd != list && syscall(SYS_close, fd));
        }
    }
    (void)syscall(SYS_close, list);
    for (long fd = len < 0 ? sysconf(_SC_OPEN_MAX) : 0; fd-- > 0;) {
        (void)(fd != kept && syscall(SYS_close, fd));
    }
}

static int table_serve(void *user)
{
    struct table_thread *own = user;
    int fd = -1;
    table_close_others(own->sockets[1]);
    for (;;) {
        table_post(&own->reply);
        table_wait(&own->request);
        if (own->work == NULL) {
            return 0;
        }
        const bool borrows = own->borrowed >= 0;
        const int borrowed = borrows ? msy_fs_table_receive(own->sockets[1], 0) : own->borrowed;
        own->result = borrows && borrowed < 0 ? -1 : own->work(&fd, borrowed, own->user);
        own->errno_value = errno;
        own->has_stat = fstatat(fd, "", &own->stat, AT_EMPTY_PATH) == 0;
        if (borrowed >= 0) {
            (void)syscall(SYS_close, borrowed);
        }
    }
}

/* Before Linux 5.9, a container permits only this way to a table. The new thread uses the
 * thread-local storage of the calling one, which sleeps until it has ended. */
static void table_serve_cloned(struct table_thread *own)
{
    const int flags = CLONE_VM | CLONE_FS | CLONE_SIGHAND | CLONE_THREAD | CLONE_CHILD_CLEARTID;
    pid_t runs = 1;
    char *stack = mmap(NULL, TABLE_STACK_BYTES, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    own->is_cloned = true;
    if (stack == MAP_FAILED ||
        msy_fs_clone(table_serve, stack + TABLE_STACK_BYTES, flags, own, &runs) < 0) {
        own->result = -1;
        runs = 0;
        table_post(&own->reply);
    }
    while (__atomic_load_n(&runs, __ATOMIC_ACQUIRE) != 0) {
        (void)syscall(SYS_futex, &runs, FUTEX_WAIT, 1, NULL, NULL, 0);
    }
    if (stack != MAP_FAILED) {
        (void)munmap(stack, TABLE_STACK_BYTES);
    }
}

static void *table_main(void *user)
{
    struct table_thread *own = user;
    const int other = own->sockets[0];
    (void)prctl(PR_SET_NAME, "meshsync-read", 0, 0, 0);
    if (syscall(MSY_SYS_CLOSE_RANGE, other, other, TABLE_CLOSE_RANGE_UNSHARE) == 0 ||
        unshare(CLONE_FILES) == 0) {
        (void)table_serve(own);
    } else {
        table_serve_cloned(own);
    }
    return NULL;
}

static void table_stop(struct table_thread *own)
{
    int cancel = 0;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
    own->work = NULL;
    own->pid = 0;
    table_post(&own->request);
    (void)pthread_join(own->thread, NULL);
    msy_inherit_close(own->sockets[0]);
    (void)pthread_setcancelstate(cancel, NULL);
}

static uint64_t table_ids(void)
{
    return (uint64_t)geteuid() << 32 | getegid();
}

/* Fails with EMFILE or ENOMEM, which no caller takes for a fault of the file. */
static int table_start(struct table_thread *own, pid_t pid)
{
    sigset_t all, before;
    memset(own, 0, sizeof *own);
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, own->sockets) != 0) {
        return EMFILE;
    }
    msy_inherit_register(own->sockets[0]);
    own->ids = table_ids();
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    const bool has_started = pthread_create(&own->thread, NULL, table_main, own) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (has_started) {
        table_wait(&own->reply);
        own->pid = pid;
    } else {
        msy_inherit_close(own->sockets[0]);
    }
    (void)close(own->sockets[1]);
    if (own->result != 0) {
        table_stop(own);
    }
    return own->pid == pid ? 0 : ENOMEM;
}

static bool table_reserve(int index, pid_t pid)
{
    return atomic_exchange(&table_users[index], pid) != pid;
}

static int table_take_from(int first)
{
    const pid_t pid = getpid();
    for (int i = first; i < MSY_FS_TABLE_THREADS; i++) {
        struct table_thread *own = &table_threads[i];
        if (!table_reserve(i, pid)) {
            continue;
        }
        if (own->pid == pid && own->is_cloned && own->ids != table_ids()) {
            table_stop(own);
        }
        const int result = own->pid == pid ? 0 : table_start(own, pid);
        if (result == 0) {
            return MSY_FS_FIRST_HANDLE + i;
        }
        atomic_store(&table_users[i], 0);
        errno = result;
        return -1;
    }
    errno = EMFILE;
    return -1;
}

int msy_fs_table_take(void)
{
    return table_take_from(0);
}

int msy_fs_table_take_for_long(void)
{
    return table_take_from(TABLE_IDLE_THREADS);
}

void msy_fs_table_release(int handle)
{
    const int index = handle - MSY_FS_FIRST_HANDLE;
    if (index >= TABLE_IDLE_THREADS) {
        table_stop(&table_threads[index]);
    }
    atomic_store(&table_users[index], 0);
}

void msy_fs_stop_idle_threads(void)
{
    const pid_t pid = getpid();
    for (int i = 0; i < TABLE_IDLE_THREADS; i++) {
        if (table_reserve(i, pid)) {
            if (table_threads[i].pid == pid) {
                table_stop(&table_threads[i]);
            }
            atomic_store(&table_users[i], 0);
        }
    }
}

bool msy_fs_is_handle(int file)
{
    return file >= MSY_FS_FIRST_HANDLE && file < MSY_FS_FIRST_HANDLE + MSY_FS_TABLE_THREADS &&
           atomic_load(&table_users[file - MSY_FS_FIRST_HANDLE]) == getpid();
}

long msy_fs_table_run(int handle, int borrowed, msy_fs_work *work, void *user)
{
    if (!msy_fs_is_handle(handle)) {
        return work(&handle, borrowed, user);
    }
    struct table_thread *own = &table_threads[handle - MSY_FS_FIRST_HANDLE];
    char byte = 0;
    if (borrowed >= 0 &&
        msy_fs_table_send(own->sockets[0], (struct iovec){&byte, 1}, borrowed) < 0) {
        return -1;
    }
    own->work = work;
    own->user = user;
    own->borrowed = borrowed;
    table_post(&own->request);
    table_wait(&own->reply);
    own->replied_ns = table_now_ns();
    errno = own->errno_value;
    return own->result;
}

bool msy_fs_table_recent_stat(int handle, struct stat *found)
{
    const struct table_thread *own = &table_threads[handle - MSY_FS_FIRST_HANDLE];
    *found = own->stat;
    return own->has_stat && table_now_ns() - own->replied_ns < TABLE_RECENT_NS;
}
