/* SPDX-License-Identifier: Apache-2.0 */
/* Commits local requests. Requests that were queued together become a single change of this
 * device. */
#ifndef MSY_REPLICA_COMMIT_H
#define MSY_REPLICA_COMMIT_H

#include "replica/machine.h"

/* Commits the requests of events[0..count) as one change, and answers each request. All events must
 * be COMMIT events for `space`, and must be eligible for group commit. */
meshsync_status msy_commit_group(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_replica_event *events, uint32_t count);
/* Commits an internal request of the state machine as one change, and sets *tip to that change. No
 * DONE effect is emitted. */
meshsync_status msy_commit_own(struct msy_replica *replica, struct msy_space_state *space,
                               struct msy_request *request, struct msy_tip *tip);

/* A control record whose path consists of the `word` and `device` fields. */
struct msy_own_record {
    const char *word;
    const uint8_t *device;
    meshsync_bytes array;
    bool if_absent; /* Write only if no live record exists at the path. */
};
/* Commits `record` as one change, like msy_commit_own(). */
meshsync_status msy_commit_record(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_own_record *record);

#endif
