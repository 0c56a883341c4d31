/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undoes changes to a counter in a version 2 space.
 *
 * The undo writes an op that references the increments and resets to revert. A referenced op has no
 * effect (state/rewind_counter.h). Two concurrent undos therefore never subtract an increment
 * twice. An undo also never relies on the sums in an earlier reset, which could come from a revoked
 * device. Reverting an undo re-enables the ops that the undo references.
 */
#include "base/dynamic_array.h"
#include "state/rewind_counter.h"
#include "undo/helpers.h"

/* A sequence of consecutive ops by one actor at the current path. All of these ops are being
 * undone. */
struct refs_run {
    struct msy_actor actor;
    struct msy_undo_dot low, high;
};

/* A range of ops that were undone before the space was upgraded to version 2. A version 1 undo
 * (undo/counter_v1.c) cancels increments by writing a reset, and cancels resets by writing an
 * increment. */
struct refs_v1_undone {
    uint32_t kind; /* Op kind of the undone ops. */
    struct msy_ref low, high;
    uint32_t low_index, high_index;
};

struct refs {
    struct msy_undo_path *at;
    struct refs_run *runs; /* Owned. The op sequences still being collected, at most one per
                              actor. */
    uint32_t runs_count, runs_cap;
    struct refs_v1_undone *done; /* Owned. */
    uint32_t done_count, done_cap;
    /* True if this undo must write an op. False if earlier undos already revert exactly the same
     * ops, as when an undo is repeated. */
    bool needed;
    bool switches; /* True if this undo enables or disables one of the counter's ops. */
    bool restores; /* True if this undo reverts a reset or re-enables an increment. */
};

static struct refs_run *refs_find(struct refs *refs, const struct msy_actor *actor)
{
    for (uint32_t i = 0; i < refs->runs_count; i++) {
        if (msy_actor_equal(&refs->runs[i].actor, actor)) {
            return &refs->runs[i];
        }
    }
    return NULL;
}

static meshsync_status refs_end(struct refs *refs, struct refs_run *run)
{
    struct msy_undo_path *at = refs->at;
    meshsync_status status = msy_undo_dot_add(at, &at->dots, run->low.lsn, run->low.index);
    if (status == MESHSYNC_OK) {
        status = msy_undo_dot_add(at, &at->dots, run->high.lsn, run->high.index);
    }
    refs->runs_count -= 1;
    *run = refs->runs[refs->runs_count];
    return status;
}

/* Adds an op to its actor's sequence of ops to undo. Ops are visited newest first, so the op goes
 * at the start of the sequence. */
