/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The counter at one path in a space of version 2. The undo names the chosen increments and resets,
 * which have no effect then (state/rewind_counter.h). So two undos at once take nothing off twice,
 * and none goes on from what a removed device may have said. Undos can be named as well: then what
 * they named has its effect again.
 */
#include "base/array.h"
#include "state/rewind_counter.h"
#include "undo/path.h"

/* Ops of one actor that follow each other at the path, and are all chosen. */
struct names_run {
    struct msy_actor actor;
    struct msy_undo_dot low, high;
};

/* Ops that an undo took back before the space was upgraded, in the way of undo/counter_v1.c: a
 * reset names runs of increments, and an increment names resets. */
struct names_done {
    uint32_t kind; /* Of these ops. */
    struct msy_ref low, high;
    uint32_t low_index, high_index;
};

struct names {
    struct msy_undo_path *at;
    struct names_run *runs; /* Owned: those that go on, one for each actor. */
    uint32_t runs_count, runs_cap;
    struct names_done *done; /* Owned. */
    uint32_t done_count, done_cap;
    /* Else the chosen undos took back just the other chosen ops, as in a second run. */
    bool needed;
    bool switches; /* This undo switches one of the ops on or off. */
    bool restores; /* A reset is among the chosen. */
};

static struct names_run *names_find(struct names *names, const struct msy_actor *actor)
{
    for (uint32_t i = 0; i < names->runs_count; i++) {
        if (msy_actor_equal(&names->runs[i].actor, actor)) {
            return &names->runs[i];
        }
    }
    return NULL;
}

static meshsync_status names_end(struct names *names, struct names_run *run)
{
    struct msy_undo_path *at = names->at;
    meshsync_status status = msy_undo_dot_add(at, &at->dots, run->low.lsn, run->low.index);
    if (status == MESHSYNC_OK) {
        status = msy_undo_dot_add(at, &at->dots, run->high.lsn, run->high.index);
    }
    names->runs_count -= 1;
    *run = names->runs[names->runs_count];
    return status;
}

