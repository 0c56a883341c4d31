/* SPDX-License-Identifier: Apache-2.0 */
/* Starts threads, protects application threads from signals and cancellation, and detects forks. */
#include "system/thread.h"

#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/error.h"

enum { FORK_PAGE_BYTES = 4096, FORK_MARK = 0x6d657368 };
/* The smaller of glibc's defaults. musl's 128 KiB are too few for an application's callbacks. */
enum { THREAD_STACK_BYTES_MIN = 2 << 20 };

/* Fills `set` with all signals except synchronous faults such as SIGSEGV. */
static void thread_signals(sigset_t *set)
{
    static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT};
    (void)sigfillset(set);
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++) {
        (void)sigdelset(set, faults[i]);
    }
}

static int thread_create(pthread_t *thread, pthread_attr_t *attributes, bool detached,
                         void *(*run)(void *user), void *user)
{
    size_t stack_bytes = 0;
    int result = pthread_attr_getstacksize(attributes, &stack_bytes);
    if (result == 0 && stack_bytes < THREAD_STACK_BYTES_MIN) {
        result = pthread_attr_setstacksize(attributes, THREAD_STACK_BYTES_MIN);
    }
    if (result == 0 && detached) {
        result = pthread_attr_setdetachstate(attributes, PTHREAD_CREATE_DETACHED);
    }
    if (result == 0) {
        sigset_t blocked, before;
        thread_signals(&blocked);
        (void)pthread_sigmask(SIG_SETMASK, &blocked, &before); /* The thread inherits the mask. */
        result = pthread_create(thread, attributes, run, user);
        (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    }
    return result;
}

meshsync_status msy_thread_start(pthread_t *thread, const char *name, bool detached,
                                 void *(*run)(void *user), void *user, meshsync_error *error)
{
    pthread_attr_t attributes;
    int result = pthread_attr_init(&attributes);
    if (result == 0) {
        result = thread_create(thread, &attributes, detached, run, user);
        (void)pthread_attr_destroy(&attributes);
    }
    if (result != 0) {
        const char *remedy = result == EPERM
                                 ? "a system call filter refuses clone3; allow it, or "
                                   "update the container runtime"
                                 : "check the process and memory limits (ulimit -u, -v)";
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, result, "cannot start thread %s: %s",
                              name, remedy);
    }
    if (!detached) {
        (void)pthread_setname_np(*thread, name); /* For debuggers only. */
    }
    return MESHSYNC_OK;
}

void msy_thread_guard(struct msy_thread_guard *guard)
{
    sigset_t blocked;
    guard->pipes = false;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &guard->cancel);
    thread_signals(&blocked);
    (void)pthread_sigmask(SIG_BLOCK, &blocked, &guard->signals); /* Cannot fail. */
}

void msy_thread_guard_files(struct msy_thread_guard *guard)
{
    sigset_t writing;
    guard->pipes = true;
    (void)sigemptyset(&writing);
    (void)sigaddset(&writing, SIGXFSZ);
    (void)sigaddset(&writing, SIGPIPE);
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &guard->cancel);
    (void)pthread_sigmask(SIG_BLOCK, &writing, &guard->signals); /* Cannot fail. */
}

void msy_thread_unguard(const struct msy_thread_guard *guard)
{
    const struct timespec now = {0};
    sigset_t raised;
    (void)sigemptyset(&raised);
    if (sigismember(&guard->signals, SIGXFSZ) == 0) {
        (void)sigaddset(&raised, SIGXFSZ);
    }
    if (guard->pipes && sigismember(&guard->signals, SIGPIPE) == 0) {
        (void)sigaddset(&raised, SIGPIPE);
    }
    /* A node's own threads, which guard each small file, have both signals blocked already. */
    const bool has_blocked =
        !guard->pipes || sigismember(&raised, SIGXFSZ) == 1 || sigismember(&raised, SIGPIPE) == 1;
    while (has_blocked && sigtimedwait(&raised, NULL, &now) > 0) {
        /* Discard the signal. The write that raised it has failed, and that error was handled. */
    }
    if (has_blocked) {
        (void)pthread_sigmask(SIG_SETMASK, &guard->signals, NULL);
    }
    (void)pthread_setcancelstate(guard->cancel, NULL);
}

meshsync_status msy_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    if (pthread_condattr_init(&attributes) != 0) {
        return MESHSYNC_E_RESOURCE;
    }
    int result = pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    if (result == 0) {
        result = pthread_cond_init(cond, &attributes);
    }
    (void)pthread_condattr_destroy(&attributes);
    return result == 0 ? MESHSYNC_OK : MESHSYNC_E_RESOURCE;
}

void msy_process_mark_init(struct msy_process_mark *mark)
{
    mark->page = NULL;
    mark->pid = (int32_t)getpid();
    void *page =
        mmap(NULL, FORK_PAGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED) {
        return;
    }
    if (madvise(page, FORK_PAGE_BYTES, MADV_WIPEONFORK) != 0) {
        (void)munmap(page, FORK_PAGE_BYTES);
        return;
    }
    *(volatile uint32_t *)page = FORK_MARK;
    mark->page = (const volatile uint32_t *)page;
}

void msy_process_mark_fini(struct msy_process_mark *mark)
{
    if (mark->page != NULL) {
        (void)munmap((void *)(uintptr_t)mark->page, FORK_PAGE_BYTES);
        mark->page = NULL;
    }
}

bool msy_process_mark_here(const struct msy_process_mark *mark)
{
    return mark->page != NULL ? *mark->page == FORK_MARK : mark->pid == (int32_t)getpid();
}
