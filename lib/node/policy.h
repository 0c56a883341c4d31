/* SPDX-License-Identifier: Apache-2.0 */
/* Sets the policy of a collection, through the writer. */
#ifndef MSY_NODE_POLICY_H
#define MSY_NODE_POLICY_H

#include "node/common.h"

/* Changes the guard; all else that the record has stays. Blocks. E_NOT_FOUND. */
meshsync_status msy_policy_set_guard(meshsync_space *space, const char *collection,
                                     const struct msy_policy_guard *guard, meshsync_error *error);

#endif
