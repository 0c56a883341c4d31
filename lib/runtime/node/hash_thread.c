/* SPDX-License-Identifier: Apache-2.0 */
/* Implements a helper thread that shares the work of hashing large changes with the writer thread.
 * Both threads take chunks under one lock, which they release while a chunk runs. */
#include "node/hash_thread.h"

#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "system/thread.h"

/* Returns the first job that has a chunk to take, or NULL. */
static struct msy_job *helper_next(const struct msy_helper_thread *helper)
{
    struct msy_job *job = helper->jobs;
    while (job != NULL && job->taken >= job->offered) {
        job = job->next;
    }
    return job;
}

/* Runs the next chunk of a job. The caller holds the lock. */
static void helper_take(struct msy_helper_thread *helper, struct msy_job *job)
{
    const uint32_t chunk = job->taken++;
    (void)pthread_mutex_unlock(&helper->lock);
    job->run(job->user, chunk);
    (void)pthread_mutex_lock(&helper->lock);
}

static void *helper_main(void *of)
{
    struct msy_helper_thread *helper = (struct msy_helper_thread *)of;
    (void)pthread_mutex_lock(&helper->lock);
    while (!helper->stopping) {
        helper->busy = helper_next(helper);
        if (helper->busy == NULL) {
            (void)pthread_cond_wait(&helper->wake, &helper->lock);
            continue;
        }
        helper_take(helper, helper->busy);
        (void)pthread_cond_signal(&helper->idle);
    }
    (void)pthread_mutex_unlock(&helper->lock);
    return NULL;
}

/* Starts the helper thread, except on a single-processor machine, where it would save no time. */
static void helper_begin(struct msy_helper_thread *helper)
{
    if (helper->running || helper->refused) {
        return;
    }
    helper->running = sysconf(_SC_NPROCESSORS_ONLN) > 1 &&
                      msy_thread_start(&helper->thread, "meshsync-hash", false, helper_main, helper,
                                       NULL) == MESHSYNC_OK;
    helper->refused = !helper->running;
}

static void helper_offer(void *self, struct msy_job *job, uint32_t chunks)
{
    struct msy_helper_thread *helper = (struct msy_helper_thread *)self;
    helper_begin(helper);
    if (!helper->running) {
        return;
    }
    (void)pthread_mutex_lock(&helper->lock);
    if (!job->shared) {
        struct msy_job **link = &helper->jobs;
        while (job->patient && *link != NULL) {
            link = &(*link)->next;
        }
        job->shared = true;
        job->next = *link;
        *link = job;
    }
    job->offered = chunks;
    (void)pthread_mutex_unlock(&helper->lock);
    (void)pthread_cond_signal(&helper->wake);
}

static void helper_finish(void *self, struct msy_job *job, uint32_t chunks)
{
    struct msy_helper_thread *helper = (struct msy_helper_thread *)self;
    (void)pthread_mutex_lock(&helper->lock);
    job->offered = chunks;
    while (job->taken < chunks || helper->busy == job) {
        /* A chunk of another job takes no longer than falling asleep and waking up. */
        struct msy_job *next = job->taken < chunks ? job : helper_next(helper);
        if (next != NULL) {
            helper_take(helper, next);
        } else {
            (void)pthread_cond_wait(&helper->idle, &helper->lock);
        }
    }
    struct msy_job **link = &helper->jobs;
    while (*link != job) {
        link = &(*link)->next;
    }
    *link = job->next;
    job->shared = false;
    (void)pthread_mutex_unlock(&helper->lock);
}

meshsync_status msy_helper_init(struct msy_helper_thread *helper, meshsync_error *error)
{
    memset(helper, 0, sizeof *helper);
    if (pthread_mutex_init(&helper->lock, NULL) != 0) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "cannot create a lock");
    }
    meshsync_status status = msy_cond_init(&helper->wake);
    if (status == MESHSYNC_OK) {
        status = msy_cond_init(&helper->idle);
        if (status != MESHSYNC_OK) {
            (void)pthread_cond_destroy(&helper->wake);
        }
    }
    if (status != MESHSYNC_OK) {
        (void)pthread_mutex_destroy(&helper->lock);
        return msy_fail(error, status, "cannot create a lock");
    }
    helper->port =
        (struct msy_helper){.offer = helper_offer, .finish = helper_finish, .self = helper};
    return MESHSYNC_OK;
}

void msy_helper_fini(struct msy_helper_thread *helper)
{
    if (helper->port.self == NULL) {
        return;
    }
    if (helper->running) {
        (void)pthread_mutex_lock(&helper->lock);
        helper->stopping = true;
        (void)pthread_cond_signal(&helper->wake);
        (void)pthread_mutex_unlock(&helper->lock);
        (void)pthread_join(helper->thread, NULL);
    }
    (void)pthread_cond_destroy(&helper->idle);
    (void)pthread_cond_destroy(&helper->wake);
    (void)pthread_mutex_destroy(&helper->lock);
    memset(helper, 0, sizeof *helper);
}
