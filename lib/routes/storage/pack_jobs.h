/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps several requests in flight, each on a thread of its own, and ends them in order. */
#ifndef MSY_STORAGE_PACK_JOBS_H
#define MSY_STORAGE_PACK_JOBS_H

#include "storage/pack_format.h"

enum { MSY_PACK_JOBS_MAX = 8 }; /* Each may hold a whole pack in memory. */
enum { MSY_PACK_JOBS_MIN = 3 };

struct msy_pack_job {
    /* Runs on the job's thread, so it may use only the job. */
    meshsync_status (*run)(struct msy_pack_job *job);
    /* Runs on the session's thread, also after a failure. Its own failure ends all jobs. */
    meshsync_status (*end)(struct msy_pack_job *job);
    void *user;
    struct msy_pack_object object;
    uint32_t number; /* Of the pack or index. */
    uint32_t data_bytes;
    uint64_t first; /* The offset of `data` in the object. */
    size_t piece, pieces_count;
    struct msy_buf data, catalog, entries;
    meshsync_status status;
    meshsync_error error;

    struct msy_pack_jobs *jobs;
    pthread_t thread;
    bool is_done, was_slow;
};

struct msy_pack_jobs {
    meshsync_status (*tick)(void *user); /* Called while waiting. */
    void *user;
    struct msy_pack_job slots[MSY_PACK_JOBS_MAX];
    uint64_t started, ended, width;
    /* Jobs that may exist now. On a slow link, many unfinished ones would be lost together. */
    uint64_t window;
    atomic_bool is_cancelled;
    pthread_mutex_t lock;
    pthread_cond_t done;
};

/* Set `tick` and `user` of the zeroed struct first. Always call fini. */
meshsync_status msy_pack_jobs_init(struct msy_pack_jobs *jobs, struct msy_alloc *alloc);
void msy_pack_jobs_fini(struct msy_pack_jobs *jobs);
/* Gets the next job to fill in, with empty buffers. */
meshsync_status msy_pack_jobs_next(struct msy_pack_jobs *jobs, struct msy_pack_job **job);
meshsync_status msy_pack_jobs_start(struct msy_pack_job *job, meshsync_error *error);
/* Waits for all jobs, and ends them unless `status` is an error. Returns the first error. */
meshsync_status msy_pack_jobs_finish(struct msy_pack_jobs *jobs, meshsync_status status);
/* Frees the buffers of finished jobs. */
void msy_pack_jobs_trim(struct msy_pack_jobs *jobs);
/* A `run` that reads the catalog of the job's pack into job->data. */
meshsync_status msy_pack_job_get_catalog(struct msy_pack_job *job);

#endif
