/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the phases of the image builder. Each phase is a function that does one small piece of its
 * work, and returns E_END when none is left. */
#include "replica/image_build.h"

#include "replica/image_job.h"
#include "replica/step_limit.h"
#include "secure/crypto.h"
#include "state/state.h"

/* Holds the largest of: a certificate, a CLEAR row, a signed header. */
enum { BUILD_BUFFER_BYTES_MAX = 2 * MSY_CERT_BYTES_MAX };

struct msy_image_job *msy_image_job_new(struct msy_alloc *alloc, uint32_t space, uint32_t slot,
                                        const uint8_t *hash_key)
{
    struct msy_image_job *job = (struct msy_image_job *)msy_new(alloc, sizeof *job);
    if (job == NULL) {
        return NULL;
    }
    job->alloc = alloc;
    job->pins = (struct msy_pins){NULL, space, slot};
    memcpy(job->hash_key, hash_key, sizeof job->hash_key);
    msy_buf_init(&job->cert_bytes, alloc, BUILD_BUFFER_BYTES_MAX);
    msy_buf_init(&job->value, alloc, BUILD_BUFFER_BYTES_MAX);
    msy_vector_init(&job->cut, alloc);
    msy_vector_init(&job->vector, alloc);
    msy_image_queue_init(&job->queue, alloc, &job->pins);
    return job;
}

void msy_image_job_free(struct msy_image_job *job)
{
    if (job == NULL) {
        return;
    }
    msy_buf_fini(&job->cert_bytes);
    msy_buf_fini(&job->value);
    msy_vector_fini(&job->cut);
    msy_vector_fini(&job->vector);
    msy_image_queue_fini(&job->queue);
    msy_free(job->alloc, job->bases, job->bases_cap * sizeof *job->bases);
    msy_free(job->alloc, job->refs, job->refs_cap * sizeof *job->refs);
    msy_free(job->alloc, job->paths, job->paths_cap * sizeof *job->paths);
    msy_free(job->alloc, job->undone, job->undone_cap * sizeof *job->undone);
    msy_free(job->alloc, job, sizeof *job);
}

/* Gets the row of a slot that follows the phase's position, and advances the position. */
static meshsync_status build_next_row(struct msy_image_job *job, const struct msy_pins *pins,
                                      struct msy_image_row *row)
{
    struct msy_image_position *position = &job->now.position;
    const meshsync_status status =
        msy_pins_next(pins, msy_bytes(position->key, position->len), row);
    if (status == MESHSYNC_OK) {
        position->len = (uint8_t)row->key.len;
        memcpy(position->key, row->key.data, row->key.len);
    }
    return status;
}

static meshsync_status build_find(const struct msy_image_job *job, const struct msy_tip *tip,
                                  uint64_t *lsn)
{
    const meshsync_status status =
        msy_history_find(job->pins.txn, job->pins.space, &tip->actor, tip->seq, tip->hash, lsn);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
}

/* Deletes the first row of the slot whose type is at least `type`. */
static meshsync_status build_delete_row(struct msy_image_job *job, uint8_t type)
{
    struct msy_store_row row;
    const meshsync_status status = msy_pins_seek(&job->pins, msy_bytes(&type, 1), &row);
    return status == MESHSYNC_OK ? msy_pins_del(&job->pins, row.key) : status;
}

/* ---- Before the visits ---- */

