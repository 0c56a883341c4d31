/* SPDX-License-Identifier: Apache-2.0 */
/* Handles the requests of a space's courier (docs/internals/relay.md). */
#ifndef MSY_REPLICA_RELAY_EVENT_H
#define MSY_REPLICA_RELAY_EVENT_H

#include "replica/machine.h"

/* Handles a RELAY event. One without bytes is answered with E_BUSY while a snapshot is being
 * signed or adopted. */
meshsync_status msy_relay_event(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_replica_event *event);

#endif
