/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks the machine's own IP addresses while the node listens on a wildcard address. The addresses
 * can change with a new network or DHCP lease, so the node checks them periodically. It advertises
 * the current addresses to peers and puts them in tickets. */
#ifndef MSY_NET_LOCAL_ADDRESSES_H
#define MSY_NET_LOCAL_ADDRESSES_H

#include "net/network.h"

/* Interval for checking the local addresses while a listener is bound to a wildcard address, in
 * ms. */
#define MSY_LOCAL_ADDRESSES_MS 10000u

/* Call these functions on the loop thread only. */
/* Reports addresses that were added or removed, and sets net->local_at_ms to the time of the next
 * check. */
void msy_local_addresses_check(struct msy_network *net);
/* Schedules an early check of the local addresses. Called when the addresses have probably
 * changed. */
void msy_local_addresses_soon(struct msy_network *net);

#endif
