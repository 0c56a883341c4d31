/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the threads of a node's relays, and those of its storages. */
#include "courier/scheduler.h"

#include <time.h>

enum { SCHEDULER_RETRY_MS = 2000 }; /* After a thread could not get its space or its memory. */

void msy_route_wake(struct msy_route_thread *thread)
{
    struct msy_scheduler *scheduler = thread->scheduler;
    if (!thread->woken && scheduler->kind->wake != NULL) {
        scheduler->kind->wake(thread);
    }
    thread->woken = true;
    (void)pthread_cond_broadcast(&scheduler->changed);
}

bool msy_route_wait(struct msy_route_thread *thread, uint64_t until_ms)
{
    struct msy_scheduler *scheduler = thread->scheduler;
    const struct timespec until = msy_clock_timespec(until_ms);
    (void)pthread_mutex_lock(&scheduler->lock);
    for (int failure = 0; failure == 0 && !thread->woken && atomic_load(&scheduler->started);) {
        failure = pthread_cond_timedwait(&scheduler->changed, &scheduler->lock, &until);
    }
    const bool is_woken = thread->woken;
    thread->woken = thread->has_commits = false;
    (void)pthread_mutex_unlock(&scheduler->lock);
    return is_woken;
}

static void *scheduler_run(void *user)
{
    struct msy_route_thread *thread = user;
    struct msy_scheduler *scheduler = thread->scheduler;
    for (bool again = true; again;) {
        again = scheduler->kind->serve(thread) != MESHSYNC_OK &&
                msy_progress_sleep(&thread->node->progress, SCHEDULER_RETRY_MS);
        (void)pthread_mutex_lock(&scheduler->lock);
        again = again || thread->woken; /* The space may have got this route meanwhile. */
        thread->woken = false;
        thread->running = again;
        (void)atomic_fetch_sub(&scheduler->running, again ? 0 : 1);
        (void)pthread_mutex_unlock(&scheduler->lock);
    }
    msy_progress_signal(&thread->node->progress, MSY_PROGRESS_PEERS);
    return NULL;
}

struct msy_route_thread *msy_scheduler_find(const struct msy_scheduler *scheduler, uint32_t space)
{
    struct msy_route_thread *thread = scheduler->threads;
    while (thread != NULL && thread->space != space) {
        thread = thread->next;
    }
    return thread;
}

meshsync_status msy_scheduler_hire(struct msy_scheduler *scheduler, uint32_t space,
                                   meshsync_error *error)
{
    const struct msy_route_kind *kind = scheduler->kind;
    struct msy_route_thread *thread = msy_scheduler_find(scheduler, space);
    if (!atomic_load(&scheduler->started)) {
        return msy_fail(error, MESHSYNC_E_UNREACHABLE,
                        "cannot reach the %s: the node is not started", kind->name);
    }
    if (thread == NULL) {
        thread = msy_new(&scheduler->node->alloc, kind->thread_bytes);
        if (thread == NULL) {
            return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
        }
        *thread = (struct msy_route_thread){.next = scheduler->threads,
                                            .scheduler = scheduler,
                                            .node = scheduler->node,
                                            .space = space};
        if (kind->init != NULL) {
            kind->init(thread);
        }
        scheduler->threads = thread;
    }
    if (thread->running) {
        msy_route_wake(thread);
        return MESHSYNC_OK;
    }
    if (thread->joinable) {
        (void)pthread_join(thread->thread, NULL); /* It no longer needs the lock. */
    }
    const meshsync_status status =
        msy_thread_start(&thread->thread, kind->thread_name, false, scheduler_run, thread, error);
    thread->joinable = thread->running = status == MESHSYNC_OK;
    (void)atomic_fetch_add(&scheduler->running, thread->running ? 1 : 0);
    return status;
}

