/* SPDX-License-Identifier: Apache-2.0 */
/* Uploads the live and tagged files that this node has and the mailbox lacks. */
#ifndef MSY_COURIER_BLOB_SEND_H
#define MSY_COURIER_BLOB_SEND_H

#include "courier/blob_state.h"

/* Handles one batch. Returns E_END if nothing can be sent now. */
meshsync_status msy_blobs_send(struct msy_blobs *blobs);

#endif
