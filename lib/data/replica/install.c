/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the job that installs staged images: starts it, advances it through its phases, and cleans
 * up after a failure, a restart or the swap. */
#include "replica/install.h"

#include "replica/access_update.h"
#include "replica/background.h"
#include "replica/common.h"
#include "replica/drop_space.h"
#include "replica/install_job.h"
#include "replica/install_rebuild.h"
#include "replica/install_stage.h"
#include "replica/step_limit.h"
#include "replica/tag_pin.h"

enum {
    INSTALL_STALLS_MAX = 16,
    INSTALL_CHANGE_UNITS = 5, /* Units of work that replaying a small change takes. */
    /* The copy of a change takes up to this many times its size, with its leaves and indexes. */
    INSTALL_SPACE_FACTOR = 3,
    INSTALL_UNITS_PER_CHECK = 256, /* Units of work between two checks of the free space. */
    /* A unit of carrying a tag passes well over this many new ops, or bytes of new changes. */
    INSTALL_TAG_OPS = 64,
    INSTALL_TAG_BYTES = 128 << 10,
    INSTALL_PAUSE_BYTES = 2 << 20,
    INSTALL_CHECK_BYTES = 16 << 10 /* A larger change gets a check of its own. */
};

/* ---- Starting and ending ---- */

/* Gets the images of a space that are ready to be installed. */
static meshsync_status install_complete(struct msy_replica *replica, uint32_t space,
                                        struct msy_staging list[MSY_STAGING_IMAGES_MAX],
                                        uint32_t *count)
{
    uint32_t all = 0;
    const meshsync_status status = msy_staging_list(replica->txn, space, list, &all);
    *count = 0;
    for (uint32_t i = 0; i < all; i++) {
        if (list[i].state == MSY_STAGING_COMPLETE && !list[i].waits) {
            list[(*count)++] = list[i];
        }
    }
    return status;
}

static meshsync_status install_start(struct msy_replica *replica, struct msy_space_state *old)
{
    struct msy_alloc *alloc = replica->alloc;
    struct msy_install_job *job = msy_install_state(replica) == MESHSYNC_OK
                                      ? (struct msy_install_job *)msy_new(alloc, sizeof *job)
                                      : NULL;
    if (job == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_buf *bufs[] = {&job->change.bytes,    &job->change.hashes, &job->change.dead,
                              &job->change.previous, &job->row,           &job->merged,
                              &job->change.omitted};
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        msy_buf_init(bufs[i], alloc, MSY_IMAGE_ROW_BYTES_MAX);
    }
    msy_change_init(&job->change.parsed, alloc);
    msy_change_init(&job->other, alloc);
    msy_replica_init_space(replica, &old->row, msy_install_number(replica), &job->copy);
    msy_access_scan_init(&job->scan, replica, &job->copy);
    job->copy.first = old->first;
    job->copy.hidden = true;
    job->replica = replica;
    job->old = old->number;
    job->lean = replica->install->lean == old->number;
    replica->install->job = job;
    replica->hidden = &job->copy;
    const meshsync_status status =
        install_complete(replica, old->number, job->staged, &job->staged_count);
    msy_install_claim(job);
    return status;
}

/* Gives up the complete images of a space for now. See msy_staged_postpone(). */
static meshsync_status install_postpone(struct msy_replica *replica, struct msy_space_state *space,
                                        uint64_t missing_bytes)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    uint32_t count = 0;
    uint64_t delay_ms = 0;
    if (msy_install_rebuilding(replica) == space) {
        replica->install->rebuild.status =
            missing_bytes > 0 ? MESHSYNC_E_DISK_FULL : MESHSYNC_E_STORE_CORRUPT;
    }
    msy_store_use_reserve(replica->txn);
    meshsync_status status = msy_install_abandon(replica, space->number);
    if (status == MESHSYNC_OK) {
        status = install_complete(replica, space->number, list, &count);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = i == 0 ? msy_staged_postpone(replica, space, &list[i], missing_bytes, &delay_ms)
                        : msy_staged_drop(replica, space->number, &list[i]);
        if (status == MESHSYNC_OK) {
            status =
                msy_staged_report(replica, space->number, &list[i], MSY_STAGED_LATER, delay_ms);
        }
    }
    return status;
}

