/* SPDX-License-Identifier: Apache-2.0 */
/* Sets a collection's policy through the writer. */
#ifndef MSY_NODE_POLICY_WRITE_H
#define MSY_NODE_POLICY_WRITE_H

#include "node/common.h"

/* Sets the policy and waits for the commit. If a later release added elements to the policy record,
 * they are preserved. Fails with E_NOT_FOUND if the collection does not exist, and with E_TYPE if
 * its type does not support a TTL. */
meshsync_status msy_policy_set(meshsync_space *space, const char *collection,
                               const meshsync_policy *wanted, meshsync_error *error);

#endif
