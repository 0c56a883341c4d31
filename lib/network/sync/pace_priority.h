/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Priorities of changes (enum msy_rank), and fair sharing within a priority. A change has the
 * highest priority among the collections that it touches. It also inherits the priority of any
 * change that depends on it, because a change is visible only after its dependencies. Within one
 * priority, the channel or link that has sent the fewest bytes goes next.
 */
#ifndef MSY_SYNC_PACE_PRIORITY_H
#define MSY_SYNC_PACE_PRIORITY_H

#include "log/log.h"

struct msy_mesh;

/* A collection whose priority is not normal. */
struct msy_ranked {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    enum msy_rank rank;
};

/* The cached collection priorities of a space. */
struct msy_ranks {
    bool stale;               /* True if the schemas must be reloaded. */
    uint64_t again_ms;        /* Earliest time for the next reload. */
    bool mixed;               /* True if priorities differ. Otherwise the `whole` field gives the
                                 priority of every change. */
    enum msy_rank whole;      /* Priority of the collections that are not in `items`. */
    struct msy_ranked *items; /* Owned, sorted by name. */
    uint32_t count;
    uint32_t cap;
};

void msy_ranks_fini(struct msy_ranks *ranks, struct msy_alloc *alloc);
/* Reloads the priorities if the schemas have changed. If memory runs out, the remaining collections
 * get the default priority. */
void msy_ranks_load(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                    struct msy_ranks *ranks);
/* Returns the highest priority of any collection. */
enum msy_rank msy_rank_highest(const struct msy_ranks *ranks);
/* Returns the priority of a change, ignoring the changes that depend on it. Sets *control if the
 * change may alter schemas. */
enum msy_rank msy_rank_of(const struct msy_ranks *ranks, meshsync_bytes body, bool *control);

/* --- fair queuing ----------------------------------------------------------------------------- */

/*
 * Counts the bytes sent at each priority, for fair queuing. Each link or channel has its own
 * counters, and competing senders also share one set of counters. If a sender's own count is below
 * the shared count, the shared count is used. An idle sender therefore cannot save up bandwidth for
 * later.
 */
struct msy_turns {
    uint64_t bytes[MSY_RANK_COUNT];
};

static inline uint64_t msy_turns_got(const struct msy_turns *all, const struct msy_turns *own,
                                     enum msy_rank rank)
{
    return own->bytes[rank] > all->bytes[rank] ? own->bytes[rank] : all->bytes[rank];
}

static inline void msy_turns_spend(struct msy_turns *all, struct msy_turns *own, enum msy_rank rank,
                                   uint64_t bytes)
{
    all->bytes[rank] = msy_turns_got(all, own, rank);
    own->bytes[rank] = all->bytes[rank] + bytes;
}

#endif
