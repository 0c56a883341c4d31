/* SPDX-License-Identifier: Apache-2.0 */
/* Discards changes, trims changes and deletes empty leaves, for the watermark and for the sweep. */
#include "replica/compact_discard.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "leaf/ttl_origin.h"
#include "replica/compact_trim.h"

/* ---- Per-collection watermarks ---- */

meshsync_status msy_compact_owns(const struct msy_compact_step *at, uint32_t collection, bool *owns)
{
    bool has = false;
    meshsync_status status =
        at->divided && at->collection == MSY_WATERMARKS_SHARED &&
                collection != MSY_WATERMARKS_SHARED
            ? msy_watermarks_has(at->replica->txn, at->space->number, collection, &has)
            : MESHSYNC_OK;
    *owns = at->collection == MSY_WATERMARKS_SHARED ? !has : collection == at->collection;
    return status;
}

meshsync_status msy_compact_passed(const struct msy_compact_step *at,
                                   const struct msy_liveness_entry *target, bool own, bool *passed)
{
    meshsync_status status = MESHSYNC_OK;
    *passed = true;
    for (uint32_t i = 0;
         at->divided && i < target->collections_count && *passed && status == MESHSYNC_OK; i++) {
        const uint32_t collection = msy_liveness_collection(target, i);
        struct msy_watermark watermark = {.lsn = 0};
        *passed = collection == target->control; /* Every watermark processes control records. */
        status = own && !*passed ? msy_compact_owns(at, collection, passed) : MESHSYNC_OK;
        if (status == MESHSYNC_OK && !*passed) {
            status =
                msy_watermarks_read(at->replica->txn, at->space->number, collection, &watermark);
            *passed = target->lsn < watermark.lsn;
        }
    }
    return status;
}

/* ---- Changes that must be kept ---- */

static meshsync_status discard_is_tip(const struct msy_compact_step *at, const struct msy_tip *tip,
                                      bool *is)
{
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(at->replica->txn, MSY_TABLE_CLOCK,
                      msy_key_clock(key, at->space->number, &tip->actor), &value);
    *is = status == MESHSYNC_OK && value.len == MSY_TIP_VALUE_BYTES &&
          msy_get_be64(value.data) <= tip->seq;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* ---- Discarding ---- */

/* Sets *stays if the change `tip` must remain in the log whatever its ops are. */
static meshsync_status discard_stays(const struct msy_compact_step *at, const struct msy_tip *tip,
                                     bool *stays)
{
    meshsync_status status =
        msy_pins_union(at->replica->txn, at->space->number, tip, &at->own->pinned);
    *stays = status == MESHSYNC_OK && at->own->pinned.present;
    if (status == MESHSYNC_OK && !*stays) {
        status = discard_is_tip(at, tip, stays);
    }
    if (status == MESHSYNC_OK && !*stays) {
        status = msy_excluded_keeps(at->replica->txn, at->space->number, tip, stays);
    }
    return status == MESHSYNC_OK && !*stays
               ? msy_history_has_forked(at->replica->txn, at->space->number, &tip->actor, stays)
               : status;
}

meshsync_status msy_compact_drop_stub(struct msy_compact_step *at, uint64_t lsn,
                                      const struct msy_record *record)
{
    struct msy_tip tip;
    bool stays = false;
    msy_record_stub_tip(record, &tip);
    meshsync_status status = discard_stays(at, &tip, &stays);
    if (status != MESHSYNC_OK || stays) {
        return status;
    }
    return msy_history_discard(at->replica->txn, at->space->number, lsn, &tip, true);
}

/* Discards a change, unless something still needs it. In that case, sets target->kept. */
static meshsync_status discard_change(struct msy_compact_step *at,
                                      struct msy_liveness_entry *target)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_change_header *header = &at->own->header;
    const uint64_t lsn = target->lsn;
    struct msy_record record;
    meshsync_status status = msy_history_record_raw(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_control_header(&record, header);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_PROTOCOL
                   ? MESHSYNC_E_STORE_CORRUPT
                   : status;
    }
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    const bool has_data = msy_change_has_data(record.change);
    const bool is_local = (record.flags & MSY_RECORD_LOCAL) != 0;
    const struct msy_ttl_entry expiry = {.at_ms = target->expiry_ms, .lsn = lsn};
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    status = discard_stays(at, &tip, &target->kept);
    if (status == MESHSYNC_OK && !target->kept) {
        status = msy_liveness_has_value(at->own->liveness, target, &target->kept);
    }
    if (status != MESHSYNC_OK || target->kept) {
        return status;
    }
    status = msy_watermark_drop_dead(txn, at->space->number, lsn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_liveness_evict(at->own->liveness, target);
    at->discarded += 1;
    status = msy_history_discard(txn, at->space->number, lsn, &tip, has_data);
    if (status == MESHSYNC_OK && is_local) {
        status = msy_origin_spans_drop(txn, at->space->number, lsn);
    }
    if (status == MESHSYNC_OK && expiry.at_ms != 0) {
        status = msy_ttl_queue_drop(txn, expiry);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* A half-discarded change must not be committed, so fail the whole batch. */
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_E_IO : status;
}

meshsync_status msy_compact_reclaim(struct msy_compact_step *at, struct msy_liveness_entry *target,
                                    bool own)
{
    bool passed = msy_liveness_obsolete(target) || (!target->listed && msy_liveness_sparse(target));
    meshsync_status status = passed ? msy_compact_passed(at, target, own, &passed) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || !passed) {
        return status;
    }
    status = msy_liveness_obsolete(target) ? discard_change(at, target) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || target->listed || !msy_liveness_sparse(target)) {
        return status;
    }
    target->listed = true;
    return msy_watermark_queue_trim(at->replica->txn, at->space->number, target->lsn);
}

