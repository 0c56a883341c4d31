/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers the peers that were refused because their release is too old. They have no session,
 * and perhaps no address that this node dials, so nothing else could name them. */
#ifndef MSY_PRESENCE_OUTDATED_PEERS_H
#define MSY_PRESENCE_OUTDATED_PEERS_H

#include "peer/peer.h"

/* Anyone can complete a handshake, so the table is small. The oldest entry makes way. */
#define MSY_OUTDATED_PEERS_MAX 32u
/* A running peer dials again well within this time. One that does not was shut down, or was
 * upgraded and now syncs through other nodes. */
#define MSY_OUTDATED_KEPT_MS 600000u

struct msy_outdated_peer {
    uint64_t until_ms; /* When the entry expires, or 0 if it is unused. */
    uint64_t heard_unix_ms;
    bool dialled; /* True if this node dialled `address`. */
    uint8_t device[MSY_DEVICE_BYTES];
    char address[MSY_ADDRESS_BYTES_MAX];
};

/* Records the peer of the link, and logs a warning unless it is already recorded. */
void msy_outdated_add(struct msy_mesh *mesh, const struct msy_mesh_link *link);
void msy_outdated_remove(struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);
/* Returns NULL if the entry is unused or has expired. */
const struct msy_outdated_peer *msy_outdated_at(const struct msy_mesh *mesh, uint32_t index);
/* Returns when the next entry expires, or MSY_NEVER. An idle node must wake then, because queries
 * see only the time of the last event. */
uint64_t msy_outdated_expiry_ms(const struct msy_mesh *mesh);
/* Implements msy_mesh_outdated(). */
void msy_outdated_count(struct msy_mesh *mesh, uint32_t space, struct msy_outdated *outdated);

#endif
