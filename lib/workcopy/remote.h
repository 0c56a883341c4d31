/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges versions with the other places that hold a path: its members and its relay. */
#ifndef MSY_WORKCOPY_REMOTE_H
#define MSY_WORKCOPY_REMOTE_H

#include "workcopy/call.h"

/* Starts the node's network, and dials the addresses of the pin and the options. It does not wait,
 * may be repeated, and does nothing for an offline call. */
meshsync_status msy_wc_connect(struct msy_wc_call *call);
/* Connects, and waits until this node has what the reachable members have. If none is reachable,
 * it soon returns OK, and call->has_synced stays false. Returns E_REFUSED after a revocation. */
meshsync_status msy_wc_sync(struct msy_wc_call *call);
/* Hands the node's versions to another place, and sets report->copies. Returns E_TIMEOUT if that
 * fails on a node that does not keep the path's files for the others. */
meshsync_status msy_wc_deliver(struct msy_wc_call *call, const char *id);
/* Gives connected members a moment to store this node's changes. */
void msy_wc_announce(struct msy_wc_call *call);

#endif
