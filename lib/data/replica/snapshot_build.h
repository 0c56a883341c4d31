/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the image of a snapshot that this node signs or adopts, and acts on the result. One
 * image is computed at a time. Its slot has a certificate without a signature if this node signs.
 *
 *    (no slot) --start--> BUILDING --signed, or same digest--> HELD --contained--> RELEASING
 *                             \------------ any other result ------------------------^
 */
#ifndef MSY_REPLICA_SNAPSHOT_BUILD_H
#define MSY_REPLICA_SNAPSHOT_BUILD_H

#include "replica/snapshot_hold.h"

/* Why an offered snapshot was not adopted. */
enum msy_build_failure {
    MSY_BUILD_UNTRIED = 0,
    MSY_BUILD_CANNOT_COMPUTE = 1,
    MSY_BUILD_DIFFERS = 2, /* The digest differs, but this node's own inputs are not certain. */
    MSY_BUILD_REFUSED = 3
};

/* Sets *busy if no image may be started in `space` now, because another image is being computed or
 * changes are being discarded. */
meshsync_status msy_build_busy(struct msy_replica *replica, const struct msy_space_state *space,
                               bool *busy);
/* Creates the slot for an encoded certificate, and requests background work. */
meshsync_status msy_build_start(struct msy_replica *replica, struct msy_space_state *space,
                                meshsync_bytes cert);
/* Runs one step of whatever is due: the image that is being computed, in any space, or else the
 * slots of `space` that are building or releasing. Sets *idle if there was nothing to do. */
meshsync_status msy_build_step(struct msy_replica *replica, struct msy_space_state *space,
                               struct msy_replica_limiter *limiter, bool *idle);
/* The results of the last few failed adoptions are kept, so that they are not repeated. */
enum msy_build_failure msy_build_failure(const struct msy_replica *replica,
                                         const struct msy_space_state *space,
                                         const struct msy_cert *cert);
/* Raises an alarm that ends with `why`, and remembers the snapshot as refused. */
meshsync_status msy_build_refuse(struct msy_replica *replica, const struct msy_space_state *space,
                                 const struct msy_cert *cert, const char *why);
void msy_build_close(struct msy_replica *replica);

#endif
