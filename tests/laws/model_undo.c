/* SPDX-License-Identifier: Apache-2.0 */
/* Models the effect of undos on counters in version 2 spaces, and of range lists in version 3. */
#include <assert.h>

#include "laws/model.h"
#include "wire/counter_ranges.h"

/* In spaces of version 2 an undo is a reset that states nothing, and names ops from one to another,
 * in pairs. */
static bool model_is_undo(const struct msy_op *op)
{
    return op->kind == MSY_OP_RESET && op->kills_count > 1 && op->payload.len == 1;
}

/* Is an op between two that a change names? */
static bool model_between(const struct model *model, uint32_t by, const struct msy_kill *ends,
                          uint32_t at, uint32_t index)
{
    const struct msy_change *change = &model->changes[by].parsed;
    const struct msy_change_header *header = &model->changes[at].parsed.header;
    const uint64_t here = header->seq << 32 | index;
    if (ends[0].ref == 0 || ends[1].ref == 0) {
        return false;
    }
    const struct msy_ref *low = &change->refs[ends[0].ref - 1];
    const struct msy_ref *high = &change->refs[ends[1].ref - 1];
    return msy_actor_equal(&low->actor, &header->actor) &&
           here >= (low->seq << 32 | ends[0].index) && here <= (high->seq << 32 | ends[1].index) &&
           model_sees(model, by, at);
}

/* Marks the ops of one change that an undo took back. */
static void model_undo_change(const struct model *model, uint32_t by, const struct msy_op *undo,
                              uint32_t at, uint8_t *undone)
{
    const struct msy_change *later = &model->changes[by].parsed;
    const struct msy_change *change = &model->changes[at].parsed;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        if (!msy_bytes_equal(op->path, undo->path) ||
            !msy_bytes_equal(change->collections[op->collection],
                             later->collections[undo->collection])) {
            continue;
        }
        for (uint32_t k = 0; k + 1 < undo->kills_count; k += 2) {
            if (model_between(model, by, &later->kills[undo->kills_first + k], at, i)) {
                undone[model->changes[at].ops_first + i] = 1;
            }
        }
    }
}

/* ---- Range lists ---- */

static bool model_same_path(const struct msy_change *a, const struct msy_op *left,
                            const struct msy_change *b, const struct msy_op *right)
{
    return msy_bytes_equal(left->path, right->path) &&
           msy_bytes_equal(a->collections[left->collection], b->collections[right->collection]);
}

static bool model_is_superseded(const struct model *model, const struct model_set *set, uint32_t at,
                                uint32_t index)
{
    const struct model_change *victim = &model->changes[at];
    for (uint32_t i = at; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        for (uint32_t k = 0; model_set_has(set, i) && k < change->ops_count; k++) {
            const struct msy_op *op = &change->ops[k];
            for (uint32_t n = 0; n < op->kills_count && op->kind == MSY_OP_RESET; n++) {
                const struct msy_kill *kill = &change->kills[op->kills_first + n];
                const bool names = kill->ref == 0 ? i == at
                                                  : change->refs[kill->ref - 1].hash_prefix ==
                                                        msy_get_be64(victim->hash);
                if (names && kill->index == index) {
                    return true;
                }
            }
        }
    }
    return false;
}

/* Marks the increments of a range one by one, and checks the totals that the range states. An
 * actor's changes are in the model in order. */
static void model_cancel(const struct model *model, const struct msy_change *by,
                         const struct msy_op *reset, const struct msy_counter_range *range,
                         uint8_t *undone)
{
    struct msy_totals totals = {0};
    for (uint32_t i = 0; i < model->count; i++) {
        const struct msy_change *change = &model->changes[i].parsed;
        for (uint32_t k = 0; k < change->ops_count && totals.count < range->after.count; k++) {
            const struct msy_op *op = &change->ops[k];
            if (op->kind != MSY_OP_ADD || !msy_actor_equal(&change->header.actor, &range->actor) ||
                !model_same_path(by, reset, change, op)) {
                continue;
            }
            assert(totals.count != range->before.count ||
                   memcmp(&totals, &range->before, sizeof totals) == 0);
            totals = msy_totals_add(totals, msy_totals_of_op(op->payload));
            assert((totals.count > range->before.count) == (change->header.seq >= range->first));
            assert(change->header.seq <= range->last);
            undone[model->changes[i].ops_first + k] |= totals.count > range->before.count;
        }
    }
    assert(memcmp(&totals, &range->after, sizeof totals) == 0);
}

/* Marks the increments in the ranges of an op, and the op itself, which has no other effect. */
static void model_cancel_all(const struct model *model, const struct model_set *set, uint32_t at,
                             uint32_t index, uint8_t *undone)
{
    const struct msy_change *change = &model->changes[at].parsed;
    struct msy_counter_range range;
    struct msy_cursor cursor;
    uint32_t count = 0;
    undone[model->changes[at].ops_first + index] = 1;
    if (model_is_superseded(model, set, at, index) ||
        !msy_ranges_open(&cursor, change->ops[index].payload, &count)) {
        return;
    }
    for (; count > 0 && msy_ranges_next(&cursor, &range); count--) {
        model_cancel(model, change, &change->ops[index], &range, undone);
    }
}

/* An undo may be among what was taken back, so the last comes first. */
void model_undone(const struct model *model, const struct model_set *set, uint8_t *undone)
{
    for (uint32_t i = model->count; i > 0; i--) {
        const struct model_change *by = &model->changes[i - 1];
        for (uint32_t k = by->parsed.ops_count; model_set_has(set, i - 1) && k > 0; k--) {
            const struct msy_op *undo = &by->parsed.ops[k - 1];
            if (msy_ranges_listed(undo->kind, undo->payload)) {
                model_cancel_all(model, set, i - 1, k - 1, undone);
            }
            if (!model_is_undo(undo) || undone[by->ops_first + k - 1] != 0) {
                continue;
            }
            for (uint32_t at = 0; at + 1 < i; at++) {
                model_undo_change(model, i - 1, undo, at, undone);
            }
        }
    }
}
