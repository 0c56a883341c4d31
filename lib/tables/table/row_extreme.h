/* SPDX-License-Identifier: Apache-2.0 */
/* Selects the greatest or least of concurrent rows for the readers that have no table. */
#ifndef MSY_TABLE_ROW_EXTREME_H
#define MSY_TABLE_ROW_EXTREME_H

#include "state/state.h"

/* An msy_extreme_fn. */
meshsync_status msy_row_extreme(struct msy_view *view, meshsync_entry *entry,
                                meshsync_error *error);

#endif
