/* SPDX-License-Identifier: Apache-2.0 */
/* Exchanges versions with the other places that hold a path: members, relay and storage. */
#ifndef MSY_WORKCOPY_REMOTE_H
#define MSY_WORKCOPY_REMOTE_H

#include "workcopy/versions.h"

/* Starts the node's network, and dials the addresses of the pin and the options. It does not wait,
 * may be repeated, and does nothing for an offline call. */
meshsync_status msy_wc_connect(struct msy_wc_call *call);
/* Reads the storage, connects, and gets what the reachable members have. If nothing is reachable,
 * it soon returns OK, and call->has_synced stays false. Returns E_REFUSED after a revocation. */
meshsync_status msy_wc_sync(struct msy_wc_call *call);
/* True if, after msy_wc_sync(), a later version may exist that this node lacks, and the call has
 * not accepted that by being offline. */
bool msy_wc_may_be_behind(const struct msy_wc_call *call);
/* A file in .meshwork/NAME, from the recording of a version until a delivery succeeds. It has the
 * terminated id of each such version. Release 0.5 left it empty. */
#define MSY_WC_UNDELIVERED_NAME "undelivered"
bool msy_wc_has_backlog(const struct msy_wc_call *call);

struct msy_wc_delivery {
    const struct msy_wc_version *version;
    const struct msy_wc_listing *files; /* Those that this call has stored for it, or none. */
    bool is_required;                   /* It is E_TIMEOUT if no place takes the version. */
    bool has_backlog;                   /* Earlier versions may be undelivered too. */
    /* Stores the files that the node has left to a member, which turns out to lack some. */
    meshsync_status (*restock)(void *user);
    void *user;
    meshsync_error *others; /* Gets the reason if another version is undelivered or unchecked. */
};
/* Hands a version to another place, and reports where it is held. Other versions do not fail it. */
meshsync_status msy_wc_deliver(struct msy_wc_call *call, const struct msy_wc_delivery *delivery);
/* True if this node keeps the bytes of all versions, which a clone does not. */
bool msy_wc_is_keeper(const struct msy_wc_call *call);
/* Puts the addresses on which the node listens, or last did, first in call->pin. */
void msy_wc_pin_own_addresses(struct msy_wc_call *call);
/* Gives connected members a moment to store this node's changes. */
void msy_wc_announce(struct msy_wc_call *call);

#endif
