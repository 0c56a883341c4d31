/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A slow, simple compaction for tests: every change without a live op in the current state becomes
 * a stub. The library's incremental compaction must pass the same checks.
 */
#ifndef TESTS_LAWS_NAIVE_COMPACTION_H
#define TESTS_LAWS_NAIVE_COMPACTION_H

#include "base/entropy.h"
#include "laws/lab.h"
#include "log/log.h"

struct spent_job {
    struct msy_alloc *alloc;
    struct msy_store *store;
    uint32_t space;
    uint64_t until; /* Only changes before this LSN. */
    struct msy_prng *prng;
    uint32_t percent; /* How many of those that could go do go. */
};

/* How many changes became names. */
uint32_t spent_forget(const struct spent_job *job);
/* Some changes of one op, which are spent sooner than those of the schedules. */
void spent_write_over(struct lab *lab, uint32_t replica, struct msy_prng *prng);
/* A schedule from beginning to end, whose replicas forget after it while they go on: what they show
 * is what the model says, and a replay of their logs gives their state. How many changes became
 * names. */
uint32_t spent_history(uint64_t seed);

#endif
