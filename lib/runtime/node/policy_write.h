/* SPDX-License-Identifier: Apache-2.0 */
/* Sets a collection's policy through the writer. */
#ifndef MSY_NODE_POLICY_WRITE_H
#define MSY_NODE_POLICY_WRITE_H

#include "node/common.h"

/* Sets the policy and waits for the commit. Preserves any elements that a newer release has added
 * to the policy record. Returns E_NOT_FOUND if the collection does not exist, and E_TYPE if a TTL
 * is requested for a type that cannot expire. */
meshsync_status msy_policy_set(meshsync_space *space, const char *collection,
                               const meshsync_policy *wanted, meshsync_error *error);

#endif