/* Abandons the copy because of job->problem. The job starts again if images remain. */
static meshsync_status install_fail(struct msy_install_job *job, struct msy_space_state *old)
{
    struct msy_replica *replica = job->replica;
    const enum msy_install_problem problem = job->problem;
    const char *reason = job->reason;
    struct msy_staging culprit = job->staged[job->culprit];
    enum msy_staged_result result = MSY_STAGED_REFUSED;
    meshsync_status status = MESHSYNC_OK;
    if (job->staged_count == 0 &&
        (problem == MSY_INSTALL_WAITS || problem == MSY_INSTALL_INVALID)) {
        return install_postpone(replica, old, 0);
    }
    if (problem == MSY_INSTALL_WAITS) { /* The other images are installed without it. */
        culprit.waits = true;
        culprit.active_ms = replica->now_ms;
        status = msy_staging_put(replica->txn, old->number, &culprit);
    }
    replica->install->lean = problem == MSY_INSTALL_LEAN ? old->number : replica->install->lean;
    replica->install->review_ms = replica->now_ms;
    status = status == MESHSYNC_OK ? msy_install_abandon(replica, old->number) : status;
    if (status != MESHSYNC_OK || problem != MSY_INSTALL_INVALID) {
        return status;
    }
    replica->install->lean = 0;
    status = msy_staged_refuse(replica, old, &culprit, reason, &result);
    return status == MESHSYNC_OK ? msy_staged_report(replica, old->number, &culprit, result, 0)
                                 : status;
}

/* ---- Advancing ---- */

/* Does one unit of work. Returns E_END when the copy is ready for the swap. */
static meshsync_status install_unit(struct msy_install_job *job)
{
    static meshsync_status (*const phases[])(struct msy_install_job *) = {
        [MSY_INSTALL_ROWS] = msy_install_copy_rows,      [MSY_INSTALL_PINS] = msy_install_copy_pins,
        [MSY_INSTALL_BODIES] = msy_install_queue_bodies, [MSY_INSTALL_OLD] = msy_install_queue_old,
        [MSY_INSTALL_COVERED] = msy_install_covered,     [MSY_INSTALL_SUMS] = msy_install_sums,
        [MSY_INSTALL_SIGNERS] = msy_install_signers,     [MSY_INSTALL_REPLAY] = msy_install_replay,
        [MSY_INSTALL_LATE] = msy_install_late,           [MSY_INSTALL_ACCESS] = msy_install_access,
        [MSY_INSTALL_PROOFS] = msy_install_proofs,       [MSY_INSTALL_SWAP] = msy_install_replay};
    if (job->change.stage != MSY_APPLY_IDLE) {
        return msy_install_apply(job);
    }
    const meshsync_status status = phases[job->phase](job);
    if (status != MESHSYNC_E_END || job->phase == MSY_INSTALL_SWAP) {
        return status == MESHSYNC_E_END ? msy_tags_carry_over(job->replica, job->old, &job->copy)
                                        : status;
    }
    job->phase += 1;
    job->item = 0;
    job->from_len = 0;
    return MESHSYNC_OK;
}

/* Returns the free space that the rest of the copy lacks, or 0 while the next units still fit. */
static uint64_t install_missing(const struct msy_install_job *job)
{
    const uint64_t now = job->change.stage != MSY_APPLY_IDLE ? job->change.bytes.len : 0;
    const uint64_t rest =
        job->needed_bytes > job->applied_bytes + now ? job->needed_bytes - job->applied_bytes : now;
    return msy_staged_missing(job->replica, INSTALL_SPACE_FACTOR * now) > 0
               ? msy_staged_missing(job->replica, INSTALL_SPACE_FACTOR * rest)
               : 0;
}

/* Returns the units that this step must do, whatever its limiter says. That is none, unless commits
 * arrive faster than the steps replay them, which would prevent the swap. A step then replays twice
 * what has arrived since the last one. */
static uint64_t install_quota(struct msy_install_job *job)
{
    const struct msy_replica *replica = job->replica;
    const uint64_t backlog = replica->lsn_last - job->queued_lsn;
    const uint64_t ops = replica->stats.ops_in + replica->stats.ops_local - job->seen_ops;
    if (job->phase != MSY_INSTALL_SWAP && (job->phase != MSY_INSTALL_REPLAY || job->item == 0)) {
        job->backlog = UINT64_MAX;
        return 0;
    }
    if (job->stalls < INSTALL_STALLS_MAX) {
        job->stalls = backlog < job->backlog ? 0 : job->stalls + 1;
        job->backlog = backlog < job->backlog ? backlog : job->backlog;
        return 0;
    }
    return 2 * (INSTALL_CHANGE_UNITS * (replica->lsn_last - job->seen_lsn) +
                ops / MSY_INSTALL_SLICE_OPS);
}

/* Returns true if the copy has all changes, so that only tags remain to be carried over. */
static bool install_has_caught_up(const struct msy_install_job *job)
{
    return job->phase == MSY_INSTALL_SWAP && job->change.stage == MSY_APPLY_IDLE &&
           !msy_install_is_loading(job) && job->queued_lsn == job->replica->lsn_last;
}

