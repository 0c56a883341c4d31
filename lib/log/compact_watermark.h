/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The compaction watermark of a space and the bookkeeping that goes with it.
 *
 * Compaction replaces a change that has no live values with a stub: its actor, sequence number and
 * hash (log/compact_stubs.h). The stub lets the node recognize the change as a duplicate, satisfy
 * dependencies on it, and treat its ops as already superseded.
 *
 * If a compacted change superseded ops in changes that remain, those ops are marked dead. A log
 * replay skips them and so still produces the current state. This node has compacted nothing at or
 * after the watermark. It has examined every change before the watermark, except in collections
 * whose own watermark is lower (log/compact_collections.h).
 *
 * A change with few live values is trimmed (wire/change_trim.h). All of its dropped or redacted ops
 * are marked dead, including ops that never wrote a value.
 *
 * In a store that was never compacted, each lookup here costs one comparison.
 */
#ifndef MSY_LOG_COMPACT_WATERMARK_H
#define MSY_LOG_COMPACT_WATERMARK_H

#include "clock/dot.h"
#include "store/store.h"

struct msy_watermark {
    uint64_t lsn;  /* First change not yet examined, or 0 if nothing was ever compacted. */
    uint64_t past; /* Data versions before this LSN are no longer readable. At least `lsn`. */
    uint64_t hlc;  /* Upper bound on the timestamps of the changes before `past`. */
    uint64_t dead; /* Number of ops marked dead in the space. Maintained by the functions below. */
};

/* Stored form of a watermark. It omits `dead`. */
enum { MSY_WATERMARK_BYTES = 24 };
meshsync_bytes msy_watermark_pack(const struct msy_watermark *watermark,
                                  uint8_t value[MSY_WATERMARK_BYTES]);
meshsync_status msy_watermark_unpack(meshsync_bytes value, struct msy_watermark *watermark);

meshsync_status msy_watermark_read(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_watermark *watermark);
/* Writes every member except `dead`. */
meshsync_status msy_watermark_write(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_watermark *watermark);

/* Checks whether an op of a retained change was superseded by a compacted change. *dead is false on
 * failure. */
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
/* Marks as dead the ops of one part whose bits are set. */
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

/* Add a change to the trim queue, or remove it. Changes before the watermark wait in this queue
 * because many become entirely obsolete before their turn to be trimmed. */
meshsync_status msy_watermark_queue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
meshsync_status msy_watermark_dequeue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
/* Gets the first change in the trim queue. Returns E_END if the queue is empty. */
meshsync_status msy_history_next_trim(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

/* Records that an actor's last change was spared. That change is never compacted, even without live
 * values, because its successor will build on it. It is examined again when the watermark passes
 * the successor. An lsn of 0 means that no change is spared. */
meshsync_status msy_watermark_spare(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *actor, uint64_t lsn);
meshsync_status msy_history_spared(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_actor *actor, uint64_t *lsn);

/* Records that an actor's stubs up to seq await reconciliation. A node that receives stubs does not
 * know which ops the compacted changes superseded. It must ask a peer which values are live
 * (state/compact_live_set.h), and compares no digests of the space until it has the answer. */
meshsync_status msy_watermark_set_pending(struct msy_store_txn *txn, uint32_t space,
                                          const struct msy_actor *actor, uint64_t seq);
/* Gets the sequence number up to which an actor awaits reconciliation, or 0 if it does not. */
meshsync_status msy_history_pending(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_actor *actor, uint64_t *seq);
/* Finds the next actor after `actor` that awaits reconciliation. Start with an all-zero actor.
 * Returns E_END after the last one. */
meshsync_status msy_history_next_pending(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_actor *actor, uint64_t *seq);
/* Records that an actor is reconciled up to seq. Has no effect if later stubs are still pending. */
meshsync_status msy_watermark_reconciled(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_actor *actor, uint64_t seq);

/*
 * Records a stub dependency that a peer reported. Stub dependencies are the changes that superseded
 * the values of the compacted changes. For changes compacted locally, they all lie before the
 * watermark. Dependencies reported by a peer are stored permanently, because the next node to
 * receive the stubs must wait for them too (log/compact_pending.h).
 */
meshsync_status msy_watermark_add_stub_dep(struct msy_store_txn *txn, uint32_t space,
                                           const struct msy_actor *actor, uint64_t seq);
/* Finds the next actor after `actor` that has a recorded stub dependency. Start with an all-zero
 * actor. Returns E_END after the last one. */
meshsync_status msy_history_next_stub_dep(struct msy_store_txn *txn, uint32_t space,
                                          struct msy_actor *actor, uint64_t *seq);
/* Write and read the LSN of an erasure that is a stub dependency (0 if there is none). Values that
 * an erasure redacted are treated as dead before the watermark reaches the erasure. Once a
 * watermark has advanced, all changes up to this LSN are therefore stub dependencies too. */
meshsync_status msy_watermark_set_erased(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
meshsync_status msy_history_erased(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

#endif
