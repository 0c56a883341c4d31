/* SPDX-License-Identifier: Apache-2.0 */
/* Schedules and runs the phases of the sweep (log/compact_sweep.h). */
#include "replica/compact_sweep.h"

#include "replica/apply.h"
#include "replica/common.h"
#include "replica/compact_clear.h"
#include "replica/compact_discard.h"
#include "replica/compact_mark.h"

enum {
    SWEEP_CHEAP_BYTES = 1 << 20, /* A sweep that reads less is always worth it. */
    SWEEP_INTERVAL_MS = 24 * 60 * 60 * 1000,
    SWEEP_ROW_BYTES = 64,     /* Cost of visiting a row without reading a change. */
    SWEEP_LARGE_BYTES = 4096, /* Larger changes are read only if they may have something to free. */
    SWEEP_LEAVES = 64,        /* Leaves per visit to the limiter. */
    SWEEP_LIVE_LEAVES = 1024  /* The same for leaves that are only stepped over. */
};

/* ---- Scheduling ---- */

/* Computes a fingerprint of the slots that pin something, and the size of the held images. */
static meshsync_status sweep_slots(const struct msy_compact_step *at, uint64_t *slots,
                                   uint64_t *image_bytes)
{
    struct msy_pins pins = {.txn = at->replica->txn, .space = at->space->number};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    while ((status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        if (slot.state != MSY_SLOT_RELEASING) {
            *slots += msy_get_be64(slot.cert.digest) + pins.slot;
        }
        *image_bytes += msy_slot_seals(&slot) ? 1 + slot.cert.image_bytes : 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_compact_sweep_begin(struct msy_compact_step *at, bool asked)
{
    struct msy_sweep_progress *sweep = &at->sweep;
    const uint64_t now_ms = at->replica->now_ms;
    uint64_t slots = 0;
    uint64_t image_bytes = 0;
    meshsync_status status = sweep_slots(at, &slots, &image_bytes);
    const bool first = (sweep->flags & MSY_SWEEP_HAS_RUN) == 0;
    /* What the last sweep had to leave can go only after a watermark has advanced. */
    const bool finds = slots != sweep->slots ||
                       ((sweep->flags & ~MSY_SWEEP_HAS_RUN) != 0 && sweep->passed_bytes > 0);
    const bool pays = sweep->read_bytes < SWEEP_CHEAP_BYTES ||
                      sweep->passed_bytes >= sweep->read_bytes / 4 ||
                      image_bytes < sweep->image_bytes - sweep->image_bytes / 8 ||
                      now_ms - sweep->began_ms >= SWEEP_INTERVAL_MS;
    if (status != MESHSYNC_OK || image_bytes == 0 || !finds || !(asked || pays)) {
        return status;
    }
    *sweep = (struct msy_sweep_progress){
        .phase = MSY_SWEEP_CHANGES,
        .flags = (uint8_t)(first ? MSY_SWEEP_HAS_CLEARS | MSY_SWEEP_HAS_LEAVES
                                 : sweep->flags & ~MSY_SWEEP_HAS_CHANGES),
        .slots = slots,
        .image_bytes = image_bytes,
        .began_ms = now_ms};
    at->own->lsn = 0;
    return MESHSYNC_OK;
}

/* ---- Changes ---- */

/* Marks the ops of the current change that an indexed CLEAR op superseded. */
static meshsync_status sweep_mark_cleared(struct msy_compact_step *at)
{
    struct msy_compaction *own = at->own;
    bool any = true;
    meshsync_status status =
        own->change.ops_count > 1 ? msy_compact_clear_any(at, &any) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !any) {
        own->slice.cleared = own->change.ops_count;
    }
    while (own->slice.cleared < own->change.ops_count && status == MESHSYNC_OK) {
        const struct msy_op *op = &own->change.ops[own->slice.cleared];
        const meshsync_bytes name = own->change.collections[op->collection];
        struct msy_liveness_op target = {
            .lsn = own->lsn, .index = own->slice.cleared, .path = op->path};
        struct msy_collection_state *collection = NULL;
        struct msy_liveness_entry *entry = NULL;
        bool cleared = false;
        if (op->kind != MSY_OP_ERASE && !msy_image_op_is_permanent(name, op->path, op->payload)) {
            status = msy_replica_collection(at->replica, at->space, name, false, &collection);
        }
        if (status == MESHSYNC_OK && collection != NULL) {
            target.collection = collection->number;
            status = msy_compact_clear_covers(at, target.collection, target.index, &cleared);
        }
        if (status == MESHSYNC_OK && cleared) {
            status = msy_liveness_supersede(own->liveness, &target, &entry);
        }
        own->slice.cleared += status == MESHSYNC_OK ? 1 : 0;
        if (own->slice.cleared % MSY_COMPACT_SLICE_OPS == 0 &&
            msy_compact_enough(at, MSY_COMPACT_SLICE_OPS)) {
            break;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Repeats the marking for a change whose effects may not all be recorded. Release 0.2 recorded
 * none for CLEAR ops and control records. */
static meshsync_status sweep_mark_again(struct msy_compact_step *at, bool *done)
{
    struct msy_compaction *own = at->own;
    struct msy_liveness_entry *entry = NULL;
    bool marks = false;
    *done = true;
    meshsync_status status = msy_liveness_get(own->liveness, own->lsn, &entry);
    if (status == MESHSYNC_OK && (entry->stays || (at->sweep.flags & MSY_SWEEP_HAS_RUN) == 0)) {
        status = msy_pins_sealed(at->replica->txn, at->space->number, &own->tip, &marks);
    }
    if (status != MESHSYNC_OK || !marks) {
        return status;
    }
    status = msy_compact_mark(at, false);
    *done = own->slice.next == own->change.ops_count;
    if (status != MESHSYNC_OK || !*done) {
        return status;
    }
    status = msy_liveness_get(own->liveness, own->lsn, &entry);
    if (status == MESHSYNC_OK && entry->stays != own->slice.incomplete) {
        entry->stays = own->slice.incomplete;
        at->sweep.flags |= MSY_SWEEP_HAS_LEAVES; /* An excluded change keeps its empty leaves. */
        status = entry->stays ? msy_apply_flags(at->replica, own->lsn, MSY_RECORD_RETAINED, 0)
                              : msy_apply_flags(at->replica, own->lsn, 0,
                                                MSY_RECORD_RETAINED | MSY_RECORD_EXCLUDED);
    }
    return status;
}

/* Sets *reads if the change may have something to free. */
static meshsync_status sweep_reads(const struct msy_compact_step *at, uint64_t lsn,
                                   const struct msy_record *record, bool *reads)
{
    uint32_t dead = 0;
    *reads = record->change.len <= SWEEP_LARGE_BYTES ||
             (at->sweep.flags & MSY_SWEEP_HAS_CLEARS) != 0 ||
             (record->flags & MSY_RECORD_RETAINED) != 0;
    meshsync_status status =
        *reads ? MESHSYNC_OK
               : msy_history_dead_count(at->replica->txn, at->space->number, lsn, &dead);
    *reads = *reads || dead > 0;
    return status;
}

/* Visits the change at `lsn`. Sets *done unless the step ended within it. */
static meshsync_status sweep_change(struct msy_compact_step *at, uint64_t lsn, bool *done)
{
    struct msy_compaction *own = at->own;
    struct msy_liveness_entry *entry = NULL;
    struct msy_record record;
    bool reads = false;
    *done = true;
    meshsync_status status = msy_history_record_raw(at->replica->txn, lsn, &record);
    if (status == MESHSYNC_OK && msy_record_is_stub(&record)) {
        return msy_compact_drop_stub(at, lsn, &record);
    }
    status = status == MESHSYNC_OK ? sweep_reads(at, lsn, &record, &reads) : status;
    if (status != MESHSYNC_OK || !reads) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    status = msy_compact_load(at, lsn);
    *done = !at->enough;
    if (status == MESHSYNC_OK && *done && (at->sweep.flags & MSY_SWEEP_HAS_CLEARS) != 0) {
        status = sweep_mark_cleared(at);
        *done = own->slice.cleared == own->change.ops_count;
    }
    status = status == MESHSYNC_OK && *done ? sweep_mark_again(at, done) : status;
    if (status != MESHSYNC_OK || !*done) {
        return status;
    }
    own->lsn = 0;
    status = msy_liveness_get(own->liveness, lsn, &entry);
    if (status == MESHSYNC_OK) {
        at->sweep.read_bytes += msy_liveness_obsolete(entry) ? 0 : own->bytes.len;
        status = msy_compact_reclaim(at, entry, false);
    }
    return status;
}

/* Moves sweep->key to the first row of the table at or after it, within the space. */
static meshsync_status sweep_seek(struct msy_compact_step *at, enum msy_table table,
                                  meshsync_bytes *value)
{
    struct msy_sweep_progress *sweep = &at->sweep;
    uint8_t prefix[4];
    uint8_t from[MSY_KEY_BYTES_MAX];
    bool found = false;
    struct msy_store_each row = {.txn = at->replica->txn,
                                 .table = table,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .from = msy_bytes(from, sweep->key_len)};
    msy_put_be32(prefix, at->space->number);
    memcpy(from, sweep->key, sweep->key_len);
    while (msy_store_each(&row)) {
        found = true;
        sweep->key_len = row.key.len;
        memcpy(sweep->key, row.key.data, row.key.len);
        *value = row.value;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : row.status;
}

/* Moves sweep->key just beyond itself. No key of the two tables has the maximum length. */
static void sweep_step_over(struct msy_sweep_progress *sweep)
{
    sweep->key[sweep->key_len] = 0;
    sweep->key_len += 1;
}

/* Visits the changes through the actor index, which skips other spaces and retained history. */
static meshsync_status sweep_changes(struct msy_compact_step *at)
{
    struct msy_sweep_progress *sweep = &at->sweep;
    struct msy_watermark highest;
    meshsync_bytes value = {NULL, 0};
    meshsync_status status = msy_watermark_read(at->replica->txn, at->space->number, &highest);
    while (status == MESHSYNC_OK && !at->enough) {
        bool done = true;
        status = sweep_seek(at, MSY_TABLE_BY_ACTOR, &value);
        if (status == MESHSYNC_OK && (sweep->key_len != MSY_BY_ACTOR_KEY_BYTES || value.len != 8)) {
            status = MESHSYNC_E_STORE_CORRUPT;
        }
        if (status != MESHSYNC_OK) {
            break;
        }
        const uint64_t lsn = msy_get_be64(value.data);
        if (lsn < highest.lsn) {
            status = sweep_change(at, lsn, &done);
        } else { /* Skip the rest of the actor's changes. */
            memset(sweep->key + MSY_CLOCK_KEY_BYTES, 0xff, sweep->key_len - MSY_CLOCK_KEY_BYTES);
        }
        if (status == MESHSYNC_OK && done) {
            sweep->read_bytes += SWEEP_ROW_BYTES;
            sweep_step_over(sweep);
            (void)msy_compact_enough(at, 1);
        }
    }
    return status;
}

/* ---- CLEAR ops and leaves ---- */

static meshsync_status sweep_clears(struct msy_compact_step *at)
{
    struct msy_watermark highest;
    meshsync_status status = msy_watermark_read(at->replica->txn, at->space->number, &highest);
    while (status == MESHSYNC_OK && !at->enough) {
        struct msy_liveness_entry *entry = NULL;
        uint64_t lsn = 0;
        uint32_t index = 0;
        status = msy_compact_clear_take(at, &lsn, &index);
        if (status == MESHSYNC_OK) {
            status = msy_liveness_mark(at->own->liveness, lsn, index, &entry);
        }
        if (status == MESHSYNC_OK && lsn < highest.lsn) {
            status = msy_compact_reclaim(at, entry, false);
        }
        (void)msy_compact_enough(at, 1);
    }
    return status;
}

static meshsync_status sweep_leaf(struct msy_compact_step *at)
{
    struct msy_sweep_progress *sweep = &at->sweep;
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_bytes value = {NULL, 0};
    uint32_t owner = 0; /* Selects the watermark; 0 while the leaf has entries. */
    bool later = false;
    meshsync_status status = sweep_seek(at, MSY_TABLE_STATE, &value);
    if (status != MESHSYNC_OK || sweep->key_len <= MSY_STATE_PREFIX_BYTES ||
        sweep->key_len == sizeof sweep->key) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    const meshsync_bytes key = msy_bytes(sweep->key, sweep->key_len);
    const meshsync_bytes path = {key.data + MSY_STATE_PREFIX_BYTES,
                                 key.len - MSY_STATE_PREFIX_BYTES};
    const uint32_t collection = msy_get_be32(key.data + 4);
    meshsync_bytes name = {NULL, 0};
    msy_leaf_reset(&at->own->leaf);
    status = msy_store_flag_leaf(at->replica->txn, key, msy_leaf_read(&at->own->leaf, key, value));
    if (status == MESHSYNC_OK && at->own->leaf.entries_count == 0) {
        status = msy_control_name(at->replica->txn, at->space->number, collection, &name);
        owner = name.len == 0 ? MSY_WATERMARKS_HIGHEST : collection;
    }
    if (status == MESHSYNC_OK && owner != 0 &&
        !msy_image_op_is_permanent(name, path, msy_bytes(NULL, 0))) {
        status = msy_watermarks_read(at->replica->txn, at->space->number, owner, &watermark);
    }
    /* An install leaves empty leaves that no delete will lead the watermark to. */
    const uint64_t last_lsn = at->own->leaf.last_lsn;
    later = last_lsn >= watermark.lsn && last_lsn < watermark.past;
    if (status == MESHSYNC_OK && watermark.lsn != 0 && !later) {
        status = msy_compact_drop_leaf(at, key, watermark.lsn, &later);
    }
    sweep->flags |= later ? MSY_SWEEP_HAS_LEAVES : 0;
    sweep->read_bytes += SWEEP_ROW_BYTES;
    if (status == MESHSYNC_OK) {
        sweep_step_over(sweep);
    }
    return status;
}

/* Steps over leaves that have entries with one cursor, which lets the store read ahead. */
static meshsync_status sweep_skip_live(struct msy_compact_step *at, uint32_t *skipped)
{
    struct msy_sweep_progress *sweep = &at->sweep;
    struct msy_leaf *leaf = &at->own->leaf;
    uint8_t prefix[4];
    uint8_t from[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.txn = at->replica->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .from = msy_bytes(from, sweep->key_len)};
    msy_put_be32(prefix, at->space->number);
    memcpy(from, sweep->key, sweep->key_len);
    while (msy_store_each(&row)) {
        msy_leaf_reset(leaf);
        row.status =
            !at->enough && row.key.len < sizeof sweep->key
                ? msy_store_flag_leaf(row.txn, row.key, msy_leaf_read(leaf, row.key, row.value))
                : MESHSYNC_E_END;
        row.status =
            row.status == MESHSYNC_OK && leaf->entries_count == 0 ? MESHSYNC_E_END : row.status;
        if (row.status == MESHSYNC_OK) {
            memcpy(sweep->key, row.key.data, row.key.len);
            sweep->key_len = row.key.len;
            sweep->read_bytes += SWEEP_ROW_BYTES;
            sweep_step_over(sweep);
        }
        if (++*skipped % SWEEP_LIVE_LEAVES == 0) {
            (void)msy_compact_enough(at, SWEEP_LIVE_LEAVES);
        }
    }
    return row.status;
}

static meshsync_status sweep_leaves(struct msy_compact_step *at)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t skipped = 0;
    for (uint32_t i = 1; status == MESHSYNC_OK && !at->enough; i++) {
        status = sweep_leaf(at);
        if (status == MESHSYNC_OK && at->own->leaf.entries_count > 0) {
            status = sweep_skip_live(at, &skipped);
        }
        if (i % SWEEP_LEAVES == 0) {
            (void)msy_compact_enough(at, SWEEP_LEAVES);
        }
    }
    return status;
}

/* Enters the phase that follows the finished one. */
static meshsync_status sweep_next_phase(struct msy_compact_step *at)
{
    struct msy_sweep_progress *sweep = &at->sweep;
    const bool first = (sweep->flags & MSY_SWEEP_HAS_RUN) == 0;
    sweep->key_len = 0;
    if (sweep->phase == MSY_SWEEP_CHANGES) {
        /* If the visit indexed another CLEAR op, the changes before it need a new visit. */
        sweep->phase =
            (sweep->flags & MSY_SWEEP_HAS_CHANGES) != 0 ? MSY_SWEEP_CHANGES : MSY_SWEEP_CLEARS;
        sweep->flags = (uint8_t)((sweep->flags & ~MSY_SWEEP_HAS_CHANGES) | MSY_SWEEP_HAS_RUN);
        return first ? msy_watermark_drop_old_rows(at->replica->txn, at->space->number)
                     : MESHSYNC_OK;
    }
    const bool leaves =
        sweep->phase == MSY_SWEEP_CLEARS && (sweep->flags & MSY_SWEEP_HAS_LEAVES) != 0;
    if (sweep->phase == MSY_SWEEP_CLEARS) {
        sweep->flags = MSY_SWEEP_HAS_RUN;
    }
    sweep->phase = leaves ? MSY_SWEEP_LEAVES : MSY_SWEEP_IDLE;
    return MESHSYNC_OK;
}

meshsync_status msy_compact_sweep(struct msy_compact_step *at)
{
    meshsync_status status = MESHSYNC_OK;
    while (at->sweep.phase != MSY_SWEEP_IDLE && !at->enough && status == MESHSYNC_OK) {
        status = at->sweep.phase == MSY_SWEEP_CHANGES  ? sweep_changes(at)
                 : at->sweep.phase == MSY_SWEEP_CLEARS ? sweep_clears(at)
                                                       : sweep_leaves(at);
        status = status == MESHSYNC_E_END ? sweep_next_phase(at) : status;
    }
    return status;
}
