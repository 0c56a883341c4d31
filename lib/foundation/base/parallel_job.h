/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An interface for running a job in parallel on helper threads, implemented in node/hash_thread.c.
 *
 * A job is divided into chunks. Each chunk runs exactly once, on any thread and in any order.
 * Chunks must therefore write to separate memory, and no result may depend on which thread ran a
 * chunk. Only one thread at a time may use a helper. If `helper` is NULL, msy_job_finish() runs
 * the whole job.
 */
#ifndef MSY_BASE_PARALLEL_JOB_H
#define MSY_BASE_PARALLEL_JOB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The owner sets the first three members and zeroes the rest. */
struct msy_job {
    void (*run)(void *user, uint32_t chunk);
    void *user;
    bool patient;     /* True if the results are needed late, so that other jobs go first. */
    bool shared;      /* True from an offer to the next finish. The helper then guards the rest. */
    uint32_t offered; /* The chunks before this one may run. */
    uint32_t taken;   /* The chunks before this one have begun. */
    struct msy_job *next;
};

struct msy_helper {
    void (*offer)(void *self, struct msy_job *job, uint32_t chunks);
    void (*finish)(void *self, struct msy_job *job, uint32_t chunks);
    void *self;
};

/* Lets the helper run chunks 0 to chunks - 1. A later offer may raise the number. The job and its
 * data must stay valid until msy_job_finish() returns. */
static inline void msy_job_offer(const struct msy_helper *helper, struct msy_job *job,
                                 uint32_t chunks)
{
    if (helper != NULL && chunks > 1) {
        helper->offer(helper->self, job, chunks);
    }
}

/* Runs those of the first `chunks` chunks that have not begun, withdraws the offer of any others,
 * and waits for the helper. The first job->taken chunks are then done, and the job may continue. */
static inline void msy_job_finish(const struct msy_helper *helper, struct msy_job *job,
                                  uint32_t chunks)
{
    if (helper != NULL && job->shared) {
        helper->finish(helper->self, job, chunks);
    }
    while (job->taken < chunks) {
        job->run(job->user, job->taken++);
    }
}

#endif
