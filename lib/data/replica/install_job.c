/* SPDX-License-Identifier: Apache-2.0 */
/* Manages what the parts of installing share: the job, and the numbers of copies and staging
 * areas. */
#include "replica/install_job.h"

#include "replica/access_update.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/drop_space.h"
#include "replica/tag_pin.h"

meshsync_status msy_install_state(struct msy_replica *replica)
{
    if (replica->install == NULL) {
        replica->install = (struct msy_install *)msy_new(replica->alloc, sizeof *replica->install);
    }
    return replica->install != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

uint32_t msy_install_number(struct msy_replica *replica)
{
    const uint32_t last = replica->spaces[replica->spaces_count - 1].number;
    const uint32_t number = replica->space_next > last ? replica->space_next : last + 1;
    replica->space_next = number + 1;
    replica->numbers_dirty = true;
    return number;
}

meshsync_status msy_install_sweep(struct msy_replica *replica, uint32_t number)
{
    replica->worked = true;
    msy_store_use_reserve(replica->txn);
    msy_background_request(replica, MSY_JOB_INSTALL);
    return msy_sweep_add(replica, number);
}

meshsync_error *msy_install_alarm(struct msy_replica *replica, uint32_t space)
{
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return NULL;
    }
    effect->space = space;
    return &effect->error;
}

meshsync_status msy_install_problem(struct msy_install_job *job, enum msy_install_problem problem,
                                    uint32_t culprit, const char *reason)
{
    if (job->problem == MSY_INSTALL_FINE) {
        job->problem = problem;
        job->culprit = culprit;
        job->reason = reason;
    }
    return MESHSYNC_OK;
}

void msy_install_retry(struct msy_install_job *job, struct msy_pending_item *item)
{
    item->next = NULL;
    *(job->ready != NULL ? &job->ready_last->next : &job->ready) = item;
    job->ready_last = item;
}

void msy_install_pop_ready(struct msy_install_job *job)
{
    struct msy_pending_item *item = job->ready;
    job->ready = item->next;
    msy_pending_free(&job->replica->pending, item);
}

void msy_install_free(struct msy_replica *replica)
{
    struct msy_install_job *job = replica->install != NULL ? replica->install->job : NULL;
    if (job == NULL) {
        return;
    }
    struct msy_buf *bufs[] = {&job->change.bytes,    &job->change.hashes, &job->change.dead,
                              &job->change.previous, &job->row,           &job->merged,
                              &job->change.omitted};
    if (replica->hidden != NULL) { /* After the swap, replica->spaces owns this state. */
        msy_vector_fini(&job->copy.heads);
        msy_vector_fini(&job->copy.heads_stored);
        msy_authz_fini(replica, &job->copy);
    }
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        msy_buf_fini(bufs[i]);
    }
    for (uint32_t i = 0; i < job->images_count; i++) {
        msy_buf_fini(&job->images[i].bytes);
    }
    while (job->ready != NULL) {
        msy_install_pop_ready(job);
    }
    msy_change_fini(&job->change.parsed);
    msy_access_scan_fini(&job->scan);
    msy_change_fini(&job->other);
    msy_wipe(&job->copy.row, sizeof job->copy.row);
    msy_free(replica->alloc, job->images, job->images_cap * sizeof *job->images);
    msy_free(replica->alloc, job->stack, job->stack_cap * sizeof *job->stack);
    msy_free(replica->alloc, job, sizeof *job);
    replica->install->job = NULL;
    replica->hidden = NULL;
}

meshsync_status msy_install_abandon(struct msy_replica *replica, uint32_t space)
{
    struct msy_install_note note;
    meshsync_status status = MESHSYNC_OK;
    if (replica->hidden != NULL && replica->install->job->old == space) {
        /* Nothing of the copy may be written once its sweep has begun. */
        status = msy_writeset_flush(&replica->set);
        msy_writeset_begin(&replica->set, replica->txn);
        msy_pending_drop_space(&replica->pending, replica->hidden->number);
        msy_install_free(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_install_note_get(replica->txn, space, &note);
    }
    if (status != MESHSYNC_OK || note.hidden == 0) {
        return status;
    }
    status = msy_install_sweep(replica, note.hidden);
    note.hidden = 0;
    return status == MESHSYNC_OK ? msy_install_note_put(replica->txn, space, &note) : status;
}

meshsync_status msy_install_drop_kept(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_install_note note;
    meshsync_status status = msy_install_note_get(replica->txn, space->number, &note);
    if (status != MESHSYNC_OK || note.kept == 0) {
        return status;
    }
    status = msy_install_sweep(replica, note.kept);
    note.kept = 0;
    return status == MESHSYNC_OK ? msy_install_note_put(replica->txn, space->number, &note)
                                 : status;
}
