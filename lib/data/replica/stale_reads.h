/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Refuses the commit of a transaction if a change has touched what it read.
 *
 * A slow transaction would lose to fast ones forever. After several attempts, its failure therefore
 * claims what it read for the next attempt, and other transactions that retry give way before they
 * write there. Among such starved transactions, the oldest wins. Claims expire, and affect only
 * commits that retry.
 */
#ifndef MSY_REPLICA_STALE_READS_H
#define MSY_REPLICA_STALE_READS_H

#include "replica/machine.h"

/* The requests that the change being built contains, or has refused, before the current one. */
struct msy_group_so_far {
    const struct msy_replica_event *events;
    const bool *refused;
    uint32_t count;
};

/* Returns E_CONFLICT if a check (leaf/read_checks.h) fails, and E_INVALID if one is malformed. */
meshsync_status msy_commit_check_reads(struct msy_commit *at, const struct msy_request *request,
                                       const struct msy_group_so_far *group, meshsync_error *error);

#endif
