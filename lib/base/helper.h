/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An interface for sharing work between threads; node/hash_thread.c implements it. A job is divided into
 * chunks. Any thread may do any chunk, in any order, but each only once. So chunks must write to
 * separate memory, and no result may depend on the thread. Without a helper, start does the whole
 * job.
 */
#ifndef MSY_BASE_HELPER_H
#define MSY_BASE_HELPER_H

#include <stddef.h>
#include <stdint.h>

typedef void (*msy_helper_fn)(void *user, uint32_t chunk);

struct msy_helper {
    /* Begins a job with chunks 0 to chunks - 1. Only one job may run at a time. user must stay
     * valid until finish. */
    void (*start)(void *self, msy_helper_fn run, void *user, uint32_t chunks);
    /* Does the remaining chunks, and waits for those that other threads are doing. */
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

/* Must follow each start, even if start did the whole job. */
static inline void msy_helper_finish(const struct msy_helper *helper)
{
    if (helper != NULL) {
        helper->finish(helper->self);
    }
}

#endif
