/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks how many ops of each change are still live while the compaction watermark advances
 * (replica/compact.h).
 *
 * A kill reference supersedes an op only if both are at the same path. To make this check cheap for
 * large changes, the offsets of their ops are cached between steps. Marks for superseded ops are
 * collected during a step and written at its end.
 */
#ifndef MSY_REPLICA_COMPACT_LIVENESS_H
#define MSY_REPLICA_COMPACT_LIVENESS_H

#include "replica/machine.h"

struct msy_victims; /* Opaque. */

/* Liveness information about one change. */
struct msy_victim {
    uint64_t lsn;   /* 0 if the slot is empty. */
    uint32_t ops;   /* Number of ops, or 0 if the change is a stub. */
    uint32_t lives; /* Number of ops that can be superseded or have been trimmed. */
    uint32_t dead;  /* Number of those ops that are marked as superseded. */
    uint32_t gone;
    bool stays;  /* The change has ops that are kept forever. */
    bool record; /* The change has a control op: it can be trimmed but not stubbed. */
    bool listed; /* The change is known to be queued for trimming. */
    /* Private to the cache: */
    bool counted;     /* The number of superseded ops is valid for this step. */
    bool noted;       /* The change has marks that are not yet written. */
    uint32_t *places; /* Offset of every 32nd op, then the local collection numbers. Owned. */
    uint32_t places_count, collections_count;
};

/* Returns the local number of the change's collection at `index`. */
static inline uint32_t msy_victim_collection(const struct msy_victim *entry, uint32_t index)
{
    return entry->places[entry->places_count + index];
}

/* Returns true if the change has no live ops and no other reason to be kept. */
static inline bool msy_victim_spent(const struct msy_victim *entry)
{
    return entry->ops > 0 && !entry->stays && !entry->record && entry->dead == entry->lives;
}

/* Returns true if at most half of the remaining ops are needed. With this threshold, all trims of a
 * change together cost at most twice as much as the first trim. */
static inline bool msy_victim_sparse(const struct msy_victim *entry)
{
    const uint32_t left = entry->ops - entry->gone;
    return left > 0 && !entry->stays && 2 * (entry->lives - entry->dead) <= left;
}

/* The target of a kill reference, and the path at which the target must be to be superseded. */
struct msy_victim_op {
    uint64_t lsn;
    uint32_t index;
    uint32_t collection; /* Local collection number. */
    meshsync_bytes path;
};

/* Returns NULL if out of memory. */
struct msy_victims *msy_victims_new(struct msy_replica *replica);
void msy_victims_free(struct msy_victims *cache);
/* Starts a step. Marks are reloaded, because other code may have added some since the last step. */
void msy_victims_begin(struct msy_victims *cache, struct msy_space_state *space);
/* Gets the information about the change at `lsn`, borrowed until the next call. Returns
 * E_STORE_CORRUPT if the record is missing or damaged. */
meshsync_status msy_victims_get(struct msy_victims *cache, uint64_t lsn, struct msy_victim **entry);
/* Marks an op as superseded if it is at the given path and of a kind that can be superseded. */
meshsync_status msy_victims_kill(struct msy_victims *cache, const struct msy_victim_op *op,
                                 struct msy_victim **entry);
/* Discards the entry and the pending marks of a change that has become a stub. */
void msy_victims_gone(struct msy_victims *cache, struct msy_victim *entry);
/* Writes all pending marks. */
meshsync_status msy_victims_flush(struct msy_victims *cache);

#endif
