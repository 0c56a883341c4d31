/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undoes changes to a counter in a version 1 space.
 *
 * A reset lists, for each actor, the sums to subtract. Only the greatest reset for an actor takes
 * effect. To cancel increments, an undo therefore writes a new reset. The new sums are the previous
 * reset's sums plus the undone increments. Two concurrent undos write the same sums, so the
 * increments are cancelled only once.
 *
 * The new reset references the previous resets whose sums it includes. For each sequence of
 * consecutive cancelled increments, it also references the first and the last op. A later undo can
 * thus tell which increments are already cancelled.
 *
 * The new reset keeps the seq of the previous reset, or uses 1 if there is none. A concurrent reset
 * by an application therefore wins over the undo's reset. The undo thus cannot bring back
 * increments that the application has cancelled.
 *
 * A reset cannot be undone by a smaller reset, because the greater one would still win. The undo
 * adds a compensating increment instead. Two concurrent undos each add this increment. The next
 * undo sees that both increments reference the same reset, and cancels the duplicate.
 */
#include "undo/helpers.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "wire/msgpack_check.h"

/* Position of the last op of an actor that a reset covers. Within its own change, a reset covers
 * only the ops that precede it. */
struct counter_end {
    uint64_t seq;
    uint32_t index;
};

struct counter_actor {
    struct msy_actor actor;
    struct msy_leaf_reset now, then; /* The actor's winning reset before this undo (`now`) and after
                                        it (`then`). */
    struct counter_end now_end, then_end; /* Last op that a reset covers, before this undo
                                             (`now_end`) and after it (`then_end`). */
    struct msy_undo_dot now_dot;          /* Dot of the reset in the `now` field. The LSN is 0 until
                                             that reset is found in the history. */
    struct msy_undo_dot said_by;          /* The most recently visited reset that lists this
                                             actor. */
    bool said_now, said_then;             /* True if the reset in said_by is in effect before this
                                             undo (said_now) and after it (said_then). */
    /* `takes` is true if there are increments to cancel. `runs` is true while consecutive
     * increments are being collected. */
    bool takes, runs;
    uint64_t plus, minus;
    struct msy_undo_dot high, low; /* Last and first op of the consecutive increments being
                                      collected. */
};

/* A range of ops that an earlier undo references. The range holds either consecutive increments of
 * one actor, or one reset whose sums the earlier undo included. */
struct counter_span {
    struct msy_ref low, high;
    uint32_t low_index, high_index;
    bool now, then; /* True if the range applies before this undo (`now`) and after it (`then`). */
};

/* An increment that an earlier undo added to compensate for resets. */
struct counter_compensation {
    struct msy_actor actor;
    struct msy_undo_dot dot;
    int64_t delta;
    bool chosen; /* True if the current undo also reverts one of the resets that this increment
                    compensates for. */
};

/* A reset that a compensating increment references. */
struct counter_reset_ref {
    struct msy_ref ref;
    uint32_t index;
    uint32_t back;
};

struct counter {
    struct msy_undo_path *at;
    struct counter_actor *actors; /* Owned. */
    uint32_t actors_count, actors_cap;
    struct counter_span *spans; /* Owned. */
    uint32_t spans_count, spans_cap;
    struct counter_compensation *backs; /* Owned. */
    uint32_t backs_count, backs_cap;
    struct counter_reset_ref *names; /* Owned. */
    uint32_t names_count, names_cap;
    struct msy_undo_dots resets; /* The resets being undone. */
    struct msy_undo_dots runs;   /* The ranges of increments to cancel, each stored as its first and
                                    last op. */
    uint32_t unmet;              /* Number of actors that have increments to cancel and whose
                                    current reset has not been found yet. */
    uint64_t plus, minus;        /* Sums that the undone resets cancelled, and that must now be
                                    restored. */
    int64_t back;                /* Amount that earlier undos already restored. */
    bool touched, was_back;
    bool exists, differs; /* `exists` is true if the counter exists after the undo. `differs` is
                             true if the undo changes its value. */
};

