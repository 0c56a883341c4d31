/* SPDX-License-Identifier: Apache-2.0 */
/* The blobs that a member has requested from its relay. They are numbered, and arrive in order. */
#ifndef MSY_COURIER_BLOB_FLIGHT_H
#define MSY_COURIER_BLOB_FLIGHT_H

#include "courier/blob_state.h"

/* Starts a batch that suits the link and the budget. Returns false if either has no room. */
bool msy_flight_begin(struct msy_blobs *blobs);
bool msy_flight_has_room(const struct msy_blobs *blobs);
/* Adds a blob to the batch, unless it is on its way. Returns blobs->arrived after its arrival. */
uint64_t msy_flight_add(struct msy_blobs *blobs, const struct msy_blob_item *blob);
/* Adds the missing list nodes from *offset to `end`, and advances it as far as none can remain. */
void msy_flight_scout(struct msy_blobs *blobs, struct msy_tree_cursor *tree, uint64_t *offset,
                      uint64_t end);
/* Requests the batch. */
meshsync_status msy_flight_launch(struct msy_blobs *blobs);
/* Removes the oldest blob, which stays valid until the next launch. */
const struct msy_blob_item *msy_flight_take(struct msy_blobs *blobs, bool is_missing);
void msy_flight_abandon(struct msy_blobs *blobs);

#endif
