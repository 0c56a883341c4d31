/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compacts the log of a space. The compaction watermark is the log position up to which the space
 * is compacted. It advances one change at a time, and only over changes that a held snapshot
 * covers.
 *
 * When the watermark passes a sealed change, the ops that the change superseded get dead marks
 * (compact_mark.h). A change with only dead ops is discarded (compact_discard.h). Once the
 * watermark has reached the requested position, the sweep runs if it is due (compact_sweep.h), and
 * the changes with few live ops are trimmed. Last, the store refills its sparse pages.
 *
 * A collection can have its own watermark, which applies only to the ops of that collection and
 * to its schema and layout records. A change stays intact until all of its ops have been processed.
 */
#include "replica/compact.h"

#include "base/error.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/compact_discard.h"
#include "replica/compact_mark.h"
#include "replica/compact_sweep.h"
#include "replica/snapshot_seal.h"
#include "replica/tag_pin.h"

/* Upper limit on the work of one compaction step, even if the event's limiter allows more. A step
 * must be able to outdo the largest commit. */
enum { COMPACT_OPS_MAX = 8 * MSY_CHANGE_OPS_MAX };
/* Free space that compaction requires per op. In a nearly full store, this limits the number of ops
 * in a step so that the step fits. */
enum { COMPACT_OP_BYTES = 512 };
/* A run counts as abandoned after this time without a step. Simulated time may stand still, so the
 * number of steps that wait for it is limited too. */
enum { COMPACT_YIELD_MS = 1000, COMPACT_YIELDS_MAX = 4096 };

static void compact_free(struct msy_compaction *own)
{
    if (own == NULL) {
        return;
    }
    msy_liveness_free(own->liveness);
    msy_change_fini(&own->change);
    msy_trim_job_free(own->trim);
    msy_buf_fini(&own->bytes);
    msy_buf_fini(&own->links);
    msy_pathlog_fini(&own->history);
    msy_vector_fini(&own->vector);
    msy_leaf_fini(&own->leaf);
    msy_free(own->alloc, own, sizeof *own);
}

void msy_compaction_drop(struct msy_replica *replica)
{
    compact_free(replica->compaction);
    replica->compaction = NULL;
}

static meshsync_status compact_new(struct msy_replica *replica)
{
    struct msy_alloc *alloc = replica->alloc;
    struct msy_compaction *made = NULL;
    if (replica->compaction != NULL) {
        return MESHSYNC_OK;
    }
    made = (struct msy_compaction *)msy_new_array(alloc, 1, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->alloc = alloc;
    msy_change_init(&made->change, alloc);
    msy_buf_init(&made->bytes, alloc, MSY_CHANGE_BYTES_MAX);
    msy_buf_init(&made->links, alloc, MSY_CHANGE_BYTES_MAX);
    msy_pathlog_init(&made->history, alloc, NULL, 0);
    msy_vector_init(&made->vector, alloc);
    msy_leaf_init(&made->leaf, alloc);
    made->liveness = msy_liveness_new(replica);
    if (made->liveness == NULL) {
        compact_free(made);
        return MESHSYNC_E_NO_MEMORY;
    }
    replica->compaction = made;
    return MESHSYNC_OK;
}

/* Creates a separate watermark for each collection that has a retention policy. The policies are
 * read in every step, so that a new policy protects the history immediately. */
static meshsync_status compact_split(struct msy_compact_step *at)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_policy policy = {.name = ""};
    uint32_t collection = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_policy_next_history(txn, at->space->number, &policy, &collection);
        if (status == MESHSYNC_OK) {
            status = msy_watermarks_split(txn, at->space->number, collection);
        }
    }
    return status == MESHSYNC_E_END
               ? msy_watermarks_has(txn, at->space->number, at->collection, &at->divided)
               : status;
}

/* ---- Passing one change ---- */

