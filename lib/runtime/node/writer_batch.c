/* SPDX-License-Identifier: Apache-2.0 */
/* Delivers the outcome of a batch to its callers, the network and the application. */
#include "node/writer_batch.h"

#include "couple/couple.h"
#include "node/common.h"
#include "node/derived_copies.h"
#include "node/files_hooks.h"

void msy_writer_batch_init(struct msy_writer_batch *batch, meshsync_node *node)
{
    *batch = (struct msy_writer_batch){.node = node};
    msy_replica_effects_init(&batch->effects, &node->alloc);
}

bool msy_writer_batch_reserve(struct msy_writer_batch *batch)
{
    if (batch->works == NULL) {
        batch->works = (struct msy_work **)msy_new_array(&batch->node->alloc, MSY_BATCH_COUNT_MAX,
                                                         sizeof(struct msy_work *));
    }
    return batch->works != NULL;
}

void msy_writer_batch_trim(struct msy_writer_batch *batch)
{
    msy_replica_effects_fini(&batch->effects);
    msy_free(&batch->node->alloc, batch->works, MSY_BATCH_COUNT_MAX * sizeof(struct msy_work *));
    msy_writer_batch_init(batch, batch->node);
}

void msy_writer_wake_callers(struct msy_writer *writer)
{
    for (uint32_t i = 0; i < MSY_WRITER_WAKEUPS; i++) {
        if ((writer->wakeups_due & 1u << i) != 0) {
            msy_wakeup_signal(&writer->wakeups[i]);
        }
    }
    writer->wakeups_due = 0;
}

static struct msy_work *batch_work_of(struct msy_writer_batch *batch, uint64_t id)
{
    return id >= batch->id_first && id - batch->id_first < batch->count
               ? batch->works[id - batch->id_first]
               : NULL;
}

/* Forwards an effect of the replica state machine to the mesh state machine, if the effect is
 * relevant there. `work` is the item that caused the effect, or NULL. */
static void batch_notify_mesh(struct msy_writer_batch *batch,
                              const struct msy_replica_effect *effect, const struct msy_work *work)
{
    struct msy_mesh_event event;
    uint64_t submit_id = work != NULL ? work->submit_id : 0;
    if (msy_couple_to_mesh(effect, work != NULL ? &work->event : NULL, submit_id, &event)) {
        msy_network_queue(batch->node->network, &event);
    }
}

void msy_writer_batch_early(void *user, const struct msy_replica_effects *early)
{
    struct msy_writer_batch *batch = (struct msy_writer_batch *)user;
    for (uint32_t i = 0; i < early->count; i++) {
        const struct msy_replica_effect *effect = &early->items[i];
        struct msy_work *work = batch_work_of(batch, effect->id);
        if (work != NULL && effect->type == MSY_REPLICA_VERIFIED) {
            batch_notify_mesh(batch, effect, work);
        } else if (work != NULL && work->ack == MESHSYNC_ACK_QUEUED) {
            msy_work_answer(work, MESHSYNC_OK, &effect->tip, effect->space, NULL);
        }
    }
    msy_writer_wake_callers(&batch->node->writer);
    msy_network_batch_done(batch->node->network, false);
}

static void batch_received(struct msy_writer_batch *batch, const struct msy_replica_effect *effect)
{
    struct msy_work *work = batch_work_of(batch, effect->id);
    if (work != NULL && work->answer != NULL) { /* If a blocked caller submitted the changes, return
                                                   the result to that caller. Otherwise the changes
                                                   came from a peer. */
        msy_work_done(work, effect);
    } else {
        batch_notify_mesh(batch, effect, work);
    }
}

