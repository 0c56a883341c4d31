/* SPDX-License-Identifier: Apache-2.0 */
/* This node's external addresses, which come from port mappings on a router. */
#ifndef MSY_PRESENCE_ADDRESS_EXTERNAL_H
#define MSY_PRESENCE_ADDRESS_EXTERNAL_H

#include "peer/peer.h"

/* Handles an event that adds an external address at the front of the advertised addresses. If the
 * event's status is an error, removes the address instead. */
void msy_mesh_address_external(struct msy_mesh *mesh, const struct msy_mesh_event *event);

#endif
