/* SPDX-License-Identifier: Apache-2.0 */
/* Local commits: requests that waited together become one change of this device. */
#ifndef MSY_REPLICA_COMMIT_H
#define MSY_REPLICA_COMMIT_H

#include "replica/machine.h"

/* Commits requests events[0..count) (COMMIT, one space, mergeable) as one change; answers each. */
meshsync_status msy_commit_group(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_replica_event *events, uint32_t count);
/* Commits a request of the machine's own as one change, tip. Nobody is answered. */
meshsync_status msy_commit_own(struct msy_replica *replica, struct msy_space_state *space,
                               struct msy_request *request, struct msy_tip *tip);

/* A control record at the path of a word and a device. */
struct msy_own_record {
    const char *word;
    const uint8_t *device;
    meshsync_bytes array;
    bool if_absent; /* Not where one lives. */
};
/* Commits it in the same way. */
meshsync_status msy_commit_record(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_own_record *record);

#endif
