/* SPDX-License-Identifier: Apache-2.0 */
/* Recomputes the sums and resets of a counter during a rewind. */
#include "state/rewind_counter.h"

#include "base/dynamic_array.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/folded_counter.h"
#include "wire/msgpack_check.h"

/* The counter op that the rewind is currently processing. */
struct sum_op {
    const struct msy_pathlog_change *found;
    const struct msy_pathlog_decoded *said;
    uint32_t index;
    bool counts, counted; /* True if the op is in effect after the rewind (`counts`) and before it
                             (`counted`). */
};

static meshsync_status rewind_add(struct msy_rewind *rewind, const struct sum_op *op)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    const struct msy_pathlog_change *found = op->found;
    struct msy_rewind_add add = {.tip = msy_rewind_tip(found),
                                 .lsn = found->lsn,
                                 .exists = msy_rewind_exists(rewind, found->lsn),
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
    if (!msy_array_grow(rewind->pathlog.alloc, &rewind->adds, &rewind->adds_cap,
                        rewind->adds_count + 1, sizeof *rewind->adds)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    rewind->adds[rewind->adds_count] = add;
    rewind->adds_count += 1;
    return MESHSYNC_OK;
}

/* Records the range of increments that a reset covers. The range is needed only if an actor has
 * forked. After a fork, two increments can have the same actor and seq. The reset covers only the
 * increment that its author had seen. */
static meshsync_status rewind_add_reset_range(struct msy_rewind *rewind, const struct sum_op *op,
                                              const struct msy_leaf_reset *reset)
{
    if (!msy_store_forked(rewind->pathlog.txn)) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(rewind->pathlog.alloc, &rewind->reset_ranges, &rewind->reset_ranges_cap,
                        rewind->reset_ranges_count + 1, sizeof *rewind->reset_ranges)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    rewind->reset_ranges[rewind->reset_ranges_count] =
        (struct msy_rewind_reset){.actor = reset->actor,
                                  .seq = reset->seq,
                                  .lsn = op->found->lsn,
                                  .counts = op->counts,
                                  .counted = op->counted};
    rewind->reset_ranges_count += 1;
    return MESHSYNC_OK;
}

/*
 * Processes a counter reset. For each actor, the reset lists the sums that its author had seen. A
 * reset committed on this node covers all earlier changes in the local log, so older resets need
 * not be read. This does not hold for a reset written by an undo, which covers only the increments
 * that it references.
 */
static meshsync_status rewind_reset(struct msy_rewind *rewind, const struct sum_op *op)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    if (!op->counts && !op->counted) {
        return MESHSYNC_OK;
    }
    rewind->resets_undone = rewind->resets_undone || !op->counts;
    rewind->resets_done = rewind->resets_done || !op->counted;
    msy_cursor_init(&cursor, op->said->payload);
    bool good = msy_mp_array(&cursor, &count);
    for (uint32_t i = 0; i < count && good && status == MESHSYNC_OK; i++) {
        struct msy_leaf_reset reset;
        uint32_t parts = 0;
        good = msy_mp_array(&cursor, &parts) && parts == 4 &&
               msy_mp_bin_copy(&cursor, reset.actor.id, sizeof reset.actor.id) &&
               msy_mp_uint(&cursor, &reset.seq) && msy_mp_uint(&cursor, &reset.plus) &&
               msy_mp_uint(&cursor, &reset.minus);
        status = good ? rewind_add_reset_range(rewind, op, &reset) : MESHSYNC_E_STORE_CORRUPT;
        if (status == MESHSYNC_OK && op->counts) {
            status = msy_leaf_add_reset(&rewind->resets, &reset);
        }
    }
    rewind->resets_found =
        rewind->resets_found ||
        (op->counts && op->found->local && !op->found->exact && op->said->kills_count == 0);
    return good ? status : MESHSYNC_E_STORE_CORRUPT;
}

meshsync_status msy_rewind_reset_saw(struct msy_rewind *rewind, uint64_t lsn,
                                     const struct msy_rewind_add *add, bool *knew)
{
    struct msy_record record;
    struct msy_clear past = {.txn = rewind->pathlog.txn,
                             .space = rewind->pathlog.space,
                             .header = rewind->header,
                             .lsn = lsn,
                             .scratch = rewind->scratch};
    meshsync_status status = msy_history_record(rewind->pathlog.txn, lsn, &record);
    status = status == MESHSYNC_OK ? msy_control_header(&record, rewind->header) : status;
    if (status == MESHSYNC_OK) {
        msy_clear_init(&past, rewind->pathlog.alloc);
        status = msy_clear_has_ancestor(&past, &add->tip, add->lsn, knew);
        msy_clear_fini(&past);
    }
    return status;
}

/* ---- Undos that reference the ops they revert ---- */

