/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds counters to an image. Every increment in the cut is added to a SUM row. From space version 3
 * on, the ADD ops themselves stay in the image only if they are excluded, or if an undo of version
 * 2 refers to them: such an undo states no totals.
 */
#include "base/dynamic_array.h"
#include "replica/image_job.h"
#include "secure/crypto.h"
#include "state/state.h"

/* ---- The space version at a cut ---- */

struct counters_cut {
    struct msy_image_job *job;
    const struct msy_pins *base; /* NULL for the cut of the image being built. */
    meshsync_status *status;
};

static bool counters_has(const void *user, uint64_t lsn)
{
    const struct counters_cut *cut = (const struct counters_cut *)user;
    struct msy_image_job *job = cut->job;
    struct msy_record record;
    bool has = false;
    meshsync_status status = msy_history_record(job->pins.txn, lsn, &record);
    status = status == MESHSYNC_OK ? msy_control_header(&record, &job->other_header) : status;
    if (status == MESHSYNC_OK) {
        struct msy_tip tip = {.actor = job->other_header.actor, .seq = job->other_header.seq};
        memcpy(tip.hash, record.hash, sizeof tip.hash);
        status = cut->base != NULL ? msy_pins_covers(cut->base, &tip, &has)
                                   : msy_image_in_cut(job, &tip, &has);
    }
    *cut->status = *cut->status == MESHSYNC_OK ? status : *cut->status;
    return has;
}

static meshsync_status counters_query(struct msy_image_job *job, const struct msy_pins *base,
                                      struct msy_upgrade_query *query)
{
    meshsync_status failed = MESHSYNC_OK;
    const struct counters_cut cut = {job, base, &failed};
    query->has = counters_has;
    query->user = &cut;
    const meshsync_status status =
        msy_upgrade_query(job->alloc, job->pins.txn, job->pins.space, query);
    query->user = NULL;
    return status == MESHSYNC_OK ? failed : status;
}