/* ---- Leaves ---- */

/* Reads a leaf into own->leaf. A missing leaf is empty and has no last write. */
static meshsync_status discard_read_leaf(const struct msy_compact_step *at, meshsync_bytes key)
{
    struct msy_store_txn *txn = at->replica->txn;
    meshsync_bytes value;
    msy_leaf_reset(&at->own->leaf);
    meshsync_status status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return msy_store_flag_leaf(txn, key, msy_leaf_read(&at->own->leaf, key, value));
}

/* Sets *drops unless the empty leaves that a change wrote last must stay. An excluded change may be
 * reinstated, and a retained one may have undone a counter that is not folded. Both need the
 * history, which starts from the leaf. */
static meshsync_status discard_frees_leaves(const struct msy_compact_step *at, uint64_t lsn,
                                            bool *drops)
{
    struct msy_record record;
    meshsync_status status =
        msy_history_authorized(at->replica->txn, at->space->number, lsn, drops);
    if (status != MESHSYNC_OK || !*drops || at->space->row.version >= 3) {
        return status;
    }
    status = msy_history_record_head(at->replica->txn, lsn, &record);
    *drops = status != MESHSYNC_OK || (record.flags & MSY_RECORD_RETAINED) == 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_compact_drop_leaf(struct msy_compact_step *at, meshsync_bytes key,
                                      uint64_t watermark, bool *later)
{
    const struct msy_leaf *leaf = &at->own->leaf;
    bool drops = false;
    *later = false;
    meshsync_status status = discard_read_leaf(at, key);
    if (status == MESHSYNC_OK && leaf->entries_count == 0 && !leaf->has_counter &&
        !msy_leaf_is_folded(leaf) && leaf->last_lsn != 0 && leaf->last_lsn < watermark) {
        status = discard_frees_leaves(at, leaf->last_lsn, &drops);
    }
    /* The leaf's history leads to the values that a later write to an ancestor superseded. */
    size_t len = MSY_STATE_PREFIX_BYTES;
    while (status == MESHSYNC_OK && drops && !*later) {
        const size_t part = msy_path_first_bytes(msy_bytes(key.data + len, key.len - len));
        len += part;
        if (part == 0 || len == key.len) {
            return msy_store_del(at->replica->txn, MSY_TABLE_STATE, key);
        }
        status = discard_read_leaf(at, msy_bytes(key.data, len));
        *later = leaf->last_lsn >= watermark;
    }
    return status;
}

/* ---- Trimming ---- */

/* Drops dead ops and deletes, unless they are pinned. A delete is no longer needed, because the ops
 * that it removed have dead marks. */
static meshsync_status discard_choose(const struct msy_trim_op *op, enum msy_op_form *form)
{
    const struct msy_pinned *pinned = (const struct msy_pinned *)op->user;
    const bool spent = (op->dead || op->op->kind == MSY_OP_ERASE) &&
                       !msy_image_op_is_permanent(op->change->collections[op->op->collection],
                                                  op->op->path, op->op->payload);
    *form = spent && !msy_pinned_op(pinned, op->index) ? MSY_OP_DROPPED : MSY_OP_INTACT;
    return MESHSYNC_OK;
}

static bool discard_pins_more(const struct msy_pinned *now, const struct msy_pinned *before)
{
    uint32_t more = 0;
    for (size_t i = 0; i < now->live_len; i++) {
        more |= now->live[i] & (0xffU ^ (i < before->live_len ? before->live[i] : 0U));
    }
    return more != 0;
}

static void discard_end_trim(struct msy_compaction *own)
{
    msy_trim_job_free(own->trim);
    own->trim = NULL;
}

/* Does a slice of trimming the change at `lsn`, unless it is gone or must stay whole. */
static meshsync_status discard_trim(struct msy_compact_step *at, struct msy_trim *trim)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_change_header *header = &at->own->header;
    struct msy_record record;
    bool forked = false;
    bool sealed = false;
    bool kept = false;
    meshsync_status status = msy_history_record_raw(txn, trim->lsn, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record) ||
        (record.flags & MSY_RECORD_RETAINED) != 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_control_header(&record, header);
    struct msy_tip tip = {.actor = header->actor, .seq = header->seq};
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    if (status == MESHSYNC_OK) {
        status = msy_pins_union(txn, at->space->number, &tip, &at->own->pinned);
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_has_forked(at->replica->txn, at->space->number, &tip.actor, &forked);
    }
    if (status == MESHSYNC_OK) { /* Release 0.2 may have queued an unsealed change. */
        status = msy_pins_sealed(txn, at->space->number, &tip, &sealed);
    }
    status =
        status == MESHSYNC_OK ? msy_excluded_keeps(txn, at->space->number, &tip, &kept) : status;
    if (status != MESHSYNC_OK || at->own->pinned.whole || forked || !sealed || kept) {
        return status;
    }
    if (at->own->trim != NULL && discard_pins_more(&at->own->pinned, &at->own->trim_pinned)) {
        discard_end_trim(at->own); /* A snapshot was adopted between two slices. */
    }
    at->own->trim_pinned = at->own->pinned;
    trim->user = &at->own->pinned;
    trim->job = &at->own->trim;
    return msy_trim(at->replica, at->space, trim);
}

