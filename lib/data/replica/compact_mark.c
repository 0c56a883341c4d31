/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the kill references of a sealed change into dead marks. */
#include "replica/compact_mark.h"

#include "replica/common.h"
#include "replica/compact_clear.h"
#include "replica/compact_counter.h"
#include "replica/compact_discard.h"

meshsync_status msy_compact_load(struct msy_compact_step *at, uint64_t lsn)
{
    struct msy_record record;
    struct msy_compaction *own = at->own;
    meshsync_status status = MESHSYNC_OK;
    if (own->lsn != lsn || own->slice.collection != at->collection) {
        own->lsn = lsn;
        own->slice = (struct msy_compact_slice){.collection = at->collection};
    }
    if (own->slice.parsed) {
        return MESHSYNC_OK;
    }
    do {
        status = msy_history_record_slice(at->replica->txn, lsn, &own->slice.check, &record);
        if (status == MESHSYNC_OK) {
            status = msy_change_load_slice(&own->change, record.change, &own->bytes,
                                           &own->slice.parsing);
        }
    } while (status == MESHSYNC_E_BUSY && !msy_compact_enough(at, 0));
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_BUSY       ? MESHSYNC_OK
               : status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT
                                               : status;
    }
    own->tip = (struct msy_tip){.actor = own->change.header.actor, .seq = own->change.header.seq};
    memcpy(own->tip.hash, record.hash, sizeof own->tip.hash);
    msy_buf_reset(&own->links);
    if (at->space->row.version < 3) {
        status = msy_buf_append(&own->links, record.trailer.data, record.trailer.len);
    }
    if (status == MESHSYNC_OK) {
        status = msy_liveness_offer(own->liveness, lsn, &record, &own->change);
    }
    own->slice.parsed = status == MESHSYNC_OK;
    if (own->bytes.len > MSY_SLICE_BYTES) {
        (void)msy_compact_enough(at, 0);
    }
    return status;
}

/* Marks the op that `kill` refers to. Returns E_BUSY if the step ends first. */
static meshsync_status mark_kill(struct msy_compact_step *at, const struct msy_kill *kill,
                                 struct msy_liveness_op *op, bool own)
{
    struct msy_liveness_entry *target = NULL;
    meshsync_status status = MESHSYNC_OK;
    op->lsn = at->own->lsn;
    op->index = kill->index;
    if (kill->ref > 0) {
        const struct msy_ref *ref = &at->own->change.refs[kill->ref - 1];
        uint8_t prefix[8];
        msy_put_be64(prefix, ref->hash_prefix);
        status = msy_history_find(at->replica->txn, at->space->number, &ref->actor, ref->seq,
                                  prefix, &op->lsn);
    }
    if (status == MESHSYNC_E_NOT_FOUND) { /* The op may still arrive. */
        at->own->slice.incomplete = true;
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                : status;
    }
    do {
        status = msy_liveness_prepare(at->own->liveness, op->lsn);
    } while (status == MESHSYNC_E_BUSY && !msy_compact_enough(at, 0));
    status =
        status == MESHSYNC_OK ? msy_liveness_supersede(at->own->liveness, op, &target) : status;
    return status == MESHSYNC_OK && op->lsn < at->own->lsn ? msy_compact_reclaim(at, target, own)
                                                           : status;
}

static meshsync_status mark_op(struct msy_compact_step *at, uint32_t index, uint32_t collection,
                               bool own)
{
    const struct msy_change *change = &at->own->change;
    const struct msy_op *op = &change->ops[index];
    const meshsync_bytes name = change->collections[op->collection];
    struct msy_liveness_op target = {.collection = collection, .path = op->path};
    /* A path whose ops are all permanent keeps a readable history, and needs no marks. The
     * references of an undo record name changes, not superseded ops. */
    if ((msy_image_op_is_permanent(name, op->path, op->payload) &&
         !msy_image_op_is_definition(name, op->path)) ||
        (name.len == 0 && msy_control_is(op->path, "undo"))) {
        return MESHSYNC_OK;
    }
    const bool folds = at->space->row.version >= 3;
    bool counter = false;
    meshsync_status status =
        folds ? MESHSYNC_OK : msy_compact_counter_needs(at, collection, index, &counter);
    if (status != MESHSYNC_OK || counter) {
        at->own->slice.incomplete = true;
        return status;
    }
    target.resets = msy_ranges_listed(op->kind, op->payload);
    for (uint32_t k = at->own->slice.kill; k < op->kills_count && status == MESHSYNC_OK; k++) {
        status = mark_kill(at, &change->kills[op->kills_first + k], &target, own);
        at->own->slice.kill = k;
    }
    if (status == MESHSYNC_OK && folds && op->kind == MSY_OP_ADD) {
        /* The snapshot that seals the increment has it in a sum, or pins it. */
        struct msy_liveness_entry *entry = NULL;
        return msy_liveness_mark(at->own->liveness, at->own->lsn, index, &entry);
    }
    return status == MESHSYNC_OK && op->kind == MSY_OP_CLEAR
               ? msy_compact_clear_add(at, collection, index)
               : status;
}

/* Sets *due if the collection's watermark is passing the change (`own`) or has passed it. */
static meshsync_status mark_is_due(const struct msy_compact_step *at, uint32_t collection, bool own,
                                   bool *due)
{
    struct msy_watermark watermark = {.lsn = 0};
    if (own) {
        return msy_compact_owns(at, collection, due);
    }
    meshsync_status status =
        msy_watermarks_read(at->replica->txn, at->space->number, collection, &watermark);
    *due = at->own->lsn < watermark.lsn;
    return status;
}

meshsync_status msy_compact_mark(struct msy_compact_step *at, bool own)
{
    const struct msy_change *change = &at->own->change;
    struct msy_compact_slice *slice = &at->own->slice;
    uint32_t asked = UINT32_MAX; /* The collection that `number` and `owns` describe. */
    uint32_t number = 0;
    bool owns = true;
    meshsync_status status = MESHSYNC_OK;
    while (slice->next < change->ops_count && status == MESHSYNC_OK) {
        const struct msy_op *op = &change->ops[slice->next];
        if (op->form != MSY_OP_DROPPED && asked != op->collection) {
            const meshsync_bytes name = change->collections[op->collection];
            struct msy_collection_state *collection = NULL;
            status = msy_replica_collection(at->replica, at->space, name, false, &collection);
            number = status == MESHSYNC_OK ? collection->number : 0;
            owns = true;
            if (status == MESHSYNC_OK && name.len > 0) {
                status = mark_is_due(at, number, own, &owns);
            }
            asked = op->collection;
        }
        if (status == MESHSYNC_OK && op->form != MSY_OP_DROPPED &&
            msy_image_op_is_definition(change->collections[op->collection], op->path)) {
            uint32_t defined = 0;
            status = msy_liveness_defined(at->own->liveness, op->path, &defined);
            status = status == MESHSYNC_OK ? mark_is_due(at, defined, own, &owns) : status;
            asked = UINT32_MAX;
        }
        if (status == MESHSYNC_OK && op->form != MSY_OP_DROPPED && owns) {
            status = mark_op(at, slice->next, number, own);
        }
        if (status == MESHSYNC_E_BUSY) {
            return MESHSYNC_OK;
        }
        slice->kill = 0;
        slice->next += status == MESHSYNC_OK ? 1 : 0;
        if (slice->next < change->ops_count && msy_compact_enough_after(at, slice->next)) {
            break;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}
