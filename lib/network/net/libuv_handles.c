/* SPDX-License-Identifier: Apache-2.0 */
/* Helper functions with which libuv callbacks flag pending work and count closed handles. */
#include "net/network.h"

void msy_network_due(struct msy_network *net)
{
    net->due = true;
}

void msy_network_handle_gone(struct msy_network *net)
{
    net->handles -= 1;
    if (net->handles > 0 || net->phase != MSY_NET_ENDING) {
        return;
    }
    net->phase = MSY_NET_ENDED;
    if (net->mode == MSY_NET_LOOP) {
        net->port.ended(net->port.node); /* All libuv handles of this network are now closed. */
    }
}
