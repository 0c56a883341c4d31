/* SPDX-License-Identifier: Apache-2.0 */
/* What changed since a peer and this node had the same vector (compare_since.c). */
#ifndef MSY_SYNC_COMPARE_SINCE_H
#define MSY_SYNC_COMPARE_SINCE_H

#include "sync/compare.h"
#include "wire/message_sketch.h"

/* What the functions below need to learn a peer's vector. */
struct msy_since_at {
    struct msy_mesh *mesh;
    struct msy_store_txn *txn;
    struct msy_mesh_link *link;
    struct msy_channel *channel;
    struct msy_mesh_space *space; /* Its vector must be up to date. */
};

/* Remembers a vector that both sides had. */
void msy_since_note(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space,
                    const struct msy_base *base);
/* Did both have this space when they last met, as far as the store remembers? */
bool msy_since_met(struct msy_mesh *mesh, struct msy_store_txn *txn,
                   const struct msy_mesh_link *link, uint32_t space);
/* Do we remember a vector of this space that both sides had? */
bool msy_since_may(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space);
/* Writes what changed since a common vector into mesh->compare->since. *made: there is one, and
 * this took at most bytes_max. */
meshsync_status msy_since_make(struct msy_mesh *mesh, struct msy_store_txn *txn,
                               const struct msy_mesh_link *link, const struct msy_mesh_space *space,
                               size_t bytes_max, bool *made);
/* Fills in the hash that a peer left out, now that the change is here. */
void msy_since_came(struct msy_channel *channel, const struct msy_tip *tip);
/* Learns the peer's vector from its digest, and with since->base from what it said has changed.
 * *good: we know the vector now. */
meshsync_status msy_since_learn(const struct msy_since_at *at, const struct msy_since *since,
                                bool *good);
/* The last record of our log when both last had the same vector of this space; 0: unknown. */
uint64_t msy_since_lsn(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space);

#endif
