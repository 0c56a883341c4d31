/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How much of a change still lives, while the floor of its space moves (replica/compact.h). An op
 * kills what it names only where the victim is at the same path. So that this costs little for
 * victims in large changes, the places of their ops are kept from one step to the next. Notes of
 * dead ops are gathered during a step, and written with it.
 */
#ifndef MSY_REPLICA_COMPACT_LIVENESS_H
#define MSY_REPLICA_COMPACT_LIVENESS_H

#include "replica/machine.h"

struct msy_victims; /* Opaque. */

/* What is known of a change. */
struct msy_victim {
    uint64_t lsn;   /* 0: nothing. */
    uint32_t ops;   /* 0: the change is forgotten. */
    uint32_t lives; /* So many ops put something that lives until it is killed, or are trimmed. */
    uint32_t dead;  /* So many of these are dead, as far as it was noted. */
    uint32_t gone;
    bool stays;  /* It has ops that are kept for ever. */
    bool record; /* It has a control op: it can be trimmed, but never becomes a stub. */
    bool listed; /* It is known to wait for being trimmed. */
    /* For msy_victims: */
    bool counted;     /* dead is right in this step. */
    bool noted;       /* Notes of it wait to be written. */
    uint32_t *places; /* Owned: offset of every 32nd op, then the local numbers of collections. */
    uint32_t places_count, collections_count;
};

/* The local number of one of its collections. */
static inline uint32_t msy_victim_collection(const struct msy_victim *victim, uint32_t index)
{
    return victim->places[victim->places_count + index];
}

/* Nothing of it lives, and nothing else keeps it. */
static inline bool msy_victim_spent(const struct msy_victim *victim)
{
    return victim->ops > 0 && !victim->stays && !victim->record && victim->dead == victim->lives;
}

/* At most half of the ops that it has left are needed. So the trimmings of a change cost twice as
 * much as the first, at the most. */
static inline bool msy_victim_sparse(const struct msy_victim *victim)
{
    const uint32_t left = victim->ops - victim->gone;
    return left > 0 && !victim->stays && 2 * (victim->lives - victim->dead) <= left;
}

/* An op, as a kill names it, and the path at which it must be to die. */
struct msy_victim_op {
    uint64_t lsn;
    uint32_t index;
    uint32_t collection; /* Local number. */
    meshsync_bytes path;
};

/* NULL: no memory. */
struct msy_victims *msy_victims_new(struct msy_replica *replica);
void msy_victims_free(struct msy_victims *victims);
/* A step begins: what others noted since the last one counts. */
void msy_victims_begin(struct msy_victims *victims, struct msy_space_state *space);
/* What is known of the change at an LSN. Lent until the next call. E_STORE_CORRUPT. */
meshsync_status msy_victims_get(struct msy_victims *victims, uint64_t lsn,
                                struct msy_victim **victim);
/* Notes that an op is dead, if it is at that path and of a kind that lives until it is killed. */
meshsync_status msy_victims_kill(struct msy_victims *victims, const struct msy_victim_op *op,
                                 struct msy_victim **victim);
/* The change became a name: there is nothing to be noted of it any more. */
void msy_victims_gone(struct msy_victims *victims, struct msy_victim *victim);
/* Writes all notes. */
meshsync_status msy_victims_flush(struct msy_victims *victims);

#endif
