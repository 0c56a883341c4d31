/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a node has forgotten of a space. A change of which nothing lives any more leaves its name:
 * actor, number and hash (log/compact_stubs.h). So it is still known here: it is a duplicate when
 * it comes again, a cause that is satisfied, and a victim that is dead.
 *
 * What a forgotten change had killed is noted at the changes that stay: their dead ops. A replay of
 * the log passes over these ops, so it still gives the state. This node has forgotten nothing from
 * the floor of a space on. All before it was looked at, but for collections that lag behind
 * (log/compact_collections.h).
 *
 * A change of which little lives is trimmed (wire/change_trim.h). Its ops that are gone or blank
 * are all noted as dead, also those that never were values.
 *
 * Each function costs one comparison in a store that never forgot anything.
 */
#ifndef MSY_LOG_COMPACT_WATERMARK_H
#define MSY_LOG_COMPACT_WATERMARK_H

#include "clock/dot.h"
#include "store/store.h"

struct msy_floor {
    uint64_t lsn;  /* The first change that was not looked at; 0: nothing was ever forgotten. */
    uint64_t past; /* Versions before this LSN cannot be read any more. At least lsn. */
    uint64_t hlc;  /* No change before `past` has a greater stamp. */
    uint64_t dead; /* How many ops are noted as dead in the space. Kept by the functions below. */
};

/* A floor as the value of a row, without `dead`. */
enum { MSY_FLOOR_BYTES = 24 };
meshsync_bytes msy_floor_pack(const struct msy_floor *floor, uint8_t value[MSY_FLOOR_BYTES]);
meshsync_status msy_floor_unpack(meshsync_bytes value, struct msy_floor *floor);

meshsync_status msy_floor_read(struct msy_store_txn *txn, uint32_t space, struct msy_floor *floor);
/* Writes all but `dead`. */
meshsync_status msy_floor_write(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_floor *floor);

/* Whether an op of a whole change was killed by a change that is forgotten. *dead is false after a
 * failure. */
meshsync_status msy_history_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                 uint32_t index, bool *dead);
/* Those of a part of a change: a bit for each op, the first op's is the lowest. */
enum { MSY_DEAD_PART_OPS = 1024, MSY_DEAD_PART_BYTES = MSY_DEAD_PART_OPS / 8 };
meshsync_status msy_history_dead_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      uint32_t part, uint8_t bits[MSY_DEAD_PART_BYTES]);
/* How many ops of a change are noted as dead. */
meshsync_status msy_history_dead_count(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                       uint32_t *count);

/* Notes that an op is dead. Doing it twice has no effect. */
meshsync_status msy_floor_note_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    uint32_t index);
/* The same for several ops of a part. */
meshsync_status msy_floor_note_part(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    uint32_t part, const uint8_t bits[MSY_DEAD_PART_BYTES]);
/* Removes the notes of a change. */
meshsync_status msy_floor_drop_dead(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
/* Puts the name of a forgotten change at an LSN, in place of the whole change and its notes if they
 * are there. The row in BY_ACTOR stays, or is the caller's. tip: its actor, number and hash. */
meshsync_status msy_floor_put_name(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                   const struct msy_tip *tip, uint32_t flags);
/* The same for a name that a peer told, also where those beside it are damaged. */
meshsync_status msy_floor_take_name(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    const struct msy_tip *tip);

/* Changes before the floor wait in a list until they are trimmed: many die as a whole meanwhile. */
meshsync_status msy_floor_list_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
meshsync_status msy_floor_unlist_trim(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
/* The first of them. E_END. */
meshsync_status msy_history_next_trim(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

/*
 * The last change of an actor is never forgotten, since its successor will build on it. It is
 * remembered here when nothing of it lives any more, and looked at again when the floor passes the
 * successor. lsn 0: none.
 */
meshsync_status msy_floor_spare(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_actor *actor, uint64_t lsn);
meshsync_status msy_history_spared(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_actor *actor, uint64_t *lsn);

/*
 * A node that takes names from another one does not know yet what those changes had killed. Until a
 * node that knows has told which values live (state/compact_live_set.h), it owes an answer for
 * these names: up to which number for each actor. Meanwhile it compares no digest of the space.
 */
meshsync_status msy_floor_owe(struct msy_store_txn *txn, uint32_t space,
                              const struct msy_actor *actor, uint64_t seq);
/* Up to which number an answer is owed for an actor; 0: for none. */
meshsync_status msy_history_owed(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t *seq);
/* The next actor after `actor` for which an answer is owed; begin with zeros. E_END. */
meshsync_status msy_history_next_owed(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_actor *actor, uint64_t *seq);
/* Nothing is owed any more for an actor up to a number. */
meshsync_status msy_floor_settle(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq);

/*
 * The ground of names: the changes that killed what they stand for. For what was forgotten here
 * these lie before the floor. For names from a peer they are what that peer told, and stay noted,
 * since the next one who gets the names must wait for them, too (log/compact_pending.h).
 */
meshsync_status msy_floor_ground(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_actor *actor, uint64_t seq);
/* The next actor after `actor` with such a note; begin with zeros. E_END. */
meshsync_status msy_history_next_ground(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_actor *actor, uint64_t *seq);
/*
 * Values that an erasure has blanked count as dead before the floor comes to the erasure. So the
 * changes up to its LSN are ground, too, once a floor has moved. 0: there is none.
 */
meshsync_status msy_floor_erased(struct msy_store_txn *txn, uint32_t space, uint64_t lsn);
meshsync_status msy_history_erased(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);

#endif
