/* SPDX-License-Identifier: Apache-2.0 */
/* Hands the replica the changes that peers push or stream (docs/internals/protocol.md, section
 * 6). */
#ifndef MSY_SYNC_FETCH_INTAKE_H
#define MSY_SYNC_FETCH_INTAKE_H

#include "peer/peer.h"

meshsync_status msy_intake_on_changes(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      meshsync_bytes content);
/* Names of forgotten changes, in a stream. */
meshsync_status msy_intake_on_names(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
void msy_intake_received(struct msy_mesh *mesh, const struct msy_mesh_event *event);

#endif
