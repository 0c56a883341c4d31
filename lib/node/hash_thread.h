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
    bool running;  /* True if the thread exists and must be joined. */
    bool refused;  /* True if the thread will never be started, because there is only one processor
                      or starting it failed. */
    bool working;  /* True if a job has been started and is not yet finished. */
    uint32_t next; /* Next chunk that no thread has taken. Atomic. */

    pthread_mutex_t lock; /* Guards the members below. */
    pthread_cond_t wake;  /* Signals a new job, or a request to stop. */
    pthread_cond_t idle;  /* Signals that the helper thread has stopped working on the job. */
    msy_helper_fn run;
    void *user;
    uint32_t chunks;
    bool open; /* True if the helper thread may begin to work on the current job. */
    bool busy; /* True while the helper thread is working on the job. */
    bool stopping;
};

meshsync_status msy_helper_init(struct msy_helper_thread *helper, meshsync_error *error);
/* Stops the thread. No job may be running. Safe to call on zeroed memory and after a failed
 * init. */
void msy_helper_fini(struct msy_helper_thread *helper);

#endif
