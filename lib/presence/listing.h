/* SPDX-License-Identifier: Apache-2.0 */
/* What is shown of addresses and members. Both by index; E_END past the last. */
#ifndef MSY_PRESENCE_LISTING_H
#define MSY_PRESENCE_LISTING_H

#include "peer/peer.h"

/* Addresses that nobody is in session with. */
meshsync_status msy_presence_address_at(struct msy_mesh *mesh, uint32_t index,
                                        meshsync_peer_info *info);
meshsync_status msy_presence_member_at(struct msy_mesh *mesh, uint32_t index,
                                       meshsync_member_info *info);

#endif
