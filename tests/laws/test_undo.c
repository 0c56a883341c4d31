/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that undo is exact. After a random history, one replica undoes some changes. Each path must
 * then equal a naive replay of the other changes, except that a value stays deleted if a later
 * writer knew of the deletion and wrote something else. Repeating the undo must do nothing, undoing
 * it must restore the previous state, and one more run must resolve concurrent undos and writes.
 *
 * From version 2 on, changes can also be excluded after an undo. All replicas must then agree on
 * each counter: the authorized increments, minus those removed by an authorized reset or undo.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/path_encoding.h"
#include "laws/schedule.h"
#include "replica/machine.h"
#include "tries.h"
#include "undo/undo.h"
#include "wire/change_lineage.h"
#include "wire/msgpack_check.h"

enum {
    SCHEDULES_DEFAULT = 1000,
    SEED_BASE = 90000,
    STEPS_MAX = 1000,
    EXCLUDES_PERCENT = 10,
    LSNS = 40
};

static struct {
    uint64_t undone, restored, left, added, steps, twice, met;
} reached;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&schedule_lab.prng, bound);
}

/* ---- What should be there ---- */

static bool below(meshsync_bytes path, meshsync_bytes top)
{
    return path.len >= top.len && memcmp(path.data, top.data, top.len) == 0;
}

static meshsync_bytes name_of(const struct msy_change *change, const struct msy_op *op)
{
    return change->collections[op->collection];
}

/* Did an op of this change remove what lives there? */
static bool removed_by(uint32_t killer, const struct model_live *live)
{
    const struct model *model = &schedule_lab.model;
    const struct msy_change *change = &model->changes[killer].parsed;
    const meshsync_bytes collection = msy_key_name(lab_table[live->collection].name);
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        if (!msy_bytes_equal(name_of(change, op), collection)) {
            continue;
        }
        if (op->kind == MSY_OP_CLEAR && below(live->path, op->path) &&
            model_sees(model, killer, live->change)) {
            return true;
        }
        for (uint32_t k = 0; k < op->kills_count && msy_bytes_equal(op->path, live->path); k++) {
            const struct msy_kill *kill = &change->kills[op->kills_first + k];
            const struct msy_ref *ref = kill->ref > 0 ? &change->refs[kill->ref - 1] : NULL;
            uint8_t prefix[8];
            if (ref == NULL) {
                continue; /* What it put itself does not come back. */
            }
            msy_put_be64(prefix, ref->hash_prefix);
            if (kill->index == live->index &&
                model_find(model, &ref->actor, ref->seq, prefix, 8) == (int32_t)live->change) {
                return true;
            }
        }
    }
    return false;
}

/* Did this change write in the place of what lives there? */
static bool wrote_in_place(uint32_t writer, const struct model_live *live)
{
    const struct msy_change *change = &schedule_lab.model.changes[writer].parsed;
    const meshsync_bytes collection = msy_key_name(lab_table[live->collection].name);
    const bool scalar =
        lab_table[live->collection].type == MESHSYNC_MAP && live->kind == MSY_OP_VALUE;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        const bool puts =
            op->kind != MSY_OP_ERASE && op->kind != MSY_OP_RESET && op->kind != MSY_OP_CLEAR;
        if (msy_bytes_equal(name_of(change, op), collection) &&
            ((msy_bytes_equal(op->path, live->path) && op->kind != MSY_OP_RESET) ||
             (op->kind == MSY_OP_VALUE && below(live->path, op->path)) ||
             (scalar && puts && below(op->path, live->path)))) {
            return true;
        }
    }
    return false;
}

static bool stands(const struct model_set *accepted, const struct model_set *chosen,
                   const struct model_live *live)
{
    const struct model *model = &schedule_lab.model;
    for (uint32_t k = 0; k < model->count; k++) {
        if (!model_set_has(chosen, k) || !removed_by(k, live)) {
            continue;
        }
        for (uint32_t i = 0; i < model->count; i++) {
            if (i != live->change && model_set_has(accepted, i) && !model_set_has(chosen, i) &&
                wrote_in_place(i, live) && model_sees(model, i, k)) {
                return true;
            }
        }
    }
    return false;
}

