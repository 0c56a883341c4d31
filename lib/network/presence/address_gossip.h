/* SPDX-License-Identifier: Apache-2.0 */
/* Address gossip: the exchange of listening addresses between peers (docs/internals/protocol.md,
 * section 10). */
#ifndef MSY_PRESENCE_ADDRESS_GOSSIP_H
#define MSY_PRESENCE_ADDRESS_GOSSIP_H

#include "peer/peer.h"

/* Maximum number of addresses stored for one device. */
#define MSY_DEVICE_ADDRESSES_MAX 4u
/* Delay between an address change and its announcement to peers. */
#define MSY_ADDRESS_ANNOUNCE_MS 200u
/* Longest ADDRESSES message that is kept for a retry. This release sends no longer one. */
#define MSY_ADDRESS_EARLY_BYTES_MAX (48u << 10)

struct msy_store_txn;

void msy_mesh_address_listening(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_mesh_address_advertise(struct msy_mesh *mesh, struct msy_mesh_link *link);
meshsync_status msy_mesh_address_on_message(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content);
/* Reads again the addresses that arrived before the records of their members. */
void msy_mesh_address_retry(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Restores a peer address that was saved before this node restarted. */
void msy_mesh_address_restore(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Appends to `out` the addresses of `device` that the peer is allowed to learn. Adds the number of
 * appended addresses to *count. */
meshsync_status msy_mesh_address_put(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     const struct msy_mesh_link *link, const uint8_t *device,
                                     struct msy_buf *out, uint32_t *count);
/* Processes one address that the peer advertised for `device`. Sets *good to true if the device is
 * accepted as a member and we know an address for it. */
meshsync_status msy_mesh_address_take(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                      const struct msy_mesh_link *link, const uint8_t *device,
                                      meshsync_bytes advertised, bool *good);
/* Removes the addresses that are marked as departed, also from the saved ones. */
void msy_mesh_address_drop_departed(struct msy_mesh *mesh);

#endif
