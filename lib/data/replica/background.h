/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Schedules the replica's background jobs. A job is due from msy_background_request() until one of
 * its steps reports that nothing remains. Each WORK event runs one step of one job, and the jobs
 * that are due take turns.
 *
 * Requests are not stored. A job that must survive a restart is requested again when the replica
 * opens, if the store shows unfinished work.
 */
#ifndef MSY_REPLICA_BACKGROUND_H
#define MSY_REPLICA_BACKGROUND_H

#include "replica/machine.h"

/* background.c has a table with the step function of each job. */
enum msy_job_kind {
    MSY_JOB_SNAPSHOT, /* Computes the image of a snapshot, to sign or adopt it. */
    MSY_JOB_INSTALL,  /* Installs staged images, and deletes what that leaves behind. */
    MSY_JOB_TAGS,     /* Pins fetched tags, releases deleted ones, and applies erasures. */
    MSY_JOB_COUNT
};

/* Runs one step of a job, until event->limiter ends it, and sets *more if work remains. A step that
 * writes sets replica->worked. It may call msy_store_use_reserve() first, because a WORK event has
 * its transaction to itself. An error fails the batch. */
typedef meshsync_status (*msy_job_fn)(struct msy_replica *replica,
                                      const struct msy_replica_event *event, bool *more);

static inline void msy_background_request(struct msy_replica *replica, enum msy_job_kind job)
{
    replica->jobs_due |= 1u << job;
}

/* Handles a WORK event. */
meshsync_status msy_background_step(struct msy_replica *replica,
                                    const struct msy_replica_event *event);

#endif
