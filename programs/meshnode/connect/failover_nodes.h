/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out which of a connector's `nodes` may be alive, and by which route. */
#ifndef MESHNODE_CONNECT_FAILOVER_NODES_H
#define MESHNODE_CONNECT_FAILOVER_NODES_H

#include "connect/failover.h"

#define FAILOVER_NO_ROUTE                                                                          \
    "failover cannot work through bundles or sync rounds; connect the nodes directly or through "  \
    "a relay, or hand over by changing 'nodes'"

/* Updates `nodes`, `route` and `loss_ms`. */
bool failover_list_nodes(struct failover *own);
/* Call this when another node took over from this one while it was running. */
void failover_learn_outage(struct failover *own);
bool failover_may_write(struct failover *own, const uint8_t *id, bool *allowed);
bool member_is_live(const meshsync_member_info *member);

/* Returns the owner if only the relay can show whether it is alive. */
const struct failover_node *standby_relayed_owner(const struct failover *own);
/* Whether the owner's death in the mesh counts although the relay cannot confirm it. It does not
 * if this node reaches nobody, because its own link is then the likelier cause. */
bool standby_trusts_membership(const struct failover *own, const struct failover_node *owner);
/* Updates `met`, which survives restarts. */
bool standby_note_contact(struct failover *own);
/* Without a route, silence says nothing about a listed owner, or about the first node. */
bool standby_must_wait(const struct failover *own);
/* Returns how much longer a takeover waits because the link is intermittent. */
uint64_t standby_patience_ms(struct failover *own);
/* Returns why this node cannot tell whether the owner is dead, or "". */
const char *standby_problem(struct failover *own);

#endif
