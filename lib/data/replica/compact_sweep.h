/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sweep revisits the changes that the watermarks have passed, and removes what could not be
 * removed then: what only a released snapshot or tag pinned, what CLEAR ops superseded, what a
 * reinstated change superseded, the stubs of release 0.2, and empty leaves.
 *
 * A sweep reads what remains of the log, so it runs only when the history passed since the last
 * sweep pays for it. No watermark advances during a sweep. Its progress is stored.
 */
#ifndef MSY_REPLICA_COMPACT_SWEEP_H
#define MSY_REPLICA_COMPACT_SWEEP_H

#include "replica/compact_step.h"

/* Begins a sweep if one is due. With `asked`, one is due whenever it may find something. */
meshsync_status msy_compact_sweep_begin(struct msy_compact_step *at, bool asked);
/* Continues the sweep until it is idle or the step ends. */
meshsync_status msy_compact_sweep(struct msy_compact_step *at);

#endif
