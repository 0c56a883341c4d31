/* SPDX-License-Identifier: Apache-2.0 */
/* Receives pushed and streamed changes, and handles the replica's results for them
 * (docs/internals/protocol.md, section 6). */
#ifndef MSY_SYNC_FETCH_RECEIVE_H
#define MSY_SYNC_FETCH_RECEIVE_H

#include "peer/peer.h"

/* A pushed change is requested if it is not durable here after this time. */
#define MSY_PUSH_DURABLE_MS 1000u

meshsync_status msy_fetch_on_changes(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                     meshsync_bytes content);
/* Returns true if, since the last call, the peer has streamed an overdue change: one that is not
 * recent, but that we lacked and no other session offered. */
bool msy_fetch_take_overdue(struct msy_mesh_link *link);
void msy_fetch_received(struct msy_mesh *mesh, const struct msy_mesh_event *event);

#endif
