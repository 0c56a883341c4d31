/* SPDX-License-Identifier: Apache-2.0 */
/* The work items of one store transaction, and the delivery of their results. Only the thread that
 * runs the replica state machine may call these functions. */
#ifndef MSY_NODE_WRITER_BATCH_H
#define MSY_NODE_WRITER_BATCH_H

#include "node/work_item.h"

struct msy_writer;

struct msy_writer_batch {
    meshsync_node *node;
    struct msy_work **works; /* An entry is NULL once the item waits for peers. */
    uint32_t count;
    uint64_t id_first; /* works[i] has the id id_first + i. */
    uint64_t ticket;   /* For msy_store_await(), or 0 if the commit was not deferred. */
    bool has_erasures; /* See msy_replica_take_erasures(). */
    struct msy_replica_effects effects;
    struct msy_replica_stats stats; /* The node's totals as of this batch. */
};

void msy_writer_batch_init(struct msy_writer_batch *batch, meshsync_node *node);
/* Allocates `works` if necessary. Returns false if memory ran out. */
bool msy_writer_batch_reserve(struct msy_writer_batch *batch);
/* Frees all memory of an empty batch. */
void msy_writer_batch_trim(struct msy_writer_batch *batch);

/* Performs the effects that need not wait for the commit: answers the callers that asked for
 * MESHSYNC_ACK_QUEUED, and forwards verified changes to other peers. `user` is the batch. */
void msy_writer_batch_early(void *user, const struct msy_replica_effects *early);
/* Performs one DONE effect. `user` is the batch. */
void msy_writer_batch_done(void *user, const struct msy_replica_effect *effect);
/* Returns true if the effects may be performed after the next batch has run. A revocation, for
 * example, must reach the network before that batch forwards any change. */
bool msy_writer_batch_can_wait(const struct msy_writer_batch *batch);
/* Performs the effects of a durable batch. `changed` is the result of msy_node_publish(). */
void msy_writer_batch_perform(struct msy_writer_batch *batch, bool changed);
/* Fails every item that has no result yet. */
void msy_writer_batch_fail(struct msy_writer_batch *batch, meshsync_status status,
                           const meshsync_error *error);
/* Returns the items to their creators, which leaves the batch empty. */
void msy_writer_batch_release(struct msy_writer_batch *batch);

/* Wakes all callers whose result is ready. */
void msy_writer_wake_callers(struct msy_writer *writer);

#endif
