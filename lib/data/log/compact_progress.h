/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stores the progress of compaction in a space. The rules for how far compaction may advance are in
 * state/compact_safe_limit.h.
 *
 * Compaction discards a sealed change once it has no live values and no pin needs it (log/pins.h).
 *
 * A compacted change may have superseded ops in changes that are still in the log. Compaction marks
 * those ops as superseded ("dead" in identifiers). A log replay skips the marked ops, and so still
 * produces the current state.
 *
 * The watermark is the position in the log up to which compaction has advanced. This node has
 * compacted nothing at or after the watermark. A collection can have a lower watermark of its own
 * (log/compact_collections.h).
 *
 * A change with only a few live values is trimmed: its other ops are dropped or lose their values
 * (wire/change_trim.h). Every trimmed op is marked as superseded, even if it never wrote a value.
 *
 * In a store that was never compacted, each lookup here costs one comparison.
 */
#ifndef MSY_LOG_COMPACT_PROGRESS_H
#define MSY_LOG_COMPACT_PROGRESS_H

#include "clock/dot.h"
#include "store/store.h"

struct msy_watermark {
    uint64_t lsn;  /* LSN of the first change that compaction has not examined, or 0 if it never
                      ran. */
    uint64_t past; /* Data versions before this LSN are no longer readable. It is never less than
                      `lsn`. */
    uint64_t hlc;  /* Upper bound on the timestamps of the changes before `past`. */
    uint64_t dead; /* Number of ops marked as superseded in the space. Maintained by the functions
                      below. */
};

/* Size of a stored watermark. The `dead` field is stored separately. */
enum { MSY_WATERMARK_BYTES = 24 };
meshsync_bytes msy_watermark_pack(const struct msy_watermark *watermark,
                                  uint8_t value[MSY_WATERMARK_BYTES]);
meshsync_status msy_watermark_unpack(meshsync_bytes value, struct msy_watermark *watermark);

meshsync_status msy_watermark_read(struct msy_store_txn *txn, uint32_t space,
                                   struct msy_watermark *watermark);
/* Stores the compaction watermark of a space, except for its `dead` field. */
meshsync_status msy_watermark_write(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_watermark *watermark);

/* Raises *lsn to that of the last change with a marked op. Dropped ops are marked too. */
meshsync_status msy_history_last_marked(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);
/* Sets *dead to true if a compacted change superseded op number `index` of the change at `lsn`.
 * *dead is false on failure. */
meshsync_status msy_history_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                 uint32_t index, bool *dead);
/* A change's superseded ops are recorded in bitmaps, called parts, of 1024 ops each. The lowest bit
 * of a part stands for its first op. */
enum { MSY_DEAD_PART_OPS = 1024, MSY_DEAD_PART_BYTES = MSY_DEAD_PART_OPS / 8 };
meshsync_status msy_history_dead_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      uint32_t part, uint8_t bits[MSY_DEAD_PART_BYTES]);
/* Gets the number of ops in a change that compaction has marked as superseded. */
meshsync_status msy_history_dead_count(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       uint32_t *count);

/* Marks an op as superseded, so that a log replay skips it. Idempotent. */
meshsync_status msy_watermark_mark_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t index);
/* Marks several ops of a change as superseded. `part` selects a range of 1024 ops, and `bits` has a
 * bit set for each op to mark. */
meshsync_status msy_watermark_mark_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t part, const uint8_t bits[MSY_DEAD_PART_BYTES]);
/* Deletes the bitmaps that mark a change's ops as superseded. */
meshsync_status msy_watermark_drop_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
/* Rewrites a damaged stub of release 0.2 (log/compact_stubs.h). Deletes any record and dead marks
 * at the LSN. Compaction itself writes no stubs. */
meshsync_status msy_watermark_restore_stub(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                           const struct msy_tip *tip, uint32_t flags);

/* These two functions add a change to, and remove it from, the queue of changes to trim. Trimming
 * removes a change's obsolete ops. It is delayed because many queued changes soon lose their last
 * live value, and can then be compacted entirely. */
meshsync_status msy_watermark_queue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
meshsync_status msy_watermark_dequeue_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
/* Gets the first change in the trim queue. Returns E_END if the queue is empty. */
meshsync_status msy_history_next_trim(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

/* Marks the space as unreconciled (log/unreconciled.h): the ops of an actor's changes up to `seq`
 * are incomplete here, so the state may show superseded values. */
meshsync_status msy_watermark_set_pending(struct msy_store_txn *txn, uint32_t space,
                                          const struct msy_actor *actor, uint64_t seq);
/* Finds the next actor after `actor` whose compacted changes still need to be reconciled with a
 * peer. Start with an all-zero actor. Returns E_END after the last one. */
meshsync_status msy_history_next_pending(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_actor *actor, uint64_t *seq);

/* Iterates over the dependencies that release 0.2 received with stubs, one actor per call. Start
 * with an all-zero actor. Returns E_END after the last one. */
meshsync_status msy_history_next_stub_dep(struct msy_store_txn *txn, uint32_t space,
                                          struct msy_actor *actor, uint64_t *seq);
/* Deletes the rows that release 0.2 kept for its stubs. Call once the stubs are deleted. */
meshsync_status msy_watermark_drop_old_rows(struct msy_store_txn *txn, uint32_t space);

#endif
