/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes the type of a column without rewriting rows. A record of the rank MSY_RANK_RETYPED
 * replaces narrower types, and the tentative type of a column that had no values.
 */
#ifndef MSY_TABLE_RETYPE_H
#define MSY_TABLE_RETYPE_H

#include "table/catalog.h"

/* Returns true if a column of one type can be widened to another, different type. */
bool msy_retype_widens(const meshsync_type *from, const meshsync_type *to);
/* Returns the type that a layout's column has in the table, with the flags that say why. `settled`
 * is true if the column cannot be tentative. */
struct msy_field msy_retype_resolve(const struct msy_catalog *catalog,
                                    const meshsync_column *column, bool settled);

#endif
