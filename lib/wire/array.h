/* SPDX-License-Identifier: Apache-2.0 */
/* The bytes of ARRAY and ROW values (docs/internals/format.md, section 6). */
#ifndef MSY_WIRE_ARRAY_H
#define MSY_WIRE_ARRAY_H

#include <meshsync/array.h>

#include "wire/msgpack_check.h"

/* Size of one element; 0: no such type. */
uint32_t msy_array_element_bytes(int32_t dtype);
/* Writes what stands before the elements and returns its length. 0: the type is unknown, or the
 * elements do not fill the shape. */
size_t msy_array_head(const meshsync_array *array, uint8_t head[MESHSYNC_ARRAY_HEAD_BYTES_MAX]);
/* Reads all but size. False: the bytes are no array. */
bool msy_array_parse(meshsync_bytes bytes, meshsync_array *array);
/* Gets a row's version and number of columns; columns then has their msgpack values. False: the
 * bytes are no row. */
bool msy_row_parse(meshsync_bytes bytes, uint64_t *version, uint32_t *count,
                   struct msy_cursor *columns);

#endif
