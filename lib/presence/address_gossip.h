/* SPDX-License-Identifier: Apache-2.0 */
/* What peers are told of one another (docs/internals/protocol.md, section 10), and what is
 * remembered of. */
#ifndef MSY_PRESENCE_ADDRESS_GOSSIP_H
#define MSY_PRESENCE_ADDRESS_GOSSIP_H

#include "peer/peer.h"

struct msy_store_txn;

void msy_mesh_address_listening(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_mesh_address_tell(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_mesh_address_on_told(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                         meshsync_bytes content);
/* One that its device told in an earlier run. */
void msy_mesh_address_remembered(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Appends what a peer may be told of where a device listens; *count grows by the entries. */
meshsync_status msy_mesh_address_put(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     const struct msy_mesh_link *link, const uint8_t *device,
                                     struct msy_buf *out, uint32_t *count);
/* Takes in one told entry; *good: the device may be known. */
meshsync_status msy_mesh_address_take(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link, const uint8_t *device,
                                      meshsync_bytes told, bool *good);

#endif
