/* SPDX-License-Identifier: Apache-2.0 */
/* What a push with a write key adds to that of a member, whose node outlasts a failure and is
 * awaited by erasures (docs/internals/ticket.md). Without such a key, these add nothing. */
#ifndef MSY_WORKCOPY_KEY_PUSH_H
#define MSY_WORKCOPY_KEY_PUSH_H

#include "workcopy/push.h"
#include "workcopy/remote.h"

/* Fails if a write key is set, because a new data set would end with the job's machine. */
meshsync_status msy_wc_job_refuse_creation(struct msy_wc_call *call);
/* Call this once the path is open in the key's node.
 * It fails unless a storage or a peer can take a version. */
meshsync_status msy_wc_job_begin(struct msy_wc_call *call);
/* Gets what the storage or the peer has now. Returns E_REFUSED if the key is being revoked, and
 * E_BUSY if a file of the path has been erased since the push began. */
meshsync_status msy_wc_job_check(struct msy_wc_call *call);
/* Notes in a transaction which erasures the push has taken into account. */
meshsync_status msy_wc_job_annotate(struct msy_wc_call *call, meshsync_txn *txn);
/* True if a new version gets its tag and becomes "main" only after its delivery. */
bool msy_wc_job_names_later(const struct msy_wc_call *call);
/* Calls msy_wc_deliver(). A job then gives the version its names, and checks that it will last. */
meshsync_status msy_wc_job_deliver(struct msy_wc_push *push, struct msy_wc_delivery delivery);

#endif
