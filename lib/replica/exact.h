/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Intents that say exactly what their op is: its kind, and the dots that it names, living or dead.
 * Others kill whatever lives at the path.
 */
#ifndef MSY_REPLICA_EXACT_H
#define MSY_REPLICA_EXACT_H

#include "replica/machine.h"

/* E_CONFLICT, with words: the path was written since somebody looked at it. */
meshsync_status msy_exact_check(struct msy_commit *at, const struct msy_intent *intent,
                                meshsync_error *error);
meshsync_status msy_exact_commit(struct msy_commit *at, const struct msy_intent *intent);

#endif
