/* SPDX-License-Identifier: Apache-2.0 */
/* The columns of a collection, in its schema record. */
#ifndef MSY_NODE_FIELDS_H
#define MSY_NODE_FIELDS_H

#include "node/common.h"

/* Sets the columns of an existing collection. They are checked. Blocks. E_NOT_FOUND; E_INVALID: the
 * collection has a column that is not at the same place there. */
meshsync_status msy_fields_set(meshsync_space *space, const char *name,
                               const meshsync_field *fields, size_t count, meshsync_error *error);
/* Gets a column; size is not set. E_END, E_NOT_FOUND. */
meshsync_status msy_fields_at(meshsync_space *space, const char *name, uint32_t index,
                              meshsync_field *field, meshsync_error *error);

#endif
