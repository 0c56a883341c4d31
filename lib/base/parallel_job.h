/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An interface for running a job in parallel on helper threads, implemented in node/hash_thread.c.
 *
 * A job is divided into chunks. Each chunk runs exactly once, on any thread and in any order.
 * Chunks must therefore write to separate memory, and no result may depend on which thread ran a
 * chunk. If `helper` is NULL, msy_helper_start() runs the whole job on the calling thread.
 */
#ifndef MSY_BASE_PARALLEL_JOB_H
#define MSY_BASE_PARALLEL_JOB_H

#include <stddef.h>
#include <stdint.h>

typedef void (*msy_helper_fn)(void *user, uint32_t chunk);

struct msy_helper {
    /* Starts a job with chunks 0 to chunks - 1. Only one job may run at a time. user must stay
     * valid until finish() returns. */
    void (*start)(void *self, msy_helper_fn run, void *user, uint32_t chunks);
    /* Runs the remaining chunks, and waits for the chunks that other threads are running. */
    void (*finish)(void *self);
    void *self;
};

static inline void msy_helper_start(const struct msy_helper *helper, msy_helper_fn run, void *user,
                                    uint32_t chunks)
{
    if (helper != NULL && chunks > 1) {
        helper->start(helper->self, run, user, chunks);
        return;
    }
    for (uint32_t chunk = 0; chunk < chunks; chunk++) {
        run(user, chunk);
    }
}

/* Waits for the job to complete. Must be called after each msy_helper_start(), even if that call
 * ran the whole job. */
static inline void msy_helper_finish(const struct msy_helper *helper)
{
    if (helper != NULL) {
        helper->finish(helper->self);
    }
}

#endif
