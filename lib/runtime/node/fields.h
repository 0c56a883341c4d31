/* SPDX-License-Identifier: Apache-2.0 */
/* The columns of a collection, which are stored in its schema record. */
#ifndef MSY_NODE_FIELDS_H
#define MSY_NODE_FIELDS_H

#include "node/common.h"

/* Sets the columns of an existing collection and waits for the commit. The caller must have
 * validated `fields`. Returns E_NOT_FOUND if the collection does not exist, and E_INVALID if an
 * existing column would be changed, moved or dropped. */
meshsync_status msy_fields_set(meshsync_space *space, const char *name,
                               const meshsync_field *fields, size_t count, meshsync_error *error);
/* Gets the column at index, without setting field->size. Returns E_END after the last column, and
 * E_NOT_FOUND if the collection does not exist. */
meshsync_status msy_fields_at(meshsync_space *space, const char *name, uint32_t index,
                              meshsync_field *field, meshsync_error *error);

#endif
