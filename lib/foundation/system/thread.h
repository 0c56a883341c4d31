/* SPDX-License-Identifier: Apache-2.0 */
/* Threads, signal masks and fork detection. A node's threads block all signals that the application
 * might handle. */
#ifndef MSY_SYSTEM_THREAD_H
#define MSY_SYSTEM_THREAD_H

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/status.h>

/* Starts a thread. name must be at most 15 bytes long. Fails with E_RESOURCE. */
meshsync_status msy_thread_start(pthread_t *thread, const char *name, bool detached,
                                 void *(*run)(void *user), void *user, meshsync_error *error);
/* Initializes a condition variable whose timed waits use the monotonic clock. */
meshsync_status msy_cond_init(pthread_cond_t *cond);

/* Protects an application thread while it does the work of a node's thread. Cancellation is
 * disabled and signals are blocked. Exceeding the file size limit then only fails the write,
 * instead of killing the process with SIGXFSZ. */
struct msy_thread_guard {
    int cancel;
    bool pipes; /* The work may write to a pipe, so SIGPIPE is discarded too. */
    sigset_t signals;
};
void msy_thread_guard(struct msy_thread_guard *guard);
/* Like msy_thread_guard(), for work that may take long. It blocks only SIGXFSZ and SIGPIPE, which
 * would kill the process. */
void msy_thread_guard_files(struct msy_thread_guard *guard);
void msy_thread_unguard(const struct msy_thread_guard *guard);

/* Distinguishes a process from its forked children. The kernel zeroes the marked page in a child
 * (MADV_WIPEONFORK), so checking the mark needs no system call. */
struct msy_process_mark {
    const volatile uint32_t *page; /* NULL if the system does not support such pages. pid is then
                                      compared instead. */
    int32_t pid;
};
void msy_process_mark_init(struct msy_process_mark *mark);
void msy_process_mark_fini(struct msy_process_mark *mark);
bool msy_process_mark_here(const struct msy_process_mark *mark);

#endif