static bool lives_in(const struct model_lives *lives, const struct model_live *live)
{
    for (uint32_t i = 0; i < lives->count; i++) {
        if (lives->items[i].change == live->change && lives->items[i].index == live->index &&
            lives->items[i].kind != MSY_OP_ADD) {
            return true;
        }
    }
    return false;
}

/* Ops on counters that do not matter since an undo took them back; NULL: none. */
static uint8_t *undone;

/* The changes that are being undone; NULL: none. */
static const struct model_set *undoing;

/* Did a change in the set, having seen another, replace all of a map at or above one of its ops? */
static bool replaced_later(const struct model_set *set, uint32_t earlier, const struct msy_op *of)
{
    const struct model *model = &schedule_lab.model;
    const meshsync_bytes collection = name_of(&model->changes[earlier].parsed, of);
    for (uint32_t i = 0; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        for (uint32_t k = 0; k < change->ops_count && model_set_has(set, i); k++) {
            const struct msy_op *op = &change->ops[k];
            if ((op->kind == MSY_OP_VALUE || op->kind == MSY_OP_CLEAR) &&
                msy_bytes_equal(name_of(change, op), collection) && below(of->path, op->path) &&
                model_sees(model, i, earlier)) {
                return true;
            }
        }
    }
    return false;
}

/* A reset that is undone still holds where a later write replaced the counter. */
static bool matters(const struct model_set *set, uint32_t change, uint32_t op)
{
    const struct msy_op *of = &schedule_lab.model.changes[change].parsed.ops[op];
    const bool holds = undoing != NULL && model_set_has(undoing, change) &&
                       of->kind == MSY_OP_RESET && replaced_later(set, change, of);
    return (model_set_has(set, change) || holds) &&
           (undone == NULL || undone[schedule_lab.model.changes[change].ops_first + op] == 0);
}

/* Up to which number of an actor the changes reset a counter: its seq and, where the reset stands
 * in the same change, its index. */
static uint64_t reset_up_to(const struct model_set *set, const struct msy_actor *actor,
                            meshsync_bytes collection, meshsync_bytes path)
{
    const struct model *model = &schedule_lab.model;
    uint64_t most = 0;
    for (uint32_t i = 0; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        for (uint32_t k = 0; k < change->ops_count; k++) {
            const struct msy_op *op = &change->ops[k];
            struct msy_cursor cursor;
            uint32_t count = 0;
            if (op->kind != MSY_OP_RESET || !matters(set, i, k) ||
                !msy_bytes_equal(op->path, path) ||
                !msy_bytes_equal(name_of(change, op), collection)) {
                continue;
            }
            assert_true(msy_ranges_open(&cursor, op->payload, &count));
            for (; count > 0; count--) {
                struct msy_counter_range range;
                assert_true(msy_ranges_next(&cursor, &range));
                const bool own = msy_actor_equal(&change->header.actor, &range.actor) &&
                                 change->header.seq == range.last;
                const uint64_t here = range.last << 32 | (own ? k : UINT32_MAX);
                most = range.first == 0 && msy_actor_equal(&range.actor, actor) && here > most
                           ? here
                           : most;
            }
        }
    }
    return most;
}

/* Adds one number to the counter among lives. */
static void count_one(struct model_lives *lives, uint32_t collection, const struct msy_op *op)
{
    struct model_live live = {.collection = collection, .kind = MSY_OP_ADD, .path = op->path};
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    msy_cursor_init(&cursor, op->payload);
    assert_true(msy_mp_read(&cursor, &head));
    for (uint32_t i = 0; i < lives->count; i++) {
        struct model_live *other = &lives->items[i];
        if (other->kind == MSY_OP_ADD && other->collection == collection &&
            msy_bytes_equal(other->path, op->path)) {
            other->sum = (int64_t)((uint64_t)other->sum + head.number);
            return;
        }
    }
    memcpy(&live.sum, &head.number, sizeof live.sum);
    model_lives_push(lives, &live);
}

/* Counters: the numbers that no reset of these changes had seen. What the resets say of the others
 * is part of sums, so that these say nothing here. */
