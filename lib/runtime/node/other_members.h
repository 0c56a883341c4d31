/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the other devices that can be expected to keep a copy of a space. */
#ifndef MSY_NODE_OTHER_MEMBERS_H
#define MSY_NODE_OTHER_MEMBERS_H

#include "node/common.h"

struct msy_other_members {
    struct msy_buf
        devices;       /* The ids of the members that have neither departed nor been revoked. */
    uint64_t held_lsn; /* One of them is known to have had all changes up to this LSN. */
    bool exist;        /* There is such a member, or this node is still joining. */
    bool has_former;   /* A member has departed or was revoked. */
    bool has_recovery_key;
};

/* Free members->devices even after a failure. */
meshsync_status msy_other_members_get(meshsync_space *space, struct msy_other_members *members,
                                      meshsync_error *error);
/* Returns the id at `index`, or NULL after the last one. */
const uint8_t *msy_other_members_at(const struct msy_other_members *members, size_t index);
/* Returns true in case of doubt too. */
bool msy_other_members_exist(meshsync_space *space);

#endif
