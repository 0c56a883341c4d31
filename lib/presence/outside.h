/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses at which a router lets others in. */
#ifndef MSY_PRESENCE_OUTSIDE_H
#define MSY_PRESENCE_OUTSIDE_H

#include "peer/peer.h"

/* As LISTENING, but told first, until it is gone. */
void msy_mesh_address_outside(struct msy_mesh *mesh, const struct msy_mesh_event *event);

#endif