/* Deletes the leaves that the current change emptied. For a large change, the sweep does it. */
static meshsync_status compact_leaves(struct msy_compact_step *at)
{
    const struct msy_change *change = &at->own->change;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        const meshsync_bytes name = change->collections[op->collection];
        struct msy_collection_state *collection = NULL;
        uint8_t key[MSY_KEY_BYTES_MAX];
        bool later = change->ops_count > MSY_COMPACT_SLICE_OPS;
        bool owns = name.len == 0;
        if (op->kind != MSY_OP_ERASE || op->form == MSY_OP_DROPPED ||
            msy_image_op_is_permanent(name, op->path, op->payload)) {
            continue;
        }
        status = msy_replica_collection(at->replica, at->space, name, false, &collection);
        if (status == MESHSYNC_OK && !later && !owns) {
            status = msy_compact_owns(at, collection->number, &owns);
        }
        if (status == MESHSYNC_OK && !later && owns) {
            status = msy_compact_drop_leaf(
                at, msy_key_state(key, at->space->number, collection->number, op->path),
                at->watermark.lsn, &later);
        }
        at->sweep.flags |= later ? MSY_SWEEP_HAS_LEAVES : 0;
        if (change->ops_count > MSY_COMPACT_SLICE_OPS) {
            break;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Raises the watermark's timestamp to that of its change. A future-dated change would make all
 * times before its own unreadable, so it takes the time of this run's last change, or else now. */
static meshsync_status compact_raise_time(struct msy_compact_step *at)
{
    const struct msy_replica *replica = at->replica;
    uint64_t hlc = at->own->change.header.hlc;
    meshsync_status status = MESHSYNC_OK;
    if (hlc > replica->hlc.last) {
        struct msy_record record;
        uint64_t lsn = at->end - 1;
        status = msy_history_record_until(replica->txn, &lsn, &record);
        status = status == MESHSYNC_OK ? msy_control_timestamp(replica->txn, lsn, &hlc) : status;
        hlc = hlc <= replica->hlc.last ? hlc : msy_hlc_make(replica->now_ms, 0);
    }
    if (status == MESHSYNC_OK && hlc > at->watermark.hlc) {
        at->watermark.hlc = hlc;
    }
    return status;
}

/* Moves the watermark past its change, unless the step ends within the change. */
static meshsync_status compact_pass(struct msy_compact_step *at)
{
    struct msy_compaction *own = at->own;
    struct msy_liveness_entry *target = NULL;
    const uint64_t lsn = at->watermark.lsn;
    bool sealed = false;
    meshsync_status status = msy_compact_load(at, lsn);
    if (status != MESHSYNC_OK || at->enough) {
        return status;
    }
    status = msy_pins_sealed(at->replica->txn, at->space->number, &own->tip, &sealed);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* The first dead mark already makes the version before this change unreadable. */
    at->watermark.past = at->watermark.past > lsn ? at->watermark.past : lsn + 1;
    status = compact_raise_time(at);
    status = status == MESHSYNC_OK && sealed ? msy_compact_mark(at, true) : status;
    if (status != MESHSYNC_OK || (sealed && own->slice.next < own->change.ops_count)) {
        return status;
    }
    status = msy_liveness_get(own->liveness, lsn, &target);
    /* An excluded change supersedes nothing. It is kept, because its device may be reinstated. */
    if (status == MESHSYNC_OK && (!sealed || (own->slice.incomplete && !target->stays))) {
        target->stays = true;
        status = msy_apply_flags(at->replica, lsn,
                                 MSY_RECORD_RETAINED | (sealed ? 0u : MSY_RECORD_EXCLUDED), 0);
    } else if (status == MESHSYNC_OK) {
        status = msy_compact_reclaim(at, target, true);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    own->lsn = 0;
    at->watermark.lsn += 1;
    at->sweep.passed_bytes += own->bytes.len;
    at->ops += own->change.ops_count % MSY_COMPACT_SLICE_OPS;
    return sealed ? compact_leaves(at) : MESHSYNC_OK;
}

/* Advances the watermark toward at->end. If an error stops the loop early, the progress made so far
 * remains valid. */
static meshsync_status compact_advance(struct msy_compact_step *at)
{
    struct msy_record record;
    while (at->watermark.lsn < at->end && !at->enough) {
        uint64_t lsn = at->watermark.lsn;
        /* A change of this space is verified when it is loaded. */
        meshsync_status status = msy_history_record_raw(at->replica->txn, lsn, &record);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = msy_history_peek_from(at->replica->txn, &lsn, &record);
        }
        if (status == MESHSYNC_E_END || lsn >= at->end) {
            at->watermark.lsn = at->end;
            return MESHSYNC_OK;
        }
        at->watermark.lsn = lsn;
        if (status == MESHSYNC_OK && record.space != at->space->number) {
            at->watermark.lsn += 1;
        } else if (status == MESHSYNC_OK && msy_record_is_stub(&record)) {
            status = msy_compact_drop_stub(at, lsn, &record);
            at->watermark.lsn += status == MESHSYNC_OK ? 1 : 0;
        } else if (status == MESHSYNC_OK) {
            status = compact_pass(at);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        (void)msy_compact_enough(at, 1);
    }
    return MESHSYNC_OK;
}

/* ---- The step ---- */

/* Advances the watermark and stores it. Damage is reported in `error`. */
static meshsync_status compact_move(struct msy_compact_step *at, meshsync_error *error)
{
    meshsync_status status = compact_advance(at);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status,
                       "change %llu of the log cannot be read: compaction stops there",
                       (unsigned long long)at->watermark.lsn);
    } else if (status != MESHSYNC_OK) {
        return status;
    }
    at->watermark.past =
        at->watermark.past > at->watermark.lsn ? at->watermark.past : at->watermark.lsn;
    return msy_watermarks_advance(at->replica->txn, at->space->number, at->collection,
                                  &at->watermark);
}

/* Reads the stored progress, and prepares the caches. */
static meshsync_status compact_begin(struct msy_compact_step *at)
{
    struct msy_replica *replica = at->replica;
    const uint64_t fit = msy_store_spare(replica->txn) / COMPACT_OP_BYTES;
    at->ops_max = fit < COMPACT_OPS_MAX ? (uint32_t)fit : COMPACT_OPS_MAX;
    at->watermark.lsn = at->watermark.lsn == 0 ? 1 : at->watermark.lsn;
    meshsync_status status = msy_writeset_flush_leaves(&replica->set);
    if (status == MESHSYNC_OK) {
        msy_writeset_drop_leaves(&replica->set);
        status = at->watermark.lsn < at->end
                     ? compact_split(at)
                     : msy_watermarks_has(replica->txn, at->space->number, MSY_WATERMARKS_SHARED,
                                          &at->divided);
    }
    if (status == MESHSYNC_OK && at->collection != MSY_WATERMARKS_SHARED && !at->divided) {
        at->end = at->watermark.lsn; /* The collection's retention policy was removed. */
        status = msy_watermarks_has(replica->txn, at->space->number, MSY_WATERMARKS_SHARED,
                                    &at->divided);
    }
    if (status == MESHSYNC_OK) {
        status = msy_sweep_progress_read(replica->txn, at->space->number, &at->sweep);
        if (status == MESHSYNC_E_STORE_CORRUPT) { /* Examining everything is always safe. */
            msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                          "the progress of a compaction is damaged, so its sweep starts again");
            status = MESHSYNC_OK;
        }
    }
    status = status == MESHSYNC_OK ? compact_new(replica) : status;
    if (status == MESHSYNC_OK) {
        at->own = replica->compaction;
        at->own->last.space = at->space->number;
        at->own->last.collection = at->collection;
        at->own->last.ms = replica->now_ms;
        at->own->last.waits = 0;
        msy_liveness_begin(at->own->liveness, at->space);
    }
    return status;
}

