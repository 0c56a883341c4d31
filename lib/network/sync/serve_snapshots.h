/* SPDX-License-Identifier: Apache-2.0 */
/* Tells peers which signed snapshots this node holds, and sends their certificates on request
 * (docs/internals/protocol.md, section 18). */
#ifndef MSY_SYNC_SERVE_SNAPSHOTS_H
#define MSY_SYNC_SERVE_SNAPSHOTS_H

#include "peer/peer.h"

struct msy_store_txn;

/* Reads space->held from the store. If it has changed, announces it and returns true. */
bool msy_serve_snapshots_refresh(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_space *space);
/* Marks space->held as stale after a failed read, and schedules another attempt. */
void msy_serve_snapshots_retry(struct msy_mesh *mesh, struct msy_mesh_space *space);
bool msy_serve_snapshots_are_stale(const struct msy_mesh_space *space);
/* Call this when we grant the peer access, before advertising our version vector. */
void msy_serve_snapshots_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              const struct msy_channel *channel);
/* Answers a request for the certificate with this id. */
meshsync_status msy_serve_certificate(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      const struct msy_channel *channel, const uint8_t id[32]);
/* Stops or resumes answering requests for changes. After a void snapshot, peers could wait forever
 * for their causes. */
void msy_serve_withhold(struct msy_mesh_space *space, bool withholds);

#endif
