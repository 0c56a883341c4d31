/* SPDX-License-Identifier: Apache-2.0 */
/* Records what a sealed change superseded, as dead marks on the older ops. The change's own list of
 * superseded ops is then no longer needed. */
#ifndef MSY_REPLICA_COMPACT_MARK_H
#define MSY_REPLICA_COMPACT_MARK_H

#include "replica/compact_step.h"

/* Makes the change at `lsn` the current change (own->change). If it already is, keeps the
 * progress within it. A large change may end the step; call again in the next one. */
meshsync_status msy_compact_load(struct msy_compact_step *at, uint64_t lsn);
/*
 * Marks the ops that the current change superseded, starting at op own->slice.next, and reclaims
 * their changes. The step may end before the last op. With `own`, processes the collections of the
 * advancing watermark, and otherwise those whose watermarks have passed the change.
 *
 * Sets own->slice.incomplete if the change must stay whole, because an effect cannot be recorded.
 */
meshsync_status msy_compact_mark(struct msy_compact_step *at, bool own);

#endif