/* Advances the watermark or the sweep. Sets *more if either has work left. */
static meshsync_status compact_discard_some(struct msy_compact_step *at, bool asked, bool *more,
                                            meshsync_error *error)
{
    const bool moves = at->sweep.phase == MSY_SWEEP_IDLE && at->watermark.lsn < at->end;
    meshsync_status status = moves ? compact_move(at, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && at->sweep.phase == MSY_SWEEP_IDLE &&
        at->watermark.lsn >= at->end) {
        status = msy_compact_sweep_begin(at, asked);
    }
    const bool sweeps = at->sweep.phase != MSY_SWEEP_IDLE;
    status = status == MESHSYNC_OK && sweeps ? msy_compact_sweep(at) : status;
    if (status == MESHSYNC_E_STORE_CORRUPT && sweeps) {
        (void)msy_fail(error, status,
                       "a record of the space is damaged: compaction waits until a peer has "
                       "repaired it");
        status = MESHSYNC_OK;
    }
    *more = at->sweep.phase != MSY_SWEEP_IDLE || at->watermark.lsn < at->end;
    if (status != MESHSYNC_OK || !(moves || sweeps)) {
        return status;
    }
    at->replica->compacted = true;
    status = msy_liveness_flush(at->own->liveness);
    return status == MESHSYNC_OK
               ? msy_sweep_progress_write(at->replica->txn, at->space->number, &at->sweep)
               : status;
}