static void count_all(const struct model_set *set, struct model_lives *lives)
{
    const struct model *model = &schedule_lab.model;
    for (uint32_t i = lives->count; i > 0; i--) {
        if (lives->items[i - 1].kind == MSY_OP_ADD) {
            model_lives_remove(lives, i - 1);
        }
    }
    for (uint32_t i = 0; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        for (uint32_t k = 0; k < change->ops_count && model_set_has(set, i); k++) {
            const struct msy_op *op = &change->ops[k];
            const meshsync_bytes name = name_of(change, op);
            for (uint32_t c = 0;
                 c < LAB_COLLECTIONS && op->kind == MSY_OP_ADD && matters(set, i, k); c++) {
                if (msy_bytes_equal(name, msy_key_name(lab_table[c].name)) &&
                    reset_up_to(set, &change->header.actor, name, op->path) <
                        (change->header.seq << 32 | k)) {
                    count_one(lives, c, op);
                }
            }
        }
    }
}

/* The state without the chosen changes, but for what stands in the place of others. */
static void expect(const struct model_set *accepted, const struct model_set *chosen,
                   struct model_lives *wanted)
{
    struct model_lives now = {0};
    struct model_set rest = *accepted;
    for (uint32_t i = 0; i < MODEL_SET_WORDS; i++) {
        rest.words[i] &= ~chosen->words[i];
    }
    model_live(&schedule_lab.model, accepted, lab_table, LAB_COLLECTIONS, &now);
    model_live(&schedule_lab.model, &rest, lab_table, LAB_COLLECTIONS, wanted);
    for (uint32_t i = wanted->count; i > 0; i--) {
        const struct model_live *live = &wanted->items[i - 1];
        if (live->kind != MSY_OP_ADD && !lives_in(&now, live) && stands(accepted, chosen, live)) {
            model_lives_remove(wanted, i - 1);
        }
    }
    model_lives_fini(&now);
    undoing = chosen;
    count_all(&rest, wanted);
    undoing = NULL;
}

/* ---- Comparing ---- */

/* Lives are sorted, so that the last value of a path is that of its last writer. */
static bool is_last(const struct model_lives *lives, uint32_t at)
{
    const struct model_live *live = &lives->items[at];
    for (uint32_t i = at + 1; i < lives->count; i++) {
        const struct model_live *next = &lives->items[i];
        if (next->collection != live->collection || !msy_bytes_equal(next->path, live->path)) {
            return true;
        }
        if (next->kind == MSY_OP_VALUE) {
            return false;
        }
    }
    return true;
}

/* Of each path that shows the last writer's value, that value. */
static void show_last(const struct model_lives *lives, struct msy_buf *out)
{
    for (uint32_t i = 0; i < lives->count; i++) {
        const struct model_live *live = &lives->items[i];
        const int32_t view = lab_table[live->collection].view;
        if (live->kind != MSY_OP_VALUE || view == MESHSYNC_VIEW_MAX || view == MESHSYNC_VIEW_MIN ||
            !is_last(lives, i)) {
            continue;
        }
        const uint32_t crc = msy_crc32c(0, live->payload.data, live->payload.len);
        assert_int_equal(msy_buf_append_be32(out, (uint32_t)(9 + live->path.len)), MESHSYNC_OK);
        assert_int_equal(msy_buf_append_u8(out, (uint8_t)live->collection), MESHSYNC_OK);
        assert_int_equal(msy_buf_append_be32(out, (uint32_t)live->path.len), MESHSYNC_OK);
        assert_int_equal(msy_buf_append(out, live->path.data, live->path.len), MESHSYNC_OK);
        assert_int_equal(msy_buf_append_be32(out, crc), MESHSYNC_OK);
    }
}

static void show(struct model_lives *lives, struct msy_buf *out)
{
    msy_buf_reset(out);
    show_last(lives, out);
    model_show(lives, lab_table, MODEL_BRIEF, out);
}

static void show_now(uint32_t replica, struct msy_buf *out)
{
    struct model_lives lives = {0};
    model_live(&schedule_lab.model, &schedule_lab.replicas[replica].accepted, lab_table,
               LAB_COLLECTIONS, &lives);
    show(&lives, out);
    model_lives_fini(&lives);
}

