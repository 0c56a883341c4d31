/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges version vectors as deltas from a common base (the SINCE message). A common base is a
 * vector that both sides once had. */
#ifndef MSY_SYNC_COMPARE_VECTOR_DELTA_H
#define MSY_SYNC_COMPARE_VECTOR_DELTA_H

#include "sync/compare.h"
#include "wire/message_sketch.h"

/* Context for deriving a peer's vector. */
struct msy_since_at {
    struct msy_mesh *mesh;
    struct msy_store_txn *txn;
    struct msy_mesh_link *link;
    struct msy_channel *channel;
    struct msy_mesh_space *space; /* space->vector must be up to date. */
};

/* Saves `base` as the newest version vector that both this node and the peer have had. */
void msy_since_note(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space,
                    const struct msy_base *base);
/* Loads the peer's bases from the store. Returns true if a base exists, which means that both sides
 * have synced the space before. */
bool msy_since_met(struct msy_mesh *mesh, struct msy_store_txn *txn,
                   const struct msy_mesh_link *link, uint32_t space);
/* Returns true if a common base for the peer and space is in memory. */
bool msy_since_may(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space);
/* Encodes our delta from a common base into mesh->compare->since. Sets *made if there is a base and
 * the delta fits in bytes_max. */
meshsync_status msy_since_make(struct msy_mesh *mesh, struct msy_store_txn *txn,
                               const struct msy_mesh_link *link, const struct msy_mesh_space *space,
                               size_t bytes_max, bool *made);
/* Called when the change `tip` is committed. If the peer's vector lists that change without a hash,
 * fills in the hash. */
void msy_since_committed(struct msy_channel *channel, const struct msy_tip *tip);
/* Tries to derive the peer's vector from the digest in `since`. If since->base is set, also uses
 * the delta in `since`. Sets *good on success. */
meshsync_status msy_since_learn(const struct msy_since_at *at, const struct msy_since *since,
                                bool *good);
/* Returns our last LSN at the time of the newest common base, or 0 if there is no base. */
uint64_t msy_since_lsn(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint32_t space);
/* Saves when the peer was last heard, unless the saved time is recent. */
void msy_since_note_contact(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            uint32_t space);

#endif
