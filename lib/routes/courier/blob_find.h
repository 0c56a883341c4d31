/* SPDX-License-Identifier: Apache-2.0 */
/* Finds blobs in the mailbox, under the current secret or an earlier one. */
#ifndef MSY_COURIER_BLOB_FIND_H
#define MSY_COURIER_BLOB_FIND_H

#include "courier/blob_state.h"

/* Checks the secret, and renames the batch's blobs from `first` on that exist only under an earlier
 * one. It uses only names that the relay has listed, because any other would let a revoked device
 * test guesses of a new file. */
meshsync_status msy_blobs_locate(struct msy_blobs *blobs, size_t first);
/* True if locating them takes a request. */
bool msy_blobs_may_be_earlier(const struct msy_blobs *blobs, size_t first);

/* Starts at a content. `walk` is zeroed or was used before. The caller finishes walk->tree. */
void msy_blob_walk_begin(struct msy_blob_walk *walk, struct msy_blobs *blobs,
                         const struct msy_content_root *root);
/* Like msy_blobs_add_next(), but a missing node is no error. */
meshsync_status msy_blob_walk_next(struct msy_blob_walk *walk);

#endif
