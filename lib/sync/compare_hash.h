/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes of vectors, by which two nodes see whether theirs are equal (docs/internals/protocol.md,
 * sections 6 and 9). */
#ifndef MSY_SYNC_COMPARE_HASH_H
#define MSY_SYNC_COMPARE_HASH_H

#include "sync/compare.h"

struct msy_store_txn;

/* Hashes a vector, with the whole hash of each change. */
meshsync_status msy_digest_vector(struct msy_mesh *mesh, const struct msy_vector *vector,
                                  uint8_t hash[32]);
/* Fills in base with the vector that the store has now. */
meshsync_status msy_digest_base(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                struct msy_base *base);
/* Computes the digest of a vector for one session. */
meshsync_status msy_clock_digest(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 const struct msy_vector *vector, uint8_t digest[MSY_CLOCK_BYTES]);
/* The digest of our own vector for one session. We keep the hash that it is made from: a peer that
 * makes us compare again and again costs nothing that grows with the space. */
meshsync_status msy_clock_own(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              const struct msy_mesh_link *link, struct msy_mesh_space *space,
                              uint8_t digest[MSY_CLOCK_BYTES]);

#endif
