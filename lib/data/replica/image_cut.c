/* SPDX-License-Identifier: Apache-2.0 */
/* Works out which changes belong to the cut of an image, and which of them its bases or the dead
 * marks of the store account for. */
#include "base/dynamic_array.h"
#include "replica/image_job.h"
#include "state/state.h"

/* ---- Epochs ---- */

static meshsync_status cut_new_epoch(const struct msy_pins *pins, const struct msy_tip *end,
                                     struct msy_image_epoch *epoch)
{
    struct msy_epoch local;
    const meshsync_status status = msy_history_epoch(pins->txn, pins->space, &end->actor, &local);
    if (status != MESHSYNC_OK || local.fork_line) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN
                                                                       : status;
    }
    *epoch = (struct msy_image_epoch){.last = *end,
                                      .ordinal = local.ordinal,
                                      .has_predecessor = local.has_predecessor,
                                      .predecessor = local.predecessor};
    memcpy(epoch->device, local.device, sizeof epoch->device);
    return local.has_predecessor
               ? msy_history_actor(pins->txn, pins->space, &local.predecessor.actor,
                                   &epoch->predecessor.actor)
               : MESHSYNC_OK;
}

/* Adds `end` to the changes of an actor that the cut is known to contain. */
static meshsync_status cut_extend_epoch(struct msy_image_job *job, const struct msy_tip *end,
                                        struct msy_image_epoch *epoch)
{
    struct msy_tip common = epoch->last;
    const meshsync_status status =
        msy_pins_common_ancestor(job->pins.txn, job->pins.space, &common, end);
    if (common.seq < epoch->last.seq && common.seq < end->seq) {
        job->now.forks = true;
        epoch->forked = true;
        epoch->last = common;
    } else if (!epoch->forked && end->seq > epoch->last.seq) {
        epoch->last = *end;
    }
    return status;
}

meshsync_status msy_image_add_epoch(struct msy_image_job *job, struct msy_tip *end)
{
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_epoch epoch;
    meshsync_status status = msy_pins_get_epoch(&job->pins, &end->actor, &epoch);
    const bool first = status == MESHSYNC_E_NOT_FOUND;
    if (first) {
        status = cut_new_epoch(&job->pins, end, &epoch);
    } else if (status == MESHSYNC_OK) {
        status = cut_extend_epoch(job, end, &epoch);
    }
    msy_buf_reset(&job->value);
    status = status == MESHSYNC_OK ? msy_image_epoch_value(&epoch, &job->value) : status;
    if (status == MESHSYNC_OK) {
        status = msy_pins_put(&job->pins, msy_image_epoch_key(key, &end->actor),
                              msy_buf_bytes(&job->value));
    }
    *end = first && epoch.has_predecessor ? epoch.predecessor : (struct msy_tip){.seq = 0};
    return status;
}

