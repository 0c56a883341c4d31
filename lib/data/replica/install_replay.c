/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the next change for a hidden copy, and loads it from the staged images and the current
 * copy. install_apply.c then applies it. */
#include "base/dynamic_array.h"
#include "replica/apply.h"
#include "replica/install_job.h"
#include "replica/install_stage.h"
#include "replica/receive_authenticate.h"
#include "wire/change_merge.h"

/* ---- Loading a change ---- */

/* Returns E_PROTOCOL unless the ops of a parsed change match its header. May return E_BUSY. */
static meshsync_status replay_check(struct msy_install_job *job, const struct msy_change *parsed)
{
    struct msy_install_change *change = &job->change;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    const meshsync_status status =
        msy_change_hash_slice(&job->replica->hasher, parsed, &change->hashing, &change->hashes);
    if (status == MESHSYNC_E_BUSY) {
        return status;
    }
    change->hashing.hashed = 0;
    msy_change_hash(&job->replica->hasher, parsed->header_bytes, parsed->signature, hash);
    return status == MESHSYNC_E_STORE_CORRUPT || memcmp(hash, change->tip.hash, sizeof hash) != 0
               ? MESHSYNC_E_PROTOCOL
               : status;
}

static meshsync_status replay_first(struct msy_install_job *job, meshsync_bytes bytes)
{
    struct msy_install_change *change = &job->change;
    const meshsync_status status =
        msy_change_load_slice(&change->parsed, bytes, &change->bytes, &change->parsing);
    if (status == MESHSYNC_OK) {
        msy_change_hash(&job->replica->hasher, change->parsed.header_bytes,
                        change->parsed.signature, change->tip.hash);
    }
    return status;
}

static meshsync_status replay_combine(struct msy_install_job *job)
{
    struct msy_install_change *change = &job->change;
    const meshsync_status status = replay_check(job, &change->parsed);
    if (status == MESHSYNC_E_PROTOCOL) {
        return change->source == UINT32_MAX
                   ? MESHSYNC_E_STORE_CORRUPT
                   : msy_install_problem(job, MSY_INSTALL_INVALID, change->source,
                                         "the ops of a change do not match its hash");
    }
    msy_buf_reset(&job->merged);
    return status == MESHSYNC_OK
               ? msy_change_merge(&job->replica->hasher, &change->parsed, &job->other, &job->merged)
               : status;
}

/* Adds the ops of another form of the loaded change. Sets *used once it has added any. Call again
 * after E_BUSY. */
static meshsync_status replay_merge(struct msy_install_job *job, meshsync_bytes bytes, bool *used)
{
    struct msy_install_change *change = &job->change;
    meshsync_status status = MESHSYNC_OK;
    *used = false;
    job->merge = job->merge == MSY_MERGE_IDLE ? MSY_MERGE_LOAD : job->merge;
    while (status == MESHSYNC_OK && job->problem == 0 && job->merge != MSY_MERGE_IDLE) {
        bool done = false;
        if (job->merge == MSY_MERGE_LOAD) {
            status = msy_change_load_slice(&job->other, bytes, &job->row, &change->parsing);
            done = status == MESHSYNC_OK && !msy_change_adds_ops(&change->parsed, &job->other);
        } else if (job->merge == MSY_MERGE_CHECK_OTHER) {
            status = replay_check(job, &job->other);
        } else if (job->merge == MSY_MERGE_CHECK_LOADED) {
            status = replay_combine(job);
        } else {
            status = replay_first(job, msy_buf_bytes(&job->merged));
            *used = done = status == MESHSYNC_OK;
        }
        if (status == MESHSYNC_OK) {
            job->merge = done ? MSY_MERGE_IDLE : job->merge + 1;
        }
    }
    return status;
}

