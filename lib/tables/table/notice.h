/* SPDX-License-Identifier: Apache-2.0 */
/* Releases before 0.5 ignore layouts with newer types, and would overwrite rows without such cells.
 * Notices are layouts that only they list, and that make them fail instead. */
#ifndef MSY_TABLE_NOTICE_H
#define MSY_TABLE_NOTICE_H

#include "table/records_write.h"

/* Returns true if a layout has the key of a notice. An older node's rows may use such a layout. */
bool msy_notice_is(const struct msy_layout *layout);
/* Adds the notices to a transaction object, if it needs them to record a layout. */
meshsync_status msy_notice_add(meshsync_txn *txn, const char *table,
                               const struct msy_layout *layout, struct msy_listing listing,
                               meshsync_error *error);

#endif
