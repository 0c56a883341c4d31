/* SPDX-License-Identifier: Apache-2.0 */
#include "state/rewind_counter.h"

#include "base/array.h"
#include "leaf/control.h"
#include "log/log.h"
#include "wire/msgpack_check.h"

/* Is the change there at all? A reset may name one that is there and does not count. */
static bool without_there(const struct msy_without *without, uint64_t lsn)
{
    return lsn < without->until &&
           (!without->absent || lsn < without->from || without->counts(without->user, lsn, true));
}

/* An op on the way back. */
struct sum_op {
    const struct msy_back_change *found;
    const struct msy_back_said *said;
    uint32_t index;
    bool counts, counted; /* Nor did an undo take it back. */
};

static meshsync_status without_add(struct msy_without *without, const struct sum_op *op)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    const struct msy_back_change *found = op->found;
    struct msy_without_add add = {.tip = msy_without_tip(found),
                                  .lsn = found->lsn,
                                  .there = without_there(without, found->lsn),
                                  .counts = op->counts,
                                  .counted = op->counted};
    if (add.counts && add.counted) {
        return MESHSYNC_OK;
    }
    msy_cursor_init(&cursor, op->said->payload);
    if (!msy_mp_read(&cursor, &head)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(&add.delta, &head.number, sizeof add.delta);
    if (!msy_array_grow(without->back.alloc, &without->adds, &without->adds_cap,
                        without->adds_count + 1, sizeof *without->adds)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    without->adds[without->adds_count] = add;
    without->adds_count += 1;
    return MESHSYNC_OK;
}

/* Where actors forked, who had which number says nothing of what a reset had seen. */
static meshsync_status without_taken(struct msy_without *without, const struct sum_op *op,
                                     const struct msy_leaf_reset *reset)
{
    if (!msy_store_forked(without->back.txn)) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(without->back.alloc, &without->taken, &without->taken_cap,
                        without->taken_count + 1, sizeof *without->taken)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    without->taken[without->taken_count] = (struct msy_without_reset){.actor = reset->actor,
                                                                      .seq = reset->seq,
                                                                      .lsn = op->found->lsn,
                                                                      .counts = op->counts,
                                                                      .counted = op->counted};
    without->taken_count += 1;
    return MESHSYNC_OK;
}

/* A reset says what its author had seen of each actor. One that was committed here had seen all
 * that came before it in this log, so that no older one matters. That of an undo names what it took
 * off, and says nothing of the rest. */
static meshsync_status without_reset(struct msy_without *without, const struct sum_op *op)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    if (!op->counts && !op->counted) {
        return MESHSYNC_OK;
    }
    without->resets_undone = without->resets_undone || !op->counts;
    without->resets_done = without->resets_done || !op->counted;
    msy_cursor_init(&cursor, op->said->payload);
    bool good = msy_mp_array(&cursor, &count);
    for (uint32_t i = 0; i < count && good && status == MESHSYNC_OK; i++) {
        struct msy_leaf_reset reset;
        uint32_t parts = 0;
        good = msy_mp_array(&cursor, &parts) && parts == 4 &&
               msy_mp_bin_copy(&cursor, reset.actor.id, sizeof reset.actor.id) &&
               msy_mp_uint(&cursor, &reset.seq) && msy_mp_uint(&cursor, &reset.plus) &&
               msy_mp_uint(&cursor, &reset.minus);
        status = good ? without_taken(without, op, &reset) : MESHSYNC_E_STORE_CORRUPT;
        if (status == MESHSYNC_OK && op->counts) {
            status = msy_leaf_add_reset(&without->resets, &reset);
        }
    }
    without->resets_found =
        without->resets_found || (op->counts && op->found->local && op->said->kills_count == 0);
    return good ? status : MESHSYNC_E_STORE_CORRUPT;
}

/* Had the reset of the change at an LSN seen the increment? */
static meshsync_status without_knew(struct msy_without *without, uint64_t lsn,
                                    const struct msy_without_add *add, bool *knew)
{
    struct msy_record record;
    struct msy_past past = {.txn = without->back.txn,
                            .space = without->back.space,
                            .header = without->header,
                            .lsn = lsn,
                            .scratch = without->scratch};
    meshsync_status status = msy_history_record(without->back.txn, lsn, &record);
    status = status == MESHSYNC_OK ? msy_control_header(&record, without->header) : status;
    if (status == MESHSYNC_OK) {
        msy_past_init(&past, without->back.alloc);
        status = msy_past_knew(&past, &add->tip, add->lsn, knew);
        msy_past_fini(&past);
    }
    return status;
}

/* ---- Undos that name what they take back ---- */