/* If the store cannot be read, `txn` is NULL, and the thread finds out whether it is needed. */
static void scheduler_consider(struct msy_scheduler *scheduler, struct msy_store_txn *txn,
                               uint32_t space)
{
    meshsync_node *node = scheduler->node;
    meshsync_error error;
    if (txn == NULL || (msy_space_first(txn, space, &space) == MESHSYNC_OK &&
                        scheduler->kind->is_mentioned(&node->alloc, txn, space))) {
        (void)pthread_mutex_lock(&scheduler->lock);
        const meshsync_status status = msy_scheduler_hire(scheduler, space, &error);
        (void)pthread_mutex_unlock(&scheduler->lock);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_UNREACHABLE) {
            msy_log_write(&node->log, MSY_LOG_ERROR, scheduler->kind->name, "%s", error.message);
        }
    }
}

/* Starts a thread for the space, or for each space if it is 0, that may have the route. */
static void scheduler_scan(struct msy_scheduler *scheduler, uint32_t space)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    const bool reads = msy_node_begin_read(scheduler->node, &txn, NULL) == MESHSYNC_OK;
    if (space != 0) {
        scheduler_consider(scheduler, reads ? txn : NULL, space);
    }
    for (uint32_t at = 0;
         space == 0 && reads && msy_history_next_space(txn, &at, &row) == MESHSYNC_OK;) {
        scheduler_consider(scheduler, txn, at);
    }
    msy_wipe(&row, sizeof row);
    if (reads) {
        msy_node_end_read(txn);
    }
}

void msy_scheduler_changed(struct msy_scheduler *scheduler,
                           const struct msy_replica_effects *effects)
{
    bool wakes = effects == NULL;
    if (!atomic_load(&scheduler->started)) {
        return;
    }
    for (uint32_t i = 0; effects != NULL && i < effects->count; i++) {
        const struct msy_replica_effect *effect = &effects->items[i];
        if (effect->type == MSY_REPLICA_SPACES) {
            scheduler_scan(scheduler,
                           effect->space != 0 ? effect->space : (uint32_t)effect->lsn_first);
        }
        wakes = wakes || effect->type == MSY_REPLICA_COMMITTED ||
                effect->type == MSY_REPLICA_SPACES || effect->type == MSY_REPLICA_SNAPSHOTS;
    }
    if (wakes && atomic_load(&scheduler->running) > 0) {
        (void)pthread_mutex_lock(&scheduler->lock);
        for (struct msy_route_thread *at = scheduler->threads; at != NULL; at = at->next) {
            at->has_commits = at->has_commits || effects != NULL;
            msy_route_wake(at);
        }
        (void)pthread_mutex_unlock(&scheduler->lock);
    }
}

meshsync_status msy_scheduler_init(struct msy_scheduler *scheduler, meshsync_node *node,
                                   const struct msy_route_kind *kind)
{
    *scheduler =
        (struct msy_scheduler){.kind = kind, .node = node, .lock = PTHREAD_MUTEX_INITIALIZER};
    return msy_cond_init(&scheduler->changed);
}

void msy_scheduler_start(struct msy_scheduler *scheduler)
{
    atomic_store(&scheduler->started, true);
    scheduler_scan(scheduler, 0);
}

void msy_scheduler_cancel(struct msy_scheduler *scheduler)
{
    (void)pthread_mutex_lock(&scheduler->lock);
    atomic_store(&scheduler->started, false);
    for (struct msy_route_thread *at = scheduler->threads;
         at != NULL && scheduler->kind->cancel != NULL; at = at->next) {
        scheduler->kind->cancel(at);
    }
    (void)pthread_cond_broadcast(&scheduler->changed);
    (void)pthread_mutex_unlock(&scheduler->lock);
}

void msy_scheduler_join(struct msy_scheduler *scheduler)
{
    for (struct msy_route_thread *at = scheduler->threads; at != NULL; at = at->next) {
        if (at->joinable) {
            (void)pthread_join(at->thread, NULL);
            at->joinable = false;
        }
    }
}

void msy_scheduler_fini(struct msy_scheduler *scheduler)
{
    while (scheduler->threads != NULL) {
        struct msy_route_thread *thread = scheduler->threads;
        scheduler->threads = thread->next;
        if (scheduler->kind->fini != NULL) {
            scheduler->kind->fini(thread);
        }
        msy_free(&scheduler->node->alloc, thread, scheduler->kind->thread_bytes);
    }
    (void)pthread_cond_destroy(&scheduler->changed);
    (void)pthread_mutex_destroy(&scheduler->lock);
}
