/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the content of spaces at rest (docs/internals/protocol.md, section 9). */
#ifndef MSY_SYNC_COMPARE_STATE_H
#define MSY_SYNC_COMPARE_STATE_H

#include "sync/compare.h"

void msy_digest_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Remembers what both sides hold at the end of a session, which may be too short to compare. */
void msy_digest_part(struct msy_mesh *mesh, const struct msy_mesh_link *link);
meshsync_status msy_digest_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content);
/* As msy_mesh_agreement(). */
void msy_digest_agreement(struct msy_mesh *mesh, uint32_t space, uint64_t lsn,
                          struct msy_agreement *agreement);
/* Call this when changes of a space became durable here. */
void msy_digest_changed(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
