/* SPDX-License-Identifier: Apache-2.0 */
/* Sets the policy of a collection, through the writer. */
#ifndef MSY_NODE_POLICY_H
#define MSY_NODE_POLICY_H

#include "node/common.h"

/* Elements of the record that this version does not know stay. Blocks. E_NOT_FOUND, E_TYPE. */
meshsync_status msy_policy_set(meshsync_space *space, const char *collection,
                               const meshsync_policy *wish, meshsync_error *error);

#endif