static meshsync_status compact_step(struct msy_compact_step *at, bool asked, bool *more,
                                    meshsync_error *error)
{
    meshsync_status status =
        msy_watermarks_read(at->replica->txn, at->space->number, at->collection, &at->watermark);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status,
                       "the compaction watermark cannot be read: move the store aside and join "
                       "again, or restore a backup");
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? compact_begin(at) : status;
    status = status == MESHSYNC_OK ? compact_discard_some(at, asked, more, error) : status;
    if (status == MESHSYNC_OK && !*more && error->status == MESHSYNC_OK) {
        at->enough = at->ops > 0; /* A trim is long, so it gets a step of its own. */
        status = msy_compact_trim_some(at, more, error);
        msy_liveness_clear(at->own->liveness); /* Trimming moves the ops that it locates. */
        at->own->lsn = 0;
        if (!*more) {
            msy_compaction_drop(at->replica);
        }
    }
    if (status == MESHSYNC_OK && !*more && error->status == MESHSYNC_OK) {
        do {
            status = msy_store_repack(at->replica->txn, at->replica->alloc, more);
            at->replica->worked = at->replica->worked || *more;
        } while (status == MESHSYNC_OK && *more && !msy_compact_enough(at, MSY_COMPACT_SLICE_OPS));
    }
    return status;
}

/* Computes at->end, the LSN at which the watermark should stop. Fills in `error` if the space
 * cannot be compacted. Sets *later if nothing can be discarded until a later step. */
static meshsync_status compact_plan(struct msy_compact_step *at,
                                    const struct msy_replica_event *event, bool *later,
                                    meshsync_error *error)
{
    struct msy_replica *replica = at->replica;
    bool known = true;
    bool allowed = true;
    at->end = event->lsn <= replica->lsn_last ? event->lsn : replica->lsn_last + 1;
    meshsync_status status =
        at->space->row.version >= 2
            ? msy_checkpoint_allowed(replica->txn, at->space->number, &known, &allowed)
            : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !allowed) {
        (void)msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                       "the space was created to keep all history, so it cannot be compacted");
    } else if (status == MESHSYNC_OK &&
               msy_store_flagged_space(replica->store) == at->space->number) {
        (void)msy_fail(error, MESHSYNC_E_BUSY, "the space is being repaired: try again later");
    } else if (status == MESHSYNC_OK &&
               (status = msy_unproven_check(replica->txn, at->space->row.id, UINT64_MAX)) ==
                   MESHSYNC_E_BUSY) {
        (void)msy_fail(error, status, MSY_UNPROVEN_MESSAGE); /* Compaction would hide the loss. */
        return MESHSYNC_OK;
    } else if (status == MESHSYNC_OK) {
        status = msy_seal_for_compaction(replica, at->space, event, &at->end, later);
        if (status == MESHSYNC_OK && !*later) {
            status = msy_tags_before_compaction(replica, at->space, event, &at->end, later);
        }
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(
            error, status,
            "a record of the space is damaged: compaction waits until a peer has repaired it");
        return MESHSYNC_OK;
    }
    *later = *later || status == MESHSYNC_E_BUSY;
    return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
}

/* Returns true if another run is in the middle of a change. Two runs that take turns would
 * otherwise undo each other's progress forever. */
static bool compact_yields(const struct msy_compact_step *at)
{
    struct msy_compaction *own = at->replica->compaction;
    return own != NULL && (own->lsn != 0 || own->trim != NULL) &&
           (own->last.space != at->space->number || own->last.collection != at->collection) &&
           at->replica->now_ms - own->last.ms < COMPACT_YIELD_MS &&
           own->last.waits++ < COMPACT_YIELDS_MAX;
}

meshsync_status msy_compaction(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event)
{
    struct msy_compact_step at = {.replica = replica,
                                  .space = space,
                                  .limiter = event->limiter,
                                  .collection = event->collection};
    meshsync_error error = {0};
    bool more = false;
    if (at.limiter != NULL) {
        (void)at.limiter->enough(at.limiter); /* A limiter counts the time from its first call. */
    }
    meshsync_status status = compact_plan(&at, event, &more, &error);
    more = more || (error.status == MESHSYNC_OK && compact_yields(&at));
    if (status == MESHSYNC_OK && error.status == MESHSYNC_OK && !more) {
        status = compact_step(&at, event->ask_bytes == 1, &more, &error);
    }
    if (status != MESHSYNC_OK || error.status != MESHSYNC_OK) {
        msy_compaction_drop(replica);
    }
    if (status == MESHSYNC_OK) {
        status = msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, more ? event->space : 0,
                                    NULL, &error);
    }
    if (status == MESHSYNC_OK) {
        struct msy_replica_effect *effect = &replica->effects->items[replica->effects->count - 1];
        effect->lsn_first = at.watermark.lsn;
        effect->accepted = at.discarded;
        effect->duplicate = at.trimmed;
        effect->pending = at.ops;
    }
    return status;
}
