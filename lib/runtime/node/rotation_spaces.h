/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a key rotation that concerns spaces (docs/internals/identity.md). */
#ifndef MSY_NODE_ROTATION_SPACES_H
#define MSY_NODE_ROTATION_SPACES_H

#include <meshsync/rotation.h>

#include "node/common.h"

/* Returns E_STATE if a rotation would lose something in the space. */
meshsync_status msy_rotation_check(meshsync_space *space, meshsync_error *error);
/* Admits the key with this seed as the successor of the node's key, unless the node is no member.
 * May be repeated. */
meshsync_status msy_rotation_admit(meshsync_space *space, const uint8_t seed[32],
                                   meshsync_error *error);
/* Makes this node an administrator of a space that its old key has founded and upgraded. */
meshsync_status msy_rotation_appoint(meshsync_space *space, const uint8_t founder_seed[32],
                                     meshsync_error *error);
/* Implements meshsync_rotation_step_at(). */
meshsync_status msy_rotation_step(meshsync_space *space, uint32_t index,
                                  meshsync_rotation_step *step, meshsync_error *error);
/* Implements meshsync_access_previous_at(), in place. */
meshsync_status msy_rotation_previous(meshsync_space *space, uint32_t index, uint8_t device[32],
                                      meshsync_error *error);

#endif
