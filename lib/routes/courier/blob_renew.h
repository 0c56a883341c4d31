/* SPDX-License-Identifier: Apache-2.0 */
/* After a change of the blob secret, a member encrypts the stored files again. It needs no copy of
 * its own, so files outlast their uploader. */
#ifndef MSY_COURIER_BLOB_RENEW_H
#define MSY_COURIER_BLOB_RENEW_H

#include "courier/blob_state.h"

/* Lists the mailbox and starts a pass, if there are earlier secrets and they have changed. */
meshsync_status msy_blobs_renew_begin(struct msy_blobs *blobs);
/* Handles one batch. Returns E_END if nothing can be moved now. The index of contents must reflect
 * the mailbox. */
meshsync_status msy_blobs_renew(struct msy_blobs *blobs);
/* Call when this node has uploaded its own files. If the pass is complete too, discards the earlier
 * secrets and returns true. */
bool msy_blobs_renew_end(struct msy_blobs *blobs);

#endif
