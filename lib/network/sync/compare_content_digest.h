/* SPDX-License-Identifier: Apache-2.0 */
/* Compares content digests with peers to detect divergence (docs/internals/protocol.md, section
 * 9). */
#ifndef MSY_SYNC_COMPARE_CONTENT_DIGEST_H
#define MSY_SYNC_COMPARE_CONTENT_DIGEST_H

#include "sync/compare.h"

void msy_digest_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Called when a session ends. For each space that is in sync with the peer, saves the current
 * version vector as a common base (see compare_vector_delta.h). The DIGEST exchange normally saves
 * the base, but the session may have been too short for that exchange. */
void msy_digest_session_end(struct msy_mesh *mesh, const struct msy_mesh_link *link);
meshsync_status msy_digest_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content);
/* Implements msy_mesh_agreement(). */
void msy_digest_agreement(struct msy_mesh *mesh, uint32_t space, uint64_t lsn,
                          struct msy_agreement *agreement);
/* Call this when changes of the space have become durable here. */
void msy_digest_changed(struct msy_mesh *mesh, struct msy_mesh_space *space);

/* Sets the hash and LSN of a common base for our current vector, which is read only once for each
 * log position. Returns false if the store is unreadable or ahead of space->vector. */
bool msy_digest_current_base(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             const struct msy_mesh_space *space, struct msy_base *base);
/* Like msy_digest_changed(), but also ends the backoff after a mismatch, which may be gone. */
void msy_digest_swapped(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
