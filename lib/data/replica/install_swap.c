/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the last checks of a hidden copy, and swaps it in. */
#include "base/dynamic_array.h"
#include "base/error.h"
#include "replica/access_update.h"
#include "replica/apply.h"
#include "replica/clock_held.h"
#include "replica/common.h"
#include "replica/install_job.h"
#include "replica/install_rebuild.h"
#include "replica/install_stage.h"
#include "replica/receive_authenticate.h"
#include "replica/snapshot_seal.h"

enum { SWAP_ROW_BYTES_MAX = 256 };    /* Holds each small row that is carried over. */
enum { SWAP_SCAN_BYTES = 256 << 10 }; /* The budget of one unit of evaluating permissions. */
/* Excluding or reinstating changes takes one step. Beyond this size, the copy is built again. */
enum { SWAP_EXCLUDE_BYTES_MAX = 4096 };

/* ---- Checks ---- */

meshsync_status msy_install_signers(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    if (job->item == job->staged_count) {
        return MESHSYNC_E_END;
    }
    const uint32_t image = job->item++;
    const struct msy_cert *cert = &job->images[image].cert;
    meshsync_status status = msy_writeset_flush_leaves(&replica->set);
    bool valid = false;
    for (uint32_t i = 0; i < msy_cert_tips_count(cert) && status == MESHSYNC_OK; i++) {
        const struct msy_tip tip = msy_cert_tip(cert, i);
        uint64_t lsn = 0;
        status =
            msy_history_find(replica->txn, job->copy.number, &tip.actor, tip.seq, tip.hash, &lsn);
    }
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN) {
        return msy_install_problem(job, MSY_INSTALL_INVALID, image, "it lacks a tip of its cut");
    }
    if (status == MESHSYNC_OK) {
        status = msy_seal_signer_valid(replica, &job->copy, cert, &valid);
    }
    return status == MESHSYNC_OK && !valid
               ? msy_install_problem(job, MSY_INSTALL_INVALID, image,
                                     "its signer had no right to sign it")
               : status;
}

/* Sets *large if the changes that the scan has marked exceed SWAP_EXCLUDE_BYTES_MAX. */
static meshsync_status swap_marks_large(const struct msy_access_scan *scan, bool *large)
{
    meshsync_status status = MESHSYNC_OK;
    size_t bytes = 0;
    for (uint32_t i = 0; i < scan->marks_count && status == MESHSYNC_OK && !*large; i++) {
        struct msy_record record;
        status = msy_history_record_raw(scan->replica->txn, scan->marks[i].lsn, &record);
        bytes += status == MESHSYNC_OK ? record.change.len : 0;
        *large = bytes > SWAP_EXCLUDE_BYTES_MAX;
    }
    return status;
}

static meshsync_status swap_put_verdict(struct msy_install_job *job)
{
    const struct msy_exclusion *mark = &job->scan.marks[--job->verdicts_left];
    const uint8_t authorized = mark->authorized ? 1 : 0;
    struct msy_ref ref;
    const meshsync_status status = msy_replica_ref(job->replica, mark->lsn, &ref);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_install_task task = {MSY_QUEUE_VERDICT, 0, {.actor = ref.actor, .seq = ref.seq}};
    msy_put_be64(task.tip.hash, ref.hash_prefix);
    if (job->verdicts_left == 0) {
        job->replica->install->verdicts = job->staged[0].area;
        (void)msy_install_problem(job, MSY_INSTALL_VERDICTS, 0, NULL);
    }
    return msy_task_put(job, &task, msy_bytes(&authorized, 1));
}

