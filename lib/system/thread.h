/* SPDX-License-Identifier: Apache-2.0 */
/* Threads of a node. They block all signals that the host program may handle. */
#ifndef MSY_SYSTEM_THREAD_H
#define MSY_SYSTEM_THREAD_H

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/status.h>

/* name is at most 15 bytes long. E_RESOURCE. */
meshsync_status msy_thread_start(pthread_t *thread, const char *name, bool detached,
                                 void *(*run)(void *user), void *user, meshsync_error *error);
/* A condition that waits on the monotonic clock. */
meshsync_status msy_cond_init(pthread_cond_t *cond);

/* Protects a thread of the host program while it does the work of a node's thread. The thread
 * cannot be cancelled, its signals wait, and a limit on file sizes makes only the write fail,
 * instead of ending the host program. */
struct msy_thread_guard {
    int cancel;
    bool pipes; /* The work may write to a pipe. */
    sigset_t signals;
};
void msy_thread_guard(struct msy_thread_guard *guard);
/* The same for work that may take long: blocks only the signals of a limit on file sizes and of a
 * closed pipe, which would end the process. */
void msy_thread_guard_files(struct msy_thread_guard *guard);
void msy_thread_unguard(const struct msy_thread_guard *guard);

/* Tells a process from its forked children. The system wipes this page of memory in a child, so
 * that checking the mark needs no system call. */
struct msy_process_mark {
    const volatile uint32_t *page; /* NULL: the system does not support such pages; pid is compared
                                      instead. */
    int32_t pid;
};
void msy_process_mark_init(struct msy_process_mark *mark);
void msy_process_mark_fini(struct msy_process_mark *mark);
bool msy_process_mark_here(const struct msy_process_mark *mark);

#endif
