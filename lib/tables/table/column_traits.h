/* SPDX-License-Identifier: Apache-2.0 */
/* What a table's Arrow form says about a column, beyond its type. */
#ifndef MSY_TABLE_COLUMN_TRAITS_H
#define MSY_TABLE_COLUMN_TRAITS_H

#include <stdbool.h>

#include <meshsync/table.h>

struct msy_column_traits {
    bool ordered; /* It has ordered categories. */
    bool zoned;   /* Its times have a zone other than UTC. */
};

meshsync_status msy_table_column_traits(meshsync_table *table, meshsync_snapshot *snapshot,
                                        const char *column, struct msy_column_traits *traits,
                                        meshsync_error *error);

#endif
