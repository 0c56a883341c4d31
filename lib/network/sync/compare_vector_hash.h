/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes of version vectors, which let two nodes check whether their vectors are equal
 * (docs/internals/protocol.md, sections 6 and 9). */
#ifndef MSY_SYNC_COMPARE_VECTOR_HASH_H
#define MSY_SYNC_COMPARE_VECTOR_HASH_H

#include "sync/compare.h"

struct msy_store_txn;

/* Hashes a vector, using the full hash of each change. */
meshsync_status msy_digest_vector(struct msy_mesh *mesh, const struct msy_vector *vector,
                                  uint8_t hash[32]);
/* Fills in the hash and LSN of `base` from the store's current vector. Overwrites mesh->tips. */
meshsync_status msy_digest_base(struct msy_mesh *mesh, struct msy_store_txn *txn, uint32_t space,
                                struct msy_base *base);
/* Computes the session-specific digest of a vector. */
meshsync_status msy_clock_digest(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                 const struct msy_vector *vector, uint8_t digest[MSY_CLOCK_BYTES]);
/* Computes the session-specific digest of our own vector. The hash of the vector is cached, so
 * repeated requests from a peer are cheap. */
meshsync_status msy_clock_own(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              const struct msy_mesh_link *link, struct msy_mesh_space *space,
                              uint8_t digest[MSY_CLOCK_BYTES]);

#endif
