/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the machine's own IP addresses while the node listens on a wildcard address. They can
 * change with a new network or DHCP lease, so the node checks them periodically and uses the
 * current ones for peers and tickets. */
#ifndef MSY_NET_HOSTS_H
#define MSY_NET_HOSTS_H

#include "net/network.h"

/* Call these functions on the loop thread only. */
/* Reports addresses that were added or removed, and sets net->hosts_at_ms to the time of the next
 * check. */
void msy_hosts_look(struct msy_network *net);
/* Checks again soon, because the addresses have probably changed. */
void msy_hosts_soon(struct msy_network *net);

#endif
