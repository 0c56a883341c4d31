/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries out erasures (docs/guides/erasure.md). An erasure is a change with the record "erased".
 * Its CLEAR ops kill values as any CLEAR does. Once the change is final, each node also blanks
 * these values in its log (replica/compact_trim.h). They are dead by then, so the state stays as it
 * is.
 *
 * Nothing is stored but a flag for each that is done (state/erased.h): a restart begins the open
 * ones again.
 */
#ifndef MSY_REPLICA_ERASURE_H
#define MSY_REPLICA_ERASURE_H

#include "replica/machine.h"

/* Frees what is known of erasures that are under way. */
void msy_erasure_drop(struct msy_replica *replica);
/* At a tick: asks for the checkpoint that makes erasures final. */
meshsync_status msy_erasure_ask(struct msy_replica *replica);
/* At the end of a batch, when it is known what counts: begins with new erasures, and at a tick goes
 * on with others. Takes some milliseconds at the most. */
meshsync_status msy_erasure_pass(struct msy_replica *replica, bool ticks);
/* The event ERASURE. */
meshsync_status msy_erasure_event(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event);
/* The record at an LSN was mended by a peer, which may have had values that were erased here. */
meshsync_status msy_erasure_again(struct msy_replica *replica, struct msy_space_state *space,
                                  uint64_t lsn);

#endif
