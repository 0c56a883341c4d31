/* SPDX-License-Identifier: Apache-2.0 */
/* A second thread that helps the writer hash large changes. It starts with the first job and sleeps
 * between jobs. */
#ifndef MSY_NODE_HASH_THREAD_H
#define MSY_NODE_HASH_THREAD_H

#include <pthread.h>
#include <stdbool.h>

#include <meshsync/status.h>

#include "base/parallel_job.h"

struct msy_helper_thread {
    struct msy_helper port; /* The interface that the replica state machine uses. */
    pthread_t thread;
    bool running;  /* The thread exists and must be joined. */
    bool refused;  /* The thread will never be started, because there is only one processor or the
                      first attempt failed. */
    bool working;  /* A job was started and is not yet finished. */
    uint32_t next; /* Next chunk that no thread has taken. Atomic. */

    pthread_mutex_t lock; /* Guards the members below. */
    pthread_cond_t wake;  /* Signals a new job, or a request to stop. */
    pthread_cond_t idle;  /* Signals that the helper has left the job. */
    msy_helper_fn run;
    void *user;
    uint32_t chunks;
    bool open; /* The helper may join the job. */
    bool busy; /* The helper is working on the job. */
    bool stopping;
};

meshsync_status msy_helper_init(struct msy_helper_thread *helper, meshsync_error *error);
/* Stops the thread. No job may be running. Safe to call on zeroed memory and after a failed
 * init. */
void msy_helper_fini(struct msy_helper_thread *helper);

#endif
