/* SPDX-License-Identifier: Apache-2.0 */
/* The Noise handshake that authenticates a link and negotiates its protocol version and
 * features. */
#ifndef MSY_MESH_HANDSHAKE_H
#define MSY_MESH_HANDSHAKE_H

#include "peer/peer.h"

/* Maximum size of a handshake message, including its payload. */
#define MSY_GREETING_BYTES_MAX 1024

/* Maximum number of accepted links that are not yet authenticated. When one more arrives, a random
 * one is closed. */
#define MSY_HALF_OPEN_MAX 64

void msy_handshake_offer(struct msy_mesh *mesh, const struct msy_mesh_offer *offer);
void msy_handshake_start(struct msy_mesh *mesh, struct msy_mesh_link *link);
void msy_handshake_record(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_bytes record);
/* Closes a random unauthenticated inbound link if there are more than MSY_HALF_OPEN_MAX. */
void msy_handshake_limit(struct msy_mesh *mesh);

#endif
