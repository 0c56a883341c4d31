/* SPDX-License-Identifier: Apache-2.0 */
/* Implements a helper thread that shares the work of hashing large changes with the writer thread.
 * A hashing job is split into chunks, and each thread claims its next chunk by incrementing an
 * atomic counter. */
#include "node/hash_thread.h"

#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "system/thread.h"

static void helper_take(struct msy_helper_thread *helper, msy_helper_fn run, void *user,
                        uint32_t chunks)
{
    for (;;) {
        uint32_t chunk = __atomic_fetch_add(&helper->next, 1, __ATOMIC_RELAXED);
        if (chunk >= chunks) {
            return;
        }
        run(user, chunk);
    }
}

static void *helper_main(void *of)
{
    struct msy_helper_thread *helper = (struct msy_helper_thread *)of;
    (void)pthread_mutex_lock(&helper->lock);
    while (!helper->stopping) {
        if (!helper->open) {
            (void)pthread_cond_wait(&helper->wake, &helper->lock);
            continue;
        }
        msy_helper_fn run = helper->run;
        void *user = helper->user;
        uint32_t chunks = helper->chunks;
        helper->busy = true;
        (void)pthread_mutex_unlock(&helper->lock);
        helper_take(helper, run, user, chunks);
        (void)pthread_mutex_lock(&helper->lock);
        helper->open = false; /* No chunks are left. */
        helper->busy = false;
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

static void helper_start(void *self, msy_helper_fn run, void *user, uint32_t chunks)
{
    struct msy_helper_thread *helper = (struct msy_helper_thread *)self;
    MSY_ASSERT(!helper->working);
    helper_begin(helper);
    helper->working = true;
    (void)pthread_mutex_lock(&helper->lock);
    helper->run = run;
    helper->user = user;
    helper->chunks = chunks;
    __atomic_store_n(&helper->next, 0, __ATOMIC_RELAXED);
    helper->open = helper->running;
    (void)pthread_cond_signal(&helper->wake);
    (void)pthread_mutex_unlock(&helper->lock);
}

/* Processes the remaining chunks on the calling thread and ends the job. Waits for the helper
 * thread only if that thread has already begun to work on the job. */
static void helper_finish(void *self)
{
    struct msy_helper_thread *helper = (struct msy_helper_thread *)self;
    if (!helper->working) {
        return;
    }
    helper_take(helper, helper->run, helper->user, helper->chunks);
    (void)pthread_mutex_lock(&helper->lock);
    helper->open = false;
    while (helper->busy) {
        (void)pthread_cond_wait(&helper->idle, &helper->lock);
    }
    (void)pthread_mutex_unlock(&helper->lock);
    helper->working = false;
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
        (struct msy_helper){.start = helper_start, .finish = helper_finish, .self = helper};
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