static meshsync_status refs_put(struct refs *refs, const struct msy_pathlog_change *change,
                                uint32_t index)
{
    const struct msy_undo_dot dot = {change->lsn, index};
    struct refs_run *run = refs_find(refs, &change->actor);
    if (run == NULL) {
        if (!msy_array_grow(refs->at->alloc, &refs->runs, &refs->runs_cap, refs->runs_count + 1,
                            sizeof *refs->runs)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        run = &refs->runs[refs->runs_count];
        *run = (struct refs_run){.actor = change->actor, .high = dot};
        refs->runs_count += 1;
    }
    run->low = dot;
    /* If an actor has forked, sequence numbers are ambiguous, so reference each op individually. */
    return msy_store_forked(refs->at->txn) ? refs_end(refs, run) : MESHSYNC_OK;
}

static meshsync_status refs_add_v1_undone(struct refs *refs,
                                          const struct msy_pathlog_change *change,
                                          struct msy_pathlog_decoded *said)
{
    const bool pairs = said->kind == MSY_OP_RESET;
    for (uint32_t i = pairs ? 1 : 0; i < said->kills_count; i += pairs ? 2 : 1) {
        if (!msy_array_grow(refs->at->alloc, &refs->done, &refs->done_cap, refs->done_count + 1,
                            sizeof *refs->done)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        struct refs_v1_undone *done = &refs->done[refs->done_count++];
        done->kind = pairs ? MSY_OP_ADD : MSY_OP_RESET;
        msy_pathlog_next_kill(change, said, &done->low, &done->low_index);
        done->high = done->low;
        done->high_index = done->low_index;
        if (pairs) {
            msy_pathlog_next_kill(change, said, &done->high, &done->high_index);
        }
    }
    return MESHSYNC_OK;
}

static bool refs_is_v1_undone(const struct refs *refs, const struct msy_pathlog_change *change,
                              uint32_t index, uint32_t kind)
{
    for (uint32_t i = 0; i < refs->done_count; i++) {
        const struct refs_v1_undone *done = &refs->done[i];
        const uint64_t seq = change->seq;
        if (done->kind == kind && msy_actor_equal(&done->low.actor, &change->actor) &&
            (seq > done->low.seq || (seq == done->low.seq && index >= done->low_index)) &&
            (seq < done->high.seq || (seq == done->high.seq && index <= done->high_index))) {
            return true;
        }
    }
    return false;
}

static meshsync_status refs_op(struct refs *refs, const struct msy_pathlog_change *change,
                               const struct msy_pathlog_op *op)
{
    struct msy_undo_path *at = refs->at;
    struct msy_pathlog_decoded said;
    bool named = false;
    bool freed = false;
    msy_pathlog_read(change, op, &said);
    if (said.kind != MSY_OP_ADD && said.kind != MSY_OP_RESET) {
        return MESHSYNC_OK;
    }
    refs->switches = refs->switches || msy_undo_switches(at->undo, change->lsn);
    /* Check whether this op is already reverted by an earlier undo that is not itself being
     * undone. */
    meshsync_status status = msy_rewind_is_undone(&at->rewind, change, op->index, &named);
    if (status == MESHSYNC_OK) {
        status = msy_rewind_is_reenabled(&at->rewind, change, op->index, &freed);
    }
    const bool in_effect = status == MESHSYNC_OK && !named && change->authorized;
    const bool undoes = msy_rewind_is_undo(said.kind, said.kills_count, said.payload);
    if (!msy_undo_omits(at->undo, change->lsn) ||
        refs_is_v1_undone(refs, change, op->index, said.kind)) {
        struct refs_run *run = refs_find(refs, &change->actor);
        refs->needed = refs->needed || freed;
        refs->restores = refs->restores || (freed && said.kind == MSY_OP_ADD);
        if (in_effect && !undoes) {
            status = refs_add_v1_undone(refs, change, &said);
        }
        return status == MESHSYNC_OK && run != NULL ? refs_end(refs, run) : status;
    }
    if (!in_effect) {
        return status;
    }
    refs->needed = refs->needed || (!freed && !undoes);
    refs->restores = refs->restores || (said.kind == MSY_OP_RESET && !undoes && !freed);
    return refs_put(refs, change, op->index);
}

/* Sets refs->needed if this undo re-enables ops that may be older than undo->from. This can happen
 * when it reverts an earlier undo. */
static meshsync_status refs_check_older(struct refs *refs)
{
    const struct msy_undo_path *at = refs->at;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->rewind.runs_count && !refs->needed; i++) {
        const struct msy_rewind_run *run = &at->rewind.runs[i];
        uint8_t prefix[8];
        uint64_t lsn = 0;
        if (!run->counts) {
            msy_put_be64(prefix, run->low.hash_prefix);
            status = msy_history_find(at->txn, at->rewind.pathlog.space, &run->low.actor,
                                      run->low.seq, prefix, &lsn);
            refs->needed = status != MESHSYNC_OK || lsn < at->undo->from;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

static meshsync_status refs_find_all(struct refs *refs)
{
    struct msy_undo_path *at = refs->at;
    uint64_t lsn = at->now.last_lsn;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->txn);
    while (lsn >= at->undo->from && lsn != 0 && status == MESHSYNC_OK) {
        msy_store_release(at->txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = msy_pathlog_excerpt(&at->rewind.pathlog, lsn, msy_key_name(at->schema.name),
                                     at->path, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, msy_key_name(at->schema.name), at->path, &ops, &count);
        }
        for (uint32_t i = count; i > 0 && status == MESHSYNC_OK; i--) {
            lsn = ops[i - 1].before > lsn ? ops[i - 1].before : lsn;
            status = refs_op(refs, found, &ops[i - 1]);
        }
    }
    while (refs->runs_count > 0 && status == MESHSYNC_OK) {
        status = refs_end(refs, refs->runs);
    }
    return status;
}

meshsync_status msy_undo_counter_v2(struct msy_undo_path *at, bool differs)
{
    static const uint8_t nothing = 0x90; /* An empty array: the reset states no sums. */
    struct refs refs = {.at = at};
    at->dots.count = 0;
    meshsync_status status = refs_find_all(&refs);
    if (status == MESHSYNC_OK) {
        status = refs_check_older(&refs);
    }
    at->dots.count = refs.needed && (refs.switches || differs) ? at->dots.count : 0;
    if (status == MESHSYNC_OK && at->dots.count > 0) {
        at->effect.restored = at->effect.restored || refs.restores;
        status = msy_undo_write(at, MSY_OP_RESET, msy_bytes(&nothing, 1));
    }
    msy_free(at->alloc, refs.done, refs.done_cap * sizeof *refs.done);
    msy_free(at->alloc, refs.runs, refs.runs_cap * sizeof *refs.runs);
    return status;
}