meshsync_status msy_compact_trim_some(struct msy_compact_step *at, bool *more,
                                      meshsync_error *error)
{
    struct msy_store_txn *txn = at->replica->txn;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_next_trim(txn, at->space->number, &lsn);
    while (status == MESHSYNC_OK && !at->enough) {
        struct msy_trim trim = {.lsn = lsn, .choose = discard_choose, .only_smaller = true};
        /* A change stays as it is if it is damaged, or if the store has no room for its copy. */
        const meshsync_status done = discard_trim(at, &trim);
        if (done != MESHSYNC_OK && done != MESHSYNC_E_STORE_CORRUPT && done != MESHSYNC_E_BUSY) {
            return done;
        }
        at->trimmed += trim.ops > 0 ? 1 : 0;
        (void)msy_compact_enough(at, trim.work);
        if (trim.job != NULL && *trim.job != NULL) {
            /* A step that has time for several trims is catching up with large commits. */
            at->enough = at->enough || (trim.pause && at->trimmed == 0);
            continue;
        }
        discard_end_trim(at->own);
        at->replica->compacted = true;
        status = msy_watermark_dequeue_trim(txn, at->space->number, lsn);
        if (status == MESHSYNC_OK) {
            status = done == MESHSYNC_E_STORE_CORRUPT
                         ? done
                         : msy_history_next_trim(txn, at->space->number, &lsn);
        }
    }
    *more = status == MESHSYNC_OK;
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status, "a damaged change was skipped: compact again");
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}
