/* SPDX-License-Identifier: Apache-2.0 */
/* An exact intent is a requested write that specifies the kind of its op and the dots that the op
 * references. The dots may be live or already superseded. In contrast, an ordinary intent
 * supersedes all live values at its path. */
#ifndef MSY_REPLICA_INTENT_EXACT_H
#define MSY_REPLICA_INTENT_EXACT_H

#include "replica/machine.h"

/* Returns E_CONFLICT with an error message if the path or one of its ancestors was written after
 * the caller read it. */
meshsync_status msy_exact_check(struct msy_commit *at, const struct msy_intent *intent,
                                meshsync_error *error);
meshsync_status msy_exact_commit(struct msy_commit *at, const struct msy_intent *intent);

#endif