bool msy_rewind_is_undo(uint32_t kind, uint32_t kills_count, meshsync_bytes payload)
{
    static const uint8_t nothing = 0x90; /* An empty array. */
    return kind == MSY_OP_RESET && kills_count > 0 &&
           msy_bytes_equal(payload, msy_bytes(&nothing, 1));
}

meshsync_status msy_rewind_add_runs(struct msy_rewind *rewind,
                                    const struct msy_pathlog_change *found,
                                    const struct msy_pathlog_decoded *undo, bool counts,
                                    bool counted)
{
    struct msy_pathlog_decoded said = *undo;
    for (uint32_t i = 0; i + 1 < said.kills_count; i += 2) {
        struct msy_rewind_run run = {.counts = counts, .counted = counted};
        msy_pathlog_next_kill(found, &said, &run.low, &run.low_index);
        msy_pathlog_next_kill(found, &said, &run.high, &run.high_index);
        if (!msy_array_grow(rewind->pathlog.alloc, &rewind->runs, &rewind->runs_cap,
                            rewind->runs_count + 1, sizeof *rewind->runs)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        rewind->runs[rewind->runs_count] = run;
        rewind->runs_count += 1;
    }
    return MESHSYNC_OK;
}

static meshsync_status rewind_runs(struct msy_rewind *rewind, const struct sum_op *op)
{
    if (!op->counts && !op->counted) {
        return MESHSYNC_OK;
    }
    /* The ops that this undo reverts may be old, so the backward scan of the history may have to go
     * further. */
    rewind->resets_undone = rewind->resets_undone || !op->counts;
    rewind->resets_done = rewind->resets_done || !op->counted;
    return msy_rewind_add_runs(rewind, op->found, op->said, op->counts, op->counted);
}

/* Sets *leads to true if `found` is the same change as `high`, or an ancestor of `high`. Both
 * changes have the same actor. Comparing sequence numbers is not enough, because the actor may have
 * forked. */
static meshsync_status rewind_is_ancestor(struct msy_rewind *rewind, const struct msy_ref *high,
                                          const struct msy_pathlog_change *found, bool *leads)
{
    struct msy_store_txn *txn = rewind->pathlog.txn;
    const uint32_t space = rewind->pathlog.space;
    struct msy_tip from = msy_rewind_tip(found);
    struct msy_tip to = {.actor = high->actor, .seq = high->seq};
    struct msy_epoch epoch;
    bool goes_on = true;
    msy_put_be64(to.hash, high->hash_prefix);
    meshsync_status status = msy_history_resolve_tip(txn, space, &from);
    if (status == MESHSYNC_OK) {
        status = msy_history_resolve_tip(txn, space, &to);
    }
    while (status == MESHSYNC_OK && goes_on && !msy_actor_equal(&to.actor, &from.actor)) {
        status = msy_history_epoch(txn, space, &to.actor, &epoch);
        goes_on = epoch.fork_line && epoch.has_predecessor;
        to = epoch.predecessor;
    }
    *leads = status == MESHSYNC_OK && goes_on && from.seq <= to.seq;
    return status;
}

/* Sets *in to true if the op lies in the range of ops given by `run`. */
static meshsync_status rewind_in_run(struct msy_rewind *rewind, const struct msy_rewind_run *run,
                                     const struct msy_pathlog_change *found, uint32_t index,
                                     bool *in)
{
    const struct msy_ref *low = &run->low;
    const struct msy_ref *high = &run->high;
    *in = msy_actor_equal(&low->actor, &found->actor) &&
          msy_actor_equal(&high->actor, &found->actor) &&
          (found->seq > low->seq || (found->seq == low->seq && index >= run->low_index)) &&
          (found->seq < high->seq || (found->seq == high->seq && index <= run->high_index));
    return *in && msy_store_forked(rewind->pathlog.txn)
               ? rewind_is_ancestor(rewind, high, found, in)
               : MESHSYNC_OK;
}

meshsync_status msy_rewind_is_undone(struct msy_rewind *rewind,
                                     const struct msy_pathlog_change *found, uint32_t index,
                                     bool *named)
{
    meshsync_status status = MESHSYNC_OK;
    *named = false;
    for (uint32_t i = 0; i < rewind->runs_count && !*named && status == MESHSYNC_OK; i++) {
        if (rewind->runs[i].counts) {
            status = rewind_in_run(rewind, &rewind->runs[i], found, index, named);
        }
    }
    return status;
}

meshsync_status msy_rewind_is_reenabled(struct msy_rewind *rewind,
                                        const struct msy_pathlog_change *found, uint32_t index,
                                        bool *freed)
{
    meshsync_status status = MESHSYNC_OK;
    *freed = false;
    for (uint32_t i = 0; i < rewind->runs_count && !*freed && status == MESHSYNC_OK; i++) {
        if (!rewind->runs[i].counts) {
            status = rewind_in_run(rewind, &rewind->runs[i], found, index, freed);
        }
    }
    return status;
}

/* Determines whether an op is in effect after the rewind (*counts) and before the rewind
 * (*counted). */
static meshsync_status rewind_in_effect(struct msy_rewind *rewind,
                                        const struct msy_pathlog_change *found, uint32_t index,
                                        bool *counts, bool *counted)
{
    meshsync_status status = MESHSYNC_OK;
    *counts = msy_rewind_in_target(rewind, found);
    *counted = msy_rewind_in_source(rewind, found);
    for (uint32_t i = 0; i < rewind->runs_count && status == MESHSYNC_OK; i++) {
        const struct msy_rewind_run *run = &rewind->runs[i];
        bool in = false;
        if ((run->counts && *counts) || (run->counted && *counted)) {
            status = rewind_in_run(rewind, run, found, index, &in);
        }
        *counts = *counts && !(in && run->counts);
        *counted = *counted && !(in && run->counted);
    }
    return status;
}

meshsync_status msy_rewind_sum_op(struct msy_rewind *rewind, const struct msy_pathlog_change *found,
                                  uint32_t index, const struct msy_pathlog_decoded *said)
{
    struct sum_op op = {.found = found, .said = said, .index = index};
    meshsync_status status = rewind_in_effect(rewind, found, index, &op.counts, &op.counted);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (rewind->undo_by_ref && msy_rewind_is_undo(said->kind, said->kills_count, said->payload)) {
        return rewind_runs(rewind, &op);
    }
    rewind->counter_found = rewind->counter_found || op.counts;
    rewind->counter_undone = rewind->counter_undone || (!op.counts && op.counted);
    return said->kind == MSY_OP_ADD ? rewind_add(rewind, &op) : rewind_reset(rewind, &op);
}

/* ---- Sums ---- */

/* Sets *takes to true if one of the leaf's resets covers the increment. If `wanted` is true, uses
 * the resets in effect after the rewind. Otherwise, uses the resets in effect before the rewind. */
static meshsync_status rewind_reset_covers(struct msy_rewind *rewind, const struct msy_leaf *leaf,
                                           const struct msy_rewind_add *add, bool wanted,
                                           bool *takes)
{
    meshsync_status status = MESHSYNC_OK;
    *takes = msy_leaf_resets(leaf, &add->tip.actor, add->tip.seq);
    if (!*takes || !msy_store_forked(rewind->pathlog.txn)) {
        return MESHSYNC_OK;
    }
    *takes = false;
    for (uint32_t i = 0; i < rewind->reset_ranges_count && !*takes && status == MESHSYNC_OK; i++) {
        const struct msy_rewind_reset *reset = &rewind->reset_ranges[i];
        if ((wanted ? reset->counts : reset->counted) && reset->lsn > add->lsn &&
            reset->seq >= add->tip.seq && msy_actor_equal(&reset->actor, &add->tip.actor)) {
            status = msy_rewind_reset_saw(rewind, reset->lsn, add, takes);
        }
    }
    return status;
}

meshsync_status msy_rewind_sum(struct msy_rewind *rewind, struct msy_leaf *leaf)
{
    meshsync_status status = MESHSYNC_OK;
    bool takes = false;
    for (uint32_t i = 0; i < rewind->adds_count && status == MESHSYNC_OK; i++) {
        const struct msy_rewind_add *add = &rewind->adds[i];
        status = add->counted ? status : rewind_reset_covers(rewind, leaf, add, false, &takes);
        if (add->counted || takes) {
            msy_leaf_subtract_delta(leaf, add->delta);
        }
    }
    leaf->resets_count = rewind->resets_undone ? 0 : leaf->resets_count;
    for (uint32_t i = 0; i < rewind->resets.resets_count && status == MESHSYNC_OK &&
                         (rewind->resets_undone || rewind->resets_done);
         i++) {
        status = msy_leaf_add_reset(leaf, &rewind->resets.resets[i]);
    }
    for (uint32_t i = 0; i < rewind->adds_count && status == MESHSYNC_OK; i++) {
        const struct msy_rewind_add *add = &rewind->adds[i];
        status = add->counts || !add->exists ? status
                                             : rewind_reset_covers(rewind, leaf, add, true, &takes);
        if (add->exists && (add->counts || takes)) {
            msy_leaf_add_delta(leaf, add->delta);
        }
    }
    return status;
}

/* Selects no changes, so that the rewind starts from an empty leaf. */
static bool rewind_select_none(const void *user, uint64_t lsn, bool holds)
{
    (void)user;
    (void)lsn;
    (void)holds;
    return false;
}

meshsync_status msy_rewind_counter(struct msy_rewind *rewind, meshsync_bytes key,
                                   struct msy_leaf *leaf)
{
    uint64_t lsn = leaf->last_lsn;
    meshsync_status status = msy_rewind_enter(rewind, key);
    rewind->from = 0;
    rewind->counted = rewind_select_none;
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    while (status == MESHSYNC_OK && lsn != 0) {
        msy_store_release(rewind->pathlog.txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = msy_pathlog_excerpt(&rewind->pathlog, lsn, msy_key_name(rewind->collection),
                                     rewind->path, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, msy_key_name(rewind->collection), rewind->path, &ops, &count);
        }
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded said;
            const struct msy_pathlog_op *op = &ops[count - 1 - i];
            lsn = op->before > lsn ? op->before : lsn;
            msy_pathlog_read(found, op, &said);
            if (said.kind == MSY_OP_ADD || said.kind == MSY_OP_RESET) {
                status = msy_rewind_sum_op(rewind, found, op->index, &said);
            }
        }
    }
    return status == MESHSYNC_OK ? msy_rewind_sum(rewind, leaf) : status;
}

