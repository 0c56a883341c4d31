/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a reader of the feed which control records change a table's rows without rewriting them. */
#ifndef MSY_TABLE_COLUMN_EVENT_H
#define MSY_TABLE_COLUMN_EVENT_H

#include <meshsync/meshsync.h>

enum msy_column_event {
    MSY_COLUMNS_KEPT,    /* Any other record, including one that adds columns. */
    MSY_COLUMNS_RENAMED, /* A column was renamed, dropped or restored. */
    MSY_COLUMNS_RETYPED,
    MSY_COLUMNS_REPLACED /* The table was dropped, or an undo gave it its earlier columns. */
};

/* Takes an event of the type MESHSYNC_EVENT_CONTROL. Unless the result is MSY_COLUMNS_KEPT, `table`
 * receives the name of the table. */
enum msy_column_event msy_column_event_of(const meshsync_event *event,
                                          char table[MESHSYNC_PATH_BYTES_MAX + 1]);

#endif
