/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the buffers of a finished builder to the layout of its Arrow field. */
#ifndef MSY_TABLE_ARROW_CAST_H
#define MSY_TABLE_ARROW_CAST_H

#include "table/arrow_input.h"

/* Casts one level, whose validity bitmap is complete. Views replace the offsets, and the sizes of a
 * list view become its data. If the values do not fit, it returns E_TYPE if the schema is `fixed`,
 * and otherwise clears builder->field. Indices that do not fit keep their width instead. */
meshsync_status msy_arrow_cast(struct msy_arrow_builder *builder, bool fixed);

#endif