void msy_writer_batch_done(void *user, const struct msy_replica_effect *effect)
{
    struct msy_writer_batch *batch = (struct msy_writer_batch *)user;
    struct msy_work *work = batch_work_of(batch, effect->id);
    if (work == NULL) {
        return;
    }
    if (effect->status == MESHSYNC_OK && work->ack >= 1 && work->callback != NULL &&
        effect->tip.seq > 0) {
        work->tip = effect->tip;
        work->event.space = effect->space;
        msy_files_hooks.commit_end(work);
        if (msy_waits_add(batch->node, work)) {
            batch->works[effect->id - batch->id_first] = NULL; /* The wait list now owns the
                                                                    item. */
            return;
        }
        msy_work_answer(work, MESHSYNC_E_TIMEOUT, &effect->tip, effect->space, NULL);
        return;
    }
    msy_work_done(work, effect);
}

static void batch_perform_one(struct msy_writer_batch *batch,
                              const struct msy_replica_effect *effect)
{
    meshsync_node *node = batch->node;
    switch (effect->type) {
    case MSY_REPLICA_DONE: msy_writer_batch_done(batch, effect); return;
    case MSY_REPLICA_VERIFIED:
    case MSY_REPLICA_QUEUED: return; /* Already handled by msy_writer_batch_early(). */
    case MSY_REPLICA_RECEIVED: batch_received(batch, effect); return;
    case MSY_REPLICA_SNAPSHOTS: msy_progress_signal(&node->progress, MSY_PROGRESS_COMMITS); break;
    case MSY_REPLICA_SPACES:
    case MSY_REPLICA_SWAPPED:
    case MSY_REPLICA_STAGED:
    case MSY_REPLICA_COMMITTED:
    case MSY_REPLICA_MISSING: break;
    case MSY_REPLICA_HELD:
        if (effect->error.message[0] != '\0') {
            msy_node_notice(node, MESHSYNC_EVENT_HELD, effect->space, NULL, effect->error.message);
            const struct msy_log_ids ids = {.space = msy_node_space_id(node, effect->space)};
            msy_log_about(&node->log, MSY_LOG_WARN, "replica", &ids, "%s", effect->error.message);
        }
        break;
    case MSY_REPLICA_AHEAD:
        if (msy_network_lacking(node->network, effect->space, &effect->tip)) {
            msy_replica_recover_clock(node->writer.replica);
        }
        return;
    case MSY_REPLICA_ALARM: msy_node_alarm(node, effect->space, &effect->error); return;
    case MSY_REPLICA_GUARD: msy_node_report_guard(node, effect); return;
    }
    batch_notify_mesh(batch, effect, NULL);
}

bool msy_writer_batch_can_wait(const struct msy_writer_batch *batch)
{
    bool can = true;
    for (uint32_t i = 0; i < batch->effects.count && can; i++) {
        const enum msy_replica_effect_type type = batch->effects.items[i].type;
        can = type == MSY_REPLICA_DONE || type == MSY_REPLICA_RECEIVED ||
              type == MSY_REPLICA_COMMITTED;
    }
    return can;
}

void msy_writer_batch_perform(struct msy_writer_batch *batch, bool changed)
{
    if (batch->has_erasures) {
        msy_derived_sweep(batch->node);
    }
    meshsync_node *node = batch->node;
    for (uint32_t i = 0; i < batch->effects.count; i++) {
        batch_perform_one(batch, &batch->effects.items[i]);
    }
    msy_writer_wake_callers(&node->writer);
    if (changed) {
        msy_progress_signal(&node->progress, MSY_PROGRESS_COMMITS);
    }
    msy_network_batch_done(node->network, changed);
}

void msy_writer_batch_fail(struct msy_writer_batch *batch, meshsync_status status,
                           const meshsync_error *error)
{
    for (uint32_t i = 0; i < batch->count; i++) {
        if (batch->works[i] != NULL) {
            msy_work_answer(batch->works[i], status, NULL, 0, error);
        }
    }
    msy_writer_wake_callers(&batch->node->writer);
}

void msy_writer_batch_release(struct msy_writer_batch *batch)
{
    for (uint32_t i = 0; i < batch->count; i++) {
        if (batch->works[i] != NULL) {
            batch->works[i]->release(batch->works[i]);
        }
    }
    batch->count = 0;
    batch->ticket = 0;
}
