/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Refuses the commit of a checked transaction if a local commit has changed what it read.
 *
 * A slow transaction would lose to fast ones forever. After several attempts, its failure therefore
 * claims its keys for the next attempt, and other transactions that retry give way. Among such
 * starved transactions, the oldest wins. Claims expire, and affect only commits that retry.
 */
#ifndef MSY_REPLICA_STALE_READS_H
#define MSY_REPLICA_STALE_READS_H

#include "replica/machine.h"

/* Returns E_CONFLICT if a check (leaf/read_checks.h) fails, and E_INVALID if one is malformed. */
meshsync_status msy_commit_check_reads(struct msy_commit *at, meshsync_bytes checks,
                                       meshsync_error *error);

#endif
