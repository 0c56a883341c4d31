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
    bool running; /* True if the thread exists and must be joined. */
    bool refused; /* True if the thread will never be started, because there is only one processor
                      or starting it failed. */

    pthread_mutex_t lock; /* Guards the members below. */
    pthread_cond_t wake;  /* Signals an offer, or a request to stop. */
    pthread_cond_t idle;  /* Signals that the helper thread has finished a chunk. */
    struct msy_job *jobs; /* The shared jobs, with the patient ones last. */
    struct msy_job *busy; /* The job of the chunk that the helper thread is running, or NULL. */
    bool stopping;
};

meshsync_status msy_helper_init(struct msy_helper_thread *helper, meshsync_error *error);
/* Stops the thread. No job may be running. Safe to call on zeroed memory and after a failed
 * init. */
void msy_helper_fini(struct msy_helper_thread *helper);

#endif