static meshsync_status swap_evaluate(struct msy_install_job *job)
{
    struct msy_access_scan *scan = &job->scan;
    bool again = false;
    if (job->verdicts_left > 0) {
        return swap_put_verdict(job);
    }
    if (scan->after == NULL || job->copy.perms_stale || job->scan_changes != job->copy.changes) {
        msy_access_scan_fini(scan);
        msy_access_scan_init(scan, job->replica, &job->copy);
        scan->repeated = msy_install_has_verdicts(job);
        job->scan_changes = job->copy.changes;
        job->copy.perms_stale = true;
    }
    scan->budget_bytes = SWAP_SCAN_BYTES;
    meshsync_status status = msy_authz_scan(scan);
    /* With stubs or lost ops, only an exclusion in place reports the consequences. */
    if (status == MESHSYNC_OK && !scan->repeated && !scan->lost && !job->legacy && !job->redacted) {
        status = swap_marks_large(scan, &again);
    }
    if (status != MESHSYNC_OK || again) {
        job->verdicts_left = again ? scan->marks_count : 0;
        return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    status = msy_authz_finish(scan);
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

meshsync_status msy_install_access(struct msy_install_job *job)
{
    if (job->item == job->staged_count) {
        return job->copy.row.version >= 2 ? swap_evaluate(job) : MESHSYNC_E_END;
    }
    const struct msy_pins pins = msy_install_pins(job, job->item++);
    struct msy_slot slot;
    const meshsync_status status = msy_pins_get_slot(&pins, &slot);
    /* Another staged snapshot may contain this one. */
    return status == MESHSYNC_OK && slot.state == MSY_SLOT_HELD
               ? msy_seal_hold(job->replica, &job->copy, pins.slot)
               : status;
}

/* Returns the staged image that is responsible for a change. */
static uint32_t swap_culprit(const struct msy_install_job *job, const struct msy_tip *tip)
{
    for (uint32_t i = 1; i < job->staged_count; i++) {
        const struct msy_pins pins = msy_install_pins(job, i);
        struct msy_image_change pin;
        if (msy_pins_get_change(&pins, tip, &pin) == MESHSYNC_OK) {
            return i;
        }
    }
    return 0;
}

/* The successor has a valid signature, or else a task of its own. */
static meshsync_status swap_check_successor(struct msy_install_job *job, const struct msy_tip *tip)
{
    struct msy_replica *replica = job->replica;
    struct msy_record record;
    struct msy_actor path;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    uint64_t lsn = 0;
    meshsync_status status =
        msy_history_find(replica->txn, job->copy.number, &tip->actor, tip->seq, tip->hash, &lsn);
    status = status == MESHSYNC_OK ? msy_history_record_raw(replica->txn, lsn, &record) : status;
    if (status == MESHSYNC_OK) {
        memcpy(hash, record.hash, sizeof hash);
        status = msy_history_path(replica->txn, job->copy.number, tip, &path);
    }
    if (status == MESHSYNC_OK) {
        status =
            msy_history_indexed(replica->txn, job->copy.number, &path, tip->seq + 1, NULL, &lsn);
    }
    status = status == MESHSYNC_OK ? msy_history_record_raw(replica->txn, lsn, &record) : status;
    status = status == MESHSYNC_OK ? msy_control_header(&record, &replica->scratch_header) : status;
    const bool proven =
        status == MESHSYNC_OK && memcmp(replica->scratch_header.prev, hash, sizeof hash) == 0;
    return proven || (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND)
               ? status
               : msy_install_problem(job, MSY_INSTALL_INVALID, swap_culprit(job, tip),
                                     "the signature of a change is invalid");
}

static meshsync_status swap_check_erased(struct msy_install_job *job,
                                         const struct msy_install_task *task)
{
    struct msy_replica *replica = job->replica;
    const struct msy_tip *tip = &task->tip;
    struct msy_ws_leaf *leaf = NULL;
    uint64_t lsn = 0;
    meshsync_status status =
        msy_history_find(replica->txn, job->copy.number, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_writeset_leaf_key(&replica->set, msy_buf_bytes(&job->row), &leaf);
    }
    return status == MESHSYNC_OK && msy_leaf_find(&leaf->leaf, lsn, (uint32_t)task->order) >= 0
               ? msy_install_problem(job, MSY_INSTALL_WAITS, swap_culprit(job, tip), NULL)
               : status;
}

meshsync_status msy_install_proofs(struct msy_install_job *job)
{
    struct msy_install_task task;
    const bool signatures = job->item == 0;
    const meshsync_status status =
        msy_task_take(job, signatures ? MSY_QUEUE_UNSIGNED : MSY_QUEUE_REDACTED, &task);
    if (status == MESHSYNC_OK) {
        return signatures ? swap_check_successor(job, &task.tip) : swap_check_erased(job, &task);
    }
    job->item = 1;
    return status == MESHSYNC_E_END && signatures ? MESHSYNC_OK : status;
}

/* ---- Carrying over ---- */

/* Gives the new copy the few rows that start with `prefix`, whose last `tail` bytes follow the
 * number of the space. Rows of the META table are moved, because no sweep deletes them. */
static meshsync_status swap_rows(struct msy_install_job *job, enum msy_table table,
                                 meshsync_bytes prefix, size_t tail)
{
    struct msy_store_txn *txn = job->replica->txn;
    uint8_t key[MSY_KEY_BYTES_MAX + 1];
    uint8_t value[SWAP_ROW_BYTES_MAX];
    const size_t number_at = prefix.len - tail - 4;
    for (size_t key_len = 0;; key[key_len++] = 0) {
        struct msy_store_each row = {
            .txn = txn, .table = table, .prefix = prefix, .from = msy_bytes(key, key_len)};
        size_t value_len = 0;
        while (msy_store_each(&row)) {
            row.status = row.value.len <= sizeof value ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
            value_len = row.status == MESHSYNC_E_END ? row.value.len : 0;
            key_len = row.key.len;
            memcpy(key, row.key.data, key_len);
            memcpy(value, row.value.data, value_len);
        }
        meshsync_status status = row.status;
        if (status != MESHSYNC_OK || value_len == 0) {
            return status;
        }
        status =
            table == MSY_TABLE_META ? msy_store_del(txn, table, msy_bytes(key, key_len)) : status;
        msy_put_be32(key + number_at, job->copy.number);
        if (status == MESHSYNC_OK) {
            status = msy_store_put(txn, table, msy_bytes(key, key_len), msy_bytes(value, value_len),
                                   MSY_PUT_ANY);
        }
        msy_put_be32(key + number_at, job->old);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

static meshsync_status swap_small_rows(struct msy_install_job *job)
{
    uint8_t key[sizeof MSY_META_REMOVED + 3];
    meshsync_status status =
        swap_rows(job, MSY_TABLE_SPACES, msy_key_space(key, job->old, MSY_SPACE_ROW_REFUSAL), 1);
    key[4] = MSY_NAME_ROW_STAGING;
    if (status == MESHSYNC_OK) {
        status = swap_rows(job, MSY_TABLE_NAMES, msy_bytes(key, 5), 1);
    }
    key[4] = MSY_NAME_ROW_UNTIMED;
    if (status == MESHSYNC_OK) {
        status = swap_rows(job, MSY_TABLE_NAMES, msy_bytes(key, 5), 1);
    }
    key[4] = MSY_NAME_ROW_PENDING; /* Without stubs, nothing is left to reconcile. */
    if (status == MESHSYNC_OK && job->legacy) {
        status = swap_rows(job, MSY_TABLE_NAMES, msy_bytes(key, 5), 1);
    }
    memcpy(key, MSY_META_REMOVED, sizeof MSY_META_REMOVED - 1);
    msy_put_be32(key + sizeof MSY_META_REMOVED - 1, job->old);
    return status == MESHSYNC_OK ? swap_rows(job, MSY_TABLE_META, msy_bytes(key, sizeof key), 0)
                                 : status;
}

/* Carries over this device's epoch. Sets *cloned if an image has changes in the running epoch that
 * this node did not write. */
static meshsync_status swap_own(struct msy_install_job *job, const struct msy_space_state *old,
                                bool *cloned)
{
    struct msy_store_txn *txn = job->replica->txn;
    const struct msy_tip *last = &old->own.last;
    uint64_t lsn = 0;
    for (uint32_t i = 0; i < job->staged_count && old->has_epoch; i++) {
        const struct msy_pins pins = msy_install_pins(job, i);
        struct msy_image_epoch epoch;
        meshsync_status status = msy_pins_get_epoch(&pins, &last->actor, &epoch);
        if (status == MESHSYNC_OK) {
            status = msy_history_find(txn, job->old, &last->actor, epoch.last.seq, epoch.last.hash,
                                      &lsn);
            *cloned = *cloned || epoch.forked || status == MESHSYNC_E_NOT_FOUND;
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND &&
            status != MESHSYNC_E_FORGOTTEN) {
            return status;
        }
    }
    const meshsync_status status =
        old->has_own
            ? msy_history_find(txn, job->copy.number, &last->actor, last->seq, last->hash, &lsn)
            : MESHSYNC_E_NOT_FOUND;
    job->copy.own = old->own;
    job->copy.has_own = status == MESHSYNC_OK || (status == MESHSYNC_E_FORGOTTEN && !*cloned);
    job->copy.has_epoch = old->has_epoch && job->copy.has_own && !*cloned;
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Removes the heads on which, as the old copy knows, a discarded change depended. */
static meshsync_status swap_heads(struct msy_install_job *job, const struct msy_space_state *old)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_vector *heads = &job->copy.heads;
    for (uint32_t i = heads->count; i > 0 && !msy_store_forked(txn) && !job->lost; i--) {
        const struct msy_tip head = heads->tips[i - 1];
        const struct msy_tip *known = msy_vector_get(&old->heads, &head.actor);
        uint64_t lsn = 0;
        const meshsync_status status =
            msy_history_indexed(txn, job->old, &head.actor, head.seq, head.hash, &lsn);
        if (status == MESHSYNC_OK && (known == NULL || known->seq != head.seq)) {
            msy_vector_drop(heads, &head.actor);
        } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* Carries over what the replica keeps in memory under the number of the old copy. */
static void swap_memory(struct msy_install_job *job, const struct msy_space_state *old)
{
    struct msy_replica *replica = job->replica;
    struct msy_space_state *copy = &job->copy;
    memcpy(copy->row.name, old->row.name, sizeof copy->row.name);
    if (copy->row.joining && old->row.joining) { /* It may have a new ticket. */
        memcpy(copy->row.invite_seed, old->row.invite_seed, sizeof copy->row.invite_seed);
    }
    const bool resumes = job->rebuilds && replica->install->rebuild.voided;
    copy->row.left = !resumes && (copy->row.left || old->row.left);
    copy->row.detached = old->row.detached && !copy->row.left;
    copy->warned = old->warned;
    copy->erasure_hold_ms = old->erasure_hold_ms;
    copy->dirty = true;
    copy->control_changed = true;
    copy->controls += 1;
    for (uint32_t i = 0; i < job->staged_count; i++) {
        msy_apply_timestamp(replica, copy, job->images[i].cert.hlc);
    }
    for (uint32_t i = 0; i < replica->vouched_count; i++) {
        struct msy_vouched *vouched = &replica->vouched[i];
        vouched->space = vouched->space == job->old ? copy->number : vouched->space;
    }
    replica->suspect.space =
        replica->suspect.space == job->old ? copy->number : replica->suspect.space;
    msy_held_clear(replica, job->old);
    if (job->ready != NULL) {
        *replica->pending.ready_end = job->ready;
        replica->pending.ready_end = &job->ready_last->next;
        job->ready = NULL;
    }
    msy_pending_move_space(&replica->pending, job->old, copy->number);
}

/* ---- The swap ---- */

/* Keeps the old copy under a hidden descriptor, or queues it for deletion. */
static meshsync_status swap_retire(struct msy_install_job *job, struct msy_space_state *old,
                                   bool keep)
{
    struct msy_replica *replica = job->replica;
    struct msy_install_note note;
    uint8_t key[5];
    meshsync_status status = keep ? msy_install_drop_kept(replica, old) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_partial_clear(replica->txn, job->old) : status;
    if (status == MESHSYNC_OK) {
        status = msy_install_note_get(replica->txn, job->old, &note);
    }
    if (status == MESHSYNC_OK) {
        note = (struct msy_install_note){.kept = keep ? job->old : note.kept};
        status = msy_install_note_put(replica->txn, job->copy.number, &note);
    }
    old->erased = true;
    old->dirty = false;
    if (status != MESHSYNC_OK || !keep) {
        return status == MESHSYNC_OK ? msy_install_sweep(replica, job->old) : status;
    }
    old->hidden = true;
    status = msy_replica_put_row(replica, old);
    return status == MESHSYNC_OK
               ? msy_store_del(replica->txn, MSY_TABLE_SPACES,
                               msy_key_space(key, job->old, MSY_SPACE_ROW_DESCRIPTOR))
               : status;
}

/* Moves the state of the copy into replica->spaces, and stores its descriptor as a visible one. */
static meshsync_status swap_publish(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    /* The swap takes an LSN of its own, so that every position tells on which side it lies. */
    replica->lsn_last += 1;
    const struct msy_space_origin origin = {job->copy.first, replica->lsn_last};
    uint8_t key[5];
    uint32_t at = replica->spaces_count;
    if (!msy_array_grow(replica->alloc, &replica->spaces, &replica->spaces_cap, at + 1,
                        sizeof *replica->spaces)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    while (at > 0 && replica->spaces[at - 1].number > job->copy.number) {
        at -= 1;
    }
    msy_array_open_gap(replica->spaces, replica->spaces_count++, at, sizeof *replica->spaces);
    struct msy_space_state *space = &replica->spaces[at];
    *space = job->copy;
    space->hidden = false;
    replica->hidden = NULL;
    msy_replica_space_changed(replica, space);
    meshsync_status status = msy_replica_put_row(replica, space);
    if (status == MESHSYNC_OK) {
        status = msy_store_del(replica->txn, MSY_TABLE_SPACES,
                               msy_key_space(key, space->number, MSY_SPACE_ROW_HIDDEN));
    }
    if (status == MESHSYNC_OK) {
        status = msy_space_set_origin(replica->txn, space->number, &origin);
    }
    if (status == MESHSYNC_OK) {
        status = msy_excluded_invalidate(replica->txn, space->number, 1, replica->lsn_last);
    }
    /* The copy's earlier states never existed, so they must not be readable. */
    return status == MESHSYNC_OK ? msy_watermarks_raise(replica->txn, space->number,
                                                        replica->lsn_last + 1, replica->hlc.last)
                                 : status;
}

static meshsync_status swap_report(struct msy_install_job *job, bool cloned, bool kept)
{
    struct msy_replica *replica = job->replica;
    struct msy_replica_effect *effect = msy_replica_effect(replica, MSY_REPLICA_SWAPPED);
    if (effect != NULL) {
        effect->space = job->copy.first;
        effect->lsn_first = job->copy.number;
        effect->lsn_last = replica->lsn_last;
        effect = msy_replica_effect(replica, MSY_REPLICA_SNAPSHOTS);
    }
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = job->copy.first;
    /* See msy_sync_snapshots(). */
    effect->lsn_last = job->distrusts && (job->lost || replica->install->rebuild.voided);
    msy_replica_log(replica, MSY_LOG_INFO, job->copy.first, "%s \"%s\"",
                    job->staged_count > 0 ? "installed a snapshot of" : "rebuilt",
                    job->copy.row.name);
    if (!cloned && !job->forced) {
        return MESHSYNC_OK;
    }
    meshsync_error *error = msy_install_alarm(replica, job->copy.first);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(error, MESHSYNC_E_STATE, "installed a snapshot of \"%s\" that %s%s",
                   job->copy.row.name,
                   cloned ? "contradicts changes stored here, so writes may be lost"
                          : "was signed by force, so values may vanish or reappear",
                   kept ? ": export what you need from the version \"previous-copy\"" : "");
    return MESHSYNC_OK;
}

meshsync_status msy_install_swap(struct msy_install_job *job)
{
    struct msy_replica *replica = job->replica;
    struct msy_space_state *old = msy_replica_space(replica, job->old);
    uint8_t held[MSY_CERT_ID_BYTES];
    bool cloned = job->lost;
    meshsync_status status = msy_install_held(job, held);
    if (status != MESHSYNC_OK || memcmp(held, job->held, sizeof held) != 0) {
        return status == MESHSYNC_OK ? msy_install_problem(job, MSY_INSTALL_STALE, 0, NULL)
                                     : status;
    }
    status = job->rebuilds ? msy_install_rebuilt(job) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || job->problem != 0) {
        return status;
    }
    status = swap_own(job, old, &cloned);
    status = status == MESHSYNC_OK ? swap_heads(job, old) : status;
    for (uint32_t i = 0; i < job->staged_count && status == MESHSYNC_OK; i++) {
        status = msy_staged_drop(replica, job->old, &job->staged[i]);
    }
    status = status == MESHSYNC_OK ? msy_staged_wake(replica, job->old) : status;
    status = status == MESHSYNC_OK ? swap_small_rows(job) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool keep = cloned || job->rebuilds || (job->forced && !old->row.joining);
    swap_memory(job, old);
    status = swap_retire(job, old, keep);
    status = status == MESHSYNC_OK ? swap_publish(job) : status;
    return status == MESHSYNC_OK ? swap_report(job, cloned, keep) : status;
}
