/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides what goes first. A change has the rank of the most urgent collection that it touches. It
 * is lifted to the rank of the most urgent change that follows from it, because nothing is visible
 * before its causes. Within a rank, those that share a link or a rate take turns: the one that got
 * least goes next.
 */
#ifndef MSY_SYNC_PACE_RANK_H
#define MSY_SYNC_PACE_RANK_H

#include "log/log.h"

struct msy_mesh;

/* A collection whose priority is not normal. */
struct msy_ranked {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    enum msy_rank rank;
};

/* What the schemas of a space say about ranks. */
struct msy_ranks {
    bool stale;               /* The schemas must be read again, */
    uint64_t again_ms;        /* but not before then. */
    bool mixed;               /* Collections differ; else every change has the rank `whole`. */
    enum msy_rank whole;      /* Also the rank of changes of unlisted collections. */
    struct msy_ranked *items; /* Owned, ascending by name. */
    uint32_t count;
    uint32_t cap;
};

void msy_ranks_fini(struct msy_ranks *ranks, struct msy_alloc *alloc);
/* Reads the schemas again if they changed. Without memory all is normal for now. */
void msy_ranks_load(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                    struct msy_ranks *ranks);
/* The rank of a change by its body alone. *control: the change may alter schemas. */
enum msy_rank msy_rank_of(const struct msy_ranks *ranks, meshsync_bytes body, bool *control);

/* --- turns --- */

/* The bytes that a link or channel got, for each rank. Those that take turns also share one of
 * these, with the least that counts: after a rest, nobody has a claim to what went meanwhile. */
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