static void compare(const struct msy_buf *wanted, const struct msy_buf *there, const char *what)
{
    if (!msy_bytes_equal(msy_buf_bytes(wanted), msy_buf_bytes(there))) {
        char words[1600];
        model_explain(msy_buf_bytes(wanted), msy_buf_bytes(there), words, sizeof words);
        lab_fail(&schedule_lab, "%s: %s", what, words);
    }
}

/* ---- Undoing ---- */

static void explain(struct msy_buf *meta)
{
    const meshsync_note note = {MSY_UNDO_NOTE, "a test"};
    const meshsync_lineage lineage = {.size = sizeof lineage, .notes = &note, .notes_count = 1};
    msy_buf_init(meta, &schedule_lab.alloc, MESHSYNC_LINEAGE_BYTES_MAX + 1);
    assert_int_equal(msy_lineage_write(&lineage, meta, NULL), MESHSYNC_OK);
}

static struct msy_store_txn *read_at(uint32_t replica)
{
    struct msy_store_txn *txn = NULL;
    assert_int_equal(msy_store_begin(schedule_lab.replicas[replica].store, MSY_TXN_READ, &txn),
                     MESHSYNC_OK);
    return txn;
}

/* How many commits it took. */
static uint32_t undo(uint32_t replica, const struct msy_undo_filter *choice, uint32_t ops_max,
                     struct msy_undo_report *told)
{
    struct msy_undo undo;
    struct msy_request request;
    struct msy_buf meta;
    uint32_t steps = 0;
    bool more = true;
    explain(&meta);
    msy_undo_init(&undo, &schedule_lab.alloc, schedule_lab.replicas[replica].space);
    undo.ops_max = ops_max;
    struct msy_store_txn *txn = read_at(replica);
    assert_int_equal(msy_undo_select(&undo, txn, choice, NULL), MESHSYNC_OK);
    msy_store_abort(txn);
    msy_request_init(&request, &schedule_lab.alloc);
    while (more) {
        assert_true(steps < STEPS_MAX);
        msy_request_reset(&request);
        txn = read_at(replica);
        assert_int_equal(msy_undo_step(&undo, txn, &request), MESHSYNC_OK);
        msy_store_abort(txn);
        more = request.intents_count > 0;
        if (more) {
            request.explicit_txn = true;
            request.meta = msy_buf_bytes(&meta);
            lab_commit_built(&schedule_lab, replica, &request);
            steps += 1;
        }
        msy_undo_done(&undo);
        undo.ops_max = ops_max;
    }
    *told = undo.report;
    msy_request_fini(&request);
    msy_undo_fini(&undo);
    msy_buf_fini(&meta);
    return steps;
}

/* ---- Drawing what to undo ---- */

struct drawn {
    struct msy_undo_filter choice;
    struct msy_cut cut; /* Without gaps: owns nothing. */
    struct msy_tip tip;
    uint8_t device[32];
    struct model_set chosen;
};

static void draw_choice(uint32_t replica, struct drawn *drawn)
{
    const struct model *model = &schedule_lab.model;
    const struct model_set *accepted = &schedule_lab.replicas[replica].accepted;
    struct msy_store_txn *txn = read_at(replica);
    struct msy_record record;
    uint64_t last = 0;
    memset(drawn, 0, sizeof *drawn);
    msy_cut_init(&drawn->cut, &schedule_lab.alloc);
    drawn->choice.until_ms = UINT64_MAX;
    assert_int_equal(msy_history_last_lsn(txn, &last), MESHSYNC_OK);
    const uint32_t base = schedule_lab.base_count;
    uint32_t one = base + draw(model->count - base);
    while (!model_set_has(accepted, one)) {
        one = one > base ? one - 1 : model->count - 1;
    }
    const uint32_t how = draw(4);
    if (how == 0) {
        drawn->tip.actor = model->changes[one].parsed.header.actor;
        drawn->tip.seq = model->changes[one].parsed.header.seq;
        drawn->choice.commits = &drawn->tip;
        drawn->choice.commits_count = 1;
        model_set_put(&drawn->chosen, one);
    } else {
        msy_cut_until(&drawn->cut, base + draw((uint32_t)(last - base)));
        drawn->choice.cut = &drawn->cut;
        if (how < 3) {
            memcpy(drawn->device, model->changes[one].device, sizeof drawn->device);
            drawn->choice.device = drawn->device;
        }
    }
    for (uint64_t lsn = drawn->cut.last + 1;
         how != 0 && msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        int32_t index = model_find_hash(model, record.hash);
        assert_true(index >= 0);
        if (drawn->choice.device == NULL ||
            memcmp(model->changes[index].device, drawn->device, sizeof drawn->device) == 0) {
            model_set_put(&drawn->chosen, (uint32_t)index);
        }
    }
    msy_store_abort(txn);
}