bool msy_without_is_undo(uint32_t kind, uint32_t kills_count, meshsync_bytes payload)
{
    static const uint8_t nothing = 0x90; /* An empty array. */
    return kind == MSY_OP_RESET && kills_count > 0 &&
           msy_bytes_equal(payload, msy_bytes(&nothing, 1));
}

static meshsync_status without_runs(struct msy_without *without, const struct sum_op *op)
{
    struct msy_back_said said = *op->said;
    if (!op->counts && !op->counted) {
        return MESHSYNC_OK;
    }
    /* What it named may stand before the end of the way back. */
    without->resets_undone = without->resets_undone || !op->counts;
    without->resets_done = without->resets_done || !op->counted;
    for (uint32_t i = 0; i + 1 < said.kills_count; i += 2) {
        struct msy_without_run run = {.counts = op->counts, .counted = op->counted};
        msy_back_kill(op->found, &said, &run.low, &run.low_index);
        msy_back_kill(op->found, &said, &run.high, &run.high_index);
        if (!msy_array_grow(without->back.alloc, &without->runs, &without->runs_cap,
                            without->runs_count + 1, sizeof *without->runs)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        without->runs[without->runs_count] = run;
        without->runs_count += 1;
    }
    return MESHSYNC_OK;
}

/* Does a change of the same actor lead to the last one of a run? Where the actor forked, others may
 * have the same numbers. */
static meshsync_status without_leads(struct msy_without *without, const struct msy_ref *high,
                                     const struct msy_back_change *found, bool *leads)
{
    struct msy_store_txn *txn = without->back.txn;
    const uint32_t space = without->back.space;
    struct msy_tip from = msy_without_tip(found);
    struct msy_tip to = {.actor = high->actor, .seq = high->seq};
    struct msy_epoch epoch;
    bool goes_on = true;
    msy_put_be64(to.hash, high->hash_prefix);
    meshsync_status status = msy_history_name(txn, space, &from);
    if (status == MESHSYNC_OK) {
        status = msy_history_name(txn, space, &to);
    }
    while (status == MESHSYNC_OK && goes_on && !msy_actor_equal(&to.actor, &from.actor)) {
        status = msy_history_epoch(txn, space, &to.actor, &epoch);
        goes_on = epoch.fork_line && epoch.has_predecessor;
        to = epoch.predecessor;
    }
    *leads = status == MESHSYNC_OK && goes_on && from.seq <= to.seq;
    return status;
}

/* Is an op in a run? */
static meshsync_status without_in_run(struct msy_without *without,
                                      const struct msy_without_run *run,
                                      const struct msy_back_change *found, uint32_t index, bool *in)
{
    const struct msy_ref *low = &run->low;
    const struct msy_ref *high = &run->high;
    *in = msy_actor_equal(&low->actor, &found->actor) &&
          msy_actor_equal(&high->actor, &found->actor) &&
          (found->seq > low->seq || (found->seq == low->seq && index >= run->low_index)) &&
          (found->seq < high->seq || (found->seq == high->seq && index <= run->high_index));
    return *in && msy_store_forked(without->back.txn) ? without_leads(without, high, found, in)
                                                      : MESHSYNC_OK;
}

meshsync_status msy_without_named(struct msy_without *without, const struct msy_back_change *found,
                                  uint32_t index, bool *named)
{
    meshsync_status status = MESHSYNC_OK;
    *named = false;
    for (uint32_t i = 0; i < without->runs_count && !*named && status == MESHSYNC_OK; i++) {
        if (without->runs[i].counts) {
            status = without_in_run(without, &without->runs[i], found, index, named);
        }
    }
    return status;
}

meshsync_status msy_without_freed(struct msy_without *without, const struct msy_back_change *found,
                                  uint32_t index, bool *freed)
{
    meshsync_status status = MESHSYNC_OK;
    *freed = false;
    for (uint32_t i = 0; i < without->runs_count && !*freed && status == MESHSYNC_OK; i++) {
        if (!without->runs[i].counts) {
            status = without_in_run(without, &without->runs[i], found, index, freed);
        }
    }
    return status;
}

/* Does an op have an effect? *counts: in the leaf that is wanted, *counted: in the one at hand. */
static meshsync_status without_stands(struct msy_without *without,
                                      const struct msy_back_change *found, uint32_t index,
                                      bool *counts, bool *counted)
{
    meshsync_status status = MESHSYNC_OK;
    *counts = msy_without_counts(without, found);
    *counted = msy_without_counted(without, found);
    for (uint32_t i = 0; i < without->runs_count && status == MESHSYNC_OK; i++) {
        const struct msy_without_run *run = &without->runs[i];
        bool in = false;
        if ((run->counts && *counts) || (run->counted && *counted)) {
            status = without_in_run(without, run, found, index, &in);
        }
        *counts = *counts && !(in && run->counts);
        *counted = *counted && !(in && run->counted);
    }
    return status;
}

meshsync_status msy_without_sum_op(struct msy_without *without, const struct msy_back_change *found,
                                   uint32_t index, const struct msy_back_said *said)
{
    struct sum_op op = {.found = found, .said = said, .index = index};
    meshsync_status status = without_stands(without, found, index, &op.counts, &op.counted);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (without->by_name && msy_without_is_undo(said->kind, said->kills_count, said->payload)) {
        return without_runs(without, &op);
    }
    without->counter_found = without->counter_found || op.counts;
    without->counter_undone = without->counter_undone || (!op.counts && op.counted);
    return said->kind == MSY_OP_ADD ? without_add(without, &op) : without_reset(without, &op);
}

/* ---- The sums ---- */

/* Does a reset of the leaf take an increment away? wanted: one that counts in the leaf that is
 * wanted, else in the one at hand. */
static meshsync_status without_takes(struct msy_without *without, const struct msy_leaf *leaf,
                                     const struct msy_without_add *add, bool wanted, bool *takes)
{
    meshsync_status status = MESHSYNC_OK;
    *takes = msy_leaf_resets(leaf, &add->tip.actor, add->tip.seq);
    if (!*takes || !msy_store_forked(without->back.txn)) {
        return MESHSYNC_OK;
    }
    *takes = false;
    for (uint32_t i = 0; i < without->taken_count && !*takes && status == MESHSYNC_OK; i++) {
        const struct msy_without_reset *reset = &without->taken[i];
        if ((wanted ? reset->counts : reset->counted) && reset->lsn > add->lsn &&
            reset->seq >= add->tip.seq && msy_actor_equal(&reset->actor, &add->tip.actor)) {
            status = without_knew(without, reset->lsn, add, takes);
        }
    }
    return status;
}

/* The sums of the leaf by the increments and resets that count. */
meshsync_status msy_without_sum(struct msy_without *without, struct msy_leaf *leaf)
{
    meshsync_status status = MESHSYNC_OK;
    bool takes = false;
    for (uint32_t i = 0; i < without->adds_count && status == MESHSYNC_OK; i++) {
        const struct msy_without_add *add = &without->adds[i];
        status = add->counted ? status : without_takes(without, leaf, add, false, &takes);
        if (add->counted || takes) {
            msy_leaf_take_delta(leaf, add->delta);
        }
    }
    leaf->resets_count = without->resets_undone ? 0 : leaf->resets_count;
    for (uint32_t i = 0; i < without->resets.resets_count && status == MESHSYNC_OK &&
                         (without->resets_undone || without->resets_done);
         i++) {
        status = msy_leaf_add_reset(leaf, &without->resets.resets[i]);
    }
    for (uint32_t i = 0; i < without->adds_count && status == MESHSYNC_OK; i++) {
        const struct msy_without_add *add = &without->adds[i];
        status =
            add->counts || !add->there ? status : without_takes(without, leaf, add, true, &takes);
        if (add->there && (add->counts || takes)) {
            msy_leaf_add_delta(leaf, add->delta);
        }
    }
    return status;
}

/* Nothing of it was in the leaf before. */
static bool without_counted_none(const void *user, uint64_t lsn, bool holds)
{
    (void)user;
    (void)lsn;
    (void)holds;
    return false;
}

meshsync_status msy_without_counter(struct msy_without *without, meshsync_bytes key,
                                    struct msy_leaf *leaf)
{
    uint64_t lsn = leaf->last_lsn;
    meshsync_status status = msy_without_enter(without, key);
    without->from = 0;
    without->counted = without_counted_none;
    while (status == MESHSYNC_OK && lsn != 0) {
        struct msy_back_change *found = NULL;
        const struct msy_back_op *ops = NULL;
        uint32_t count = 0;
        status = msy_back_change(&without->back, lsn, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_back_ops(found, msy_key_name(without->collection), without->path, &ops, &count);
        }
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_back_said said;
            const struct msy_back_op *op = &ops[count - 1 - i];
            lsn = op->before > lsn ? op->before : lsn;
            msy_back_read(found, op, &said);
            if (said.kind == MSY_OP_ADD || said.kind == MSY_OP_RESET) {
                status = msy_without_sum_op(without, found, op->index, &said);
            }
        }
    }
    return status == MESHSYNC_OK ? msy_without_sum(without, leaf) : status;
}
