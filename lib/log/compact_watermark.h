/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the progress of compaction in a space. The rules for how far compaction may advance are in
 * state/compact_retention.h.
 *
 * Compaction replaces a change that has no live values with a stub, which holds only its actor,
 * sequence number and hash (log/compact_stubs.h). With the stub, the node can still recognize a
 * duplicate of the change and accept changes that depend on it.
 *
 * A compacted change may have superseded ops in changes that are still in the log. Those ops are
 * marked dead. A log replay skips dead ops, and so still produces the current state.
 *
 * The watermark is the position in the log up to which compaction has advanced. This node has
 * compacted nothing at or after it. A collection can have a lower watermark of its own
 * (log/compact_collections.h).
 *
 * A change with only a few live values is trimmed: its other ops are dropped or lose their values
 * (wire/change_trim.h). All of those ops are marked dead, even if they never wrote a value.
 *
 * In a store that was never compacted, each lookup here costs one comparison.
 */
#ifndef MSY_LOG_COMPACT_WATERMARK_H
#define MSY_LOG_COMPACT_WATERMARK_H

#include "clock/dot.h"
#include "store/store.h"

struct msy_watermark {
    uint64_t lsn;  /* LSN of the first change that compaction has not examined, or 0 if it never
                      ran. */
    uint64_t past; /* Data versions before this LSN are no longer readable. It is never less than
                      `lsn`. */
    uint64_t hlc;  /* Upper bound on the timestamps of the changes before `past`. */
    uint64_t dead; /* Number of ops marked dead in the space. Maintained by the functions below. */
};

/* Size of a stored watermark, which does not include `dead`. */
enum { MSY_WATERMARK_BYTES = 24 };
meshsync_bytes msy_watermark_pack(const struct msy_watermark *watermark,
                                  uint8_t value[MSY_WATERMARK_BYTES]);
meshsync_status msy_watermark_unpack(meshsync_bytes value, struct msy_watermark *watermark);

meshsync_status msy_watermark_read(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_watermark *watermark);
/* Writes every member except `dead`. */
meshsync_status msy_watermark_write(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_watermark *watermark);

/* Sets *dead if an op is marked dead, which means that a compacted change superseded it. *dead is
 * false on failure. */
meshsync_status msy_history_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                 uint32_t index, bool *dead);
/* Dead marks are stored in parts of 1024 ops. Each part is a bitmap whose lowest bit stands for the
 * first op. */
enum { MSY_DEAD_PART_OPS = 1024, MSY_DEAD_PART_BYTES = MSY_DEAD_PART_OPS / 8 };
meshsync_status msy_history_dead_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      uint32_t part, uint8_t bits[MSY_DEAD_PART_BYTES]);
/* Gets the number of ops of a change that are marked dead. */
meshsync_status msy_history_dead_count(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       uint32_t *count);

/* Marks an op as dead. Idempotent. */
meshsync_status msy_watermark_mark_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t index);
/* Marks several ops in one part as dead. `bits` has a bit set for each op to mark. */
meshsync_status msy_watermark_mark_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t part, const uint8_t bits[MSY_DEAD_PART_BYTES]);
/* Deletes the dead marks of a change. */
meshsync_status msy_watermark_drop_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
/* Stores the stub of a compacted change at an LSN, and deletes the full change and its dead marks
 * if they exist. tip holds the change's actor, sequence number and hash. Does not touch the
 * BY_ACTOR index; the caller adds a row there if one is needed. */
meshsync_status msy_watermark_put_stub(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       const struct msy_tip *tip, uint32_t flags);
/* Stores a stub received from a peer. Unlike msy_watermark_put_stub(), it succeeds even if the
 * other stubs in the row are corrupt. */
meshsync_status msy_watermark_accept_stub(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                          const struct msy_tip *tip);

/* These two functions add a change to the trim queue and remove it. Trimming is delayed by this
 * queue because many changes lose their last live value while they wait, and can then be compacted
 * entirely. */
meshsync_status msy_watermark_queue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
meshsync_status msy_watermark_dequeue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
/* Gets the first change in the trim queue. Returns E_END if the queue is empty. */
meshsync_status msy_history_next_trim(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

/* Records that compaction spared (skipped) an actor's last change. Such a change is kept even if it
 * has no live values, because the actor's next change will build on it. Compaction examines it
 * again once the watermark has passed that next change. An lsn of 0 removes the record. */
meshsync_status msy_watermark_spare(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *actor, uint64_t lsn);
meshsync_status msy_history_spared(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_actor *actor, uint64_t *lsn);

/*
 * Records that an actor's stubs up to seq still need to be reconciled. A node that receives stubs
 * does not know which ops the compacted changes superseded. It reconciles by asking a peer which
 * values are live (state/compact_live_set.h). Until it has the answer, it does not compare the
 * digests of the space with its peers.
 */
meshsync_status msy_watermark_set_pending(struct msy_store_txn *txn, uint32_t space,
                                          const struct msy_actor *actor, uint64_t seq);
/* Gets the sequence number up to which an actor's stubs need to be reconciled, or 0 if none do. */
meshsync_status msy_history_pending(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *actor, uint64_t *seq);
/* Finds the next actor after `actor` that has unreconciled stubs. Start with an all-zero actor.
 * Returns E_END after the last one. */
meshsync_status msy_history_next_pending(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_actor *actor, uint64_t *seq);
/* Records that an actor's stubs up to seq are reconciled. Has no effect if the actor has later
 * unreconciled stubs. */
meshsync_status msy_watermark_reconciled(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_actor *actor, uint64_t seq);

/*
 * Records a stub dependency that a peer reported. A stub dependency is a change that superseded the
 * values of a compacted change. A node that receives stubs must wait for their dependencies
 * (log/compact_pending.h). Reported dependencies are stored permanently, so that this node can pass
 * them on with the stubs. Dependencies of locally compacted changes need no record, because they
 * all lie before the watermark.
 */
meshsync_status msy_watermark_add_stub_dep(struct msy_store_txn *txn, uint32_t space,
                                           const struct msy_actor *actor, uint64_t seq);
/* Finds the next actor after `actor` that has a recorded stub dependency. Start with an all-zero
 * actor. Returns E_END after the last one. */
meshsync_status msy_history_next_stub_dep(struct msy_store_txn *txn, uint32_t space,
                                          struct msy_actor *actor, uint64_t *seq);
/*
 * These two functions write and read the LSN of an erasure that is a stub dependency, or 0 if there
 * is none. Compaction treats erased values as dead even before the watermark reaches the erasure. A
 * stub can therefore depend on changes up to this LSN, and not only on changes before the
 * watermark.
 */
meshsync_status msy_watermark_set_erased(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
meshsync_status msy_history_erased(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

#endif