static void counter_fini(struct counter *counter)
{
    struct msy_alloc *alloc = counter->at->alloc;
    msy_free(alloc, counter->actors, counter->actors_cap * sizeof *counter->actors);
    msy_free(alloc, counter->spans, counter->spans_cap * sizeof *counter->spans);
    msy_free(alloc, counter->backs, counter->backs_cap * sizeof *counter->backs);
    msy_free(alloc, counter->names, counter->names_cap * sizeof *counter->names);
    msy_free(alloc, counter->resets.items, counter->resets.cap * sizeof *counter->resets.items);
    msy_free(alloc, counter->runs.items, counter->runs.cap * sizeof *counter->runs.items);
}

/* ---- Actors ---- */

static void counter_find_reset(const struct msy_leaf *leaf, const struct msy_actor *actor,
                               struct msy_leaf_reset *reset)
{
    for (uint32_t i = 0; i < leaf->resets_count; i++) {
        if (msy_actor_equal(&leaf->resets[i].actor, actor)) {
            *reset = leaf->resets[i];
        }
    }
}

/* Returns the state for an actor, or NULL if none has been created yet. */
static struct counter_actor *counter_known(const struct counter *counter,
                                           const struct msy_actor *actor)
{
    for (uint32_t i = counter->actors_count; i > 0; i--) {
        if (msy_actor_equal(&counter->actors[i - 1].actor, actor)) {
            return &counter->actors[i - 1];
        }
    }
    return NULL;
}

/* Finds or creates the state for an actor. Returns NULL if allocation fails. */
static struct counter_actor *counter_actor(struct counter *counter, const struct msy_actor *actor)
{
    struct msy_undo_path *at = counter->at;
    struct counter_actor *found = counter_known(counter, actor);
    if (found != NULL) {
        return found;
    }
    if (!msy_array_grow(at->alloc, &counter->actors, &counter->actors_cap,
                        counter->actors_count + 1, sizeof *counter->actors)) {
        return NULL;
    }
    found = &counter->actors[counter->actors_count];
    memset(found, 0, sizeof *found);
    found->actor = *actor;
    counter_find_reset(&at->now, actor, &found->now);
    counter_find_reset(&at->then, actor, &found->then);
    counter->actors_count += 1;
    return found;
}

/* ---- Resets ---- */

static bool counter_ref_is(const struct msy_ref *ref, const struct msy_ref *other)
{
    return ref->seq == other->seq && ref->hash_prefix == other->hash_prefix &&
           msy_actor_equal(&ref->actor, &other->actor);
}

/* Determines whether a reset remains in effect because a later reset includes its sums. Sets *now
 * to the answer before this undo, and *then to the answer after it. */
static void counter_chained(const struct counter *counter, const struct msy_ref *ref,
                            uint32_t index, bool *now, bool *then)
{
    *now = false;
    *then = false;
    for (uint32_t i = 0; i < counter->spans_count; i++) {
        const struct counter_span *span = &counter->spans[i];
        if (span->low_index == index && span->high_index == index &&
            counter_ref_is(&span->low, ref) && counter_ref_is(&span->high, ref)) {
            *now = *now || span->now;
            *then = *then || span->then;
        }
    }
}

static bool counter_up_to(const struct counter_end *end, uint64_t seq, uint32_t index)
{
    return seq < end->seq || (seq == end->seq && index <= end->index);
}

static bool counter_reset_equal(const struct msy_leaf_reset *reset,
                                const struct msy_leaf_reset *other)
{
    return reset->seq == other->seq && reset->plus == other->plus && reset->minus == other->minus;
}

/* Records the ranges of ops that are referenced by a reset from an earlier undo. Each range is
 * given as a pair of dots. */