/* ---- Folded counters ---- */

void msy_rewind_folded_begin(struct msy_rewind *rewind, struct msy_leaf *leaf)
{
    struct msy_folded *folded = leaf->folded;
    /* Whether a version 2 undo has an effect depends on the upgrade, which the rewind may omit. */
    rewind->derives = folded != NULL && (folded->old_undo || leaf->last_lsn >= rewind->from);
    while (folded != NULL && folded->omitted_count > 0 &&
           folded->omitted[folded->omitted_count - 1].lsn >= rewind->from) {
        folded->omitted_count -= 1; /* The scan reaches this change, and decides again. */
    }
}

meshsync_status msy_rewind_folded_add(struct msy_rewind *rewind, struct msy_leaf *leaf,
                                      const struct msy_pathlog_change *found,
                                      meshsync_bytes payload)
{
    const struct msy_folded_omitted add = {
        .lsn = found->lsn,
        .hash_prefix = msy_get_be64(found->hash),
        .sum = {found->actor, found->seq, msy_totals_of_op(payload)}};
    if (found->lsn < rewind->from || msy_rewind_in_target(rewind, found)) {
        return MESHSYNC_OK;
    }
    if (msy_rewind_exists(rewind, found->lsn)) {
        return msy_folded_omit(leaf, &add);
    }
    msy_folded_take(leaf, &add.sum);
    return MESHSYNC_OK;
}

