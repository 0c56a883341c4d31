/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a write key, and the first step of its revocation. */
#ifndef MSY_NODE_WRITE_KEY_H
#define MSY_NODE_WRITE_KEY_H

#include "access/write_key.h"
#include "node/common.h"

meshsync_status msy_write_key_get(meshsync_space *space, const uint8_t device[32],
                                  enum msy_write_key *state, meshsync_error *error);
/* Call this before revoking a device, with the same `flags`. If it is a write key, this tells the
 * storage and the peers. A job looks for that after its delivery, and the revocation fetches after
 * this call. So either the job fails, or the revocation keeps its version. */
meshsync_status msy_write_key_close(meshsync_space *space, const uint8_t device[32], uint32_t flags,
                                    meshsync_error *error);

#endif
