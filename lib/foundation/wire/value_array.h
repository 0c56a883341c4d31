/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of ARRAY and ROW values (docs/internals/format.md, section 6). */
#ifndef MSY_WIRE_VALUE_ARRAY_H
#define MSY_WIRE_VALUE_ARRAY_H

#include <meshsync/array.h>

#include "wire/msgpack_check.h"

/* Returns the size of one element, or 0 if dtype is unknown. */
uint32_t msy_array_element_bytes(int32_t dtype);
/* Writes the header that precedes the elements and returns its length. Returns 0 if the element
 * type is unknown or the data does not match the shape. */
size_t msy_array_head(const meshsync_array *array, uint8_t head[MESHSYNC_ARRAY_HEAD_BYTES_MAX]);
/* Parses an ARRAY value into every member of *array except `size`. Returns false if the bytes are
 * malformed. */
bool msy_array_parse(meshsync_bytes bytes, meshsync_array *array);
/* Gets a row's version and column count, and positions `columns` at the first msgpack value.
 * Returns false if the bytes are malformed. */
bool msy_row_parse(meshsync_bytes bytes, uint64_t *version, uint32_t *count,
                   struct msy_cursor *columns);

#endif