meshsync_status msy_image_counters_begin(struct msy_image_job *job)
{
    struct msy_upgrade_query query = {.folds = false};
    meshsync_status status = counters_query(job, NULL, &query);
    job->now.folds = query.folds;
    for (uint32_t i = 0; i < job->now.bases_count && job->now.folds && status == MESHSYNC_OK; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        status = counters_query(job, &base, &query);
        job->now.folds_base = job->now.folds_base || !query.folds;
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

/* ---- Sums ---- */

/* Adds `sum` to its row if `adds` is set. Otherwise keeps the sum with more increments. */
static meshsync_status counters_put_sum(struct msy_image_job *job, struct msy_image_sum sum,
                                        bool adds)
{
    uint8_t bytes[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_row old;
    const meshsync_bytes key = msy_image_sum_key(&msy_hasher_default, bytes, &sum);
    meshsync_status status = msy_pins_get(&job->pins, key, &old);
    if (status == MESHSYNC_OK && adds) {
        sum.seq = old.sum.seq > sum.seq ? old.sum.seq : sum.seq;
        sum.totals = msy_totals_add(sum.totals, old.sum.totals);
    } else if (status != MESHSYNC_E_NOT_FOUND &&
               (status != MESHSYNC_OK || old.sum.totals.count >= sum.totals.count)) {
        return status;
    }
    msy_buf_reset(&job->value);
    status = msy_image_sum_value(&sum, &job->value);
    return status == MESHSYNC_OK ? msy_pins_put(&job->pins, key, msy_buf_bytes(&job->value))
                                 : status;
}

meshsync_status msy_image_join_sum(struct msy_image_job *job, const struct msy_image_sum *sum)
{
    return counters_put_sum(job, *sum, false);
}

/* ---- Undos of space version 2 ---- */

static int counters_run_order(const void *item, const void *sought)
{
    const struct msy_image_undone *left = (const struct msy_image_undone *)item;
    const struct msy_image_undone *right = (const struct msy_image_undone *)sought;
    const int order = msy_actor_compare(&left->actor, &right->actor);
    return order != 0 ? order : left->last < right->first ? -1 : left->first > right->last;
}

/* Adds a run to job->undone, whose runs are ascending and do not overlap. */
static meshsync_status counters_add_run(struct msy_image_job *job, struct msy_image_undone run)
{
    uint32_t *count = &job->now.undone_count;
    uint32_t at = 0;
    while (msy_array_find(job->undone, *count, sizeof run, &run, counters_run_order, &at)) {
        run.first = job->undone[at].first < run.first ? job->undone[at].first : run.first;
        run.last = job->undone[at].last > run.last ? job->undone[at].last : run.last;
        msy_array_close_gap(job->undone, *count, at, sizeof run);
        *count -= 1;
    }
    if (!msy_array_grow(job->alloc, &job->undone, &job->undone_cap, *count + 1, sizeof run)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(job->undone, *count, at, sizeof run);
    job->undone[at] = run;
    *count += 1;
    return MESHSYNC_OK;
}

static struct msy_ref counters_ref(const struct msy_change *change, uint32_t kill)
{
    const uint32_t ref = change->kills[kill].ref;
    return ref > 0 ? change->refs[ref - 1]
                   : (struct msy_ref){.actor = change->header.actor, .seq = change->header.seq};
}

static meshsync_status counters_add_runs(struct msy_image_job *job, struct msy_change *change)
{
    struct msy_record record;
    meshsync_status status = msy_history_record(job->pins.txn, job->now.visit.lsn, &record);
    status = status == MESHSYNC_OK ? msy_change_parse(change, record.change, NULL) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        const bool undoes = msy_rewind_is_undo(op->kind, op->kills_count, op->payload);
        for (uint32_t k = 0; undoes && k + 1 < op->kills_count && status == MESHSYNC_OK; k += 2) {
            const struct msy_ref low = counters_ref(change, op->kills_first + k);
            const struct msy_ref high = counters_ref(change, op->kills_first + k + 1);
            if (low.seq <= high.seq) {
                status =
                    counters_add_run(job, (struct msy_image_undone){low.actor, low.seq, high.seq});
            }
        }
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_image_add_old_undo(struct msy_image_job *job)
{
    struct msy_image_visit *visit = &job->now.visit;
    struct msy_upgrade_query query = {.tip = visit->tip};
    if (!job->now.folds || visit->undoes) {
        return MESHSYNC_OK;
    }
    visit->undoes = true;
    meshsync_status status = counters_query(job, NULL, &query);
    if (status != MESHSYNC_OK || !query.honored) {
        return status;
    }
    struct msy_change *change = (struct msy_change *)msy_new(job->alloc, sizeof *change);
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, job->alloc);
    status = counters_add_runs(job, change);
    msy_change_fini(change);
    msy_free(job->alloc, change, sizeof *change);
    return status;
}

/* ---- Increments ---- */

meshsync_status msy_image_add_increment(struct msy_image_job *job, const struct msy_image_op *op,
                                        bool *live)
{
    struct msy_image_visit *visit = &job->now.visit;
    const struct msy_image_undone self = {visit->tip.actor, visit->tip.seq, visit->tip.seq};
    uint32_t at = 0;
    if (msy_array_find(job->undone, job->now.undone_count, sizeof self, &self, counters_run_order,
                       &at)) {
        visit->flags |= MSY_IMAGE_UNDONE;
    }
    *live = !job->now.folds || (visit->flags & (MSY_IMAGE_EXCLUDED | MSY_IMAGE_UNDONE)) != 0;
    if (visit->covered || visit->next < visit->summed) {
        return MESHSYNC_OK;
    }
    visit->summed = visit->next + 1;
    return counters_put_sum(job,
                            (struct msy_image_sum){.actor = visit->tip.actor,
                                                   .collection = op->collection,
                                                   .path = op->path,
                                                   .seq = visit->tip.seq,
                                                   .totals = msy_totals_of_op(op->payload)},
                            true);
}
