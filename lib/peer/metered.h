/* SPDX-License-Identifier: Apache-2.0 */
/* Queries about metered links. A link is metered if either side pays for its traffic. */
#ifndef MSY_PEER_METERED_H
#define MSY_PEER_METERED_H

#include "peer/machine.h"

/* Returns true if either side of the link is metered. */
bool msy_link_is_metered(const struct msy_mesh *mesh, const struct msy_mesh_link *link);
/* Returns the heartbeat interval of the link. */
uint64_t msy_link_heartbeat_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link);

#endif
