/* SPDX-License-Identifier: Apache-2.0 */
/* Reports values that a node wrote to a column without having seen its drop. */
#ifndef MSY_TABLE_LATE_WRITES_H
#define MSY_TABLE_LATE_WRITES_H

#include <meshsync/table.h>

/* Logs a warning for each such column. The table and the snapshot are acquired objects. A failure
 * to read the log does not concern the caller's read, so the next call tries again. */
void msy_late_writes_warn(meshsync_table *table, meshsync_snapshot *snapshot);

#endif