/* ---- The laws ---- */

static void hand_over(uint32_t to)
{
    static uint32_t changes[MODEL_CHANGES_MAX];
    uint32_t count = lab_missing(&schedule_lab, to, changes);
    if (count > 0) {
        lab_deliver(&schedule_lab, to, changes, count, LAB_TOGETHER);
    }
}

/* Everything that an undo wrote is undone by it alone. */
static void check_undone_undo(uint32_t replica, uint64_t before, const struct msy_buf *was,
                              struct msy_buf *scratch)
{
    struct msy_cut cut;
    struct msy_undo_report told;
    msy_cut_init(&cut, &schedule_lab.alloc);
    msy_cut_until(&cut, before);
    const struct msy_undo_filter undos = {.cut = &cut, .until_ms = UINT64_MAX};
    (void)undo(replica, &undos, MESHSYNC_TXN_OPS_MAX, &told);
    lab_check(&schedule_lab, replica);
    show_now(replica, scratch);
    compare(was, scratch, "an undone undo");
}

static uint64_t last_lsn(uint32_t replica)
{
    struct msy_store_txn *txn = read_at(replica);
    uint64_t last = 0;
    assert_int_equal(msy_history_last_lsn(txn, &last), MESHSYNC_OK);
    msy_store_abort(txn);
    return last;
}

/* Another replica undoes the same, or writes something else, before it hears of the undo. When the
 * two have met, one more run makes it as if the first had known everything. */
static void check_meeting(uint32_t replica, const struct drawn *drawn, uint32_t first,
                          struct msy_buf *wanted, struct msy_buf *there)
{
    const uint32_t other = (replica + 1) % schedule_lab.count;
    struct model_set chosen = drawn->chosen;
    struct model_lives lives = {0};
    struct msy_undo_report told;
    if (draw(2) == 0) {
        (void)undo(other, &drawn->choice, MESHSYNC_TXN_OPS_MAX, &told);
        reached.twice += 1;
    }
    for (uint32_t i = first; i < schedule_lab.model.count; i++) {
        model_set_put(&chosen, i); /* What undos wrote is nobody's. */
    }
    if (draw(2) == 0) {
        schedule_commit(other);
        reached.met += 1;
    }
    hand_over(replica);
    hand_over(other);
    expect(&schedule_lab.replicas[replica].accepted, &chosen, &lives);
    show(&lives, wanted);
    model_lives_fini(&lives);
    (void)undo(replica, &drawn->choice, MESHSYNC_TXN_OPS_MAX, &told);
    hand_over(other);
    lab_check(&schedule_lab, replica);
    lab_check(&schedule_lab, other);
    lab_check_digests(&schedule_lab);
    show_now(replica, there);
    compare(wanted, there, "an undo that met others, and another one");
}

static uint32_t count_with_data(const struct model_set *set)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < schedule_lab.model.count; i++) {
        const struct msy_change *change = &schedule_lab.model.changes[i].parsed;
        count += model_set_has(set, i) && msy_change_has_data(change->bytes) ? 1 : 0;
    }
    return count;
}

