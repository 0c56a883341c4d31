/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads the live, tagged and requested files that this node has and the mailbox lacks. */
#ifndef MSY_COURIER_BLOB_SEND_H
#define MSY_COURIER_BLOB_SEND_H

#include "courier/blob_state.h"

/* False if the budget of a sync round, the daily quota or the schedule forbids sending. */
bool msy_blobs_may_send(struct msy_courier *courier);
/* Works for one turn. Returns E_END if nothing can be sent now. */
meshsync_status msy_blobs_send(struct msy_blobs *blobs);

#endif
