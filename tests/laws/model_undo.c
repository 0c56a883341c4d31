/* SPDX-License-Identifier: Apache-2.0 */
/* Models the effect of undo on counters in version 2 spaces. */
#include "laws/model.h"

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

/* An undo may be among what was taken back, so the last comes first. */
void model_undone(const struct model *model, const struct model_set *set, uint8_t *undone)
{
    for (uint32_t i = model->count; i > 0; i--) {
        const struct model_change *by = &model->changes[i - 1];
        for (uint32_t k = by->parsed.ops_count; model_set_has(set, i - 1) && k > 0; k--) {
            const struct msy_op *undo = &by->parsed.ops[k - 1];
            if (!model_is_undo(undo) || undone[by->ops_first + k - 1] != 0) {
                continue;
            }
            for (uint32_t at = 0; at + 1 < i; at++) {
                model_undo_change(model, i - 1, undo, at, undone);
            }
        }
    }
}