static void check_undo(struct msy_buf *was, struct msy_buf *wanted, struct msy_buf *there)
{
    const uint32_t replica = draw(schedule_lab.count);
    const uint32_t ops_max = draw(2) == 0 ? MESHSYNC_TXN_OPS_MAX : 1 + draw(4);
    const uint32_t first = schedule_lab.model.count;
    struct model_lives lives = {0};
    struct msy_undo_report told;
    struct drawn drawn;
    draw_choice(replica, &drawn);
    show_now(replica, was);
    expect(&schedule_lab.replicas[replica].accepted, &drawn.chosen, &lives);
    show(&lives, wanted);
    model_lives_fini(&lives);
    const uint64_t before = last_lsn(replica);
    lab_note(&schedule_lab, "undoing %u changes at %u, %u ops at a time",
             model_set_count(&drawn.chosen), replica, ops_max);
    reached.steps += undo(replica, &drawn.choice, ops_max, &told);
    assert_int_equal(told.changes, count_with_data(&drawn.chosen));
    reached.undone += told.changed;
    reached.restored += told.restored;
    reached.left += told.left;
    reached.added += told.added;
    lab_check(&schedule_lab, replica);
    show_now(replica, there);
    compare(wanted, there, "an undo");
    /* Other choices have no end: what was written since is a part of them. */
    if (drawn.choice.commits != NULL && undo(replica, &drawn.choice, ops_max, &told) != 0) {
        lab_fail(&schedule_lab, "an undo that is done did something again");
    }
    if (drawn.choice.commits != NULL && draw(2) == 0) {
        check_meeting(replica, &drawn, first, wanted, there);
    } else {
        check_undone_undo(replica, before, was, there);
    }
}

static void test_undo_is_exact(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    struct msy_buf bufs[3];
    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        msy_buf_init(&bufs[i], &schedule_lab.alloc, (size_t)64 << 20);
    }
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        check_undo(&bufs[0], &bufs[1], &bufs[2]);
        lab_end(&schedule_lab);
        schedule_lab.reached.schedules += 1;
    }
    for (uint32_t i = 0; i < 3; i++) {
        msy_buf_fini(&bufs[i]);
    }
    print_message("%llu histories: %llu paths undone, at %llu something came back, %llu left, %llu "
                  "counters; %llu commits, %llu times at two replicas, %llu times met others\n",
                  (unsigned long long)schedule_lab.reached.schedules,
                  (unsigned long long)reached.undone, (unsigned long long)reached.restored,
                  (unsigned long long)reached.left, (unsigned long long)reached.added,
                  (unsigned long long)reached.steps, (unsigned long long)reached.twice,
                  (unsigned long long)reached.met);
    assert_true(count == 1 || (reached.restored > 0 && reached.undone > reached.restored));
}

/* One step restores a scalar, and the next a concurrent field below it. */
static void test_a_step_does_not_block_the_next(void **state)
{
    struct msy_buf bufs[3];
    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        msy_buf_init(&bufs[i], &schedule_lab.alloc, (size_t)64 << 20);
    }
    schedule_play(1798500000377);
    check_undo(&bufs[0], &bufs[1], &bufs[2]);
    lab_end(&schedule_lab);
    for (uint32_t i = 0; i < 3; i++) {
        msy_buf_fini(&bufs[i]);
    }
}

/* ---- Changes that cease to count ---- */

static void undo_something(void)
{
    const uint32_t replica = draw(schedule_lab.count);
    struct msy_undo_report told;
    struct drawn drawn;
    if (model_set_count(&schedule_lab.replicas[replica].accepted) <= schedule_lab.base_count) {
        return;
    }
    draw_choice(replica, &drawn);
    lab_note(&schedule_lab, "undoing %u changes at %u", model_set_count(&drawn.chosen), replica);
    reached.steps += undo(replica, &drawn.choice, MESHSYNC_TXN_OPS_MAX, &told);
    lab_check(&schedule_lab, replica);
}

/* The numbers that count, each once, without those that something which counts took away. What the
 * replica reads was compared with the model. */
static void check_plain(uint32_t replica, struct msy_buf *wanted, struct msy_buf *there)
{
    struct model *model = &schedule_lab.model;
    const struct lab_replica *at = &schedule_lab.replicas[replica];
    struct model_set set = at->accepted;
    struct model_lives lives = {0};
    for (uint32_t i = 0; i < MODEL_SET_WORDS; i++) {
        set.words[i] &= ~at->holes.words[i];
    }
    model->holes = &at->holes;
    model_live(model, &at->accepted, lab_table, LAB_COLLECTIONS, &lives);
    model->holes = NULL;
    show(&lives, there);
    undone = calloc((size_t)model->ops_count + 1, 1);
    assert_non_null(undone);
    model_undone(model, &set, undone);
    count_all(&set, &lives);
    free(undone);
    undone = NULL;
    show(&lives, wanted);
    model_lives_fini(&lives);
    compare(wanted, there, "the plain sum");
}

