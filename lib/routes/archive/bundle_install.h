/* SPDX-License-Identifier: Apache-2.0 */
/* Hands the signed snapshots of a bundle to the replica, and waits for its background work. These
 * functions also work in a client process and in a simulation. */
#ifndef MSY_ARCHIVE_BUNDLE_INSTALL_H
#define MSY_ARCHIVE_BUNDLE_INSTALL_H

#include "node/common.h"

/* Offers an encoded certificate. If the node can adopt the snapshot, waits until it has. Returns
 * E_PROTOCOL if the certificate is forged. */
meshsync_status msy_bundle_offer(const meshsync_space *space, meshsync_bytes certificate,
                                 enum msy_offer_result *result, meshsync_error *error);
/* Stages the next rows of an image, which must be well-formed and follow the position `after`.
 * Skips the rows that an earlier attempt or a peer has already staged. Sets *complete once no more
 * rows are needed. */
meshsync_status msy_bundle_stage(const meshsync_space *space, meshsync_bytes certificate,
                                 meshsync_bytes after, meshsync_bytes rows, bool *complete,
                                 meshsync_error *error);
/* Waits until a completely staged snapshot is installed. Sets *waits instead if it needs an erasure
 * that another image may have. */
meshsync_status msy_bundle_await(const meshsync_space *space, meshsync_bytes certificate,
                                 bool *waits, meshsync_error *error);
/* Lets background work advance. `polls` counts the earlier calls of the same wait. */
meshsync_status msy_bundle_pause(const meshsync_space *space, uint64_t polls,
                                 meshsync_error *error);

#endif
