/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the common ancestors of a row's siblings in the log. */
#ifndef MSY_TABLE_ANCESTORS_H
#define MSY_TABLE_ANCESTORS_H

#include "table/handle.h"

/* Like meshsync_table_ancestors(), for the row at `path` whose last write has the given LSN. The
 * results are in table->write_arena. */
meshsync_status msy_ancestors_find(meshsync_table *table, struct msy_pathlog *past,
                                   meshsync_bytes path, uint64_t lsn, meshsync_ancestry *ancestry);

#endif