static void test_who_took_it_back_may_not_count(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    struct msy_buf bufs[2];
    (void)state;
    msy_buf_init(&bufs[0], &schedule_lab.alloc, (size_t)64 << 20);
    msy_buf_init(&bufs[1], &schedule_lab.alloc, (size_t)64 << 20);
    reached.steps = 0;
    schedule_excludes = EXCLUDES_PERCENT;
    schedule_also = undo_something;
    /* A short run can draw few undos by chance, and then plays further histories. */
    for (uint64_t i = 0; tries_go_on(i, &count) || (reached.steps <= count / 2 && i < 4 * count);
         i++) {
        schedule_play(base + i);
        check_plain(draw(schedule_lab.count), &bufs[0], &bufs[1]);
        lab_check_without(&schedule_lab, 0, draw(LSNS), i % 2 == 0 ? 0 : 50);
        lab_end(&schedule_lab);
    }
    schedule_excludes = 0;
    schedule_also = NULL;
    msy_buf_fini(&bufs[0]);
    msy_buf_fini(&bufs[1]);
    print_message("%llu histories, %llu undos in them\n", (unsigned long long)count,
                  (unsigned long long)reached.steps);
    assert_true(reached.steps > count / 2);
}

/* A change adds, resets and adds again. An undo repeats its reset, and the change is excluded. */
static void test_a_restored_reset_ends_within_an_excluded_change(void **state)
{
    (void)state;
    schedule_excludes = EXCLUDES_PERCENT;
    schedule_also = undo_something;
    schedule_run(1798420871117);
    schedule_excludes = 0;
    schedule_also = NULL;
}

/* Digests have the totals of counters here, which a cut has to work out alike at all replicas. */
static void test_a_tag_has_one_digest(void **state)
{
    enum { TAGS = 4 };
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    uint64_t read = 0;
    (void)state;
    schedule_also = undo_something;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule_play(base + i);
        for (uint32_t k = 0; k < TAGS; k++) {
            const uint32_t maker = draw(schedule_lab.count);
            const uint64_t last = schedule_lab.replicas[maker].machine->lsn_last;
            const uint64_t at = k == 0 ? last : 1 + draw((uint32_t)last);
            for (uint32_t reader = 0; reader < schedule_lab.count; reader++) {
                read += lab_check_tag(&schedule_lab, maker, at, reader) ? 1 : 0;
            }
        }
        lab_end(&schedule_lab);
    }
    schedule_also = NULL;
    print_message("%llu reads at tags\n", (unsigned long long)read);
    assert_true(read > count * TAGS);
}

static int setup_second(void **state)
{
    (void)state;
    schedule_lab.version = 2;
    lab_open(&schedule_lab, "build/tests/laws/test_undo");
    return 0;
}

static int setup_third(void **state)
{
    (void)state;
    schedule_lab.version = 3;
    lab_open(&schedule_lab, "build/tests/laws/test_undo");
    return 0;
}

static int setup(void **state)
{
    (void)state;
    lab_open(&schedule_lab, "build/tests/laws/test_undo");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    schedule_excludes = 0; /* A failed test leaves these set. */
    schedule_also = NULL;
    lab_close(&schedule_lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_undo_is_exact)};
    const struct CMUnitTest second[] = {
        cmocka_unit_test(test_undo_is_exact), cmocka_unit_test(test_a_step_does_not_block_the_next),
        cmocka_unit_test(test_who_took_it_back_may_not_count),
        cmocka_unit_test(test_a_tag_has_one_digest),
        cmocka_unit_test(test_a_restored_reset_ends_within_an_excluded_change)};
    int failed = cmocka_run_group_tests_name("version 3", second, setup_third, teardown);
    schedule_lab.version = 0;
    failed += cmocka_run_group_tests(tests, setup, teardown);
    return failed + cmocka_run_group_tests_name("version 2", second, setup_second, teardown);
}
