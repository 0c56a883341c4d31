/* SPDX-License-Identifier: Apache-2.0 */
/* Lookup, creation and closing of links. A link is a connection to a peer; it becomes a session
 * when the handshake completes. */
#ifndef MSY_PEER_LINK_TABLE_H
#define MSY_PEER_LINK_TABLE_H

#include "peer/machine.h"

/* Size of the length prefix of a record. */
enum { MSY_LINK_LENGTH_BYTES = 2 };

/* Returns the link with this number, or NULL if there is none or it is closed. */
struct msy_mesh_link *msy_mesh_link_find(struct msy_mesh *mesh, uint32_t number);
/* Adds a link. Returns NULL if out of memory, if there are too many links, or if the number is in
 * use. */
struct msy_mesh_link *msy_mesh_link_new(struct msy_mesh *mesh, uint32_t number, bool accepted);
void msy_mesh_link_move(struct msy_mesh_link *link, enum msy_mesh_link_state next);
/* Returns the oldest session with the device, or NULL. Skips `except`, which may be NULL. */
struct msy_mesh_link *msy_session_with(struct msy_mesh *mesh,
                                       const uint8_t device[MSY_DEVICE_BYTES],
                                       const struct msy_mesh_link *except);
uint32_t msy_session_count(const struct msy_mesh *mesh);
/* Returns true if the link is metered, that is, if either side pays for its traffic. */
bool msy_link_is_metered(const struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Returns the heartbeat interval of the link. */
uint64_t msy_link_heartbeat_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Closes the link, and sends BYE if it is a session. Buffered output is still sent. mesh/teardown.c
 * notifies the subsystems before the step ends, so `reason` must stay valid until then. */
void msy_mesh_link_close(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_status status,
                         const char *reason);
/* Makes a timer of the link fire no later than at_ms. */
void msy_mesh_link_wake(struct msy_mesh *mesh, const struct msy_mesh_link *link, uint64_t *timer_ms,
                        uint64_t at_ms);
/* Returns the index of the first link whose number is at least `number`. */
uint32_t msy_mesh_link_index(const struct msy_mesh *mesh, uint64_t number);
/* Adds a new session to mesh->buckets, and removes any link from them. */
void msy_session_index(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_session_unindex(struct msy_mesh *mesh, const struct msy_mesh_link *link);

#endif
