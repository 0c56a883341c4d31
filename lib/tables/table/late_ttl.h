/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a caller that rewrites a whole value whether a TTL that arrives late would expire it. */
#ifndef MSY_TABLE_LATE_TTL_H
#define MSY_TABLE_LATE_TTL_H

#include <stdbool.h>

#include <meshsync/meshsync.h>

/* Sets *awaits if the value lacks an expiry time only because this node knew no TTL when it wrote
 * the value. The handles are public ones, and the transaction's snapshot has just read the path. */
meshsync_status msy_row_awaits_ttl(meshsync_table *table, meshsync_txn *txn,
                                   const meshsync_path *path, bool *awaits, meshsync_error *error);

#endif
