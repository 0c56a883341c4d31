/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Access decisions (grants and revocations) in a version 2 space. Each function reads the control
 * records, checks that this node may make the decision, and commits one change. All functions
 * block. They return E_REFUSED if this node lacks the authority or the space has version 1.
 * `label` is as in meshsync_grant, and `flags` as in enum meshsync_revoke.
 */
#ifndef MSY_NODE_GRANT_REVOKE_H
#define MSY_NODE_GRANT_REVOKE_H

#include <meshsync/access.h>

#include "node/common.h"

/* Sets a device's rights. If the device loses its invite right, the devices that joined with its
 * tickets keep their current rights. Sets *takes if the grant takes rights away, or repeats one
 * that may have. */
meshsync_status msy_decide_grant(meshsync_space *space, const meshsync_grant *grant, bool *takes,
                                 meshsync_error *error);
/* Makes a device a read key or a write key, or repeats that grant. */
meshsync_status msy_decide_key(meshsync_space *space, const uint8_t device[32], const char *name,
                               uint32_t actions, uint32_t flags, meshsync_error *error);
/* Revokes a device. A read key implies MESHSYNC_REVOKE_INVITED. */
meshsync_status msy_decide_revoke(meshsync_space *space, const uint8_t device[32], uint32_t flags,
                                  meshsync_error *error);
/* Implements meshsync_access_next_ticket(). */
meshsync_status msy_decide_next_ticket(meshsync_space *space, const uint8_t device[32],
                                       uint32_t flags, uint8_t id[32], meshsync_error *error);
/* Gives the rights of device `from` to device `to`, and revokes `from`. */
meshsync_status msy_decide_replace(meshsync_space *space, const uint8_t from[32],
                                   const uint8_t to[32], const char *label, uint32_t flags,
                                   meshsync_error *error);
/* Uses the recovery key, given as text, to make this node a level 1 administrator. If the argument
 * `instead` is not NULL, also revokes the device with that id. */
meshsync_status msy_decide_recover(meshsync_space *space, const char *key, const uint8_t *instead,
                                   const char *label, uint32_t flags, meshsync_error *error);
/* Iterates, in ascending order of id, over the members that `device` invited or otherwise admitted,
 * directly or indirectly. Set `invited` to zeros before the first call. Each call stores the next
 * id there. Returns E_END after the last member. */
meshsync_status msy_decide_next_dependent(meshsync_space *space, const uint8_t device[32],
                                          uint8_t invited[32], meshsync_error *error);
/* Implements meshsync_access_next_key(). */
meshsync_status msy_decide_next_key(meshsync_space *space, const uint8_t device[32],
                                    uint8_t other[32], meshsync_error *error);

#endif