/* The way leads back, so that an op is the first of its run so far. */
static meshsync_status names_put(struct names *names, const struct msy_back_change *change,
                                 uint32_t index)
{
    const struct msy_undo_dot dot = {change->lsn, index};
    struct names_run *run = names_find(names, &change->actor);
    if (run == NULL) {
        if (!msy_array_grow(names->at->alloc, &names->runs, &names->runs_cap, names->runs_count + 1,
                            sizeof *names->runs)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        run = &names->runs[names->runs_count];
        *run = (struct names_run){.actor = change->actor, .high = dot};
        names->runs_count += 1;
    }
    run->low = dot;
    /* Where actors forked a number does not say whose it is: each is named alone. */
    return msy_store_forked(names->at->txn) ? names_end(names, run) : MESHSYNC_OK;
}

static meshsync_status names_note_done(struct names *names, const struct msy_back_change *change,
                                       struct msy_back_said *said)
{
    const bool pairs = said->kind == MSY_OP_RESET;
    for (uint32_t i = pairs ? 1 : 0; i < said->kills_count; i += pairs ? 2 : 1) {
        if (!msy_array_grow(names->at->alloc, &names->done, &names->done_cap, names->done_count + 1,
                            sizeof *names->done)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        struct names_done *done = &names->done[names->done_count++];
        done->kind = pairs ? MSY_OP_ADD : MSY_OP_RESET;
        msy_back_kill(change, said, &done->low, &done->low_index);
        done->high = done->low;
        done->high_index = done->low_index;
        if (pairs) {
            msy_back_kill(change, said, &done->high, &done->high_index);
        }
    }
    return MESHSYNC_OK;
}

static bool names_is_done(const struct names *names, const struct msy_back_change *change,
                          uint32_t index, uint32_t kind)
{
    for (uint32_t i = 0; i < names->done_count; i++) {
        const struct names_done *done = &names->done[i];
        const uint64_t seq = change->seq;
        if (done->kind == kind && msy_actor_equal(&done->low.actor, &change->actor) &&
            (seq > done->low.seq || (seq == done->low.seq && index >= done->low_index)) &&
            (seq < done->high.seq || (seq == done->high.seq && index <= done->high_index))) {
            return true;
        }
    }
    return false;
}

static meshsync_status names_op(struct names *names, const struct msy_back_change *change,
                                const struct msy_back_op *op)
{
    struct msy_undo_path *at = names->at;
    struct msy_back_said said;
    bool named = false;
    bool freed = false;
    msy_back_read(change, op, &said);
    if (said.kind != MSY_OP_ADD && said.kind != MSY_OP_RESET) {
        return MESHSYNC_OK;
    }
    names->switches = names->switches || msy_undo_switches(at->undo, change->lsn);
    /* An undo that stays may have named it already. */
    meshsync_status status = msy_without_named(&at->without, change, op->index, &named);
    if (status == MESHSYNC_OK) {
        status = msy_without_freed(&at->without, change, op->index, &freed);
    }
    const bool stands = status == MESHSYNC_OK && !named && change->counts;
    const bool undoes = msy_without_is_undo(said.kind, said.kills_count, said.payload);
    if (!msy_undo_has(at->undo, change->lsn) ||
        names_is_done(names, change, op->index, said.kind)) {
        struct names_run *run = names_find(names, &change->actor);
        names->needed = names->needed || freed;
        names->restores = names->restores || (freed && said.kind == MSY_OP_ADD);
        if (stands && !undoes) {
            status = names_note_done(names, change, &said);
        }
        return status == MESHSYNC_OK && run != NULL ? names_end(names, run) : status;
    }
    if (!stands) {
        return status;
    }
    names->needed = names->needed || (!freed && !undoes);
    names->restores = names->restores || (said.kind == MSY_OP_RESET && !undoes && !freed);
    return names_put(names, change, op->index);
}

/* Did a chosen undo take back something from before the first chosen change? */
static meshsync_status names_look_before(struct names *names)
{
    const struct msy_undo_path *at = names->at;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->without.runs_count && !names->needed; i++) {
        const struct msy_without_run *run = &at->without.runs[i];
        uint8_t prefix[8];
        uint64_t lsn = 0;
        if (!run->counts) {
            msy_put_be64(prefix, run->low.hash_prefix);
            status = msy_history_find(at->txn, at->without.back.space, &run->low.actor,
                                      run->low.seq, prefix, &lsn);
            names->needed = status != MESHSYNC_OK || lsn < at->undo->from;
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status names_find_all(struct names *names)
{
    struct msy_undo_path *at = names->at;
    uint64_t lsn = at->now.last_lsn;
    meshsync_status status = MESHSYNC_OK;
    while (lsn >= at->undo->from && lsn != 0 && status == MESHSYNC_OK) {
        struct msy_back_change *found = NULL;
        const struct msy_back_op *ops = NULL;
        uint32_t count = 0;
        status = msy_back_change(&at->without.back, lsn, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_back_ops(found, msy_key_name(at->schema.name), at->path, &ops, &count);
        }
        for (uint32_t i = count; i > 0 && status == MESHSYNC_OK; i--) {
            lsn = ops[i - 1].before > lsn ? ops[i - 1].before : lsn;
            status = names_op(names, found, &ops[i - 1]);
        }
    }
    while (names->runs_count > 0 && status == MESHSYNC_OK) {
        status = names_end(names, names->runs);
    }
    return status;
}

meshsync_status msy_undo_names(struct msy_undo_path *at, bool differs)
{
    static const uint8_t nothing = 0x90; /* An empty array: it states no sums. */
    struct names names = {.at = at};
    at->dots.count = 0;
    meshsync_status status = names_find_all(&names);
    if (status == MESHSYNC_OK) {
        status = names_look_before(&names);
    }
    at->dots.count = names.needed && (names.switches || differs) ? at->dots.count : 0;
    if (status == MESHSYNC_OK && at->dots.count > 0) {
        at->effect.restored = at->effect.restored || names.restores;
        status = msy_undo_write(at, MSY_OP_RESET, msy_bytes(&nothing, 1));
    }
    msy_free(at->alloc, names.done, names.done_cap * sizeof *names.done);
    msy_free(at->alloc, names.runs, names.runs_cap * sizeof *names.runs);
    return status;
}
