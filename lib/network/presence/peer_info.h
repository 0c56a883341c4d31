/* SPDX-License-Identifier: Apache-2.0 */
/* Lists peer addresses and members for the public API. Functions that take an index return
 * E_END after the last entry. */
#ifndef MSY_PRESENCE_PEER_INFO_H
#define MSY_PRESENCE_PEER_INFO_H

#include "peer/peer.h"

/* Gets an address that currently has no session. */
meshsync_status msy_presence_address_at(struct msy_mesh *mesh, uint32_t index,
                                        meshsync_peer_info *info);
/* Describes the address that a link is dialling, including the error of the previous attempt. */
void msy_presence_dialled(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          meshsync_peer_info *info);
meshsync_status msy_presence_member_at(struct msy_mesh *mesh, uint32_t index,
                                       meshsync_member_info *info);
/* Returns true if the device is dead or has stopped. */
bool msy_presence_is_gone(const struct msy_mesh *mesh, const uint8_t device[MSY_DEVICE_BYTES]);

#endif
