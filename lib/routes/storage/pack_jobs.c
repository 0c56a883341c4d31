/* SPDX-License-Identifier: Apache-2.0 */
/* A ring of jobs. Starting a thread costs far less than a request, so none is kept. */
#include "storage/pack_jobs.h"

#include <meshsync/interrupt.h>

#include "files/common.h"
#include "secure/crypto.h"

/* A node with a memory limit runs one job for this much of it. */
enum { PACK_JOB_LIMIT_BYTES = 128 << 20 };
enum { PACK_JOB_SLOW_MS = 30000 };

meshsync_status msy_pack_jobs_init(struct msy_pack_jobs *jobs, struct msy_alloc *alloc)
{
    const meshsync_status status = msy_cond_init(&jobs->done);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)pthread_mutex_init(&jobs->lock, NULL);
    jobs->window = MSY_PACK_JOBS_MAX;
    jobs->width = alloc->bytes_max == 0 ? MSY_PACK_JOBS_MAX
                                        : msy_files_min(1 + alloc->bytes_max / PACK_JOB_LIMIT_BYTES,
                                                        MSY_PACK_JOBS_MAX);
    for (struct msy_pack_job *job = jobs->slots; job < jobs->slots + jobs->width; job++) {
        msy_buf_init(&job->data, alloc, MESHSYNC_COLD_OBJECT_BYTES_MAX);
        job->catalog = job->entries = job->data;
        job->jobs = jobs;
    }
    return MESHSYNC_OK;
}

void msy_pack_jobs_trim(struct msy_pack_jobs *jobs)
{
    for (struct msy_pack_job *job = jobs->slots; job < jobs->slots + jobs->width; job++) {
        struct msy_alloc *alloc = job->data.alloc;
        msy_buf_fini(&job->data);
        msy_buf_fini(&job->catalog);
        msy_buf_fini(&job->entries);
        msy_buf_init(&job->data, alloc, MESHSYNC_COLD_OBJECT_BYTES_MAX);
        job->catalog = job->entries = job->data;
        msy_wipe(job->object.key, sizeof job->object.key);
    }
}

void msy_pack_jobs_fini(struct msy_pack_jobs *jobs)
{
    if (jobs->width > 0) {
        (void)msy_pack_jobs_finish(jobs, MESHSYNC_E_CANCELLED);
        msy_pack_jobs_trim(jobs);
        (void)pthread_cond_destroy(&jobs->done);
        (void)pthread_mutex_destroy(&jobs->lock);
    }
}

static int32_t pack_jobs_are_cancelled(void *user)
{
    return atomic_load(&((struct msy_pack_jobs *)user)->is_cancelled);
}

static void *pack_job_run(void *user)
{
    struct msy_pack_job *job = user;
    const uint64_t began_ms = msy_clock_mono_ms();
    meshsync_set_interrupt(pack_jobs_are_cancelled, job->jobs);
    job->status = job->run(job);
    job->was_slow = msy_clock_mono_ms() - began_ms > PACK_JOB_SLOW_MS;
    (void)pthread_mutex_lock(&job->jobs->lock);
    job->is_done = true;
    (void)pthread_cond_signal(&job->jobs->done);
    (void)pthread_mutex_unlock(&job->jobs->lock);
    return NULL;
}

static meshsync_status pack_jobs_end_oldest(struct msy_pack_jobs *jobs, meshsync_status status)
{
    struct msy_pack_job *job = &jobs->slots[jobs->ended++ % jobs->width];
    for (bool is_done = false; status == MESHSYNC_OK && !is_done; status = jobs->tick(jobs->user)) {
        const struct timespec until = msy_clock_timespec(msy_clock_mono_ms() + MSY_FILES_SLICE_MS);
        (void)pthread_mutex_lock(&jobs->lock);
        if (!job->is_done) {
            (void)pthread_cond_timedwait(&jobs->done, &jobs->lock, &until);
        }
        is_done = job->is_done;
        (void)pthread_mutex_unlock(&jobs->lock);
    }
    atomic_store(&jobs->is_cancelled, status != MESHSYNC_OK);
    (void)pthread_join(job->thread, NULL);
    jobs->window = job->was_slow ? MSY_PACK_JOBS_MIN : jobs->window + 2;
    return status == MESHSYNC_OK ? job->end(job) : status;
}

meshsync_status msy_pack_jobs_next(struct msy_pack_jobs *jobs, struct msy_pack_job **job)
{
    meshsync_status status = MESHSYNC_OK;
    while (jobs->started - jobs->ended >= msy_files_min(jobs->window, jobs->width)) {
        status = pack_jobs_end_oldest(jobs, status);
    }
    *job = &jobs->slots[jobs->started % jobs->width];
    msy_buf_reset(&(*job)->data);
    msy_buf_reset(&(*job)->catalog);
    msy_buf_reset(&(*job)->entries);
    msy_error_clear(&(*job)->error);
    (*job)->user = jobs->user;
    (*job)->is_done = false;
    return status;
}

meshsync_status msy_pack_jobs_start(struct msy_pack_job *job, meshsync_error *error)
{
    const meshsync_status status =
        msy_thread_start(&job->thread, "msy-pack", false, pack_job_run, job, error);
    job->jobs->started += status == MESHSYNC_OK ? 1 : 0;
    return status;
}

meshsync_status msy_pack_jobs_finish(struct msy_pack_jobs *jobs, meshsync_status status)
{
    while (jobs->ended < jobs->started) {
        status = pack_jobs_end_oldest(jobs, status);
    }
    jobs->started = jobs->ended = 0;
    atomic_store(&jobs->is_cancelled, false);
    return status;
}

meshsync_status msy_pack_job_get_catalog(struct msy_pack_job *job)
{
    const struct msy_cstore_range range = {job->data_bytes,
                                           job->object.bytes - MSY_COLD_TRAILER_BYTES};
    return msy_pack_get(&job->object, range, &job->data, &job->error);
}
