/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the progress monitor: a version counter with a condition variable, and a count of the
 * blocking calls in progress. */
#include "node/progress_monitor.h"

#include <errno.h>
#include <stdatomic.h>

#include "system/clock.h"
#include "system/thread.h"

meshsync_status msy_progress_init(struct msy_progress *news)
{
    news->version = 1;
    news->calls = 0;
    atomic_init(&news->moved_ms, 0);
    news->waiting[MSY_PROGRESS_COMMITS] = 0;
    news->waiting[MSY_PROGRESS_PEERS] = 0;
    news->closing = false;
    if (pthread_mutex_init(&news->lock, NULL) != 0) {
        return MESHSYNC_E_RESOURCE;
    }
    meshsync_status status = msy_cond_init(&news->changed);
    if (status != MESHSYNC_OK) {
        (void)pthread_mutex_destroy(&news->lock);
    }
    return status;
}

void msy_progress_fini(struct msy_progress *news)
{
    (void)pthread_cond_destroy(&news->changed);
    (void)pthread_mutex_destroy(&news->lock);
}

void msy_progress_signal(struct msy_progress *news, enum msy_progress_kind kind)
{
    (void)pthread_mutex_lock(&news->lock);
    news->version += 1;
    bool wake = news->waiting[MSY_PROGRESS_PEERS] > 0 ||
                (kind == MSY_PROGRESS_COMMITS && news->waiting[MSY_PROGRESS_COMMITS] > 0);
    (void)pthread_mutex_unlock(&news->lock);
    if (wake) { /* Broadcast after unlocking, so that woken callers do not block on the lock. */
        (void)pthread_cond_broadcast(&news->changed);
    }
}

void msy_progress_moved(struct msy_progress *news)
{
    atomic_store(&news->moved_ms, msy_clock_mono_ms());
}

uint64_t msy_progress_version(struct msy_progress *news)
{
    (void)pthread_mutex_lock(&news->lock);
    uint64_t version = news->version;
    (void)pthread_mutex_unlock(&news->lock);
    return version;
}

meshsync_status msy_progress_wait(struct msy_progress *news, enum msy_progress_kind kind,
                                  uint64_t version, uint64_t deadline_ms)
{
    struct timespec at = msy_clock_timespec(deadline_ms);
    meshsync_status status = MESHSYNC_OK;
    (void)pthread_mutex_lock(&news->lock);
    news->waiting[kind] += 1;
    while (news->version == version && !news->closing && status == MESHSYNC_OK) {
        if (pthread_cond_timedwait(&news->changed, &news->lock, &at) == ETIMEDOUT) {
            status = MESHSYNC_E_TIMEOUT;
        }
    }
    news->waiting[kind] -= 1;
    if (news->closing) {
        status = MESHSYNC_E_CANCELLED;
    } else if (news->version != version) {
        status = MESHSYNC_OK;
    }
    (void)pthread_mutex_unlock(&news->lock);
    return status;
}

bool msy_progress_sleep(struct msy_progress *news, uint64_t ms)
{
    const struct timespec at = msy_clock_timespec(msy_clock_after(msy_clock_mono_ms(), ms));
    bool timed_out = false;
    (void)pthread_mutex_lock(&news->lock);
    while (!news->closing && !timed_out) {
        timed_out = pthread_cond_timedwait(&news->changed, &news->lock, &at) == ETIMEDOUT;
    }
    bool still_open = !news->closing;
    (void)pthread_mutex_unlock(&news->lock);
    return still_open;
}

meshsync_status msy_progress_enter(struct msy_progress *news)
{
    (void)pthread_mutex_lock(&news->lock);
    meshsync_status status = news->closing ? MESHSYNC_E_CANCELLED : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        news->calls += 1;
    }
    (void)pthread_mutex_unlock(&news->lock);
    return status;
}

void msy_progress_leave(struct msy_progress *news)
{
    (void)pthread_mutex_lock(&news->lock);
    news->calls -= 1;
    if (news->calls == 0 && news->closing) {
        (void)pthread_cond_broadcast(&news->changed);
    }
    (void)pthread_mutex_unlock(&news->lock);
}

void msy_progress_close(struct msy_progress *news)
{
    (void)pthread_mutex_lock(&news->lock);
    news->closing = true;
    news->version += 1;
    (void)pthread_cond_broadcast(&news->changed);
    (void)pthread_mutex_unlock(&news->lock);
}

void msy_progress_drain(struct msy_progress *news)
{
    (void)pthread_mutex_lock(&news->lock);
    while (news->calls > 0) {
        (void)pthread_cond_wait(&news->changed, &news->lock);
    }
    (void)pthread_mutex_unlock(&news->lock);
}

bool msy_progress_closing(struct msy_progress *news)
{
    (void)pthread_mutex_lock(&news->lock);
    bool closing = news->closing;
    (void)pthread_mutex_unlock(&news->lock);
    return closing;
}