static meshsync_status replay_load_old(struct msy_install_job *job)
{
    struct msy_install_change *change = &job->change;
    struct msy_record record;
    meshsync_status status =
        msy_history_record_slice(job->replica->txn, change->old_lsn, &change->check, &record);
    if (status == MESHSYNC_OK) {
        change->old_flags = record.flags;
        status = replay_first(job, record.change);
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Loads every op that the current copy or a staged image has of a change. The current copy's form
 * of an op wins, so a value that was erased here stays erased. Call again after E_BUSY. */
static meshsync_status replay_load(struct msy_install_job *job, const struct msy_tip *tip,
                                   uint64_t old_lsn, uint32_t images)
{
    struct msy_install_change *change = &job->change;
    const bool resumes = job->merge != MSY_MERGE_IDLE;
    bool loaded = old_lsn != 0 || resumes;
    meshsync_status status = MESHSYNC_OK;
    if (!resumes) {
        change->tip = *tip;
        change->old_lsn = old_lsn;
        change->old_flags = 0;
        change->hashing.hashed = 0;
        change->source = UINT32_MAX;
        change->check = loaded ? change->check : (struct msy_record_check){.lsn = 0};
        status = loaded ? replay_load_old(job) : MESHSYNC_OK;
    }
    for (uint32_t i = resumes ? job->merge_image : 0;
         i < images && status == MESHSYNC_OK && job->problem == 0 &&
         (!loaded || job->merge != MSY_MERGE_IDLE || change->parsed.form == MSY_FORM_PARTIAL);
         i++) {
        uint8_t key[MSY_STAGED_KEY_BYTES];
        meshsync_bytes body;
        bool used = true;
        status = msy_store_get(job->replica->txn, MSY_TABLE_NAMES,
                               msy_staged_key(key, job->staged[i].area, tip), &body);
        if (status == MESHSYNC_OK) {
            job->merge_image = i;
            status = loaded ? replay_merge(job, body, &used) : replay_first(job, body);
            change->source = used ? i : change->source;
            loaded = true;
        }
        if (status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_UNSUPPORTED) {
            return msy_install_problem(job, MSY_INSTALL_INVALID, i, "a change is malformed");
        }
        status =
            status == MESHSYNC_E_NOT_FOUND && job->merge == MSY_MERGE_IDLE ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_OK && !loaded ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* ---- Covered changes ---- */

static meshsync_status replay_push(struct msy_install_job *job, const struct msy_tip *tip)
{
    if (!msy_array_grow(job->replica->alloc, &job->stack, &job->stack_cap, job->stack_count + 1,
                        sizeof *job->stack)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    job->stack[job->stack_count++] = *tip;
    return MESHSYNC_OK;
}

/* Pushes a change if it has not been applied yet. */
static meshsync_status replay_push_wanted(struct msy_install_job *job, const struct msy_tip *tip)
{
    const struct msy_install_task task = {MSY_QUEUE_WANTED, 0, *tip};
    meshsync_bytes value;
    const meshsync_status status = msy_task_get(job, &task, &value);
    if (status == MESHSYNC_OK) {
        return replay_push(job, tip);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Pushes the changes that must precede the loaded one. Timestamps follow causality, except after a
 * clock that was far ahead, so there are usually none. */
static meshsync_status replay_push_causes(struct msy_install_job *job)
{
    const struct msy_change *change = &job->change.parsed;
    const struct msy_change_header *header = &change->header;
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq - 1};
    memcpy(tip.hash, header->prev, sizeof tip.hash);
    meshsync_status status =
        replay_push_wanted(job, header->has_predecessor ? &header->predecessor : &tip);
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = replay_push_wanted(job, &header->heads[i]);
    }
    for (uint32_t i = 0; i < change->refs_count && status == MESHSYNC_OK; i++) {
        tip = (struct msy_tip){.actor = change->refs[i].actor, .seq = change->refs[i].seq};
        msy_put_be64(tip.hash, change->refs[i].hash_prefix);
        status = replay_push_wanted(job, &tip);
    }
    return status;
}

meshsync_status msy_install_covered(struct msy_install_job *job)
{
    struct msy_install_task task;
    meshsync_bytes value;
    meshsync_status status = MESHSYNC_OK;
    if (job->stack_count == 0) {
        status = msy_task_take(job, MSY_QUEUE_COVERED, &task);
        status = status == MESHSYNC_OK ? replay_push(job, &task.tip) : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    task = (struct msy_install_task){MSY_QUEUE_WANTED, 0, job->stack[job->stack_count - 1]};
    status = msy_task_get(job, &task, &value);
    if (status != MESHSYNC_OK || value.len != 8) {
        job->stack_count -= 1;
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
               : status == MESHSYNC_OK        ? MESHSYNC_E_STORE_CORRUPT
                                              : status;
    }
    const uint32_t depth = job->stack_count;
    status = replay_load(job, &task.tip, msy_get_be64(value.data), job->staged_count);
    if (status != MESHSYNC_OK || job->problem != 0) {
        return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    /* Hashes rule out a cycle, but only 8 bytes of them are compared here. */
    status = depth / MSY_CHANGE_HEADS_MAX <= job->wanted_count ? replay_push_causes(job) : status;
    if (status != MESHSYNC_OK || job->stack_count > depth) {
        return status;
    }
    job->stack_count -= 1;
    job->change.stage = MSY_APPLY_LOADED;
    return msy_task_del(job, &task);
}

/* ---- The other changes of the current copy ---- */

/* Carries over a stub of release 0.2 that no snapshot covers. Together with the dead marks, such
 * stubs are an unsigned snapshot, on which this node can still base a signed one. */
static meshsync_status replay_stub(struct msy_install_job *job, const struct msy_tip *tip)
{
    struct msy_replica *replica = job->replica;
    struct msy_change_header *header = &replica->scratch_header;
    const uint64_t lsn = replica->lsn_last + 1;
    struct msy_record record;
    struct msy_place place;
    uint64_t before = 0;
    meshsync_status status =
        msy_history_find(replica->txn, job->old, &tip->actor, tip->seq - 1, NULL, &before);
    memset(header, 0, sizeof *header);
    header->actor = tip->actor;
    header->seq = tip->seq;
    if (status == MESHSYNC_OK) {
        status = msy_history_record_raw(replica->txn, before, &record);
    }
    if (status == MESHSYNC_OK) {
        memcpy(header->prev, record.hash, sizeof header->prev);
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN) {
        status = msy_forks_place(replica, job->copy.number, header, tip, 0, &place);
    }
    if (status == MESHSYNC_OK) {
        status = msy_stubs_put(replica->txn, job->copy.number, lsn, tip, 0);
    }
    if (status == MESHSYNC_OK) {
        status = msy_apply_index(replica, &job->copy, header, &place, tip, lsn);
    }
    replica->lsn_last = lsn;
    job->copy.changes += 1;
    job->copy.dirty = true;
    return status;
}

static meshsync_status replay_load_uncovered(struct msy_install_job *job, struct msy_tip tip,
                                             uint64_t lsn)
{
    const meshsync_status status = replay_load(job, &tip, lsn, 0);
    job->change.stage = status == MESHSYNC_OK ? MSY_APPLY_LOADED : MSY_APPLY_IDLE;
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
}

static meshsync_status replay_record(struct msy_install_job *job, uint64_t lsn,
                                     const struct msy_record *record)
{
    struct msy_store_txn *txn = job->replica->txn;
    const bool stub = msy_record_is_stub(record);
    struct msy_tip tip;
    uint64_t found = 0;
    bool covered = false;
    meshsync_status status = msy_install_record_tip(job, record, &tip);
    if (status == MESHSYNC_OK) {
        status =
            msy_install_covers(job, stub ? job->images_count : job->staged_count, &tip, &covered);
    }
    if (status != MESHSYNC_OK || covered) {
        return status == MESHSYNC_OK && stub
                   ? msy_history_raise_floor(txn, job->copy.number, &tip.actor, tip.seq)
                   : status;
    }
    status = msy_history_find(txn, job->copy.number, &tip.actor, tip.seq, tip.hash, &found);
    if (status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_FORGOTTEN) {
        return status; /* It also came with an image. */
    }
    if (stub) {
        return replay_stub(job, &tip);
    }
    return replay_load_uncovered(job, tip, lsn);
}

meshsync_status msy_install_replay(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_task task;
    struct msy_record record;
    meshsync_status status = MESHSYNC_E_END;
    if (msy_install_is_loading(job)) {
        return replay_load_uncovered(job, job->change.tip, job->change.old_lsn);
    }
    if (job->phase == MSY_INSTALL_REPLAY && job->item == 0) {
        status = msy_task_take(job, MSY_QUEUE_REPLAY, &task);
        job->item = status == MESHSYNC_E_END ? 1 : 0;
    }
    if (status == MESHSYNC_E_END && job->queued_lsn < replica->lsn_last) {
        task.order = ++job->queued_lsn;
        status = msy_history_record_raw(replica->txn, task.order, &record);
        if (status == MESHSYNC_E_NOT_FOUND || (status == MESHSYNC_OK && record.space != job->old)) {
            return MESHSYNC_OK;
        }
    } else if (status == MESHSYNC_OK) {
        status = msy_history_record_raw(replica->txn, task.order, &record);
    }
    return status == MESHSYNC_OK ? replay_record(job, task.order, &record) : status;
}

/* ---- Staged changes outside the images ---- */

/* No signer vouches for these changes, so one that is malformed is only left out. */
meshsync_status msy_install_late(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_change *change = &job->change;
    struct msy_install_task task = {.tip = change->tip};
    meshsync_bytes body = {NULL, 0};
    meshsync_status status = MESHSYNC_OK;
    if (!msy_install_is_loading(job)) {
        status = job->pending ? msy_receive_retry(replica) : MESHSYNC_OK;
        change->retried = job->ready != NULL;
        if (status == MESHSYNC_OK && !change->retried) {
            status = msy_task_take(job, MSY_QUEUE_LATE, &task);
        }
    }
    change->proven = change->retried && job->ready->proven;
    if (change->retried) {
        task.tip = job->ready->tip;
        body = msy_bytes(job->ready->bytes, job->ready->len);
    }
    for (uint32_t i = 0; i < job->staged_count && status == MESHSYNC_OK && body.len == 0; i++) {
        uint8_t key[MSY_STAGED_KEY_BYTES];
        status = msy_store_get(replica->txn, MSY_TABLE_NAMES,
                               msy_staged_key(key, job->staged[i].area, &task.tip), &body);
        body.len = status == MESHSYNC_OK ? body.len : 0;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    change->tip = task.tip;
    change->old_lsn = 0;
    change->old_flags = 0;
    change->hashing.hashed = 0;
    status = body.len > 0 ? replay_first(job, body) : MESHSYNC_E_STORE_CORRUPT;
    if (change->retried && status != MESHSYNC_E_BUSY) {
        msy_install_pop_ready(job);
    }
    change->stage = status == MESHSYNC_OK ? MSY_APPLY_LOADED : MSY_APPLY_IDLE;
    if (status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_UNSUPPORTED) {
        change->parsing = (struct msy_parsing){0};
        replica->stats.changes_rejected += 1;
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
}
