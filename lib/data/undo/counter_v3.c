/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undoes changes to a counter in a version 3 space.
 *
 * The undo writes one RESET op that turns the current leaf into the leaf without the undone
 * changes. The op supersedes the RESET ops that must go. It lists the undone increments as ranges,
 * and repeats the ranges of the RESET ops that come back. Ranges are united, so concurrent undos
 * never subtract an increment twice.
 */
#include "base/dynamic_array.h"
#include "state/folded_counter.h"
#include "undo/helpers.h"

/* An actor, as the history of the path is read backward. */
struct ranges_actor {
    struct msy_totals totals; /* Its running totals before the changes read so far. */
    uint32_t open;            /* 1 + the index of the range that may still grow, or 0. */
};

struct ranges {
    struct msy_undo_path *at;
    struct msy_cancelled_list now, then; /* The ranges of the two leaves' RESET ops. */
    struct msy_cancelled_list kept;      /* Those of earlier undos that stay as they are. */
    struct msy_cancelled_list wanted;
    struct ranges_actor *actors; /* Owned. One for each of the current leaf's sums. */
    bool switches;               /* This undo enables or disables one of the counter's ops. */
};

/* Takes one change's increments off its actor's totals, and lists them if they are undone. */
static meshsync_status ranges_add_change(struct ranges *plan,
                                         const struct msy_pathlog_change *found,
                                         struct msy_totals added)
{
    struct msy_undo_path *at = plan->at;
    const struct msy_folded_sum *sum = msy_folded_find(&at->now, &found->actor);
    if (sum == NULL) {
        return msy_store_flag_leaf(at->txn, at->key, MESHSYNC_E_STORE_CORRUPT);
    }
    struct ranges_actor *actor = &plan->actors[sum - at->now.folded->sums];
    struct msy_cancelled item = {.range = msy_folded_single(found, added)};
    bool forked = false;
    const meshsync_status status =
        msy_history_has_forked(at->txn, at->undo->space, &found->actor, &forked);
    const struct msy_counter_range single = item.range;
    item.range.hash_prefix = 0;
    item.range.after = actor->totals;
    item.range.before = actor->totals = msy_totals_sub(actor->totals, added);
    if (status != MESHSYNC_OK || !msy_undo_omits(at->undo, found->lsn) || !found->authorized ||
        msy_cancelled_contains(&plan->kept, &single) ||
        (!forked && msy_cancelled_contains(&plan->kept, &item.range))) {
        actor->open = 0;
        return status;
    }
    if (actor->open != 0 && !forked) {
        plan->wanted.items[actor->open - 1].range.first = item.range.first;
        plan->wanted.items[actor->open - 1].range.before = item.range.before;
        return MESHSYNC_OK;
    }
    item.range = forked ? single : item.range;
    actor->open = plan->wanted.count + 1;
    return msy_cancelled_add(&plan->wanted, &item);
}

/* Lists the undone increments that plan->kept does not cancel. */
static meshsync_status ranges_add_increments(struct ranges *plan)
{
    struct msy_undo_path *at = plan->at;
    uint64_t lsn = at->now.last_lsn;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.folded->sums_count; i++) {
        plan->actors[i] = (struct ranges_actor){.totals = at->now.folded->sums[i].totals};
    }
    const uint32_t mark = msy_store_mark(at->txn);
    while (lsn >= at->undo->from && lsn != 0 && status == MESHSYNC_OK) {
        msy_store_release(at->txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        struct msy_totals added = {0};
        uint32_t count = 0;
        status = msy_pathlog_excerpt(&at->rewind.pathlog, lsn, msy_key_name(at->schema.name),
                                     at->path, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, msy_key_name(at->schema.name), at->path, &ops, &count);
        }
        for (uint32_t i = 0; i < count; i++) {
            struct msy_pathlog_decoded op;
            lsn = ops[i].before > lsn ? ops[i].before : lsn;
            msy_pathlog_read(found, &ops[i], &op);
            if (op.kind == MSY_OP_ADD) {
                added = msy_totals_add(added, msy_totals_of_op(op.payload));
            }
            plan->switches =
                plan->switches || ((op.kind == MSY_OP_ADD || op.kind == MSY_OP_RESET) &&
                                   msy_undo_switches(at->undo, found->lsn));
        }
        status = added.count > 0 ? ranges_add_change(plan, found, added) : status;
    }
    return status;
}

static bool ranges_has_op(const struct msy_leaf *leaf, struct msy_folded_reset op)
{
    return msy_folded_has_reset(leaf, op.lsn, op.index);
}

/* Lists all that the new op must cancel. Version 2 undos disable other ops, so no op can be relied
 * on if either leaf has one. */
static meshsync_status ranges_list_wanted(struct ranges *plan)
{
    const bool all = plan->now.old_undo || plan->then.old_undo;
    plan->wanted.count = 0;
    meshsync_status status = ranges_add_increments(plan);
    for (uint32_t i = 0; i < plan->then.count && status == MESHSYNC_OK; i++) {
        const struct msy_cancelled *item = &plan->then.items[i];
        if ((all || !ranges_has_op(&plan->at->now, item->by)) &&
            !msy_cancelled_contains(&plan->kept, &item->range)) {
            status = msy_cancelled_add(&plan->wanted, item);
        }
    }
    msy_cancelled_merge(&plan->wanted);
    return status;
}