static meshsync_status install_advance(struct msy_install_job *job,
                                       struct msy_replica_limiter *limiter, uint64_t *missing)
{
    uint64_t quota = install_quota(job);
    const uint64_t ops = job->replica->stats.ops_in + job->replica->stats.ops_local - job->seen_ops;
    const uint64_t applied_bytes = job->applied_bytes;
    bool replays = quota > 0;
    meshsync_status status = MESHSYNC_OK;
    bool enough = false;
    for (uint32_t units = 0; status == MESHSYNC_OK && job->problem == 0 && !enough; units++) {
        const bool large = job->change.stage == MSY_APPLY_LOADED &&
                           job->change.hashing.hashed == 0 &&
                           job->change.bytes.len > INSTALL_CHECK_BYTES;
        *missing = large || units % INSTALL_UNITS_PER_CHECK == 0 ? install_missing(job) : 0;
        if (*missing > 0) {
            return MESHSYNC_OK;
        }
        if (replays && install_has_caught_up(job)) { /* A tag's units are much larger. */
            quota =
                ops / INSTALL_TAG_OPS + (job->applied_bytes - applied_bytes) / INSTALL_TAG_BYTES;
            replays = false;
        }
        status = install_unit(job);
        const struct msy_install_change *change = &job->change;
        /* Writing a large log record takes milliseconds, so it starts a step. */
        const bool pause =
            change->stage == MSY_APPLY_RECORD && change->bytes.len > INSTALL_PAUSE_BYTES;
        /* The quota does not provide for the slices of loading, hashing and clearing. */
        const bool extra = msy_install_is_loading(job) ||
                           msy_range_is_paused(&change->pause.leaves) ||
                           (change->stage == MSY_APPLY_LOADED && change->hashing.hashed > 0);
        enough =
            limiter != NULL && (msy_step_enough(limiter, job->replica->txn) || pause) && quota == 0;
        /* Folded counters need digests of totals, to which only the end of a step switches. */
        enough = enough || (job->copy.row.version >= 3 && !job->copy.row.totals);
        quota -= quota > 0 && !extra ? 1 : 0;
    }
    job->seen_lsn = job->replica->lsn_last;
    job->seen_ops = job->replica->stats.ops_in + job->replica->stats.ops_local;
    return status;
}

static meshsync_status install_step(struct msy_replica *replica,
                                    struct msy_replica_limiter *limiter)
{
    struct msy_install_job *job = replica->install->job;
    struct msy_space_state *old = msy_replica_space(replica, job->old);
    uint64_t missing = 0;
    replica->worked = true;
    meshsync_status status = MESHSYNC_OK;
    if (!job->begun) {
        missing = install_missing(job);
        status = missing == 0 ? msy_install_begin(job) : MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && missing == 0) {
        status = install_advance(job, limiter, &missing);
    }
    if (status == MESHSYNC_E_END) {
        status = msy_install_swap(job); /* If it fails, the whole batch must fail. */
        if (status != MESHSYNC_OK || job->problem == 0) {
            replica->install->lean = 0;
            msy_install_free(replica);
            return status;
        }
    }
    if (missing > 0 || status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_NOT_FOUND) {
        return install_postpone(replica, old, missing);
    }
    return status == MESHSYNC_OK && job->problem != 0 ? install_fail(job, old) : status;
}

/* Damaged rows of a download must not prevent opening the store or leaving the space. */
static meshsync_status install_tolerate(struct msy_replica *replica, uint32_t space,
                                        meshsync_status status)
{
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    msy_replica_log(replica, MSY_LOG_WARN, space,
                    "ignoring a damaged snapshot download of space %u", space);
    return MESHSYNC_OK;
}

/* Finds a space with images to install, or with a hidden copy from before a restart. */
static meshsync_status install_find(struct msy_replica *replica, struct msy_space_state **found,
                                    bool *leftover)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    struct msy_install_note note;
    uint32_t count = 0;
    *found = NULL;
    for (uint32_t i = 0; i < replica->spaces_count && *found == NULL; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        meshsync_status status = msy_install_note_get(replica->txn, space->number, &note);
        if (status == MESHSYNC_OK) {
            status = install_complete(replica, space->number, list, &count);
        }
        if (install_tolerate(replica, space->first, status) != MESHSYNC_OK) {
            return status;
        }
        *leftover = note.hidden != 0;
        *found = status == MESHSYNC_OK && !space->erased && (count > 0 || *leftover) ? space : NULL;
    }
    return MESHSYNC_OK;
}