static meshsync_status build_start(struct msy_image_job *job)
{
    struct msy_slot slot;
    meshsync_status status = build_delete_row(job, 0);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    msy_image_queue_fini(&job->queue);
    msy_buf_reset(&job->cert_bytes);
    status = msy_watermarks_progress(job->pins.txn, job->pins.space, &job->now.compactions);
    status = status == MESHSYNC_OK ? msy_pins_get_slot(&job->pins, &slot) : status;
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&job->cert_bytes, slot.cert.bytes.data, slot.cert.bytes.len);
    }
    if (status == MESHSYNC_OK) {
        status = msy_cert_parse(msy_buf_bytes(&job->cert_bytes), &job->cert);
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

static meshsync_status build_epochs(struct msy_image_job *job)
{
    if (job->now.end.seq == 0) {
        if (job->now.index == msy_cert_tips_count(&job->cert)) {
            return MESHSYNC_E_END;
        }
        job->now.end = msy_cert_tip(&job->cert, job->now.index++);
    }
    return msy_image_add_epoch(job, &job->now.end);
}

static meshsync_status build_bases(struct msy_image_job *job)
{
    struct msy_pins other = {job->pins.txn, job->pins.space, job->now.index};
    struct msy_slot slot;
    const meshsync_status status = msy_pins_next_slot(&other, &slot);
    job->now.index = other.slot;
    return status == MESHSYNC_OK ? msy_image_add_base(job, other.slot, &slot) : status;
}

/* Queues the changes from which all others are reached: the tips, and the ends of epochs. */
static meshsync_status build_queue_ends(struct msy_image_job *job)
{
    struct msy_image_row row;
    if (job->now.index < msy_cert_tips_count(&job->cert)) {
        const struct msy_tip tip = msy_cert_tip(&job->cert, job->now.index++);
        return msy_image_follow(job, &tip);
    }
    const meshsync_status status = build_next_row(job, &job->pins, &row);
    return status == MESHSYNC_OK && row.epoch.has_predecessor
               ? msy_image_follow(job, &row.epoch.predecessor)
               : status;
}

/* Queues a visit for the next row of a slot, if it is a CHANGE row. Joins a base's SUM row. */
static meshsync_status build_queue_row(struct msy_image_job *job, const struct msy_pins *pins,
                                       uint64_t round)
{
    struct msy_image_row row;
    uint64_t lsn = 0;
    meshsync_status status = build_next_row(job, pins, &row);
    if (status == MESHSYNC_OK && row.type == MSY_IMAGE_SUM && pins != &job->pins) {
        return msy_image_join_sum(job, &row.sum);
    }
    if (status != MESHSYNC_OK || row.type != MSY_IMAGE_CHANGE) {
        return status;
    }
    status = build_find(job, &row.change.tip, &lsn);
    return status == MESHSYNC_OK
               ? msy_image_queue_push(&job->queue, round | msy_image_order(lsn), 0)
               : status;
}

static meshsync_status build_queue_bases(struct msy_image_job *job)
{
    if (job->now.index == job->now.bases_count) {
        return MESHSYNC_E_END;
    }
    const struct msy_pins base = msy_image_base(job, job->now.index);
    const meshsync_status status = build_queue_row(job, &base, 0);
    if (status == MESHSYNC_E_END) {
        job->now.index += 1;
        job->now.position.len = 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- After the visits ---- */

/* Visits all rows again if some may have been written too early: before dead marks came into use,
 * or before a reinstated CLEAR op, because an install does not keep an image in causal order. */
static meshsync_status build_queue_again(struct msy_image_job *job)
{
    job->now.visit.order = 0;
    return job->now.reinstated || job->now.marks_end > 0
               ? build_queue_row(job, &job->pins, MSY_IMAGE_SECOND_ROUND)
               : MESHSYNC_E_END;
}

static meshsync_status build_delete_scratch(struct msy_image_job *job)
{
    return build_delete_row(job, MSY_PIN_SCRATCH);
}

/* Reads a record and, into job->header, its header. */
static meshsync_status build_read(struct msy_image_job *job, uint64_t lsn,
                                  struct msy_record *record)
{
    const meshsync_status status = msy_history_record_raw(job->pins.txn, lsn, record);
    if (status != MESHSYNC_OK || msy_record_is_stub(record)) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN
                                                                       : status;
    }
    return msy_store_suspect(job->pins.txn, lsn, msy_control_header(record, &job->header));
}

/* Gives a change a row without live ops, unless it has one. */
static meshsync_status build_keep_header(struct msy_image_job *job, uint64_t lsn)
{
    struct msy_record record;
    struct msy_image_change old;
    meshsync_status status = build_read(job, lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_image_change row = {.tip = {.actor = job->header.actor, .seq = job->header.seq}};
    memcpy(row.tip.hash, record.hash, sizeof row.tip.hash);
    status = msy_pins_get_change(&job->pins, &row.tip, &old);
    return status == MESHSYNC_E_NOT_FOUND ? msy_image_put_change(job, &row) : status;
}

static meshsync_status build_keep_tips(struct msy_image_job *job)
{
    uint64_t lsn = 0;
    if (job->now.index == msy_cert_tips_count(&job->cert)) {
        return MESHSYNC_E_END;
    }
    const struct msy_tip tip = msy_cert_tip(&job->cert, job->now.index++);
    const meshsync_status status = build_find(job, &tip, &lsn);
    return status == MESHSYNC_OK ? build_keep_header(job, lsn) : status;
}

/* Checks a change's own signature. Receivers check only the last of a run of changes, so it may
 * never have been checked here. */
static meshsync_status build_is_signed(struct msy_image_job *job, const struct msy_tip *tip,
                                       const struct msy_record *record, bool *valid)
{
    const struct msy_image_actor *actor = NULL;
    meshsync_bytes header;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    *valid = true;
    if ((record->flags & MSY_RECORD_LOCAL) != 0) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < job->now.bases_count; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        struct msy_image_change row;
        const meshsync_status status = msy_pins_get_change(&base, tip, &row);
        if (status != MESHSYNC_E_NOT_FOUND) {
            *valid = (row.flags & MSY_IMAGE_UNSIGNED) == 0;
            return status;
        }
    }
    if (msy_change_parse_header(record->change, &job->header, &header, &signature, &body) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    msy_buf_reset(&job->value);
    meshsync_status status = msy_change_signed_bytes(header, &job->value);
    status = status == MESHSYNC_OK ? msy_image_actor(job, &tip->actor, &actor) : status;
    *valid = status != MESHSYNC_OK ||
             msy_verify(signature, msy_buf_bytes(&job->value), actor->epoch.device);
    return status;
}

/* Flags a row as unsigned, and keeps the change that authenticates it, which is hashed next. */
static meshsync_status build_unsigned(struct msy_image_job *job, struct msy_image_change change)
{
    const struct msy_image_actor *actor = NULL;
    uint64_t lsn = 0;
    change.flags |= MSY_IMAGE_UNSIGNED;
    meshsync_status status = msy_image_put_change(job, &change);
    status = status == MESHSYNC_OK ? msy_image_actor(job, &change.tip.actor, &actor) : status;
    if (status != MESHSYNC_OK || change.tip.seq >= actor->epoch.last.seq) {
        return status;
    }
    status = msy_image_find_ancestor(job, &actor->epoch.last, change.tip.seq + 1, &lsn);
    return status == MESHSYNC_OK ? build_keep_header(job, lsn) : status;
}

static size_t build_field_bytes(size_t len)
{
    uint8_t varint[MSY_VARINT_BYTES_MAX];
    return msy_put_varint(varint, len) + len;
}

/* Completes a CHANGE row, and accounts for its body. */
static meshsync_status build_hash_change(struct msy_image_job *job, struct msy_image_row *row)
{
    struct msy_image_result *result = &job->now.result;
    struct msy_record record;
    uint64_t lsn = 0;
    bool valid = true;
    meshsync_status status = build_find(job, &row->change.tip, &lsn);
    status = status == MESHSYNC_OK ? build_read(job, lsn, &record) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    result->hlc = job->header.hlc > result->hlc ? job->header.hlc : result->hlc;
    result->image_bytes += build_field_bytes(record.change.len);
    status = build_is_signed(job, &row->change.tip, &record, &valid);
    if (status != MESHSYNC_OK || valid) {
        return status;
    }
    status = build_unsigned(job, row->change);
    return status == MESHSYNC_OK
               ? msy_pins_get(&job->pins, msy_bytes(job->now.position.key, job->now.position.len),
                              row)
               : status;
}

static meshsync_status build_hash(struct msy_image_job *job)
{
    struct msy_image_result *result = &job->now.result;
    struct msy_image_row row;
    meshsync_status status = build_next_row(job, &job->pins, &row);
    if (status == MESHSYNC_OK && row.type == MSY_IMAGE_CHANGE) {
        status = build_hash_change(job, &row);
    }
    if (status == MESHSYNC_OK) {
        result->image_bytes += build_field_bytes(row.key.len) + build_field_bytes(row.value.len);
        msy_image_digest_add(&msy_hasher_default, result->digest, &row);
    }
    return status;
}

/* ---- The step ---- */

static meshsync_status (*const build_phases[])(struct msy_image_job *job) = {
    build_start,      build_epochs,         build_bases,     msy_image_counters_begin,
    build_queue_ends, build_queue_bases,    msy_image_visit, build_queue_again,
    msy_image_visit,  build_delete_scratch, build_keep_tips, build_hash};

/* Restarts the job if a base was released or the space was compacted since its last step. */
static meshsync_status build_check_inputs(struct msy_image_job *job)
{
    struct msy_slot slot;
    uint64_t compactions = 0;
    meshsync_status status = msy_pins_get_slot(&job->pins, &slot);
    if (status != MESHSYNC_OK || slot.state != MSY_SLOT_BUILDING) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STATE : status;
    }
    status = msy_watermarks_progress(job->pins.txn, job->pins.space, &compactions);
    bool same = compactions == job->now.compactions;
    for (uint32_t i = 0; i < job->now.bases_count && same && status == MESHSYNC_OK; i++) {
        const struct msy_pins base = msy_image_base(job, i);
        status = msy_pins_get_slot(&base, &slot);
        same = status == MESHSYNC_OK && msy_slot_seals(&slot) &&
               memcmp(slot.cert.digest, job->bases[i].digest, sizeof slot.cert.digest) == 0;
    }
    if (!same) {
        memset(&job->now, 0, sizeof job->now);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status build_image_advance(struct msy_image_job *job)
{
    struct msy_image_progress *now = &job->now;
    const meshsync_status status = build_phases[now->phase](job);
    switch (status) {
    case MESHSYNC_OK: return now->phase > 0 ? msy_image_queue_spill(&job->queue) : MESHSYNC_OK;
    case MESHSYNC_E_FORGOTTEN: now->result.outcome = MSY_IMAGE_CANNOT_COMPUTE; return MESHSYNC_OK;
    case MESHSYNC_E_PROTOCOL: now->result.outcome = MSY_IMAGE_INVALID; return MESHSYNC_OK;
    case MESHSYNC_E_END: break;
    default: return status;
    }
    now->phase += 1;
    now->index = 0;
    now->position.len = 0;
    if (now->phase == sizeof build_phases / sizeof *build_phases) {
        now->result.outcome = MSY_IMAGE_DONE;
        now->result.exact = !now->forks && now->marks_end == 0;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_image_job_step(struct msy_image_job *job, struct msy_store_txn *txn,
                                   struct msy_replica_limiter *limiter,
                                   struct msy_image_result *result)
{
    job->pins.txn = txn;
    meshsync_status status = build_check_inputs(job);
    bool enough = false;
    while (status == MESHSYNC_OK && job->now.result.outcome == MSY_IMAGE_MORE && !enough) {
        status = build_image_advance(job);
        enough = msy_step_enough(limiter, txn);
    }
    *result = job->now.result;
    return status;
}