static meshsync_status counter_spans(struct counter *counter, struct msy_undo_op *op, bool now,
                                     bool then)
{
    const struct msy_undo_dot self = {op->change->lsn, op->op->index};
    for (uint32_t i = 0; i + 1 < op->decoded.kills_count; i += 2) {
        struct counter_span span = {.now = now, .then = then};
        msy_pathlog_next_kill(op->change, &op->decoded, &span.low, &span.low_index);
        msy_pathlog_next_kill(op->change, &op->decoded, &span.high, &span.high_index);
        const struct counter_actor *of = counter_known(counter, &span.low.actor);
        if (of != NULL && of->said_by.lsn == self.lsn && of->said_by.index == self.index) {
            span.now = of->said_now;
            span.then = of->said_then;
        }
        if (!msy_array_grow(counter->at->alloc, &counter->spans, &counter->spans_cap,
                            counter->spans_count + 1, sizeof *counter->spans)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        counter->spans[counter->spans_count] = span;
        counter->spans_count += 1;
    }
    return MESHSYNC_OK;
}

/* Records a reset that is being undone. Also adds up the increments that earlier undos wrote to
 * compensate for this reset. */
static meshsync_status counter_chosen_reset(struct counter *counter, const struct msy_ref *ref,
                                            const struct msy_undo_dot *dot)
{
    for (uint32_t i = 0; i < counter->names_count; i++) {
        const struct counter_reset_ref *name = &counter->names[i];
        struct counter_compensation *back = &counter->backs[name->back];
        if (name->index == dot->index && counter_ref_is(&name->ref, ref) && !back->chosen) {
            back->chosen = true;
            counter->back += back->delta;
            counter->was_back = true;
        }
    }
    counter->touched = true;
    return msy_undo_dot_add(counter->at, &counter->resets, dot->lsn, dot->index);
}

static meshsync_status counter_reset(struct counter *counter, struct msy_undo_op *op)
{
    const struct msy_ref ref = msy_pathlog_ref(op->change);
    const struct msy_undo_dot self = {op->change->lsn, op->op->index};
    struct msy_cursor cursor;
    uint32_t count = 0;
    bool now = false;
    bool then = false;
    bool now_any = false;
    bool then_any = false;
    counter_chained(counter, &ref, self.index, &now, &then);
    msy_cursor_init(&cursor, op->decoded.payload);
    bool good = msy_mp_array(&cursor, &count);
    for (uint32_t i = 0; i < count && good; i++) {
        struct msy_leaf_reset reset;
        uint32_t parts = 0;
        good = msy_mp_array(&cursor, &parts) &&
               msy_mp_bin_copy(&cursor, reset.actor.id, sizeof reset.actor.id) &&
               msy_mp_uint(&cursor, &reset.seq) && msy_mp_uint(&cursor, &reset.plus) &&
               msy_mp_uint(&cursor, &reset.minus);
        struct counter_actor *of = good ? counter_actor(counter, &reset.actor) : NULL;
        if (of == NULL) {
            return good ? MESHSYNC_E_NO_MEMORY : MESHSYNC_E_STORE_CORRUPT;
        }
        const bool is_now = counter_reset_equal(&reset, &of->now);
        if (is_now && of->now_dot.lsn == 0) {
            of->now_dot = self;
            counter->unmet -= of->takes ? 1 : 0;
        }
        of->said_by = self;
        /* A reset written by an undo is in effect if it is the actor's greatest reset. It is also
         * in effect if a later, effective reset includes its sums. */
        of->said_now = now || is_now || op->decoded.kills_count == 0;
        of->said_then =
            !op->omitted && (then || of->said_now || counter_reset_equal(&reset, &of->then));
        now_any = now_any || of->said_now;
        then_any = then_any || of->said_then;
        if (op->decoded.kills_count == 0) { /* If the reset was not written by an undo, it covers
                                               every increment that its author had seen. */
            const bool own = reset.seq == ref.seq && msy_actor_equal(&reset.actor, &ref.actor);
            const struct counter_end end = {reset.seq, own ? self.index : UINT32_MAX};
            of->now_end = of->said_now && !counter_up_to(&of->now_end, end.seq, end.index)
                              ? end
                              : of->now_end;
            of->then_end = of->said_then && !counter_up_to(&of->then_end, end.seq, end.index)
                               ? end
                               : of->then_end;
        }
    }
    if (op->omitted) {
        meshsync_status status = counter_chosen_reset(counter, &ref, &self);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return counter_spans(counter, op, now_any, then_any);
}

/* ---- Increments ---- */

static void counter_is_cancelled(const struct counter *counter, const struct counter_actor *of,
                                 const struct msy_undo_op *op, bool *now, bool *then)
{
    const uint64_t seq = op->change->seq;
    const uint32_t index = op->op->index;
    *now = counter_up_to(&of->now_end, seq, index);
    *then = counter_up_to(&of->then_end, seq, index);
    for (uint32_t i = 0; i < counter->spans_count; i++) {
        const struct counter_span *span = &counter->spans[i];
        const bool in =
            msy_actor_equal(&span->low.actor, &of->actor) &&
            (seq > span->low.seq || (seq == span->low.seq && index >= span->low_index)) &&
            (seq < span->high.seq || (seq == span->high.seq && index <= span->high_index));
        *now = *now || (in && span->now);
        *then = *then || (in && span->then);
    }
}

static meshsync_status counter_end_run(struct counter *counter, struct counter_actor *of)
{
    if (!of->runs) {
        return MESHSYNC_OK;
    }
    of->runs = false;
    meshsync_status status =
        msy_undo_dot_add(counter->at, &counter->runs, of->low.lsn, of->low.index);
    return status == MESHSYNC_OK
               ? msy_undo_dot_add(counter->at, &counter->runs, of->high.lsn, of->high.index)
               : status;
}

static void counter_sum(int64_t delta, uint64_t *plus, uint64_t *minus)
{
    if (delta >= 0) {
        *plus += (uint64_t)delta;
    } else {
        *minus += UINT64_C(0) - (uint64_t)delta;
    }
}

/* Records the resets that an increment compensates for, if any. */
static meshsync_status counter_add_compensation(struct counter *counter, struct msy_undo_op *op,
                                                int64_t delta)
{
    struct msy_alloc *alloc = counter->at->alloc;
    const uint32_t kills = op->decoded.kills_count;
    if (kills == 0) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(alloc, &counter->backs, &counter->backs_cap, counter->backs_count + 1,
                        sizeof *counter->backs) ||
        !msy_array_grow(alloc, &counter->names, &counter->names_cap, counter->names_count + kills,
                        sizeof *counter->names)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    counter->backs[counter->backs_count] = (struct counter_compensation){
        .actor = op->change->actor, .dot = {op->change->lsn, op->op->index}, .delta = delta};
    for (uint32_t i = 0; i < kills; i++) {
        struct counter_reset_ref *name = &counter->names[counter->names_count];
        msy_pathlog_next_kill(op->change, &op->decoded, &name->ref, &name->index);
        name->back = counter->backs_count;
        counter->names_count += 1;
    }
    counter->backs_count += 1;
    return MESHSYNC_OK;
}

static meshsync_status counter_increment(struct counter *counter, struct msy_undo_op *op)
{
    struct counter_actor *of = counter_known(counter, &op->change->actor);
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    int64_t delta = 0;
    bool now = false;
    bool then = false;
    if (of == NULL && !op->omitted && op->decoded.kills_count == 0) {
        return MESHSYNC_OK; /* Nothing to do: the increment is not being undone, and no reset covers
                               it. */
    }
    of = of != NULL ? of : counter_actor(counter, &op->change->actor);
    if (of == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_cursor_init(&cursor, op->decoded.payload);
    if (!msy_mp_read(&cursor, &head)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(&delta, &head.number, sizeof delta);
    counter_is_cancelled(counter, of, op, &now, &then);
    if (!op->omitted) {
        meshsync_status status = counter_end_run(counter, of);
        if (now && !then) {
            counter_sum(delta, &counter->plus, &counter->minus);
        }
        return status == MESHSYNC_OK && !now ? counter_add_compensation(counter, op, delta)
                                             : status;
    }
    counter->touched = true;
    if (now) {
        return counter_end_run(counter, of);
    }
    counter->unmet += !of->takes && of->now.seq > 0 && of->now_dot.lsn == 0 ? 1 : 0;
    of->takes = true;
    counter_sum(delta, &of->plus, &of->minus);
    of->low = (struct msy_undo_dot){op->change->lsn, op->op->index};
    of->high = of->runs ? of->high : of->low;
    of->runs = true;
    return MESHSYNC_OK;
}

static meshsync_status counter_visit(void *user, struct msy_undo_op *op, bool *stop)
{
    struct counter *counter = (struct counter *)user;
    if (op->change->lsn < counter->at->undo->from && counter->resets.count == 0 &&
        counter->unmet == 0) {
        *stop = true;
        return MESHSYNC_OK;
    }
    switch (op->decoded.kind) {
    case MSY_OP_ADD: return counter_increment(counter, op);
    case MSY_OP_RESET: return counter_reset(counter, op);
    default: return MESHSYNC_OK;
    }
}

/* ---- Writing ---- */

static int counter_order(const void *a, const void *b)
{
    return msy_actor_compare(&((const struct counter_actor *)a)->actor,
                             &((const struct counter_actor *)b)->actor);
}

static meshsync_status counter_put_actor(struct msy_buf *out, const struct counter_actor *of)
{
    const uint64_t numbers[] = {of->now.seq > 0 ? of->now.seq : 1, of->now.plus + of->plus,
                                of->now.minus + of->minus};
    meshsync_status status = msy_mp_put_array(out, 4);
    if (status == MESHSYNC_OK) {
        status = msy_mp_put_bin(out, msy_bytes(of->actor.id, sizeof of->actor.id));
    }
    for (size_t i = 0; i < 3 && status == MESHSYNC_OK; i++) {
        status = msy_mp_put_uint(out, numbers[i]);
    }
    return status;
}

static meshsync_status counter_cancel(struct counter *counter, uint32_t takes)
{
    struct msy_undo_path *at = counter->at;
    msy_buf_reset(&at->payload);
    meshsync_status status = msy_mp_put_array(&at->payload, takes);
    qsort(counter->actors, counter->actors_count, sizeof *counter->actors, counter_order);
    for (uint32_t i = 0; i < counter->actors_count && status == MESHSYNC_OK; i++) {
        struct counter_actor *of = &counter->actors[i];
        if (!of->takes) {
            continue;
        }
        status = counter_put_actor(&at->payload, of);
        for (uint32_t k = 0; k < 2 && of->now_dot.lsn != 0 && status == MESHSYNC_OK; k++) {
            status = msy_undo_dot_add(at, &at->dots, of->now_dot.lsn, of->now_dot.index);
        }
    }
    for (uint32_t i = 0; i < counter->runs.count && status == MESHSYNC_OK; i++) {
        const struct msy_undo_dot *dot = &counter->runs.items[i];
        status = msy_undo_dot_add(at, &at->dots, dot->lsn, dot->index);
    }
    return status == MESHSYNC_OK ? msy_undo_write(at, MSY_OP_RESET, msy_buf_bytes(&at->payload))
                                 : status;
}

/* Writes an increment that compensates for the undone resets. */
static meshsync_status counter_add(struct counter *counter, int64_t delta)
{
    struct msy_undo_path *at = counter->at;
    msy_buf_reset(&at->payload);
    meshsync_status status = msy_mp_put_int(&at->payload, delta);
    for (uint32_t i = 0; i < counter->resets.count && status == MESHSYNC_OK; i++) {
        const struct msy_undo_dot *dot = &counter->resets.items[i];
        status = msy_undo_dot_add(at, &at->dots, dot->lsn, dot->index);
    }
    at->effect.added = true;
    at->effect.restored = true;
    return status == MESHSYNC_OK ? msy_undo_write(at, MSY_OP_ADD, msy_buf_bytes(&at->payload))
                                 : status;
}

/* Cancels the compensating increments that earlier undos added. Called when the undone resets leave
 * nothing to restore. */
static meshsync_status counter_cancel_compensations(struct counter *counter)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < counter->backs_count && status == MESHSYNC_OK; i++) {
        const struct counter_compensation *back = &counter->backs[i];
        struct counter_actor *of = counter_known(counter, &back->actor);
        if (!back->chosen || of == NULL) {
            continue;
        }
        of->takes = true;
        counter_sum(back->delta, &of->plus, &of->minus);
        for (uint32_t k = 0; k < 2 && status == MESHSYNC_OK; k++) {
            status = msy_undo_dot_add(counter->at, &counter->runs, back->dot.lsn, back->dot.index);
        }
    }
    counter->back = 0;
    return status;
}

static meshsync_status counter_write(struct counter *counter)
{
    const struct msy_leaf *now = &counter->at->now;
    uint64_t off = 0;
    uint64_t plus = now->plus; /* Sums that will remain after all resets. */
    uint64_t minus = now->minus;
    uint32_t takes = 0;
    for (uint32_t i = 0; i < now->resets_count; i++) {
        plus -= now->resets[i].plus;
        minus -= now->resets[i].minus;
    }
    for (uint32_t i = 0; i < counter->actors_count; i++) {
        const struct counter_actor *of = &counter->actors[i];
        takes += of->takes ? 1 : 0;
        off += of->plus - of->minus;
        plus -= of->plus;
        minus -= of->minus;
    }
    const uint64_t missing = counter->plus - counter->minus - (uint64_t)counter->back;
    const bool remains = plus != 0 || minus != 0;
    const bool shows_zero = !remains && missing == 0 && counter->plus != 0 && !counter->was_back;
    const bool exists = remains || missing != 0 || shows_zero;
    if (missing == off && (msy_leaf_sum(now) != 0 || exists == counter->exists)) {
        return MESHSYNC_OK; /* The counter already has the value that the undo would give it. */
    }
    counter->exists = exists;
    counter->differs = missing != off;
    meshsync_status status = takes > 0 ? counter_cancel(counter, takes) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && missing != 0) {
        int64_t delta = 0;
        memcpy(&delta, &missing, sizeof delta);
        return counter_add(counter, delta);
    }
    if (status == MESHSYNC_OK && shows_zero) {
        status = counter_add(counter, 1);
        return status == MESHSYNC_OK ? counter_add(counter, -1) : status;
    }
    return status;
}

static meshsync_status counter_run(struct counter *counter)
{
    struct msy_undo_path *at = counter->at;
    at->dots.count = 0;
    meshsync_status status =
        msy_undo_ops(at, at->path, at->now.last_lsn, 0, counter_visit, counter);
    for (uint32_t i = 0; i < counter->actors_count && status == MESHSYNC_OK; i++) {
        status = counter_end_run(counter, &counter->actors[i]);
    }
    if (status == MESHSYNC_OK && counter->plus == 0 && counter->minus == 0 && counter->was_back) {
        status = counter_cancel_compensations(counter);
    }
    return status == MESHSYNC_OK && counter->touched ? counter_write(counter) : status;
}

meshsync_status msy_undo_counter(struct msy_undo_path *at)
{
    const bool existed = msy_undo_has_counter(&at->now);
    const bool changed = at->effect.changed;
    struct counter counter = {.at = at, .exists = existed};
    if (at->rewind.undo_by_ref) {
        counter.exists = msy_undo_has_counter(&at->then);
        counter.differs = msy_leaf_sum(&at->then) != msy_leaf_sum(&at->now);
    }
    const bool differs = counter.differs || counter.exists != existed;
    meshsync_status status = at->rewind.folded        ? msy_undo_counter_v3(at, differs)
                             : at->rewind.undo_by_ref ? msy_undo_counter_v2(at, differs)
                                                      : counter_run(&counter);
    /* An undo can write ops that do not alter the counter's value. Report the path as changed only
     * if a read can see a difference. */
    at->effect.changed =
        changed || (at->effect.changed && (counter.differs || counter.exists != existed));
    at->effect.exists = at->effect.exists || counter.exists;
    counter_fini(&counter);
    return status;
}