/* Decides which of the current RESET ops the new op supersedes. The op of an earlier undo stays if
 * all of its ranges are still wanted, so that it can be reverted concurrently. */
static meshsync_status ranges_supersede(struct ranges *plan)
{
    struct msy_undo_path *at = plan->at;
    const bool all = plan->now.old_undo || plan->then.old_undo;
    uint32_t end = 0; /* plan->now lists the ops' ranges newest op first. */
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = at->now.folded->resets_count; i > 0 && status == MESHSYNC_OK; i--) {
        const struct msy_folded_reset op = at->now.folded->resets[i - 1];
        const uint32_t first = end;
        bool stays = !all && (msy_undo_flags(at->undo, op.lsn) & MSY_UNDO_RECORDED) != 0;
        for (; end < plan->now.count && plan->now.items[end].by.lsn == op.lsn &&
               plan->now.items[end].by.index == op.index;
             end++) {
            stays = stays && msy_cancelled_contains(&plan->wanted, &plan->now.items[end].range);
        }
        if (!all && ranges_has_op(&at->then, op)) {
            continue;
        }
        /* If this undo reverts the op, its ranges must not depend on it any longer. */
        stays = stays && (first == end || !msy_undo_switches(at->undo, op.lsn));
        for (uint32_t k = first; k < end && stays && status == MESHSYNC_OK; k++) {
            status = msy_cancelled_add(&plan->kept, &plan->now.items[k]);
        }
        status = stays ? status : msy_undo_dot_add(at, &at->dots, op.lsn, op.index);
    }
    msy_cancelled_merge(&plan->kept);
    return status;
}

static meshsync_status ranges_write(struct ranges *plan)
{
    struct msy_undo_path *at = plan->at;
    const struct msy_leaf *now = &at->now;
    const struct msy_leaf *then = &at->then;
    /* The undo restores something unless it only takes increments away. */
    bool restores = false;
    msy_cancelled_merge(&plan->then);
    for (uint32_t i = 0; i < plan->now.count && !restores; i++) {
        const struct msy_counter_range *range = &plan->now.items[i].range;
        restores = !msy_cancelled_contains(&plan->then, range) &&
                   !msy_cancelled_contains(&plan->wanted, range) &&
                   !msy_cancelled_contains(&plan->kept, range);
    }
    at->effect.restored = at->effect.restored || restores ||
                          (!msy_undo_has_counter(now) && msy_undo_has_counter(then));
    msy_buf_reset(&at->payload);
    meshsync_status status = msy_ranges_begin(&at->payload, plan->wanted.count);
    for (uint32_t i = 0; i < plan->wanted.count && status == MESHSYNC_OK; i++) {
        status = msy_ranges_put(&at->payload, &plan->wanted.items[i].range);
    }
    return status == MESHSYNC_OK ? msy_undo_write(at, MSY_OP_RESET, msy_buf_bytes(&at->payload))
                                 : status;
}

static meshsync_status ranges_run(struct ranges *plan, bool differs)
{
    struct msy_undo_path *at = plan->at;
    meshsync_status status = msy_folded_ranges(&at->rewind, &at->now, &plan->now);
    if (status == MESHSYNC_OK) {
        status = msy_folded_ranges(&at->rewind, &at->then, &plan->then);
    }
    status = status == MESHSYNC_OK ? ranges_list_wanted(plan) : status;
    status = status == MESHSYNC_OK ? ranges_supersede(plan) : status;
    if (status == MESHSYNC_OK && plan->kept.count > 0) {
        status = ranges_list_wanted(plan);
    }
    const bool writes = (plan->switches || differs) && at->dots.count + plan->wanted.count > 0;
    return status == MESHSYNC_OK && writes ? ranges_write(plan) : status;
}

meshsync_status msy_undo_counter_v3(struct msy_undo_path *at, bool differs)
{
    const struct msy_cancelled_list empty = {.alloc = at->alloc};
    struct ranges plan = {.at = at, .now = empty, .then = empty, .kept = empty, .wanted = empty};
    meshsync_status status = msy_folded_ensure(&at->now);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const size_t count = (size_t)at->now.folded->sums_count + 1;
    plan.actors = (struct ranges_actor *)msy_new_array(at->alloc, count, sizeof *plan.actors);
    at->dots.count = 0;
    status = plan.actors != NULL ? ranges_run(&plan, differs) : MESHSYNC_E_NO_MEMORY;
    at->dots.count = 0;
    msy_free(at->alloc, plan.actors, count * sizeof *plan.actors);
    msy_cancelled_fini(&plan.now);
    msy_cancelled_fini(&plan.then);
    msy_cancelled_fini(&plan.kept);
    msy_cancelled_fini(&plan.wanted);
    return status;
}