meshsync_status msy_image_actor(struct msy_image_job *job, const struct msy_actor *id,
                                const struct msy_image_actor **actor)
{
    struct msy_image_actor *entry = &job->now.actors[id->id[0] % MSY_IMAGE_ACTORS_CACHED];
    *actor = entry;
    if (entry->cached && msy_actor_equal(&entry->epoch.last.actor, id)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_pins_get_epoch(&job->pins, id, &entry->epoch);
    entry->epoch.last.actor = *id;
    entry->base_seq = 0;
    for (uint32_t i = 0; i < job->now.bases_count && status == MESHSYNC_OK; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        struct msy_image_epoch epoch;
        status = msy_pins_get_epoch(&base, id, &epoch);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        entry->base_seq = epoch.last.seq > entry->base_seq ? epoch.last.seq : entry->base_seq;
    }
    entry->cached = status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND;
    return entry->cached ? MESHSYNC_OK : status;
}

meshsync_status msy_image_in_cut(struct msy_image_job *job, const struct msy_tip *tip, bool *inside)
{
    const struct msy_image_actor *actor = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_image_actor(job, &tip->actor, &actor);
    *inside = status == MESHSYNC_OK && tip->seq <= actor->epoch.last.seq;
    if (status != MESHSYNC_OK || *inside || !actor->epoch.forked) {
        return status;
    }
    status =
        msy_history_find(job->pins.txn, job->pins.space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* The job may have outlived the chain ids of its last step, because forks can arrive. */
    status = msy_pins_cert_vector(job->pins.txn, job->pins.space, &job->cert, &job->cut);
    struct msy_tip chain = *tip;
    if (status == MESHSYNC_OK) {
        status = msy_history_resolve_tip(job->pins.txn, job->pins.space, &chain);
    }
    return status == MESHSYNC_OK ? msy_history_covers(job->pins.txn, job->pins.space, &job->cut,
                                                      &chain.actor, chain.seq, inside)
                                 : status;
}

meshsync_status msy_image_find_ancestor(struct msy_image_job *job, const struct msy_tip *last,
                                        uint64_t seq, uint64_t *lsn)
{
    struct msy_store_txn *txn = job->pins.txn;
    for (struct msy_tip at = *last;;) {
        struct msy_fork_line line;
        meshsync_status status = msy_history_resolve_tip(txn, job->pins.space, &at);
        if (status == MESHSYNC_OK) {
            status = msy_history_fork_line(txn, job->pins.space, &at.actor, &line);
        }
        if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && line.seq <= seq)) {
            status = msy_history_find(txn, job->pins.space, &at.actor, seq, NULL, lsn);
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        at = (struct msy_tip){.actor = line.actor, .seq = line.seq - 1};
        memcpy(at.hash, line.before, sizeof at.hash);
    }
}

/* ---- Bases ---- */

/* Notes whether a held snapshot that is not a base has counters. */
static meshsync_status cut_note_sums(struct msy_image_job *job, uint32_t slot)
{
    const struct msy_pins other = {job->pins.txn, job->pins.space, slot};
    const uint8_t type = MSY_IMAGE_SUM;
    struct msy_image_row row;
    const meshsync_status status = msy_pins_next(&other, msy_bytes(&type, 1), &row);
    job->now.other_sums = job->now.other_sums || status == MESHSYNC_OK;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_image_add_base(struct msy_image_job *job, uint32_t number,
                                   const struct msy_slot *slot)
{
    bool contains = msy_slot_seals(slot);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < msy_cert_tips_count(&slot->cert) && contains; i++) {
        const struct msy_tip tip = msy_cert_tip(&slot->cert, i);
        const struct msy_image_actor *actor = NULL;
        status = msy_image_actor(job, &tip.actor, &actor);
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = tip.seq <= actor->epoch.last.seq ? msy_pins_covers(&job->pins, &tip, &contains)
                                                  : msy_image_in_cut(job, &tip, &contains);
    }
    if (contains) {
        status = msy_pins_seals_all(&job->pins, &slot->cert, &contains);
    }
    if (!contains) {
        return status == MESHSYNC_OK && msy_slot_seals(slot) ? cut_note_sums(job, number) : status;
    }
    if (!msy_array_grow(job->alloc, &job->bases, &job->bases_cap, job->now.bases_count + 1,
                        sizeof *job->bases)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_image_base *base = &job->bases[job->now.bases_count++];
    base->slot = number;
    memcpy(base->digest, slot->cert.digest, sizeof base->digest);
    memset(job->now.actors, 0, sizeof job->now.actors);
    return MESHSYNC_OK;
}

meshsync_status msy_image_in_base(struct msy_image_job *job, const struct msy_tip *tip,
                                  bool *covered)
{
    const struct msy_image_actor *actor = NULL;
    meshsync_status status = MESHSYNC_OK;
    *covered = false;
    if (!msy_store_forked(job->pins.txn)) {
        status = msy_image_actor(job, &tip->actor, &actor);
        *covered = status == MESHSYNC_OK && tip->seq <= actor->base_seq;
        return status;
    }
    for (uint32_t i = 0; i < job->now.bases_count && status == MESHSYNC_OK && !*covered; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        status = msy_pins_covers(&base, tip, covered);
    }
    return status;
}

/* ---- Dead marks ---- */

/* Lowers *lsn to that of the first change outside the cut among those that `tip`, with a chain id,
 * implies. Returns E_FORGOTTEN if that change was discarded. */
static meshsync_status cut_first_outside(struct msy_image_job *job, struct msy_tip tip,
                                         uint64_t *lsn)
{
    struct msy_store_txn *txn = job->pins.txn;
    const uint32_t space = job->pins.space;
    for (;;) {
        struct msy_epoch epoch;
        uint64_t found = 0;
        meshsync_status status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        uint64_t low = epoch.first_seq;
        for (uint64_t high = tip.seq + 1; low < high && status == MESHSYNC_OK;) {
            const uint64_t middle = high == tip.seq + 1 ? tip.seq : low + (high - low) / 2;
            bool covers = false;
            status = msy_history_covers(txn, space, &job->cut, &tip.actor, middle, &covers);
            low = covers ? middle + 1 : low;
            high = covers ? high : middle;
        }
        if (status == MESHSYNC_OK && low <= tip.seq) {
            status = msy_history_find(txn, space, &tip.actor, low, NULL, &found);
            *lsn = found < *lsn ? found : *lsn;
        }
        if (status != MESHSYNC_OK || low > epoch.first_seq || !epoch.has_predecessor) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
        }
        tip = epoch.predecessor;
    }
}

/* Checks that the cut contains and seals every change that can have left a dead mark. */
static meshsync_status cut_explains_marks(struct msy_image_job *job, uint64_t marks_end)
{
    struct msy_store_txn *txn = job->pins.txn;
    const uint32_t space = job->pins.space;
    bool unreconciled = false;
    uint64_t outside = UINT64_MAX;
    uint64_t number = 0;
    meshsync_status status = msy_history_unreconciled(txn, space, &unreconciled);
    if (status != MESHSYNC_OK || unreconciled) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    status = msy_pins_cert_vector(txn, space, &job->cert, &job->cut);
    status = status == MESHSYNC_OK ? msy_history_vector(txn, space, &job->vector) : status;
    for (uint32_t i = 0; i < job->vector.count && status == MESHSYNC_OK; i++) {
        status = cut_first_outside(job, job->vector.tips[i], &outside);
    }
    if (status == MESHSYNC_OK && outside < marks_end) {
        return MESHSYNC_E_FORGOTTEN;
    }
    for (uint32_t i = 0; i < msy_cert_ranges_count(&job->cert) && status == MESHSYNC_OK; i++) {
        const struct msy_cert_range range = msy_cert_range(&job->cert, i);
        bool authorized = false;
        status = msy_image_find_ancestor(job, &range.last, range.first, &number);
        if (status == MESHSYNC_OK && number < marks_end) {
            status = msy_history_authorized(txn, space, number, &authorized);
        }
        status = status == MESHSYNC_OK && authorized ? MESHSYNC_E_FORGOTTEN : status;
    }
    status = status == MESHSYNC_OK ? msy_erased_newest(txn, job->alloc, space, &number) : status;
    job->now.erasure_outside = number >= outside;
    return status;
}

meshsync_status msy_image_use_marks(struct msy_image_job *job)
{
    struct msy_watermark watermark;
    if (job->now.marks_end > 0) {
        return MESHSYNC_OK;
    }
    if (job->now.folds && job->now.other_sums) {
        return MESHSYNC_E_FORGOTTEN; /* No mark stands in for a discarded increment. */
    }
    meshsync_status status = msy_watermark_read(job->pins.txn, job->pins.space, &watermark);
    if (status == MESHSYNC_OK && (job->cert.flags & MSY_CERT_FORCED) != 0) {
        watermark.past = UINT64_MAX;
    } else if (status == MESHSYNC_OK) {
        status =
            watermark.past == 0 ? MESHSYNC_E_FORGOTTEN : cut_explains_marks(job, watermark.past);
    }
    job->now.marks_end = status == MESHSYNC_OK ? watermark.past : 0;
    return status;
}