meshsync_status msy_rewind_folded_reset(struct msy_rewind *rewind, struct msy_leaf *leaf,
                                        const struct msy_pathlog_change *found, uint32_t index)
{
    const struct msy_ref ref = msy_pathlog_ref(found);
    bool dead = false;
    const bool named = msy_rewind_take(rewind, &ref, index | MSY_REWIND_RESET_OP, &dead);
    meshsync_status status = MESHSYNC_OK;
    dead = dead || !msy_rewind_in_target(rewind, found);
    if (!dead && !named && !rewind->all && msy_rewind_in_source(rewind, found)) {
        return MESHSYNC_OK;
    }
    if (!dead) {
        status =
            msy_history_dead(rewind->pathlog.txn, rewind->pathlog.space, found->lsn, index, &dead);
    }
    rewind->derives = true;
    return status == MESHSYNC_OK ? msy_folded_set_reset(leaf, found->lsn, index, !dead) : status;
}

meshsync_status msy_rewind_folded_end(struct msy_rewind *rewind, struct msy_leaf *leaf)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    for (uint32_t i = rewind->killed && leaf->folded != NULL ? leaf->folded->resets_count : 0;
         i > 0 && status == MESHSYNC_OK; i--) {
        msy_store_release(rewind->pathlog.txn, mark);
        const struct msy_folded_reset reset = leaf->folded->resets[i - 1];
        struct msy_pathlog_change *found = NULL;
        status = msy_pathlog_excerpt(&rewind->pathlog, reset.lsn, msy_key_name(rewind->collection),
                                     rewind->path, &found);
        status = status == MESHSYNC_OK && found->discarded ? MESHSYNC_E_STORE_CORRUPT : status;
        if (status == MESHSYNC_OK) {
            const struct msy_ref ref = msy_pathlog_ref(found);
            const struct msy_rewind_dot *name =
                msy_rewind_find(rewind, &ref, reset.index | MSY_REWIND_RESET_OP);
            status =
                msy_folded_set_reset(leaf, reset.lsn, reset.index, name == NULL || !name->dead);
        }
    }
    return status == MESHSYNC_OK && rewind->derives ? msy_folded_derive(rewind, leaf, NULL)
                                                    : status;
}
