/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the replica's background jobs in turn. */
#include "replica/background.h"

#include "replica/install.h"
#include "replica/snapshot_seal.h"
#include "replica/tag_pin.h"

static const msy_job_fn background_jobs[MSY_JOB_COUNT] = {
    [MSY_JOB_SNAPSHOT] = msy_seal_work,
    [MSY_JOB_INSTALL] = msy_install_work,
    [MSY_JOB_TAGS] = msy_tags_work,
};

bool msy_replica_has_work(const struct msy_replica *replica)
{
    return replica->jobs_due != 0;
}

meshsync_status msy_background_step(struct msy_replica *replica,
                                    const struct msy_replica_event *event)
{
    if (event->failed != MESHSYNC_OK && (replica->jobs_due & 1u << MSY_JOB_INSTALL) != 0) {
        /* Installing is the job that can fill the store, and that can give its space back. */
        replica->job_last = (MSY_JOB_INSTALL + MSY_JOB_COUNT - 1) % MSY_JOB_COUNT;
    }
    for (uint32_t i = 1; i <= MSY_JOB_COUNT; i++) {
        const uint32_t job = (replica->job_last + i) % MSY_JOB_COUNT;
        /* The other jobs would change the snapshots and the log that a hidden copy is built
         * from. */
        const bool may = replica->hidden == NULL || job == MSY_JOB_INSTALL;
        if (may && (replica->jobs_due & 1u << job) != 0) {
            bool more = false;
            replica->job_last = job;
            replica->jobs_due &= ~(1u << job); /* The step may request its own job again. */
            const meshsync_status status = background_jobs[job](replica, event, &more);
            replica->jobs_due |= more ? 1u << job : 0;
            return status;
        }
    }
    return MESHSYNC_OK;
}