/* Estimates the free space that was missing when a step ran out of it. */
static uint64_t install_lacking(struct msy_replica *replica, uint32_t space)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    uint32_t count = 0;
    uint64_t bytes = 1;
    (void)install_complete(replica, space, list, &count);
    for (uint32_t i = 0; i < count; i++) {
        bytes += list[i].bytes;
    }
    const uint64_t missing = msy_staged_missing(replica, INSTALL_SPACE_FACTOR * bytes);
    return missing > 0 ? missing : bytes;
}

static bool install_never(struct msy_replica_limiter *limiter)
{
    (void)limiter;
    return false;
}

meshsync_status msy_install_work(struct msy_replica *replica, const struct msy_replica_event *event,
                                 bool *more)
{
    struct msy_replica_limiter never = {install_never};
    struct msy_space_state *space = NULL;
    bool leftover = false;
    *more = true;
    if (replica->hidden != NULL) {
        return install_step(replica, event->limiter);
    }
    meshsync_status status = install_find(replica, &space, &leftover);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (space != NULL &&
        (event->failed == MESHSYNC_E_DISK_FULL || event->failed == MESHSYNC_E_STORE_FULL)) {
        return install_postpone(replica, space, install_lacking(replica, space->number));
    }
    if (space != NULL && leftover) {
        return msy_install_abandon(replica, space->number);
    }
    if (replica->sweep.space != 0) { /* First free the space that the next copy needs. */
        msy_store_use_reserve(replica->txn);
        return msy_sweep_background(replica, event->limiter != NULL ? event->limiter : &never);
    }
    if (space == NULL && replica->install != NULL && !replica->install->rebuild.adopts) {
        space = msy_install_rebuilding(replica);
    }
    *more = space != NULL;
    status = space != NULL ? install_start(replica, space) : MESHSYNC_OK;
    return status == MESHSYNC_OK && space != NULL ? install_step(replica, event->limiter) : status;
}

/* ---- Other events ---- */

meshsync_status msy_install_drop_previous(struct msy_replica *replica,
                                          struct msy_space_state *space,
                                          const struct msy_replica_event *event)
{
    meshsync_status status = msy_install_drop_kept(replica, space);
    status = status == MESHSYNC_OK ? msy_sweep_step(replica, event->limiter) : status;
    return status == MESHSYNC_OK ? msy_replica_answer(replica, MSY_REPLICA_DONE, event->id,
                                                      replica->sweep.space, NULL, NULL)
                                 : status;
}

meshsync_status msy_install_leave(struct msy_replica *replica, struct msy_space_state *space,
                                  bool erase)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    uint32_t count = 0;
    meshsync_status status = msy_install_abandon(replica, space->number);
    status = status == MESHSYNC_OK ? msy_partial_clear(replica->txn, space->number) : status;
    if (status == MESHSYNC_OK) {
        status = msy_staging_list(replica->txn, space->number, list, &count);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_staged_drop(replica, space->number, &list[i]);
        if (status == MESHSYNC_OK) {
            status = msy_staged_report(replica, space->number, &list[i], MSY_STAGED_RESUME, 0);
        }
    }
    if (status == MESHSYNC_OK && erase) {
        status = msy_install_drop_kept(replica, space);
    }
    status = install_tolerate(replica, space->first, status);
    if (status == MESHSYNC_OK && erase) {
        status = msy_erased_drop_order(replica->txn, space->first);
    }
    return status == MESHSYNC_OK && erase ? msy_space_unmap(replica->txn, space->first) : status;
}

meshsync_status msy_install_open(struct msy_replica *replica)
{
    struct msy_staging list[MSY_STAGING_IMAGES_MAX];
    struct msy_space_state *space = NULL;
    uint32_t count = 0;
    bool leftover = false;
    meshsync_status status = install_find(replica, &space, &leftover);
    if (space != NULL || replica->sweep.space != 0) {
        msy_background_request(replica, MSY_JOB_INSTALL);
    }
    for (uint32_t i = 0; i < replica->spaces_count && count == 0 && status == MESHSYNC_OK; i++) {
        status = msy_staging_list(replica->txn, replica->spaces[i].number, list, &count);
        status = install_tolerate(replica, replica->spaces[i].first, status);
    }
    if (status == MESHSYNC_OK && count > 0 &&
        (status = msy_install_state(replica)) == MESHSYNC_OK) {
        replica->install->review_ms = 1;
    }
    return status;
}

void msy_install_close(struct msy_replica *replica)
{
    msy_install_free(replica);
    msy_free(replica->alloc, replica->install, sizeof *replica->install);
    replica->install = NULL;
}
